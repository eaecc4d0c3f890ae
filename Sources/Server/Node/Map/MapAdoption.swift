package import DecreeClusterFile
package import DecreePaxos
package import DecreeSharding

/// What a node does with a map that it has polled or been sent.
package enum MapUpdate {
    /// The map is newer than the node's copy. The node stores it and runs with it, unless `MapAdoption.checkTransition` refuses.
    case adopt
    /// The node only stores the map, since it is at its first epoch, and such a map never overrides a node's cluster file.
    case store
    /// The node already has this epoch. It only records that the `decree apply` that created the epoch has finished.
    case markChangeFinished
    case ignore

    /// Decides what to do with `map`. `epoch` is the epoch of the node's copy, or 0 if it has none.
    package init(_ map: ClusterMap, atEpoch epoch: Int) {
        if map.epoch > max(epoch, ClusterMap.firstEpoch) {
            self = .adopt
        } else if map.epoch > epoch {
            self = .store
        } else if map.epoch == epoch, map.change == nil {
            self = .markChangeFinished
        } else {
            self = .ignore
        }
    }
}

/// The steps that move a running node to a new cluster description. `NodeRuntimeHandle.use` and the simulator run them in order, one at a
/// time. The node stores the description first, so that after a restart it knows the shard of each new replica.
package struct MapAdoption: Sendable {
    package enum Step: Sendable {
        /// Call `ShardHost.prepare` with `groups` on every event loop.
        case prepare
        /// Call `ShardHost.addReplica` on any event loop. If that is refused, go on with the next step.
        case addReplica(ordinal: Int)
        /// Call `ShardHost.routeToNewShards` on every event loop.
        case routeToNewShards
    }

    package let groups: NodeGroups
    package let steps: [Step]

    /// Plans the steps. Normally it adds replicas only for new groups, and leaves existing groups to `decree apply` and `decree replace`.
    /// With automatic replacement, it adds one for every group that is assigned to this node. The node may have come back empty, with a
    /// cluster file from before those groups moved here.
    package init(from former: NodeGroups, to cluster: ClusterDescription, at node: NodeID) {
        var next = former
        next.use(cluster)
        let first = cluster.settings.replacement == .automatic ? 0 : former.all.count
        let added = (first..<next.all.count).filter { !next.isRemoved($0) && cluster.nodes(of: next.all[$0]).contains(node) }
        groups = next
        steps = [.prepare] + added.map(Step.addReplica) + [.routeToNewShards]
    }

    /// Throws if a running node can't go from `former` to `next`. Returns the node as `next` describes it.
    @discardableResult
    package static func checkTransition(from former: ClusterDescription, to next: ClusterDescription, at node: NodeDescription)
        throws(ExitFailure)
        -> NodeDescription
    {
        if let blocker = former.blocker(to: next) { throw .configuration(blocker) }
        guard let own = next.node(node.id) else { throw .configuration("\(node.name) has been removed: stop that node") }
        return own
    }
}
