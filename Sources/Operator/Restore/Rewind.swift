import ClusterFile
package import Paxos
import ShardState
package import Sharding
import Storage

/// Brings the tables of a cluster to one instant of their logs. It has each transaction wholly or not at all, and each key in one shard.
package struct Rewind {
    /// The last slot of each shard's log that the point allows. The cut may lie before it.
    package let ends: [String: Slot]
    /// The last slot of each shard's log that its table has got.
    package let cut: [String: UInt64]
    /// The entries that each table has got behind that.
    package let added: [String: [SlottedEntry]]
    package let keys: KeyHolders
    /// The shards whose logs end before a hand-over that the other shard has behind it. The other one's keys count.
    let lagging: [String]
    /// False if a table had a transaction already whose part another shard's log lacks.
    package let isWhole: Bool

    /// `cluster` has all these shards, and says how they were split and merged. With `logsMayLag`, their ends may be days apart.
    package init(_ shards: [LoggedShard], of cluster: ClusterDescription, to point: RestorePoint, logsMayLag: Bool = false) throws {
        var logs: [String: MoveLog] = [:]
        for shard in shards { logs[shard.name] = try MoveLog(shard.log, before: try shard.table.transfers()) }
        let limited: [RollForward.Shard] = zip(shards, try point.ends(of: shards)).map {
            RollForward.Shard(name: $0.name, table: $0.table, log: $0.log, start: $0.start, end: $1)
        }
        ends = Dictionary(limited.map { ($0.name, $0.end) }) { $1 }
        let rollForward: RollForward = try RollForward(limited, moves: MoveLog.steps(logs, of: cluster, sourcesMayLag: logsMayLag))
        (cut, isWhole) = (rollForward.cut.slots, rollForward.cut.isWhole)
        guard isWhole || point == .end else {
            throw ExitFailure.configuration("a table has a transaction already that other shards get only later: name a later instant")
        }
        added = try rollForward.run()
        var transfers: [String: KeyTransfers] = [:]
        for shard in shards { transfers[shard.name] = try shard.table.transfers() }
        let caughtUp: [String: KeyTransfers] = point == .end ? KeyHolders.caughtUp(transfers, in: cluster) : [:]
        for shard in shards { try caughtUp[shard.name].map(shard.table.record) }
        (keys, lagging) = (KeyHolders(transfers.merging(caughtUp) { $1 }), caughtUp.keys.sorted())
        try keys.check(against: cluster)
    }
}
