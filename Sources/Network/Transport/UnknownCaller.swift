package import DecreePaxos

/// A node that dials this one as a peer, but is missing from this node's cluster file, although the cluster's name and shards match.
package struct UnknownCaller: Hashable, Sendable {
    package let node: NodeID
    package let host: String
    /// The identity of the caller's cluster, or 0 if the caller does not know it.
    package let cluster: UInt64
    /// The identity of this node's cluster, or 0.
    package let ownCluster: UInt64
    /// The epoch of the caller's map, or 0 if it has no map.
    package let mapEpoch: UInt64
}
