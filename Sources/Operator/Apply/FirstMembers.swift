package import Node
package import Sharding

/// The shards to which a cluster file gives other nodes. A group that has not begun takes the map's nodes as its first members. An empty
/// replica can't begin beside restored ones, so such a group would never begin. The map therefore has to wait for it.
package struct FirstMembers {
    private let running: ClusterDescription
    private let shards: [ShardDescription]

    package init(from running: ClusterDescription, to next: ClusterDescription) {
        self.running = running
        shards = running.shards.filter { shard in
            next.shards.first { $0.id == shard.id }.map { Set(next.nodes(of: $0)) != Set(running.nodes(of: shard)) } ?? false
        }
    }

    /// Why the map can't be written yet. Nil if it can.
    package func delay(_ status: ClusterStatus) -> String? {
        shards.first { !mayMove($0, status) }.map {
            "\($0.name) can't move before it has begun on its present nodes: start them, and look with decree status"
        }
    }

    /// A shard that waits for its keys has nothing to lose, and may begin elsewhere.
    private func mayMove(_ shard: ShardDescription, _ status: ClusterStatus) -> Bool {
        let replicas: [StatusDocument.Shard] = status.nodes.compactMap { status.replica(of: shard.name, on: $0.name) }.filter(\.hasReplica)
        if replicas.contains(where: { $0.role != "unborn" }) { return true }
        return replicas.allSatisfy { $0.chosenUpTo == 0 } && (shard.isAdded || KeyMove(splitOff: shard, of: running, status)?.leader != nil)
    }
}
