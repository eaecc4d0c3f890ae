import DecreeNodeDirectory
package import DecreePaxos
package import DecreeSharding

/// All groups (the shards and the map), in the order in which this process learned of them. A group's index is its *ordinal*. Ordinals and
/// event loops never change, since leases and storage completions refer to them. A router numbers shards differently, in key order.
package struct NodeGroups: Sendable {
    package private(set) var cluster: ClusterDescription
    package private(set) var all: [ShardDescription]
    private(set) var loopIndexes: [Int]
    package private(set) var ordinals: [ShardID: Int]
    let loopCount: Int

    package init(_ cluster: ClusterDescription, _ placement: LoopPlacement) {
        self.cluster = cluster
        all = cluster.shards + [cluster.map]
        loopIndexes = placement.loopIndexes + [LoopPlacement.firstLoop]
        ordinals = Dictionary(uniqueKeysWithValues: all.enumerated().map { ($1.id, $0) })
        loopCount = placement.count
    }

    /// Adds and updates groups from `next`. A shard that `next` removes keeps its ordinal.
    mutating func use(_ next: ClusterDescription) {
        cluster = next
        for group in next.shards + [next.map] {
            if let ordinal = ordinals[group.id] {
                all[ordinal] = group
            } else {
                ordinals[group.id] = all.count
                // Assign round-robin, not counting the map, which is almost idle.
                loopIndexes.append((all.count - 1) % loopCount)
                all.append(group)
            }
        }
    }

    func isRemoved(_ ordinal: Int) -> Bool { cluster.removedShards.contains { $0.id == all[ordinal].id } }

    func ordinal(_ id: ShardID) -> Int {
        guard let ordinal = ordinals[id] else { fatalError("invariant violated: a node knows a group before it routes to it") }
        return ordinal
    }
}

extension ShardDescription {
    var isMap: Bool { id == ClusterDescription.mapID }

    /// The path of the replica's folder, relative to the node's directory.
    var folder: String { isMap ? ReplicaPaths.mapFolder : name }
}
