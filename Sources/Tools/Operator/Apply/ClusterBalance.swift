package import DecreeSharding
package import DecreeStatus

/// `decree balance`: suggests edits of the cluster file that even out the nodes' load. It depends only on the file and the nodes' status,
/// and changes nothing.
package struct ClusterBalance: Hashable, Sendable {
    package enum Advice: Hashable, Sendable {
        case nodes(shard: String, [String])
        case leader(shard: String, String)
        /// The shard is far larger than others.
        case split(shard: String, byteCount: UInt64)
    }

    package private(set) var advice: [Advice] = []
    private let cluster: ClusterDescription

    /// The size below which a shard is not worth splitting.
    private static let splitBytesMin: UInt64 = 1 << 30

    package init(_ cluster: ClusterDescription, _ status: ClusterStatus) {
        self.cluster = cluster
        let hosts = balancedReplicas()
        balanceLeaders(hosts, status)
        findLargeShards(status)
    }

    // MARK: Replicas

    /// Moves replicas from the node with the most to the one with the fewest, as long as that improves the balance. A shard stays in as
    /// many datacenters as before. It skips drained nodes, shards with witnesses, and shards with a replica on every node.
    private mutating func balancedReplicas() -> [[String]] {
        var hosts = cluster.shards.map { shard in
            cluster.nodes(of: shard).filter { !shard.witnesses.contains($0) }.compactMap { cluster.node($0)?.name }
        }
        let before = hosts
        while let (ordinal, from, to) = nextMove(hosts) {
            hosts[ordinal] = hosts[ordinal].map { $0 == from ? to : $0 }
        }
        for (ordinal, shard) in cluster.shards.enumerated() where hosts[ordinal] != before[ordinal] {
            hosts[ordinal] = cluster.nodes.map(\.name).filter(hosts[ordinal].contains)
            advice.append(.nodes(shard: shard.name, hosts[ordinal]))
        }
        return hosts
    }

    private func nextMove(_ hosts: [[String]]) -> (ordinal: Int, from: String, to: String)? {
        let counts = cluster.nodes.filter { !$0.isDrained }.map { node in (name: node.name, count: hosts.count { $0.contains(node.name) }) }
        for from in counts.sorted(by: { $0.count > $1.count }) {
            for to in counts.sorted(by: { $0.count < $1.count }) where from.count - to.count > 1 {
                let ordinal = hosts.indices.first { ordinal in
                    guard cluster.shards[ordinal].witnesses.isEmpty else { return false }
                    guard cluster.shards[ordinal].nodes != nil, hosts[ordinal].contains(from.name), !hosts[ordinal].contains(to.name)
                    else {
                        return false
                    }
                    return datacenterCount(hosts[ordinal].map { $0 == from.name ? to.name : $0 }) >= datacenterCount(hosts[ordinal])
                }
                if let ordinal { return (ordinal, from.name, to.name) }
            }
        }
        return nil
    }

    private func datacenterCount(_ nodes: [String]) -> Int { Set(nodes.compactMap { cluster.node(named: $0)?.datacenter }).count }

    // MARK: Leaders and sizes

    private mutating func balanceLeaders(_ hosts: [[String]], _ status: ClusterStatus) {
        let present = cluster.shards.map { shard in
            shard.preferredLeader.flatMap { cluster.node($0)?.name } ?? status.leader(of: shard.name)
        }
        var leaders = zip(present, hosts).map { leader, nodes in leader.flatMap { nodes.contains($0) ? $0 : nil } ?? nodes.first ?? "" }
        var counts = Dictionary(leaders.map { ($0, 1) }, uniquingKeysWith: +)
        func count(_ node: String) -> Int { counts[node, default: 0] }
        while let (ordinal, node) = hosts.indices.lazy.compactMap({ ordinal -> (Int, String)? in
            guard let least = hosts[ordinal].min(by: { count($0) < count($1) }), count(leaders[ordinal]) - count(least) > 1 else {
                return nil
            }
            return (ordinal, least)
        }).first {
            counts[exchange(&leaders[ordinal], with: node), default: 0] -= 1
            counts[node, default: 0] += 1
        }
        for (ordinal, shard) in cluster.shards.enumerated() where leaders[ordinal] != present[ordinal] && !leaders[ordinal].isEmpty {
            advice.append(.leader(shard: shard.name, leaders[ordinal]))
        }
    }

    private mutating func findLargeShards(_ status: ClusterStatus) {
        let sizes = cluster.shards.map { shard in
            status.leader(of: shard.name).flatMap { status.replica(of: shard.name, on: $0)?.fileBytes } ?? 0
        }
        let usual = sizes.sorted()[sizes.count / 2]
        for (shard, size) in zip(cluster.shards, sizes) where size >= Self.splitBytesMin && (size >= 2 * usual || sizes.count < 3) {
            advice.append(.split(shard: shard.name, byteCount: size))
        }
    }
}

extension ClusterBalance.Advice: CustomStringConvertible {
    /// The advice as a line of output, in the cluster file's syntax where it changes a field.
    package var description: String {
        switch self {
        case .nodes(let shard, let nodes): "\(shard): nodes: [\(nodes.joined(separator: ", "))]"
        case .leader(let shard, let node): "\(shard): leader: \(node)"
        case .split(let shard, let byteCount):
            "\(shard): split it, it has \(byteCount >> 20) MiB: see \"Splitting a shard\" in docs/shards.md"
        }
    }
}
