import DecreeBackup
import DecreeClusterFile
import DecreePaxos
import DecreeShardState
import DecreeSharding
import DecreeStorage

/// Restores a followed backup as if one merged shard came from a node that has been away since the snapshots.
struct SurvivorCheck {
    let simulation: Simulation
    let manifest: GenerationManifest
    let directory: String
    let cluster: ClusterDescription
    let environment: StorageEnvironment

    func problem() throws -> String? {
        for (index, shard) in manifest.shards.enumerated() where cluster.history[ShardID(name: shard.name)]?.target != nil {
            if shard.slot > 0, let problem = try problem(withOldCopyAt: index) { return "survivors: with an old \(shard.name), \(problem)" }
        }
        return nil
    }

    private func problem(withOldCopyAt index: Int) throws -> String? {
        var old = manifest
        old.shards[index].end = old.shards[index].slot
        let copies = try shards(of: old)
        guard try copies[index].table.keyTransfers().merge == nil, let with = try restore(copies) else { return nil }
        let cuts = with.cut.sorted { $0.key < $1.key }.map { BackupCheck.Copy(name: $0, cut: Slot($1), added: []) }
        let check = BackupCheck(simulation, cuts, chosenBefore: simulation.chosen.map { _ in .none })
        if check.hasLogs, let problem = try check.problem(ofKeys: with.keys.ranges, of: cluster) { return problem }
        let name = old.shards.remove(at: index).name
        guard let without = try restore(shards(of: old)), !without.absentShards.contains(name) else { return nil }
        simulation.count("old copy of a merged shard")
        return without.cut.filter { $1 > with.cut[$0] ?? 0 }.keys.min().map { "\($0) has fewer writes than without it" }
    }

    private func shards(of manifest: GenerationManifest) throws -> [TableWithLog] {
        try BackupGeneration(manifest, in: directory).shards(environment: environment) { "\(directory)/\($0).instant" }
    }

    /// Restores the shards to the ends of their logs. Nil if some keys were only in the part of the log that is left out.
    private func restore(_ shards: [TableWithLog]) throws -> Rewind? {
        do {
            return try Rewind(shards, of: cluster, to: .end, logsMayLag: true)
        } catch let error as ExitFailure where error.description.contains("no table has the keys") {
            return nil
        }
    }
}
