import DecreePaxos

extension StatusDocument {
    package var supportedLevel: UInt16 { supportedFeatureLevel ?? 1 }

    /// Why this program refuses the node's release, or nil if it does not. The levels of the node's shards do not count, since a new or
    /// restored shard begins at level 1.
    var releaseRefusal: String? { supportedLevel < FeatureLevel.floor.rawValue ? FeatureLevel.refusal(of: node, running: version) : nil }
}

extension ClusterStatus {
    /// The error message for the first node whose release is too old, or nil if there is none.
    package var releaseRefusal: String? { nodes.lazy.compactMap { $0.status?.releaseRefusal }.first }
}
