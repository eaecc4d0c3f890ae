import DecreeSharding
import Foundation

/// The status reports of all nodes, side by side.
package struct ClusterStatus: Codable, Hashable, Sendable {
    package struct Answer: Codable, Hashable, Sendable {
        package var name: String
        package var datacenter: String
        package var client: String
        package var status: StatusDocument?
        package var error: String?
        /// The endpoint through which the node answered. Nil if that was `client`.
        package var via: String?

        package init(name: String, datacenter: String, client: String, _ result: Result<StatusDocument, some Error>) {
            self.name = name
            self.datacenter = datacenter
            self.client = client
            switch result {
            case .success(let status): self.status = status
            case .failure(let error): self.error = "\(error)"
            }
        }
    }

    package var cluster: String
    /// Each node's answer, in the cluster file's order.
    package var nodes: [Answer]

    package init(cluster: String, nodes: [Answer]) {
        self.cluster = cluster
        self.nodes = nodes
    }

    /// The shards as reported by the node with the newest map. On a tie, the longest list wins, since a node's file may have added shards.
    package var shardsOfNewestMap: [StatusDocument.Shard] {
        nodes.compactMap(\.status).max { ($0.map?.epoch ?? 0, $0.shards.count) < ($1.map?.epoch ?? 0, $1.shards.count) }?.shards ?? []
    }

    package var shardNames: [String] { shardsOfNewestMap.map(\.name) }

    package func keys(of shard: String) -> String {
        nodes.lazy.compactMap { $0.status?.shards.first { $0.name == shard }?.keys }.first ?? ""
    }

    package func replica(of shard: String, on node: String) -> StatusDocument.Shard? {
        nodes.first { $0.name == node }?.status?.shards.first { $0.name == shard }
    }

    /// Describes a shard that should have received keys by a split or a merge, if no shard serves those keys.
    package var unservedKeysMessage: String? {
        nodes.flatMap { $0.status?.shards ?? [] }.lazy.compactMap { shard in
            shard.awaitsKeysFrom.map { "no shard serves the keys that \(shard.name) gets from \($0)" }
        }.first
    }

    package func dispute(in shard: String) -> StatusDocument.Dispute? {
        nodes.lazy.compactMap { $0.status?.shards.first { $0.name == shard }?.dispute }.first
    }

    /// Whether the shard's leader lists the node as a member, even if with a replica that it has since lost. True if there is no leader.
    package func isMember(_ node: String, _ shard: String) -> Bool {
        leader(of: shard).flatMap { replica(of: shard, on: $0) }?.members?.contains { $0.node == node } ?? true
    }

    /// The voters of the newest configuration that any replica has. This works without a leader. Nil if no replica answers.
    package func voters(of shard: String) -> [String]? {
        nodes.compactMap { replica(of: shard, on: $0.name) }.filter(\.hasReplica).max { $0.configuration < $1.configuration }?.voters
    }

    /// The node that leads the shard. If two replicas both claim to lead, the one with the higher ballot wins.
    package func leader(of shard: String) -> String? {
        let leaders = nodes.filter { replica(of: shard, on: $0.name)?.role == "leader" }
        return leaders.max { promisedRound($0.name, shard) < promisedRound($1.name, shard) }?.name
    }

    private func promisedRound(_ node: String, _ shard: String) -> UInt64 { replica(of: shard, on: node)?.promised.round ?? 0 }

    /// Groups the nodes that share the shard's history, by its genesis checksum, which a restore or a recovery changes. If the checksums
    /// agree, the nodes are grouped by their map's identity instead: a node of a former cluster may share no shard with the others.
    package func nodesGroupedByHistory(of shard: String) -> [[String]] {
        let byGenesis = nodeNames { replica(of: shard, on: $0.name)?.genesis }
        let byIdentity = nodeNames { $0.status?.map?.identity }
        return byGenesis.count < 2 && byIdentity.count > 1 ? byIdentity : byGenesis
    }

    private func nodeNames(groupedBy key: (Answer) -> String?) -> [[String]] {
        let known = nodes.compactMap { node in key(node).map { (name: node.name, key: $0) } }
        return Dictionary(grouping: known, by: \.key).values.map { $0.map(\.name) }.sorted { $0[0] < $1[0] }
    }

    package func hasAnswered(_ node: String) -> Bool { nodes.contains { $0.name == node && $0.status != nil } }

    /// The highest slot that any replica of the shard knows to be chosen.
    package func highestChosenSlot(_ shard: String) -> UInt64 {
        nodes.compactMap { $0.status?.shards.first { $0.name == shard }?.chosenUpTo }.max() ?? 0
    }

    package func replicas(of shard: String) -> [(node: Answer, replica: StatusDocument.Shard)] {
        nodes.compactMap { node in replica(of: shard, on: node.name).flatMap { $0.hasReplica ? (node, $0) : nil } }
    }

    /// Returns this status reduced to one shard, for one row of the display. Searching a thousand shards for each cell would take seconds.
    package func row(_ ordinal: Int) -> ClusterStatus {
        var row = self
        let name = shardsOfNewestMap[ordinal].name
        for index in row.nodes.indices {
            guard let shards = nodes[index].status?.shards else { continue }
            // A node with an outdated map may have the shard at another index.
            let isAtOrdinal = shards.indices.contains(ordinal) && shards[ordinal].name == name
            row.nodes[index].status?.shards = isAtOrdinal ? [shards[ordinal]] : shards.filter { $0.name == name }
        }
        return row
    }
}

package enum JSONText {
    package static func of(_ value: some Encodable) -> String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
        // A status holds only numbers, strings and lists of them, so encoding does not fail.
        guard let data = try? encoder.encode(value) else { return "{}" }
        return PrintableText.json(String(decoding: data, as: UTF8.self))
    }
}
