import DecreePaxos
import DecreeReplica
import DecreeSharding
import DecreeVirtualWorld

/// Switches the shards' read modes under load. Each node switches at a different time, so the nodes disagree for a while.
extension Simulation {
    func switchReads(within load: TimeSpan) {
        var random = SeededRandom(seed: options.seed, .readModes)
        var time = random.milliseconds(0...1_000)
        while time < load {
            let reads: ReadMode = .drawn(&random)
            let ordinals = random.isTrue(perMille: 500) ? Array(cluster.shards.indices) : [random.below(cluster.shards.count)]
            for node in nodes {
                after(time + random.milliseconds(0...random.pick([5, 100, 1_500]))) {
                    for ordinal in ordinals { node.use(reads, inShard: ordinal) }
                }
            }
            time = time + random.milliseconds(50...1_500)
        }
    }
}

extension ReadMode {
    static func drawn(_ random: inout SeededRandom) -> ReadMode {
        random.pick([.everywhere, .everywhere, .everywhere, .lease, .quorum, .quorum])
    }
}

extension SimulatedNode {
    func settings(ofShard ordinal: Int) -> ClusterSettings {
        var settings = simulation.cluster.settings
        settings.reads = reads[ordinal] ?? settings.reads
        return settings
    }

    fileprivate func use(_ mode: ReadMode, inShard ordinal: Int) {
        reads[ordinal] = mode
        process?.perform { [unowned self] in
            guard let shard = process?.shards[ordinal], shard.server.settings.cluster != settings(ofShard: ordinal) else { return }
            let former = shard.server.settings
            simulation.note("\(shard.label) switches to reads: \(mode)")
            simulation.count("reads switched")
            shard.server.updateSettings(
                ShardServer.Settings(
                    shard: former.shard, localNode: id, clusterNodes: former.clusterNodes, cluster: settings(ofShard: ordinal),
                    paxosSettings: former.paxosSettings,
                    limits: former.limits, shardsReceivingKeys: former.shardsReceivingKeys, mergeTarget: former.mergeTarget,
                    initialKeyRange: former.initialKeyRange))
        }
    }
}
