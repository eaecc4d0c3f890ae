package import DecreePaxos

/// The group that keeps the cluster's description (docs/adr/0018-the-map-is-the-cluster-file-as-rows.md).
extension ClusterDescription {
    /// No shard's name has a dot, so a shard may be called `cluster`.
    package static let mapName = "cluster.map"
    package static let mapID = ShardID(name: mapName)

    package var map: ShardDescription { Self.map(among: nodes) }

    /// The map's group on at most five of these nodes. Four replicas, or five with three in one datacenter, would not outlast the loss of
    /// a datacenter where three do.
    package static func map(among nodes: [NodeDescription]) -> ShardDescription {
        func chosen(_ count: Int) -> [NodeID] {
            var placement = ReplicaPlacement(nodes)
            return placement.choose(count, leader: nil)
        }
        let five = chosen(5)
        let datacenters = Dictionary(grouping: nodes.filter { five.contains($0.id) }, by: \.datacenter)
        let isUneven = datacenters.count >= 3 && datacenters.values.contains { $0.count >= 3 }
        return ShardDescription(
            id: mapID, name: mapName, keys: KeyRange(lower: [], upper: nil, text: "*"), preferredLeader: nil,
            nodes: five.count < 5 || isUneven ? chosen(3) : five)
    }
}
