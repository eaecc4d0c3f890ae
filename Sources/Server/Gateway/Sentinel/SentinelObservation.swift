package import DecreePaxos
package import DecreeSharding
package import NIOCore

/// One periodic sample of which peers and shards this node can reach. It is the input of `NodeHealth`.
package struct SentinelObservation: Sendable {
    /// The time between two observations.
    package static let interval: TimeAmount = .milliseconds(100)
    /// A peer that is silent for longer counts as unreachable. Peers send something twice a second, so this spans two messages.
    package static let silenceMax: TimeAmount = .milliseconds(1100)

    let cluster: ClusterDescription
    let own: NodeDescription
    /// The peers to which this node is connected, and from which it has heard recently.
    let reached: Set<NodeID>
    /// Whether this node has recently heard from a majority. Unlike `reachedPeers`, this stays true while connections are briefly closed.
    let hasMajority: Bool
    /// How many shards do not answer this node.
    let gapCount: Int
    let isStopping: Bool

    package init(
        cluster: ClusterDescription, own: NodeDescription, reached: Set<NodeID>, hasMajority: Bool, gapCount: Int, isStopping: Bool
    ) {
        self.cluster = cluster
        self.own = own
        self.reached = reached
        self.hasMajority = hasMajority
        self.gapCount = gapCount
        self.isStopping = isStopping
    }
}
