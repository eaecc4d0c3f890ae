package import ClusterFile
package import Node
import RESP
package import Sharding

/// `decree balance`: suggests edits of the cluster file that even out the nodes' load. It depends only on the file and the nodes' status, and changes nothing.
package struct ClusterBalance: Hashable, Sendable {
    package enum Advice: Hashable, Sendable {
        case nodes(shard: String, [String])
        case leader(shard: String, String)
        /// The shard is far larger than others.
        case split(shard: String, byteCount: UInt64)
    }

    package private(set) var advice: [Advice] = []
    private let cluster: ClusterDescription

    /// A smaller shard is not worth a split.
    private static let splitBytesMin: UInt64 = 1 << 30

    package init(_ cluster: ClusterDescription, _ status: ClusterStatus) {
        self.cluster = cluster
        let hosts = balancedReplicas()
        balanceLeaders(hosts, status)
        findLargeShards(status)
    }

    // MARK: Replicas

    /// Moves replicas from the node with the most to the one with the fewest, as long as that makes a difference. A shard stays in as many datacenters as
    /// before. Shards with a replica on every node, or with witnesses, are left alone.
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
        let counts = cluster.nodes.map { node in (name: node.name, count: hosts.count { $0.contains(node.name) }) }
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
        func count(_ node: String) -> Int { leaders.count { $0 == node } }
        while let (ordinal, node) = hosts.indices.lazy.compactMap({ ordinal -> (Int, String)? in
            guard let least = hosts[ordinal].min(by: { count($0) < count($1) }), count(leaders[ordinal]) - count(least) > 1 else {
                return nil
            }
            return (ordinal, least)
        }).first {
            leaders[ordinal] = node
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
    /// Uses the cluster file's syntax for a field.
    package var description: String {
        switch self {
        case .nodes(let shard, let nodes): "\(shard): nodes: [\(nodes.joined(separator: ", "))]"
        case .leader(let shard, let node): "\(shard): leader: \(node)"
        case .split(let shard, let byteCount):
            "\(shard): split it, it has \(byteCount >> 20) MiB: see \"Splitting a shard\" in docs/running.md"
        }
    }
}

extension ClusterBalance {
    /// Asks the nodes of the cluster file at `path`. With `splitting`, the report is only about these shards.
    package static func report(path: String, splitting: [String], _ access: NodeAccess) throws(ExitFailure) -> [String] {
        let file = try ParsedFile(path: path)
        let cluster = file.cluster
        let status = ClusterStatus.gather(cluster, access)
        let ending = "write this into \(path), and run decree apply"
        var lines: [String] = []
        for shard in splitting { lines += try split(shard, file, status, access) }
        guard splitting.isEmpty else { return lines + [ending] }
        guard status.nodes.allSatisfy({ $0.status != nil }) else {
            let unreachable = status.nodes.filter { $0.status == nil }.map(\.name).joined(separator: ", ")
            throw .unavailable("\(unreachable) of \(path) do not answer, so nobody knows what every node has to do")
        }
        let advice = ClusterBalance(cluster, status).advice
        guard !advice.isEmpty else { return ["every node has about the same to do: there is nothing to change"] }
        for item in advice {
            lines.append(item.description)
            guard case .split(let shard, _) = item else { continue }
            do throws(ExitFailure) { lines += try split(shard, file, status, access) } catch { lines.append("\(error)") }
        }
        return lines + [ending]
    }

    /// Returns the lines that replace the shard's line. Both halves keep its other fields.
    private static func split(_ name: String, _ file: ParsedFile, _ status: ClusterStatus, _ access: NodeAccess) throws(ExitFailure)
        -> [String]
    {
        let names = file.cluster.owners.map(\.name)
        guard let shard = file.cluster.owners.first(where: { $0.name == name }) else {
            throw .configuration("there is no shard '\(name)': the shards are \(names.prefix(16).joined(separator: ", "))")
        }
        guard let leader = status.leader(of: name) else {
            throw .unavailable("\(name) has no leader at the moment: look with decree status")
        }
        let reply: Reply
        do throws(QueryError) { reply = try status.ask(leader, ["MIDDLE", name], access, seconds: 60) } catch {
            throw .unavailable(error.reason)
        }
        // The file may name a delimiter that the nodes do not know yet.
        guard case .bulk(let key) = reply, case let middle = file.cluster.settings.families.start(of: key), shard.keys.contains(middle),
            middle != shard.keys.lower
        else { throw .configuration("\(leader) has other keys or families for \(name) than the file: run decree apply first") }
        let halves = shard.keys.halves(at: middle)
        let taken: [String] = (file.cluster.shards + file.cluster.removedShards).map(\.name)
        let newName = (2...taken.count + 2).map { "\(name.prefix(59))-\($0)" }.first { !taken.contains($0) } ?? name
        let fields = file.rows.fields(ofShard: name).filter { !$0.hasPrefix("keys:") }
        let lower = ["keys: '\(halves.lower)'"] + fields
        let upper = ["keys: '\(halves.upper)'", "from: \(name)"] + fields.filter { !$0.hasPrefix("from:") }
        return ["  \(name): { \(lower.joined(separator: ", ")) }", "  \(newName): { \(upper.joined(separator: ", ")) }"]
    }
}
