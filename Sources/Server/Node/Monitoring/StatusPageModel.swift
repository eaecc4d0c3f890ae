import DecreeStatus

/// The status page's model, served as `/cluster.json`: datacenters are columns, and shards are rows.
struct StatusPageModel: Codable, Hashable, Sendable {
    struct Node: Codable, Hashable, Sendable {
        var name: String
        var datacenter: String
        var client: String
        var version: String?
        /// When the node stopped answering. Nil while it answers.
        var silentSince: String?
        var error: String?
        var clients: Int?
        var traffic: NodeTraffic?
    }

    struct Shard: Codable, Hashable, Sendable {
        var name: String
        var keys: String
        /// The leader's name, as reported by the leader itself.
        var leader: String?
        /// The key count and size, formatted for display.
        var size: String?
        /// The `reads` setting, formatted for display. Nil for the default.
        var reads: String?
        /// One entry for each node, in the order of `nodes`.
        var replicas: [Replica]
    }

    struct Replica: Codable, Hashable, Sendable {
        var node: String
        var isLeader: Bool
        var holdsReadLease: Bool
        /// The replica's state, formatted for display.
        var state: String
        /// How many chosen slots the replica lacks.
        var lag: UInt64
        /// The traffic of the node's own clients to this shard.
        var rate: NodeTraffic.Rate?
    }

    var cluster: String
    /// The node that built this model.
    var node: String
    var nodes: [Node]
    var shards: [Shard]
    var findings: [ClusterFinding]
    /// The sizes of all shards together, and the age of the newest backup.
    var totals: [String]
}

extension StatusPageModel {
    /// Builds the model as `node` sees the cluster. `downSince` and `traffic` are keyed by node name.
    init(_ status: ClusterStatus, seenFrom node: String, downSince: [String: String], traffic: [String: NodeTraffic]) {
        cluster = status.cluster
        self.node = node
        nodes = status.nodes.map { node in
            Node(
                name: node.name, datacenter: node.datacenter, client: node.client, version: node.status?.version,
                silentSince: node.status == nil ? downSince[node.name] : nil, error: node.error, clients: node.status?.clients,
                traffic: traffic[node.name])
        }
        shards = status.shardNames.enumerated().map { ordinal, name in
            let row = status.row(ordinal)
            let leader = row.nodes.lazy.compactMap { $0.status?.shards.first }.first { $0.role == "leader" }
            // Use the lag that the leader reports. The nodes answer at different times, so comparing their slots would show false lag.
            let replicas = row.nodes.map { node in
                let shard = node.status?.shards.first
                return Replica(
                    node: node.name, isLeader: shard?.role == "leader", holdsReadLease: shard?.holdsReadLease == true,
                    state: row.replicaLines(node, name)[0],
                    lag: leader?.followers.first { $0.node == node.name }?.lag ?? 0, rate: traffic[node.name]?.shards[name])
            }
            return Shard(
                name: name, keys: row.keys(of: name), leader: replicas.first(where: \.isLeader)?.node, size: row.size(of: name).map(\.text),
                reads: row.readModeText(of: name), replicas: replicas)
        }
        let rates = status.nodes.compactMap { node in traffic[node.name].map { (node.datacenter, $0.recent.p99Milliseconds) } }
        totals = status.totals
        findings =
            (ClusterDiagnosis(status).findings(downSince: downSince) + [ClusterFinding.slowCommands(rates)].compactMap { $0 }).worstFirst
    }
}
