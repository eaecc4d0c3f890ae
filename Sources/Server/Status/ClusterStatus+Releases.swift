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

    /// Names a leader of the last release whose group has not reached that release's level. Newer nodes can't write to such a group.
    package var heldBelowFloorAdvice: String? {
        let floor = FeatureLevel.floor
        for node in nodes.compactMap(\.status) where node.supportedLevel == floor.rawValue {
            let led = (node.shards + [node.map?.replica].compactMap(\.self)).filter { $0.role == "leader" }
            guard let group = led.first(where: { 2..<floor.rawValue ~= $0.featureLevel ?? 1 }) else { continue }
            return "a member of \(group.name) has not run \(floor.release) yet, so newer nodes can't write to it: "
                + "upgrade its leader \(node.node) next, or start that member with \(floor.release)"
        }
        return nil
    }
}
