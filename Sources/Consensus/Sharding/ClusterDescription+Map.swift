package import DecreePaxos

/// The map: the Paxos group that stores the cluster's description (docs/adr/0018-the-map-is-the-cluster-file-as-rows.md).
extension ClusterDescription {
    /// The name of the map's group. Shard names can't contain a dot, so it clashes with none, not even with `cluster`.
    package static let mapName = "cluster.map"
    package static let mapID = ShardID(name: mapName)

    package var map: ShardDescription { Self.map(among: nodes) }

    /// Places the group that stores the cluster map on five of these nodes, or else on up to three. It avoids four replicas, and also five
    /// if three of them would be in one datacenter. Losing a datacenter could then cost the quorum, though three replicas would survive it.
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
