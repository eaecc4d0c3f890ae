import DecreePaxos
package import DecreeSharding
package import DecreeStatus

/// Delays writing a new map until the shards that it moves to other nodes have bootstrapped. A shard takes its first members from the map,
/// and would never bootstrap if these included an empty replica beside restored ones, or a replica on another node.
package struct BootstrapGate {
    private let running: ClusterDescription
    private let moves: [(shard: ShardDescription, leaving: [String])]

    package init(from running: ClusterDescription, to next: ClusterDescription) {
        self.running = running
        moves = running.shards.compactMap { shard in
            let present = running.nodes(of: shard)
            guard let wanted = next.shards.first(where: { $0.id == shard.id }).map(next.nodes), Set(wanted) != Set(present) else {
                return nil
            }
            return (shard, present.filter { !wanted.contains($0) }.compactMap { running.node($0)?.name })
        }
    }

    /// Why the map can't be written yet. Nil if it can.
    package func waitReason(_ status: ClusterStatus) -> String? {
        moves.first { !mayMove($0.shard, awayFrom: $0.leaving, status) }.map {
            "\($0.shard.name) can't move before it has begun on its present nodes: decree status says what it waits for"
        }
    }

    /// Whether the shard's replicas may move: it has bootstrapped, or it still waits for its keys and is only leaving a lost node.
    private func mayMove(_ shard: ShardDescription, awayFrom leaving: [String], _ status: ClusterStatus) -> Bool {
        let replicas = status.replicas(of: shard.name)
        if replicas.contains(where: { $0.replica.role != "unborn" }) { return true }
        return replicas.allSatisfy { $0.replica.chosenUpTo == 0 && !leaving.contains($0.node.name) }
            && (shard.isAdded || KeyMove(splitOff: shard, of: running, status)?.leader != nil)
    }
}
