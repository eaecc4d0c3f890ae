import DecreeClusterFile
import DecreeCommands
import DecreePaxos
import DecreeRESP
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeStatus
import DecreeStorage

/// Reads and writes the rows of the map's group, from any node.
struct MapTable: Sendable {
    private let runtime: NodeRuntimeHandle

    /// The keys of rows outside `ClusterRows`. Changing such a row does not count as a change of the map.
    static let usersKey: String = StoredACLUsers.clusterMapKey
    static let protectionKey: String = "protection"
    private static let identityKey: String = "identity"

    init(_ runtime: NodeRuntimeHandle) { self.runtime = runtime }

    /// Reads the map. Returns nil while its table is empty.
    func read() async throws(ExitFailure) -> ClusterMap? {
        var read = MapRead(knownMap: nil, isLocal: false)
        while true {
            let reply = await runtime.execute(.map(read.command, isLocal: read.isLocal))
            if case .done(let map) = try read.received(reply, recordBackupTime: runtime.sharedInfo.recordBackupTime) { return map }
        }
    }

    /// A compare-and-swap. Returns false, and changes nothing, unless the map is still at the epoch of `former`.
    func replace(_ former: ClusterMap?, with next: ClusterMap) async throws(ExitFailure) -> Bool {
        try MapRows.didSwapSucceed(await runtime.execute(.map(MapRows.compareAndSwapCommand(of: former, with: next), isLocal: false)))
    }

    /// Records the time of a backup, if the recorded one is older or came from a wrong clock. Other nodes see it at their next poll.
    func recordBackupTime(millisecondsAgo age: UInt64) async throws(ExitFailure) {
        guard age < runtime.sharedInfo.backupAge?.milliseconds ?? .max else { return }
        let now = WallClock.microseconds() / 1000
        let time = now - min(age, now)
        try await set(MapRows.backupTimeKey, to: String(time))
        runtime.sharedInfo.recordBackupTime(until: time)
    }

    func directory(of node: NodeID) async throws(ExitFailure) -> String? {
        try await values(of: [MapRows.directoryKey(of: node)], isLocal: false).values.first
    }

    /// Records `id` as the node's directory, unless the map already has one. Returns the recorded ID.
    func claimDirectory(_ id: String, of node: NodeID) async throws(ExitFailure) -> String {
        try await setIfAbsent(MapRows.directoryKey(of: node), for: id)
    }

    func identity() async throws(ExitFailure) -> String? { try await values(of: [Self.identityKey], isLocal: false).values.first }

    /// Records the `MapIdentity`, unless the map already has one. Returns the recorded one.
    func claimIdentity(_ identity: String) async throws(ExitFailure) -> String { try await setIfAbsent(Self.identityKey, for: identity) }

    private func setIfAbsent(_ key: String, for value: String) async throws(ExitFailure) -> String {
        if case .success(true) = await replace(row: key, nil, with: value) { return value }
        guard let recorded = try await values(of: [key], isLocal: false).values.first else {
            throw .unavailable("the map did not record its row \(key)")
        }
        return recorded
    }

    func setDirectory(_ id: String, of node: NodeID) async throws(ExitFailure) { try await set(MapRows.directoryKey(of: node), to: id) }

    /// Reads the rows that hold the `ACLUserChanges` and the `ClusterProtection`.
    func readAccessRows(isLocal: Bool) async throws(ExitFailure) -> (users: String?, protection: String?) {
        let values = try await values(of: [Self.usersKey, Self.protectionKey], isLocal: isLocal)
        return (values[Self.usersKey], values[Self.protectionKey])
    }

    private func values(of keys: [String], isLocal: Bool) async throws(ExitFailure) -> [String: String] {
        try MapRows.values(of: keys, in: await runtime.execute(.map(MapRows.query(keys), isLocal: isLocal)))
    }

    private func set(_ key: String, to value: String) async throws(ExitFailure) {
        let write = SetString(key: Array(key.utf8), value: Array(value.utf8))
        let reply = await runtime.execute(.map(.mutation(.write(write)), isLocal: false))
        if case .failed = reply { throw MapRows.failure(reply) }
    }

    /// A compare-and-swap of one row. An error says whether the write may have happened.
    func replace(row name: String, _ former: String?, with next: String) async -> Result<Bool, RequestError> {
        let key = Array(name.utf8)
        let transaction = Transaction(
            conditions: [], expected: [ExpectedRow(key: key, content: former.map { .string(Array($0.utf8)) }, expiresAt: nil)],
            commands: [.mutation(.write(SetString(key: key, value: Array(next.utf8))))])
        switch await runtime.execute(.map(.mutation(.transaction(transaction)), isLocal: false)) {
        case .outcome(let outcome): return .success(outcome != .transaction(nil))
        case .failed(let failure): return .failure(RequestError(failure.errorText))
        }
    }

    /// Polls the map once a second and passes it to the callback, until the task is cancelled. Writes `first` if the map's table is empty.
    func watch(beginningWith first: ClusterMap, mapPolled: @Sendable (ClusterMap) -> Void) async {
        var poller = MapPoller(beginningWith: first)
        var step = poller.poll()
        while true {
            switch step {
            case .execute(let command, let isLocal):
                let reply = await runtime.execute(.map(command, isLocal: isLocal))
                step = poller.received(
                    reply, peerEpoch: await runtime.newestMapEpochOfPeers(), recordBackupTime: runtime.sharedInfo.recordBackupTime)
            case .pause(let span, let map):
                if let map { mapPolled(map) }
                do { try await Task.sleep(for: .nanoseconds(span.nanoseconds)) } catch { return }
                step = poller.poll()
            }
        }
    }
}
