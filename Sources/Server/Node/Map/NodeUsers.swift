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
    private let versionFile: UsersVersion
    private let runtime: NodeRuntimeHandle
    private var passwordGuard: PasswordGuard
    private let protectionMarkers: ProtectionMarkers
    private var protection: NodeProtection
    private let log: Logger
    private var files: Users
    private var changes: ACLUserChanges
    /// Whether the node has yet to read the users that are stored in the cluster map. The gateway holds commands back meanwhile.
    private var isNew: Bool
    /// Whether the node knows only its cluster file, which may still list removed shards. The gateway holds commands back meanwhile.
    private var awaitsShardList: Bool
    /// Whether the gateway holds commands back until the map is read, for at most `protectionWaitMax`. This node requires no login, but the
    /// cluster may have gained users while the node was down.
    private var awaitsProtection: Bool
    private var lacksLocalCopy: Bool
    private var wasLockedOut: Bool = false
    /// Whether the files require client certificates, but the node started without that requirement.
    private(set) var needsRestartForCertificates: Bool = false

    static let restartForCertificatesText: String = "clients need no certificate until this node restarts: restart it, or run decree apply"
    /// The maximum number of compare-and-swap attempts for one ACL change. An attempt fails if another node writes first.
    private static let attemptsMax: Int = 20
    /// How long a node that requires no password waits for the cluster map before it serves clients anyway.
    private static let protectionWaitMax: Duration = .seconds(1)

    init(
        files: Users, changes: ACLUserChanges, isNew: Bool, awaitsShardList: Bool, awaitsProtection: Bool, directory: String,
        passwordGuard: PasswordGuard, protection: NodeProtection, _ runtime: NodeRuntimeHandle, log: Logger
    ) {
        self.files = files
        self.changes = changes
        path = Self.path(directory)
        versionFile = UsersVersion(in: directory)
        protectionMarkers = ProtectionMarkers(directory: directory)
        lacksLocalCopy = !FileLookup.mayExist(path)
        self.runtime = runtime
        self.passwordGuard = passwordGuard
        self.log = log
        self.isNew = isNew
        self.awaitsShardList = awaitsShardList
        self.awaitsProtection = awaitsProtection
        self.protection = protection
    }

    static func path(_ directory: String) -> String { "\(directory)/\(ClusterDescription.mapName)/users.json" }

    /// Whether the node has never read the users that are stored in the map. `hasMap` counts as having read them, since a node of an
    /// earlier release keeps a copy of the map, but no copy of the users.
    static func isNew(_ directory: String, hasMap: Bool) -> Bool { !hasMap && !FileLookup.mayExist(path(directory)) }

    /// Reads the node's copy of the ACL changes, or else those in its replica of the map. Returns nil if there is no copy and the replica
    /// can't be read; the replica reports that error itself.
    static func readStoredChanges(in directory: String) throws(ExitFailure) -> ACLUserChanges? {
        guard FileLookup.mayExist(path(directory)) else { return try? readChangesFromMapReplica(in: directory) }
        guard FileManager.default.contents(atPath: path(directory)) != nil else { throw OutputFile.failure("read", path(directory)) }
        guard let text = try? FileText.read(path(directory)), ChecksummedJSON.isIntact(text.utf8), let copy = decodeChanges(text) else {
            throw .inputOutput("\(path(directory)) can't be read as the users of ACL SETUSER: take another node's, or rename it")
        }
        return copy
    }

    /// Reads the ACL changes from the node's replica of the map. This is the fallback for a lost copy: without the changes, the users from
    /// the files might admit everybody.
    private static func readChangesFromMapReplica(in directory: String) throws -> ACLUserChanges {
        let folder = "\(directory)/\(ReplicaPaths.mapFolder)"
        guard ReplicaPaths.isReplica(folder) else { return ACLUserChanges() }
        let replica = try StoredReplica(directory: folder)
        var texts = try StoredACLUsers.json(inClusterMapTable: replica.tablePath).map { [$0] } ?? []
        try replica.log.forEachEntryBatch(after: try replica.table().appliedUpTo) { texts += StoredACLUsers.jsonWriteAttempts(in: $0) }
        return texts.compactMap(decodeChanges).reduce(ACLUserChanges()) { $1.version > $0.version ? $1 : $0 }
    }

    /// Passes the current users to the gateway. There is no suspension between reading the users and queuing them on the event loop, so the
    /// gateway always ends up with the newest ones.
    private func pushUsersToGateway() async {
        guard !isNew else { return }
        let isLockedOut = isLockedOut
        if isLockedOut, !wasLockedOut { log.error("refuses all clients, since \(NodeProtection.lockOutReason)") }
        wasLockedOut = isLockedOut
        try? await runtime.use(protection.effectiveUsers(changes.applied(to: files)), endsWait: !awaitsShardList && !awaitsProtection)?
            .get()
    }

    private var isLockedOut: Bool { protection.mustRefuseAllClients(changes.applied(to: files)) }

    func shardsBecameKnown() async { if exchange(&awaitsShardList, with: false) { await pushUsersToGateway() } }

    /// Polls the map for changed users once a second, until the task is cancelled. A notice from the changing node usually comes sooner.
    func watch() async {
        async let _: Void = endProtectionWaitAfterTimeout()
        await pushUsersToGateway()
        var hasRead = false
        repeat {
            if hasRead, await syncWithMap(isLocal: true) { continue }
            if await syncWithMap(isLocal: false) { hasRead = true }
        } while (try? await Task.sleep(for: .milliseconds(hasRead ? 1000 : 20))) != nil
    }

    private func endProtectionWaitAfterTimeout() async {
        guard (try? await Task.sleep(for: Self.protectionWaitMax)) != nil, exchange(&awaitsProtection, with: false) else { return }
        await pushUsersToGateway()
    }

    /// Synchronizes the ACL changes and the `ClusterProtection` with the map. Returns false if the map has to be read again.
    private func syncWithMap(isLocal: Bool) async -> Bool {
        let table = MapTable(runtime)
        guard let (stored, protectionRow) = try? await table.readAccessRows(isLocal: isLocal) else { return false }
        if let stored { await applyStoredChanges(stored) }
        // A map that was lost and bootstrapped again lacks the ACL changes. Write them back, so that new nodes get them.
        if stored == nil, !isLocal, changes.version > 0 {
            guard case .success = await table.replace(row: MapTable.usersKey, nil, with: JSONText.of(changes)) else { return false }
        }
        // Save even an empty copy, which spares each start reading the map's replica.
        if stored == nil, !isLocal, changes.version == 0, lacksLocalCopy { saveCopy(JSONText.of(changes)) }
        // Record this node's user lines in the ACL changes, which are based on those lines. If the write fails, the next poll retries.
        if let stored, let running = await liveNodesIfMajority(), Self.decodeChanges(stored) == changes,
            let next = changes.recordingFileDefinitions(from: files, at: protection.node, of: running).map(JSONText.of),
            case .success(true) = await table.replace(row: MapTable.usersKey, stored, with: next)
        {
            await applyStoredChanges(next)
        }
        guard await syncProtection(onProtection: protectionRow, isLocal: isLocal) else { return false }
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

    /// Records in the map whether this node is protected, and adopts the updated record. Returns false if `row` must be read again.
    private func syncProtection(onProtection row: String?, isLocal: Bool) async -> Bool {
        let found = protection.decodeRecord(row)
        let next = protection.updatedRecord(found, of: passwordGuard.cluster.nodes.map(\.name))
        // A row from the local replica may be stale, so never act on it. Return false if acting is needed, so that the leader is asked.
        guard !isLocal else { return next == found && protection.isCurrent(with: found) }
        guard next != found else {
            protection.adoptRecord(found)
            return true
        }
        let wasProtected = protection.isProtected
        switch await MapTable(runtime).replace(row: MapTable.protectionKey, row, with: JSONText.of(next)) {
        // Carry on although the map can't be written: the node either is protected, or had its protection removed on purpose.
        case .failure: return true
        case .success(false): return false
        case .success(true):
            // Skip this if a reload of the files changed the node's protection during the write.
            if protection.isProtected == wasProtected { protection.adoptRecord(next) }
            await runtime.notifyPeers(.users)
            return true
        }
    }

    /// Throws if the node now refuses all clients. The calling client may have been admitted before the node had read the map.
    func checkClientsAreAdmitted() async throws(ExitFailure) {
        if isNew || awaitsProtection { _ = await syncWithMap(isLocal: false) }
        if isLockedOut { throw .configuration(NodeProtection.lockOutReason) }
    }

    func use(_ cluster: ClusterDescription) {
        passwordGuard.cluster = cluster
        protection.isAlone = cluster.nodes.count == 1
    }

    /// Throws if the current users would leave the addresses of `cluster` open to everybody by accident.
    func checkCanServe(_ cluster: ClusterDescription) throws(ExitFailure) {
        try PasswordGuard(cluster, login: passwordGuard.login).checkRunning(with: files, users: changes.applied(to: files))
    }

    /// Throws if `next`, the users from the reloaded files, would drop the node's password by accident.
    func checkCanReload(files next: Users) throws(ExitFailure) {
        let users = changes.applied(to: next)
        if let refusal = passwordGuard.refusal(ofChangeTo: users, from: changes.applied(to: files)) { throw .configuration(refusal) }
        try protectionMarkers.checkUsers(files: next, users: users, hasHadUsers: files.hasAnyAccessRestriction)
        try passwordGuard.checkRunning(with: next, users: users)
    }

    /// Throws if a restart with the users `next` and with `cluster` would drop the node's password or TLS protection by accident.
    func checkCanRestart(files next: Users, of cluster: ClusterDescription) throws(ExitFailure) {
        try checkCanReload(files: next)
        let users = changes.applied(to: next)
        try protectionMarkers.checkEncryption(cluster.encryption, users: users)
        try PasswordGuard(cluster, login: passwordGuard.login).checkRunning(with: next, users: users)
    }

    /// Records whether the reloaded cluster file requires client certificates. This is independent of whether its users are accepted.
    func recordCertificateRequirement(needsClientCertificates: Bool) {
        needsRestartForCertificates = needsClientCertificates && !passwordGuard.cluster.needsClientCertificates
        if needsRestartForCertificates { log.warning("\(Self.restartForCertificatesText)") }
    }

    /// Switches to the users from the reloaded files. `needsClientCertificates` is the files' setting. It takes effect only at the next
    /// restart, and `decree apply` must still be able to connect and request that restart.
    func use(files: Users, needsClientCertificates: Bool) async throws(ExitFailure) {
        try checkCanReload(files: files)
        // If the node already refuses all clients, it must go on doing so: certificates are not required until the restart.
        protection.awaitsRestart = needsClientCertificates && !isLockedOut
        self.files = files
        protection.use(isProtected: !files.allowsAnonymousFullAccess || passwordGuard.cluster.needsClientCertificates)
        do { try protectionMarkers.record(files: files) } catch { log.error("\(ProtectionMarkers.markerWriteFailureText): \(error)") }
        await pushUsersToGateway()
        log.notice("the users have been read again")
        if changes.applied(to: files).locksEverybodyOut { log.warning("\(AccessFiles.noUserCanLogInWarning)") }
        guard !changes.changedUserNames.isEmpty else { return }
        let names = changes.changedUserNames.prefix(8).joined(separator: ", ")
        log.warning("what ACL SETUSER or DELUSER has changed overrides the files for \(names), until ACL LOAD")
    }

    /// Applies the ACL changes from the map, and saves a local copy. Does nothing if the node's copy is already up to date.
    private func applyStoredChanges(_ stored: String) async {
        guard let next = Self.decodeChanges(stored), next.version > changes.version || lacksLocalCopy else { return }
        changes = next
        log.notice("the users have been changed by an ACL command")
        saveCopy(stored)
        await pushUsersToGateway()
    }

    /// Saves `json`, the text of the current `changes`, for the next start.
    private func saveCopy(_ json: String) {
        lacksLocalCopy = false
        do throws(ExitFailure) {
            let file = try OutputFile(path, mode: 0o600)
            try file.write(Array(ChecksummedJSON.addingChecksum(to: json).utf8))
            try file.finish()
            if changes.version > 0 { try versionFile.record(changes.version) }
        } catch { log.error("after a restart this node would use outdated users until it reads the map: \(error)") }
    }

    private static func decodeChanges(_ text: String) -> ACLUserChanges? {
        try? JSONDecoder().decode(ACLUserChanges.self, from: Data(text.utf8))
    }

    /// Handles a request to change the users. A nil request only reads the map again.
    func reply(to request: ACLUserChangeRequest?) async -> AdministrationReply {
        guard let request else { return await syncWithMap(isLocal: false) ? .done : .refused("UNAVAILABLE the map does not answer") }
        // A new node has authenticated this client without the map's ACL changes. If there are any, make the client retry.
        if isNew, await !syncWithMap(isLocal: false) || changes.version > 0 {
            return .refused("TRYAGAIN this node has only just loaded its users")
        }
        do { try await checkClientsAreAdmitted() } catch { return .refused("NOAUTH \(error)") }
        let table = MapTable(runtime)
        for _ in 0..<Self.attemptsMax {
            let stored: String?
            do { stored = try await table.readAccessRows(isLocal: false).users } catch { return .refused("UNAVAILABLE \(error)") }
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
