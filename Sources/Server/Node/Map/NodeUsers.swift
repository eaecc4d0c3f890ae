import DecreeClusterFile
import DecreeGateway
import DecreeNodeDirectory
import DecreeRESP
import DecreeReplica
import DecreeRouting
import DecreeSharding
import DecreeStatus
import DecreeStorage
import Foundation
import Logging
import NIOCore

/// A node's users: those in its files, plus the ACL changes stored in the map. The node keeps a copy of the changes for its next start.
actor NodeUsers {
    private let path: String
    private let version: UsersVersion
    private let runtime: NodeRuntimeHandle
    private var passwordGuard: PasswordGuard
    private let protections: ProtectionMarkers
    private var protection: NodeProtection
    private let log: Logger
    private var files: Users
    private var changes: ACLUserChanges
    /// Whether the node does not know the map's users yet. The gateway waits meanwhile.
    private var isNew: Bool
    /// Whether the node has only its cluster file, which may name removed shards. The gateway waits for this too.
    private var awaitsShards: Bool
    /// Whether the gateway waits for the map, up to `protectionWaitMax`, because the cluster may have gained users while this open node was
    /// down.
    private var awaitsProtection: Bool
    private var lacksLocalCopy: Bool
    private var wasLockedOut: Bool = false
    /// Whether the files require client certificates, but the node started without that requirement.
    private(set) var needsRestartForCertificates: Bool = false

    static let restartForCertificatesText: String = "clients need no certificate until this node restarts: restart it, or run decree apply"
    /// Limit on compare-and-swap attempts, which can lose to other nodes' requests.
    private static let attemptsMax: Int = 20
    /// How long a node without a password waits for the map. After that it serves without it.
    private static let protectionWaitMax: Duration = .seconds(1)

    init(
        files: Users, changes: ACLUserChanges, isNew: Bool, awaitsShards: Bool, awaitsProtection: Bool, directory: String,
        passwordGuard: PasswordGuard, protection: NodeProtection, _ runtime: NodeRuntimeHandle, log: Logger
    ) {
        self.files = files
        self.changes = changes
        path = Self.path(directory)
        version = UsersVersion(in: directory)
        protections = ProtectionMarkers(directory: directory)
        lacksLocalCopy = !FileLookup.mayExist(path)
        self.runtime = runtime
        self.passwordGuard = passwordGuard
        self.log = log
        self.isNew = isNew
        self.awaitsShards = awaitsShards
        self.awaitsProtection = awaitsProtection
        self.protection = protection
    }

    static func path(_ directory: String) -> String { "\(directory)/\(ClusterDescription.mapName)/users.json" }

    /// Whether the node has never seen the map's users. A node from an earlier release has a copy of the map, but none of the users.
    static func isNew(_ directory: String, hasMap: Bool) -> Bool { !hasMap && !FileLookup.mayExist(path(directory)) }

    /// Reads the node's copy of the ACL changes, or else those in its replica of the map. Returns nil if there is no copy and the replica
    /// can't be read; the replica reports that error itself.
    static func copy(in directory: String) throws(ExitFailure) -> ACLUserChanges? {
        guard FileLookup.mayExist(path(directory)) else { return try? readChangesFromMapReplica(in: directory) }
        guard FileManager.default.contents(atPath: path(directory)) != nil else { throw OutputFile.failure("read", path(directory)) }
        guard let text = try? FileText.read(path(directory)), ChecksummedJSON.isIntact(text.utf8), let copy = decoded(text) else {
            throw .inputOutput("\(path(directory)) can't be read as the users of ACL SETUSER: take another node's, or rename it")
        }
        return copy
    }

    /// Reads the ACL changes from the node's replica of the map. The copy may have been lost, and the files alone may admit everybody.
    private static func readChangesFromMapReplica(in directory: String) throws -> ACLUserChanges {
        let folder = "\(directory)/\(ReplicaPaths.mapFolder)"
        guard ReplicaPaths.isReplica(folder) else { return ACLUserChanges() }
        let replica = try StoredReplica(directory: folder)
        var texts = try StoredACLUsers.json(inClusterMapTable: replica.tablePath).map { [$0] } ?? []
        try replica.log.forEachEntryBatch(after: try replica.table().appliedUpTo) { texts += StoredACLUsers.jsonWriteAttempts(in: $0) }
        return texts.compactMap(decoded).reduce(ACLUserChanges()) { $1.version > $0.version ? $1 : $0 }
    }

    /// Gives the current users to the gateway. They are queued on the event loop before another call can change them, so the newest win.
    private func pushUsersToGateway() async {
        guard !isNew else { return }
        let isLockedOut = isLockedOut
        if isLockedOut, !wasLockedOut { log.error("refuses all clients, since \(NodeProtection.lockOutReason)") }
        wasLockedOut = isLockedOut
        try? await runtime.use(protection.effectiveUsers(changes.applied(to: files)), endsWait: !awaitsShards && !awaitsProtection)?.get()
    }

    private var isLockedOut: Bool { protection.mustRefuseAllClients(changes.applied(to: files)) }

    func shardsBecameKnown() async { if exchange(&awaitsShards, with: false) { await pushUsersToGateway() } }

    /// Polls the map once a second, until the task is cancelled. A notice from the node that made a change usually arrives sooner.
    func watch() async {
        async let _: Void = endProtectionWaitAfterTimeout()
        await pushUsersToGateway()
        var hasRead = false
        repeat {
            if hasRead, await refresh(isLocal: true) { continue }
            if await refresh(isLocal: false) { hasRead = true }
        } while (try? await Task.sleep(for: .milliseconds(hasRead ? 1000 : 20))) != nil
    }

    private func endProtectionWaitAfterTimeout() async {
        guard (try? await Task.sleep(for: Self.protectionWaitMax)) != nil, exchange(&awaitsProtection, with: false) else { return }
        await pushUsersToGateway()
    }

    /// Syncs the users and the protection with the map. Returns false if the map has to be read again.
    private func refresh(isLocal: Bool) async -> Bool {
        let table = MapTable(runtime)
        guard let (stored, protectionRow) = try? await table.access(isLocal: isLocal) else { return false }
        if let stored { await applyStoredChanges(stored) }
        // A map that was bootstrapped again lacks the changes. Write them back, or new nodes would not get them.
        if stored == nil, !isLocal, changes.version > 0 {
            guard case .success = await table.replace(row: MapTable.usersKey, nil, with: JSONText.of(changes)) else { return false }
        }
        // Update the file rules on which the changes are based. If this write fails, the next poll tries again.
        if let stored, let running = await liveNodesIfMajority(), Self.decoded(stored) == changes,
            let next = changes.updatingBases(from: files, at: protection.node, of: running).map(JSONText.of),
            case .success(true) = await table.replace(row: MapTable.usersKey, stored, with: next)
        {
            await applyStoredChanges(next)
        }
        guard await reconcile(onProtection: protectionRow, isLocal: isLocal) else { return false }
        guard isNew || awaitsProtection || isLockedOut != wasLockedOut else { return true }
        isNew = false
        awaitsProtection = false
        await pushUsersToGateway()
        return true
    }

    /// The names of this node and of the peers that it hears from. Nil unless they are a majority.
    private func liveNodesIfMajority() async -> [String]? {
        let heard = await runtime.recentlyHeardPeers()
        let all = passwordGuard.cluster.nodes
        let running = all.filter { $0.name == protection.node || heard.contains($0.id) }
        return 2 * running.count > all.count ? running.map(\.name) : nil
    }

    /// Writes this node's state into the map's row, and adopts the result. Returns false if the row must be read again.
    private func reconcile(onProtection row: String?, isLocal: Bool) async -> Bool {
        let found = protection.decoded(row)
        let next = protection.updating(found, of: passwordGuard.cluster.nodes.map(\.name))
        // A local replica may be behind, so only the leader's row changes anything.
        guard !isLocal else { return next == found && protection.isCurrent(with: found) }
        guard next != found else {
            protection.follow(found)
            return true
        }
        let wasProtected = protection.isProtected
        switch await MapTable(runtime).replace(row: MapTable.protectionKey, row, with: JSONText.of(next)) {
        // The node is protected, or was opened on purpose, so it may serve even if the map can't be written.
        case .failure: return true
        case .success(false): return false
        case .success(true):
            // The files may have changed during the write.
            if protection.isProtected == wasProtected { protection.follow(next) }
            await runtime.notifyPeers(.users)
            return true
        }
    }

    /// Throws if the node now refuses all clients. It may have admitted the caller before it knew the map.
    func checkClientsAreAdmitted() async throws(ExitFailure) {
        if isNew || awaitsProtection { _ = await refresh(isLocal: false) }
        if isLockedOut { throw .configuration(NodeProtection.lockOutReason) }
    }

    func use(_ cluster: ClusterDescription) {
        passwordGuard.cluster = cluster
        protection.isAlone = cluster.nodes.count == 1
    }

    /// Throws if the node's users must not serve at the addresses of `cluster`.
    func check(_ cluster: ClusterDescription) throws(ExitFailure) {
        try PasswordGuard(cluster, login: passwordGuard.login).checkRunning(with: files, users: changes.applied(to: files))
    }

    /// Throws if `next` must not replace the users from the previous files.
    func check(files next: Users) throws(ExitFailure) {
        let users = changes.applied(to: next)
        if let refusal = passwordGuard.refusal(ofChangeTo: users, from: changes.applied(to: files)) { throw .configuration(refusal) }
        try protections.checkUsers(files: next, users: users, hasHadUsers: files.restrictsAnybody)
        try passwordGuard.checkRunning(with: next, users: users)
    }

    /// Throws if the node must not restart with these files.
    func check(files next: Users, of cluster: ClusterDescription) throws(ExitFailure) {
        try check(files: next)
        let users = changes.applied(to: next)
        try protections.checkEncryption(cluster.encryption, users: users)
        try PasswordGuard(cluster, login: passwordGuard.login).checkRunning(with: next, users: users)
    }

    /// Records whether the cluster file requires client certificates, even if its users are refused afterwards.
    func recordCertificateRequirement(needsClientCertificates: Bool) {
        needsRestartForCertificates = needsClientCertificates && !passwordGuard.cluster.needsClientCertificates
        if needsRestartForCertificates { log.warning("\(Self.restartForCertificatesText)") }
    }

    /// - Parameter needsClientCertificates: the files' setting. It takes effect at the next restart, which `decree apply` must be able to
    /// request.
    func use(files: Users, needsClientCertificates: Bool) async throws(ExitFailure) {
        try check(files: files)
        // The node requires no certificate until it restarts, so this setting must not end a lock-out.
        protection.awaitsRestart = needsClientCertificates && !isLockedOut
        self.files = files
        protection.use(isProtected: !files.allowsAnonymousFullAccess || passwordGuard.cluster.needsClientCertificates)
        do { try protections.record(files: files) } catch { log.error("\(ProtectionMarkers.markerWriteFailureText): \(error)") }
        await pushUsersToGateway()
        log.notice("the users have been read again")
        if changes.applied(to: files).locksEverybodyOut { log.warning("\(AccessFiles.noUserCanLogInWarning)") }
        guard !changes.changedUserNames.isEmpty else { return }
        let names = changes.changedUserNames.prefix(8).joined(separator: ", ")
        log.warning("what ACL SETUSER or DELUSER has changed overrides the files for \(names), until ACL LOAD")
    }

    /// Applies and stores the map's ACL changes, unless they are not newer than the node's copy.
    private func applyStoredChanges(_ stored: String) async {
        guard let next = Self.decoded(stored), next.version > changes.version || lacksLocalCopy else { return }
        lacksLocalCopy = false
        changes = next
        log.notice("the users have been changed by an ACL command")
        do throws(ExitFailure) {
            let file = try OutputFile(path, mode: 0o600)
            try file.write(Array(ChecksummedJSON.adding(to: stored).utf8))
            try file.finish()
            try version.record(next.version)
        } catch { log.error("after a restart this node would use outdated users until it reads the map: \(error)") }
        await pushUsersToGateway()
    }

    private static func decoded(_ text: String) -> ACLUserChanges? { try? JSONDecoder().decode(ACLUserChanges.self, from: Data(text.utf8)) }

    /// Handles a request to change the users. A nil request only reads the map again.
    func reply(to request: UsersRequest?) async -> AdministrationReply {
        guard let request else { return await refresh(isLocal: false) ? .done : .refused("UNAVAILABLE the map does not answer") }
        // A new node authenticated the client against its files alone. If the map has ACL changes, make the client retry.
        if isNew, await !refresh(isLocal: false) || changes.version > 0 {
            return .refused("TRYAGAIN this node has only just loaded its users")
        }
        do { try await checkClientsAreAdmitted() } catch { return .refused("NOAUTH \(error)") }
        let table = MapTable(runtime)
        for _ in 0..<Self.attemptsMax {
            let stored: String?
            do { stored = try await table.access(isLocal: false).users } catch { return .refused("UNAVAILABLE \(error)") }
            if let stored { await applyStoredChanges(stored) }
            if request == .reloadFromFiles, let refusal = passwordGuard.refusal(ofLoading: files, over: changes.applied(to: files)) {
                return .refused(refusal)
            }
            var next = changes
            let reply: Reply
            do { reply = try next.apply(request, usersFromFiles: files) } catch { return .refused(error.text) }
            let text = JSONText.of(next)
            switch await table.replace(row: MapTable.usersKey, stored, with: text) {
            case .failure(let failure): return .refused(failure.text)
            case .success(false): continue
            case .success(true):
                await applyStoredChanges(text)
                await runtime.notifyPeers(.users)
                if case .integer(let count) = reply { return .integerResult(Int(count)) }
                return .done
            }
        }
        return .refused("TRYAGAIN the users keep being changed concurrently: nothing has happened")
    }
}
