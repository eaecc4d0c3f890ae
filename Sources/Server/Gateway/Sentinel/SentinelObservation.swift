package import DecreePaxos
package import DecreeSharding
package import NIOCore

/// What a node finds out by itself about its peers and shards.
package struct SentinelObservation: Sendable {
    /// The time between two observations.
    package static let interval: TimeAmount = .milliseconds(100)
    /// A peer sends something twice a second.
    package static let silenceMax: TimeAmount = .milliseconds(1100)

    let cluster: ClusterDescription
    let own: NodeDescription
    /// The peers that it hears and has connections to.
    let reached: Set<NodeID>
    /// Outlasts a short loss of connections.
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
