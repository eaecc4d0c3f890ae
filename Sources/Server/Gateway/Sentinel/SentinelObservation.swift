package import DecreePaxos
package import DecreeSharding
package import NIOCore

/// One periodic sample of which peers and shards this node can reach. It is the input of `NodeHealth`.
package struct SentinelObservation: Sendable {
    /// How often a node samples which peers and shards it can reach.
    package static let interval: TimeAmount = .milliseconds(100)
    /// A peer that is silent for longer counts as unreachable. Peers send something twice a second, so this takes two missed messages.
    package static let silenceMax: TimeAmount = .milliseconds(1100)

    let cluster: ClusterDescription
    let ownNode: NodeDescription
    /// The peers to which this node is connected, and from which it has heard recently.
    let reachedPeers: Set<NodeID>
    /// Whether this node has recently heard from a majority of the nodes. Unlike `reachablePeers`, it does not require open connections, so
    /// a short reconnection does not change it.
    let hasMajority: Bool
    /// How many shards this node currently gets no answer from.
    let unreachableShardCount: Int
    let isStopping: Bool

    package init(
        cluster: ClusterDescription, ownNode: NodeDescription, reachedPeers: Set<NodeID>, hasMajority: Bool, unreachableShardCount: Int,
        isStopping: Bool
    ) {
        self.cluster = cluster
        self.ownNode = ownNode
        self.reachedPeers = reachedPeers
        self.hasMajority = hasMajority
        self.unreachableShardCount = unreachableShardCount
        self.isStopping = isStopping
    }
}
