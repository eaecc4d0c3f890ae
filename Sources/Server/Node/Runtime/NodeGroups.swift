import DecreeNodeDirectory
package import DecreePaxos
package import DecreeSharding

/// The shards and the map, in the order in which this process learnt of them. A group keeps its ordinal and its event loop, since leases and storage
/// completions refer to them. A router has its own ordinals, in key order.
package struct NodeGroups: Sendable {
    package private(set) var cluster: ClusterDescription
    package private(set) var all: [ShardDescription]
    /// The event loop of each.
    private(set) var owners: [Int]
    package private(set) var ordinals: [ShardID: Int]
    let loopCount: Int

    package init(_ cluster: ClusterDescription, _ placement: LoopPlacement) {
        self.cluster = cluster
        all = cluster.shards + [cluster.map]
        owners = placement.owners + [LoopPlacement.first]
        ordinals = Dictionary(uniqueKeysWithValues: all.enumerated().map { ($1.id, $0) })
        loopCount = placement.count
    }

    /// A shard that `next` has removed keeps its ordinal.
    mutating func use(_ next: ClusterDescription) {
        cluster = next
        for group in next.shards + [next.map] {
            if let ordinal = ordinals[group.id] {
                all[ordinal] = group
            } else {
                ordinals[group.id] = all.count
                // The map is almost idle, so it does not count.
                owners.append((all.count - 1) % loopCount)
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

    /// Where a replica lies in its node's directory.
    var folder: String { isMap ? ReplicaPaths.mapFolder : name }
}
