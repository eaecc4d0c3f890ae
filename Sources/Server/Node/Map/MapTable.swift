import ClusterFile
import Commands
import RESP
import Replica
import Rows
import ShardState
import Storage

/// Reads and writes the rows of the map's group, from any node.
struct MapTable: Sendable {
    private let runtime: NodeRuntimeHandle

    private static let (epochKey, changeKey) = ("epoch", "change")
    /// `ClusterRows` does not list it, so a change of the users is none of the map.
    private static let usersKey: String = StoredUsers.key
    private static let backupKey: String = "backup"
    private static let interval = Duration.seconds(1)
    /// A node that has just started may be behind, and a new cluster has no map yet.
    private static let firstInterval = Duration.milliseconds(100)

    init(_ runtime: NodeRuntimeHandle) { self.runtime = runtime }

    /// Nil while the table is empty. The rows of `known` are not read again.
    func read(known: ClusterMap? = nil, isLocal: Bool = false) async throws(ExitFailure) -> ClusterMap? {
        let head = try await values([Self.epochKey, Self.changeKey, Self.backupKey], isLocal: isLocal)
        if let time = head[Self.backupKey].flatMap({ UInt64($0) }) { runtime.facts.noteBackup(until: time) }
        guard let epoch = head[Self.epochKey].flatMap({ Int($0) }) else { return nil }
        if let known, known.epoch == epoch { return ClusterMap(epoch: epoch, rows: known.rows, change: head[Self.changeKey]) }
        let keys = ClusterRows(values: try await values(ClusterRows.lists, isLocal: isLocal)).listedKeys
        var rows = try await values(keys + ClusterRows.lists + [Self.epochKey], isLocal: isLocal)
        guard rows.removeValue(forKey: Self.epochKey) == head[Self.epochKey] else { throw .unavailable("the map is changing: try again") }
        return ClusterMap(epoch: epoch, rows: ClusterRows(values: rows), change: head[Self.changeKey])
    }

    /// A compare-and-swap: returns false, and changes nothing, if the map has left the epoch of `former`.
    func replace(_ former: ClusterMap?, with next: ClusterMap) async throws(ExitFailure) -> Bool {
        let (before, after) = (former.map(Self.values) ?? [:], Self.values(next))
        let commands = Set(before.keys).union(after.keys).filter { before[$0] != after[$0] }.sorted().map { name -> Command in
            guard let value = after[name] else { return .mutation(.write(DeleteKeys(keys: [Array(name.utf8)]))) }
            return .mutation(.write(SetString(key: Array(name.utf8), value: Array(value.utf8))))
        }
        let epoch = ExpectedRow(
            key: Array(Self.epochKey.utf8), content: before[Self.epochKey].map { .string(Array($0.utf8)) }, expiresAt: nil)
        let transaction = Transaction(conditions: [], expected: [epoch], commands: commands)
        let reply = await runtime.execute(.mutation(.transaction(transaction)), at: .map(isLocal: false))
        guard case .outcome(.transaction(let outcomes)) = reply else { throw Self.failure(reply) }
        return outcomes != nil
    }

    /// `time` is in milliseconds since 1970. The other nodes find it with their next look at the map.
    func noteBackup(until time: UInt64) async throws(ExitFailure) {
        guard time > runtime.facts.backupTime ?? 0 else { return }
        runtime.facts.noteBackup(until: time)
        let write: SetString = SetString(key: Array(Self.backupKey.utf8), value: Array(String(time).utf8))
        let reply: ServiceReply = await runtime.execute(.mutation(.write(write)), at: .map(isLocal: false))
        if case .failed = reply { throw Self.failure(reply) }
    }

    func users(isLocal: Bool) async throws(ExitFailure) -> String? { try await values([Self.usersKey], isLocal: isLocal)[Self.usersKey] }

    /// A compare-and-swap. The error says whether it may have happened.
    func replaceUsers(_ former: String?, with next: String) async -> Result<Bool, RequestError> {
        let key: Key = Array(Self.usersKey.utf8)
        let transaction: Transaction = Transaction(
            conditions: [], expected: [ExpectedRow(key: key, content: former.map { .string(Array($0.utf8)) }, expiresAt: nil)],
            commands: [.mutation(.write(SetString(key: key, value: Array(next.utf8))))])
        switch await runtime.execute(.mutation(.transaction(transaction)), at: .map(isLocal: false)) {
        case .outcome(let outcome): return .success(outcome != .transaction(nil))
        case .failed(let failure): return .failure(RequestError(failure.errorText))
        }
    }

    /// Reports the map once a second, until the task is cancelled. Writes `first` into an empty table.
    func watch(beginningWith first: ClusterMap, found: @Sendable (ClusterMap) -> Void) async {
        var known: ClusterMap?
        repeat {
            // A local replica answers without a network message.
            var map = known == nil ? nil : try? await read(known: known, isLocal: true)
            if map == nil { map = try? await read(known: known, orBeginWith: first) }
            known = map ?? known
            map.map(found)
        } while (try? await Task.sleep(for: known == nil ? Self.firstInterval : Self.interval)) != nil
    }

    private func read(known: ClusterMap?, orBeginWith first: ClusterMap) async throws(ExitFailure) -> ClusterMap? {
        if let map = try await read(known: known) { return map }
        return try await replace(nil, with: first) ? first : nil
    }

    private static func values(_ map: ClusterMap) -> [String: String] {
        var values = map.rows.values
        values[epochKey] = String(map.epoch)
        values[changeKey] = map.change
        return values
    }

    private func values(_ keys: [String], isLocal: Bool) async throws(ExitFailure) -> [String: String] {
        let reply = await runtime.execute(.query(.read(GetStrings(keys: keys.map { Array($0.utf8) }))), at: .map(isLocal: isLocal))
        guard case .outcome(.values(let found)) = reply else { throw Self.failure(reply) }
        var values: [String: String] = [:]
        for (key, value) in zip(keys, found) { values[key] = value.map { String(decoding: $0, as: UTF8.self) } }
        return values
    }

    private static func failure(_ reply: ServiceReply) -> ExitFailure {
        if case .failed(.diskFull(let text)) = reply { return .unavailable(text) }
        return .unavailable("the map does not answer: decree status says which of its nodes are missing")
    }
}
