package import DecreePaxos
package import DecreeSharding
package import NIOCore

/// One periodic sample of which peers and shards this node can reach. It is the input of `NodeHealth`.
package struct ReachabilitySample: Sendable {
    package static let samplingInterval: TimeAmount = .milliseconds(100)
    /// A peer that is silent for longer counts as unreachable. Peers send something twice a second, so this takes two missed messages.
    package static let peerSilenceTimeout: TimeAmount = .milliseconds(1100)

    let cluster: ClusterDescription
    let ownNode: NodeDescription
    /// The peers to which this node is connected, and from which it has heard recently.
    let reachablePeers: Set<NodeID>
    /// Whether this node has recently heard from a majority of the nodes. Unlike `reachablePeers`, it does not require open connections, so
    /// a short reconnection does not change it.
    let canReachMajority: Bool
    /// How many shards this node currently gets no answer from.
    let unreachableShardCount: Int
    let isNodeShuttingDown: Bool

    package init(
        cluster: ClusterDescription, ownNode: NodeDescription, reachablePeers: Set<NodeID>, canReachMajority: Bool,
        unreachableShardCount: Int,
        isNodeShuttingDown: Bool
    ) {
        self.cluster = cluster
        self.ownNode = ownNode
        self.reachablePeers = reachablePeers
        self.canReachMajority = canReachMajority
        self.unreachableShardCount = unreachableShardCount
        self.isNodeShuttingDown = isNodeShuttingDown
    }
}
