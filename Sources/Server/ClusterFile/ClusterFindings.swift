package import DecreeSharding

/// Summarizes a cluster file, and warns about surprising consequences.
package enum ClusterFindings {
    private static let gapsShownMax = 4

    package static func all(of cluster: ClusterDescription) -> [CheckFinding] {
        let nodes = cluster.nodes.map { node in
            CheckFinding.intact("\(node.name): \(node.datacenter), peers at \(node.peer), clients at \(node.client)")
        }
        let shards = cluster.shards.map { shard in
            let leader = shard.preferredLeader.flatMap(cluster.node)?.name
            let names = shard.nodes.map { ", on " + $0.compactMap { cluster.node($0)?.name }.joined(separator: ", ") } ?? ""
            let source = cluster.shards.first { $0.id == shard.source }.map { ", which come from \($0.name)" } ?? ""
            let target = cluster.history.target(of: shard).map { ", merged into \($0.name)" } ?? ""
            return CheckFinding.intact(
                "\(shard.name): keys \(shard.keys.text)" + source + target + names + (leader.map { ", led by \($0)" } ?? ""))
        }
        return [sizeSummary(of: cluster)] + nodes + shards + datacenterLossWarnings(of: cluster) + underReplicationWarnings(of: cluster)
            + [unownedKeysWarning(of: cluster)].compactMap { $0 }
    }

    private static func sizeSummary(of cluster: ClusterDescription) -> CheckFinding {
        let nodes = cluster.nodes.count
        let shards = cluster.shards.count
        let counts = Set(cluster.shards.map { cluster.nodes(of: $0).count })
        let need =
            counts == [nodes]
            ? "it works while \(majority(of: nodes)) of \(nodes) can reach each other"
            : "each shard works while most of its nodes can reach each other"
        return .intact(
            "cluster \(cluster.name): \(counted(nodes, "node")), \(counted(shards, "shard")); \(need)"
        )
    }

    package static func applyWarnings(of cluster: ClusterDescription) -> [String] {
        let nodes = underReplicationWarnings(of: cluster)
        return (nodes + datacenterLossWarnings(of: cluster, replicasMin: 3)).map(\.text)
    }

    private static func underReplicationWarnings(of cluster: ClusterDescription) -> [CheckFinding] {
        let names = cluster.owners.filter { cluster.nodes(of: $0).count < 3 }.map(\.name)
        guard cluster.nodes.count > 1, !names.isEmpty else { return [] }
        return [.note("with fewer than 3 replicas, \(NameList.text(names)) \(names.count == 1 ? "survives" : "survive") no loss of a node")]
    }

    /// Returns a warning for each datacenter whose loss would leave a shard without a majority. Empty if there is only one datacenter.
    private static func datacenterLossWarnings(of cluster: ClusterDescription, replicasMin: Int = 1) -> [CheckFinding] {
        guard Set(cluster.nodes.map(\.datacenter)).count > 1 else { return [] }
        var lost: [String: [String]] = [:]
        for shard in cluster.shards where cluster.nodes(of: shard).count >= replicasMin {
            let datacenters = cluster.nodes(of: shard).compactMap { cluster.node($0)?.datacenter }
            for (datacenter, count) in Dictionary(grouping: datacenters, by: \.self).mapValues(\.count)
            where datacenters.count - count < majority(of: datacenters.count) { lost[datacenter, default: []].append(shard.name) }
        }
        return lost.sorted { $0.key < $1.key }.map { datacenter, shards in
            if cluster.shards.allSatisfy({ $0.nodes == nil }) {
                let count = cluster.nodes.count { $0.datacenter == datacenter }
                return .note("without \(datacenter) no shard works: it has \(count) of \(cluster.nodes.count) nodes")
            }
            let shown = shards.prefix(gapsShownMax).joined(separator: ", ") + (shards.count > gapsShownMax ? ", …" : "")
            return .note("without \(datacenter) these shards don't work: \(shown)")
        }
    }

    private static func majority(of count: Int) -> Int { count / 2 + 1 }

    private static func unownedKeysWarning(of cluster: ClusterDescription) -> CheckFinding? {
        let gaps = cluster.unownedKeyRanges
        guard !gaps.isEmpty else { return nil }
        let shown = gaps.prefix(gapsShownMax).map { gap in
            switch (gap.lower, gap.upper) {
            case ([], let upper?): "before \(KeyText.quoted(upper))"
            case (let lower, let upper?): "from \(KeyText.quoted(lower)) to before \(KeyText.quoted(upper))"
            case (let lower, nil): "from \(KeyText.quoted(lower)) on"
            }
        }
        let hidden = gaps.count - shown.count
        return .note(
            "no shard has the keys \(shown.joined(separator: ", "))\(hidden > 0 ? ", and \(hidden) more ranges" : ""): they are refused")
    }
}
