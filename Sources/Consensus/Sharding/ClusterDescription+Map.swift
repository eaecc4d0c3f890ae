package import DecreePaxos

/// The map: the Paxos group that stores the cluster's description (docs/adr/0018-the-map-is-the-cluster-file-as-rows.md).
extension ClusterDescription {
    /// The dot prevents a clash with shard names, which can't contain one. So a shard may be called `cluster`.
    package static let mapName = "cluster.map"
    package static let mapID = ShardID(name: mapName)

    package var map: ShardDescription { Self.map(among: nodes) }

    /// Places the map's group on five of these nodes, or on up to three. Four replicas, or five with three in one datacenter, would not
    /// survive the loss of a datacenter in cases where three do.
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
