package import DecreeClusterFile
package import DecreePaxos
package import DecreeSharding

/// What a node does with a map that it has found or got.
package enum MapUpdate {
    /// The map is newer than the node's copy. The node stores it and runs with it, unless `MapAdoption.check` refuses.
    case adopt
    /// The first map changes no node, so the node only stores it.
    case store
    /// The node has this epoch, and its `decree apply` has finished.
    case endChange
    case ignore

    /// `epoch` is that of the node's copy, and 0 without a copy.
    package init(_ map: ClusterMap, atEpoch epoch: Int) {
        if map.epoch > max(epoch, ClusterMap.firstEpoch) {
            self = .adopt
        } else if map.epoch > epoch {
            self = .store
        } else if map.epoch == epoch, map.change == nil {
            self = .endChange
        } else {
            self = .ignore
        }
    }
}

/// The steps that take a running node to another cluster description. `NodeRuntimeHandle.use` and the simulator carry them out in order, and
/// begin a step only after the one before has ended. The node has stored the description by then, so a restart knows each new replica's shard.
package struct MapAdoption: Sendable {
    package enum Step: Sendable {
        /// `ShardHost.prepare` with `groups`, on every event loop.
        case prepare
        /// `ShardHost.addReplica`, on any event loop. The adoption goes on after a refusal.
        case addReplica(ordinal: Int)
        /// `ShardHost.route`, on every event loop.
        case route
    }

    package let groups: NodeGroups
    package let steps: [Step]

    /// New groups get a replica here. `decree apply` and `decree replace` add those of existing groups, unless replacement is automatic:
    /// this node may have come back empty, with a file from before they moved here.
    package init(from former: NodeGroups, to cluster: ClusterDescription, at node: NodeID) {
        var next: NodeGroups = former
        next.use(cluster)
        let first: Int = cluster.settings.replacement == .automatic ? 0 : former.all.count
        let added: [Int] = (first..<next.all.count).filter { !next.isRemoved($0) && cluster.nodes(of: next.all[$0]).contains(node) }
        groups = next
        steps = [.prepare] + added.map(Step.addReplica) + [.route]
    }

    /// Throws if a running node can't go from `former` to `next`. Returns the node as `next` describes it.
    @discardableResult
    package static func check(from former: ClusterDescription, to next: ClusterDescription, at node: NodeDescription) throws(ExitFailure)
        -> NodeDescription
    {
        if let blocker = former.blocker(to: next) { throw .configuration(blocker) }
        guard let own = next.node(node.id) else { throw .configuration("\(node.name) has been removed: stop that node") }
        return own
    }
}
