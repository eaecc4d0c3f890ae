import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeSharding
import DecreeVirtualWorld

/// Running nodes adopt new maps, each at a different time. A node with a stale map knows nothing of splits, even after the keys have moved.
extension Simulation {
    func map(at node: NodeID) -> ClusterDescription {
        if let plan { return plan.maps[self.node(node).epoch] }
        guard options.movesKeys, staleNodes.contains(node), let first = cluster.shards.first else { return cluster }
        let keys = KeyRange(lower: first.keys.lower, upper: cluster.shards.last?.keys.upper, text: "*")
        let whole = ShardDescription(id: first.id, name: first.name, keys: keys, preferredLeader: first.preferredLeader)
        return ClusterDescription(name: cluster.name, nodes: cluster.nodes, shards: [whole], settings: cluster.settings)
    }

    /// Schedules the map changes. Until a node has the last map, it may also prefer other leaders than its peers do.
    func changeMaps(within load: TimeSpan) {
        var random = SeededRandom(seed: options.seed, .maps)
        for node in nodes {
            // Keys move only once their leader has the map. So some nodes have it early, and some stay stale to the end.
            let span = TimeSpan(nanoseconds: Int64(random.below(Int(load.nanoseconds) + 1)))
            let last = random.pick([span / 10, span / 10, span, load])
            let leader = random.pick(nodes).id
            after(last / 2) { node.process?.adoptMap(preferring: leader) }
            after(last) { [self] in
                staleNodes.remove(node.id)
                node.process?.adoptMap(preferring: nil)
            }
        }
    }
}

extension NodeProcess {
    fileprivate func adoptMap(preferring leader: NodeID?) {
        perform { [unowned self] in
            let map = simulation.map(at: node.id)
            for process in shards {
                let shard = process.description
                let former = process.server.settings
                let next = ShardDescription(
                    id: shard.id, name: shard.name, keys: shard.keys, preferredLeader: leader ?? shard.preferredLeader, nodes: shard.nodes,
                    source: shard.source, witnesses: shard.witnesses)
                process.server.updateSettings(
                    ShardServer.Settings(
                        shard: next, localNode: former.localNode, clusterNodes: former.clusterNodes, cluster: former.cluster,
                        paxosSettings: former.paxosSettings,
                        limits: former.limits, shardsReceivingKeys: map.history.receivers(of: shard)))
            }
            anyRouter?.switchClusterMap(map, shards: shards.prefix(map.shards.count).map(\.server))
            simulation.count("map taken up")
        }
    }
}
