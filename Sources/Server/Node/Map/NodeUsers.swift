import DecreeClusterFile
import DecreeGateway
import DecreeNodeDirectory
import DecreePaxos
import DecreeRESP
import DecreeReplica
import DecreeRouting
import DecreeSharding
import DecreeStatus
import DecreeStorage
import Foundation
import Logging
import NIOCore

/// A node's users: those of its files, with the changes that the map holds. The node keeps a copy of these, so that it starts with them.
actor NodeUsers {
    private let path: String
    private let runtime: NodeRuntimeHandle
    private var passwordGuard: PasswordGuard
    private let protections: Protections
    private let log: Logger
    private var files: Users
    private var changes: UserChanges
    /// The node does not know the map's users, so its gateway waits.
    private var isNew: Bool
    /// The node has only its file, which may name shards that are gone. Its gateway waits for this too.
    private var awaitsShards: Bool
    private var lacksCopy: Bool

    /// Other nodes' requests may come in between.
    private static let attemptsMax: Int = 20

    init(
        files: Users, changes: UserChanges, isNew: Bool, awaitsShards: Bool, directory: String, passwordGuard: PasswordGuard,
        _ runtime: NodeRuntimeHandle, log: Logger
    ) {
        self.files = files
        self.changes = changes
        path = Self.path(directory)
        protections = Protections(directory: directory)
        lacksCopy = !FileLookup.mayExist(path)
        self.runtime = runtime
        self.passwordGuard = passwordGuard
        self.log = log
        self.isNew = isNew
        self.awaitsShards = awaitsShards
    }

    static func path(_ directory: String) -> String { "\(directory)/\(ClusterDescription.mapName)/users.json" }

    /// A node of an earlier release has only its copy of the map.
    static func isNew(_ directory: String, hasMap: Bool) -> Bool { !hasMap && !FileLookup.mayExist(path(directory)) }

    /// Nil if the node has no copy, and its replica of the map can't be read. That replica reports its own trouble.
    static func copy(in directory: String) throws(ExitFailure) -> UserChanges? {
        guard FileLookup.mayExist(path(directory)) else { return try? replicated(in: directory) }
        guard FileManager.default.contents(atPath: path(directory)) != nil else { throw OutputFile.failure("read", path(directory)) }
        guard let text = try? FileText.read(path(directory)), CheckedJSON.isIntact(text.utf8), let copy = decoded(text) else {
            throw .inputOutput("\(path(directory)) can't be read as the users of ACL SETUSER: take another node's, or rename it")
        }
        return copy
    }

    /// The users of the node's replica of the map. The copy may be lost, and the users of the files alone may let everybody in.
    private static func replicated(in directory: String) throws -> UserChanges {
        let folder = "\(directory)/\(ReplicaPaths.mapFolder)"
        guard ReplicaPaths.isReplica(folder) else { return UserChanges() }
        let replica = try StoredReplica(directory: folder)
        var texts = try StoredACLUsers.json(inClusterMapTable: replica.tablePath).map { [$0] } ?? []
        try replica.log.forEachEntryBatch(after: try replica.table().appliedUpTo) { texts += StoredACLUsers.jsonWriteAttempts(in: $0) }
        return texts.compactMap(decoded).reduce(UserChanges()) { $1.version > $0.version ? $1 : $0 }
    }

    /// The event loop gets the users before another call can change them, so it ends with the newest.
    private func useCurrent() async { if !isNew { try? await runtime.use(changes.applied(to: files), endsWait: !awaitsShards)?.get() } }

    func shardsAreKnown() async { if exchange(&awaitsShards, with: false) { await useCurrent() } }

    /// Reads the map once a second, until the task is cancelled. A notice of the node that has changed it is usually sooner.
    func watch() async {
        var hasRead: Bool = false
        repeat {
            if hasRead, await refresh(isLocal: true) { continue }
            if await refresh(isLocal: false) { hasRead = true }
        } while (try? await Task.sleep(for: .milliseconds(hasRead ? 1000 : 20))) != nil
    }

    /// Returns whether the map has answered.
    private func refresh(isLocal: Bool) async -> Bool {
        let stored: String?
        do { stored = try await MapTable(runtime).users(isLocal: isLocal) } catch { return false }
        if let stored { await follow(stored) }
        // A map that has begun again lacks the changes, and new nodes would do without them.
        if stored == nil, !isLocal, changes.version > 0 {
            guard case .success = await MapTable(runtime).replaceUsers(nil, with: JSONText.of(changes)) else { return false }
        }
        if exchange(&isNew, with: false) { await useCurrent() }
        return true
    }

    func use(_ cluster: ClusterDescription) { passwordGuard.cluster = cluster }

    /// Throws if these users must not replace those of the former files.
    func check(files next: Users) throws(ExitFailure) {
        let users = changes.applied(to: next)
        if let refusal = passwordGuard.refusal(ofChangeTo: users, from: changes.applied(to: files)) { throw .configuration(refusal) }
        try protections.checkUsers(files: next, users: users, hasHadUsers: files.restrictsAnybody)
    }

    /// Throws if the node must not start again with these files.
    func check(files next: Users, encryption: EncryptionSettings?) throws(ExitFailure) {
        try check(files: next)
        try protections.checkEncryption(encryption, users: changes.applied(to: next))
    }

    func use(files: Users) async throws(ExitFailure) {
        try check(files: files)
        self.files = files
        do { try protections.record(files: files) } catch { log.error("\(Protections.unrecordedText): \(error)") }
        await useCurrent()
        log.notice("the users have been read again")
        if changes.applied(to: files).locksEverybodyOut { log.warning("\(AccessFiles.lockOutText)") }
        guard !changes.changedUserNames.isEmpty else { return }
        log.warning(
            "ACL SETUSER or DELUSER overrides the files for \(changes.changedUserNames.prefix(8).joined(separator: ", ")), until ACL LOAD")
    }

    /// Does nothing with changes that are no newer than the copy.
    private func follow(_ stored: String) async {
        guard let next = Self.decoded(stored), next.version > changes.version || lacksCopy else { return }
        lacksCopy = false
        changes = next
        log.notice("the users have been changed by an ACL command")
        do throws(ExitFailure) {
            let file = try OutputFile(path, mode: 0o600)
            try file.write(Array(CheckedJSON.adding(to: stored).utf8))
            try file.finish()
        } catch { log.error("after a restart this node would have former users until it reads the map: \(error)") }
        await useCurrent()
    }

    private static func decoded(_ text: String) -> UserChanges? { try? JSONDecoder().decode(UserChanges.self, from: Data(text.utf8)) }

    /// Nil asks only to read the map again.
    func reply(to request: UsersRequest?) async -> AdministrationReply {
        guard let request else { return await refresh(isLocal: false) ? .done : .refused("UNAVAILABLE the map does not answer") }
        // The client was let in by the users of the files alone.
        if isNew, await !refresh(isLocal: false) || changes.version > 0 {
            return .refused("TRYAGAIN this node has only just got to know its users")
        }
        let table = MapTable(runtime)
        for _ in 0..<Self.attemptsMax {
            let stored: String?
            do { stored = try await table.users(isLocal: false) } catch { return .refused("UNAVAILABLE \(error)") }
            guard await !runtime.hasNode(below: .v3) else {
                return .refused("ERR a node of an earlier release would not know of the change: upgrade all nodes, or edit the users' file")
            }
            let isUpgrading: Bool = await runtime.hasNode(below: .v4)
            if let stored { await follow(stored) }
            if request == .reloadFromFiles, let refusal = passwordGuard.refusal(ofLoading: files, over: changes.applied(to: files)) {
                return .refused(refusal)
            }
            var next: UserChanges = changes
            let reply: Reply
            do { reply = try next.apply(request, usersFromFiles: files) } catch { return .refused(error.text) }
            if isUpgrading, case .set(let name, _) = request, let rule = next.ruleUnknownToOlderNodes(for: name) {
                return .refused("ERR the rule \(rule.prefix(128)) needs decree \(FeatureLevel.v4.release): upgrade all nodes first")
            }
            let text: String = JSONText.of(next)
            switch await table.replaceUsers(stored, with: text) {
            case .failure(let failure): return .refused(failure.text)
            case .success(false): continue
            case .success(true):
                await follow(text)
                await runtime.tellPeers(.users)
                if case .integer(let count) = reply { return .integerResult(Int(count)) }
                return .done
            }
        }
        return .refused("TRYAGAIN others change the users all the time: nothing has happened")
    }
}
