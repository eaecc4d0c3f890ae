import DecreeClusterFile
import DecreeInvariants
package import DecreePaxos
import DecreeShardState
package import DecreeSharding
import DecreeStorage

/// Rolls a cluster's tables forward to one point in their logs. The result has each transaction entirely or not at all, and each key in
/// exactly one shard.
package struct Rewind {
    /// For each shard, the last log slot at or before the restore point. The cut may be earlier, to keep transactions whole.
    package let ends: [String: Slot]
    /// The last log slot applied to each shard's table. Shards that are not needed are left out.
    package let cut: [String: UInt64]
    /// The restore's own entries, applied to each table after the cut.
    package let added: [String: [SlottedEntry]]
    package let keys: KeyOwnership
    /// The shards that have no table here, and may have had newer values. See `RestoreCut.absentShards`.
    package let absentShards: [String]
    /// Whether no transaction is split. False if a snapshot already had a transaction that is missing from another shard's log.
    package let hasWholeTransactions: Bool
    /// Why a restore `--before` a command may be inexact. Empty for any other restore point.
    package let doubts: [BoundaryDoubt]

    /// The shards whose logs were applied only up to a slot before the restore point, to stay consistent with other shards.
    var heldBackShards: [String] { ends.filter { Slot(cut[$0.key] ?? 0) < $0.value }.map(\.key) }

    /// `cluster` lists all these shards, with their splits and merges. With `logsMayLag`, the logs may end days apart. With `allowsGaps`,
    /// some keys may be in no table.
    package init(
        _ shards: [TableWithLog], of cluster: ClusterDescription, to point: RestorePoint, logsMayLag: Bool = false, allowsGaps: Bool = false
    ) throws {
        let found = try RestoreCut(shards, of: cluster, to: point, logsMayLag: logsMayLag)
        let rollForward = found.rollForward
        ends = found.ends
        absentShards = found.absentShards
        cut = rollForward.cut.slots
        hasWholeTransactions = rollForward.cut.hasWholeTransactions
        guard hasWholeTransactions || point == .end else {
            throw ExitFailure.configuration("a table already has a transaction that other shards get only later: name a later instant")
        }
        var doubts: [BoundaryDoubt] = []
        var added: [String: [SlottedEntry]] = try rollForward.run { committed in
            doubts =
                try found.boundary?.doubts(at: rollForward.cut, of: found.shards) {
                    try !committed.contains($0) && rollForward.isCommitted($0)
                } ?? []
        }
        if let (shard, command, stamp) = found.boundary?.earlierCommands, Slot(cut[shard.name] ?? 0) == found.ends[shard.name] {
            added[shard.name, default: []] +=
                [try shard.table.apply(command, stamp: stamp)] + (try shard.table.settleUnfinishedWrites(committing: [:]))
        }
        self.doubts = doubts
        self.added = added
        for shard in found.shards {
            let slot = try shard.table.appliedPosition().slot
            let parts = try shard.table.openTransactions()
            let last = added[shard.name]?.last?.slot ?? Slot(rollForward.cut.slots[shard.name] ?? 0)
            invariant(slot == last, "a restored table has its log up to the cut, and then only the restore's own entries")
            invariant(!parts.contains(where: \.isUndecided), "a restore decides every transaction")
        }
        var transfers: [String: KeyTransfers] = [:]
        for shard in found.shards { transfers[shard.name] = try shard.table.keyTransfers() }
        keys = logsMayLag || point == .end ? KeyOwnership(transfers, laggingIn: cluster) : KeyOwnership(transfers)
        try keys.check(against: cluster, allowsGaps: allowsGaps)
    }
}
