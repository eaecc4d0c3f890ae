import DecreeInvariants
import DecreePaxos
import DecreeShardState
import DecreeSharding
import DecreeStorage

/// Which shards a restore uses, and how far it applies their logs (docs/internals/backups.md, "Going back"). It changes no file.
struct RestoreCut {
    let shards: [TableWithLog]
    /// For each shard, the last log slot at or before the restore point. The cut may be earlier, to keep transactions whole.
    let ends: [String: Slot]
    let rollForward: RollForward
    /// Where each log ends for `--before` a command. Nil for any other restore point.
    let boundary: CommandBoundary?
    private let logs: [String: KeyMoveLog]
    private let cluster: ClusterDescription

    /// Finds the last slot to restore in each shard. With `logsMayLag`, an old copy of a merged shard is used only if keys would otherwise
    /// be missing, since its short log would force an earlier cut on the other shards.
    init(_ all: [TableWithLog], of cluster: ClusterDescription, to point: RestorePoint, logsMayLag: Bool) throws {
        var logs: [String: KeyMoveLog] = [:]
        for shard in all { logs[shard.name] = try KeyMoveLog(shard.log, before: try shard.table.keyTransfers()) }
        var spare: [ShardDescription] = (cluster.removedShards + cluster.shards).filter { shard in
            if case .before(let name) = point, name.shard == shard.name { return false }
            guard logsMayLag, shard.target != nil, let log = logs[shard.name] else { return false }
            return shard.isRemoved || !log.hasMerged
        }
        func cut() throws -> RestoreCut {
            try RestoreCut(all, logs.filter { !spare.map(\.name).contains($0.key) }, cluster, point, logsMayLag)
        }
        var found = try cut()
        // Repeat, since adding a shard may move the cut back to a time before another shard received its keys.
        while let needed = found.nextShardToAdd(of: spare) {
            invariant(spare.contains { $0.id == needed }, "each further cut uses one more shard")
            spare.removeAll { $0.id == needed }
            found = try cut()
        }
        self = found
    }

    /// Finds the cut using only the shards that have an entry in `logs`.
    private init(
        _ all: [TableWithLog], _ logs: [String: KeyMoveLog], _ cluster: ClusterDescription, _ point: RestorePoint, _ logsMayLag: Bool
    )
        throws
    {
        shards = all.filter { logs[$0.name] != nil }
        self.logs = logs
        self.cluster = cluster
        var limits = shards.map(\.log.lastSlot)
        if case .until(let time) = point { limits = try shards.map { try $0.end(at: time) } }
        boundary =
            if case .before(let name) = point {
                try CommandBoundary(before: name, in: shards, shardsShareClock: cluster.nodes.count == 1)
            } else { nil }
        let moves = KeyMoveLog.steps(logs, of: cluster, sourcesMayLag: logsMayLag)
        var limited: [RollForward.Shard] = zip(shards, boundary?.ends ?? limits).map {
            RollForward.Shard(name: $0.name, table: $0.table, log: $0.log, start: $0.start, end: $1)
        }
        if let boundary { limited = try RollForward.extendingEnds(limited, toKeep: boundary, moves: moves) }
        ends = Dictionary(limited.map { ($0.name, $0.end) }) { $1 }
        rollForward = try RollForward(limited, moves: moves)
        for shard in limited {
            guard let slot = rollForward.cut.slots[shard.name] else { violated("a cut goes through every shard that is used") }
            invariant(shard.start <= Slot(slot) && Slot(slot) <= shard.end, "a cut lies between the table and the point")
        }
    }

    /// The shards for which the restore has no table, although they may have had newer values of some keys than the other tables.
    var absentShards: [String] {
        (cluster.shards + cluster.removedShards).filter { shard in
            logs[shard.name] == nil && (shard.source != nil || shard.target != nil) && !laterShardsHaveKeys(of: shard)
        }.map(\.name)
    }

    /// Returns the unused shard to add next: one whose keys no table in use has. The keys' latest owner is preferred, since it may also
    /// have the keys of earlier owners.
    private func nextShardToAdd(of spare: [ShardDescription]) -> ShardID? {
        let needed = spare.filter { !laterShardsHaveKeys(of: $0) }.map(\.id)
        let earlier = Set<ShardID>(cluster.history.stretches.flatMap { $0.holders.filter(needed.contains).dropLast() })
        return needed.last { !earlier.contains($0) }
    }

    /// Whether all keys that `shard` ever owned have moved on to other shards by the time of the cut.
    private func laterShardsHaveKeys(of shard: ShardDescription) -> Bool {
        cluster.history.stretches.filter { $0.holders.contains(shard.id) }.allSatisfy { stretch in
            let way = stretch.holders.drop { $0 != shard.id }.compactMap { cluster.history[$0] }
            return zip(way, way.dropFirst()).contains { former, next in
                let isSplit = cluster.history.initialRange(of: next).contains(stretch.keys.lower)
                let link: KeyTransfer.Link = isSplit ? .first : .mergeFrom(former.id.rawValue)
                return logs[next.name]?.servesReceivedKeys(link, by: rollForward.cut.slots[next.name] ?? 0) == true
            }
        }
    }
}
