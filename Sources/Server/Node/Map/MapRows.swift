import DecreeClusterFile
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState

/// The keys of the map's group, and the commands that read and write them.
enum MapRows {
    static let epochKey: String = "epoch"
    static let pendingChangeKey: String = "change"
    static let backupTimeKey: String = "backup"

    /// The key with the ID of a node's directory.
    static func directoryKey(of node: NodeID) -> String { "directory.\(node.rawValue)" }

    static func query(_ keys: [String]) -> Command { .query(.read(GetStrings(keys: keys.map { Array($0.utf8) }))) }

    /// Decodes the reply to a `query` for `keys`.
    static func values(of keys: [String], in reply: ServiceReply) throws(ExitFailure) -> [String: String] {
        guard case .outcome(.values(let found)) = reply else { throw failure(reply) }
        var values: [String: String] = [:]
        for (key, value) in zip(keys, found) { values[key] = value.map { String(decoding: $0, as: UTF8.self) } }
        return values
    }

    /// A compare-and-swap that changes nothing unless the map is still at the epoch of `former`.
    static func compareAndSwapCommand(of former: ClusterMap?, with next: ClusterMap) -> Command {
        let before = former?.values ?? [:]
        let after = next.values
        let commands: [Command] = Set(before.keys).union(after.keys).filter { before[$0] != after[$0] }.sorted().map { name in
            guard let value = after[name] else { return .mutation(.write(DeleteKeys(keys: [Array(name.utf8)]))) }
            return .mutation(.write(SetString(key: Array(name.utf8), value: Array(value.utf8))))
        }
        let epoch = ExpectedRow(
            key: Array(epochKey.utf8), content: before[epochKey].map { .string(Array($0.utf8)) }, expiresAt: nil)
        return .mutation(.transaction(Transaction(conditions: [], expected: [epoch], commands: commands)))
    }

    /// Decodes the reply to a `compareAndSwapCommand`: whether the swap succeeded.
    static func didSwapSucceed(_ reply: ServiceReply) throws(ExitFailure) -> Bool {
        guard case .outcome(.transaction(let outcomes)) = reply else { throw failure(reply) }
        return outcomes != nil
    }

    static func failure(_ reply: ServiceReply) -> ExitFailure {
        if case .failed(.diskFull(let text)) = reply { return .unavailable(text) }
        return .unavailable("the map does not answer: decree status says which of its nodes are missing")
    }
}

extension ClusterMap {
    /// The rows that store the map in its group.
    package var values: [String: String] {
        var values = rows.values
        values[MapRows.epochKey] = String(epoch)
        values[MapRows.pendingChangeKey] = change
        return values
    }
}
