package import Node
import Sharding

/// The status as a table, with a row for each shard, a column for each datacenter, and a star at each leader.
extension ClusterStatus {
    package func table() -> String {
        var table = TextTable()
        table.append(
            [["cluster \(cluster)", ""]]
                + nodes.map { [$0.datacenter, "\($0.name) \($0.client)", $0.status.map { "decree \($0.version)" } ?? ""] })
        for shard in shardNames {
            table.append([[shard, "keys: \(keys(of: shard))", "level \(level(of: shard))", ""]] + nodes.map { cell($0, shard) })
        }
        table.append([["peers"]] + nodes.map { $0.status?.peers.map(text) ?? [""] })
        let unreachable = nodes.compactMap { node in node.error.map { "\(node.datacenter) (\(node.name)) does not answer: \($0)" } }
        let lines = [mapLine, upgrade].compactMap(\.self) + (findingsOfChanges + findingsOfTransactions).map { "\($0.text) \($0.advice)" }
        return table.text() + (lines + withMap.disputes + unreachable + withMap.olderCopies).map { PrintableText.line($0) + "\n" }.joined()
    }

    /// One line for each replica whose directory is an older copy, with what to do.
    private var olderCopies: [String] {
        nodes.flatMap { node in
            (node.status?.shards ?? []).compactMap { shard in shard.olderCopy.map { "\(node.name), \(shard.name): \($0)" } }
        }
    }

    private var disputes: [String] {
        shardNames.compactMap { shard in
            guard let dispute = dispute(in: shard) else { return nil }
            let names = dispute.tables.map(\.node).joined(separator: " and ")
            return "\(shard): the tables of \(names) differ, and no majority has the same: run decree trust --node with the right one"
        }
    }

    private var mapLine: String? {
        guard let map = newestMap else { return nil }
        guard !mapVoters.isEmpty else { return "map: begins once all nodes run this release and reach each other" }
        let leader = withMap.leader(of: ClusterDescription.mapName).map { ", led by \($0)" } ?? ""
        return "map: epoch \(map.epoch), on \(mapVoters.joined(separator: ", "))\(leader)"
    }

    /// The shard's feature level, as its replicas report it. Release 0.1.0 reports none, and knows only level 1.
    private func level(of shard: String) -> UInt16 {
        nodes.compactMap { $0.status?.shards.first { $0.name == shard }?.featureLevel }.max() ?? 1
    }

    /// What an upgrade still waits for; nil if none is under way.
    private var upgrade: String? {
        let answers = nodes.compactMap(\.status)
        guard let newest = answers.max(by: { $0.supportedLevel < $1.supportedLevel }) else { return nil }
        let old = answers.filter { $0.supportedLevel < newest.supportedLevel }
        if !old.isEmpty {
            let names = old.map { "\($0.node) (\($0.version))" }.joined(separator: ", ")
            return "half upgraded: \(names) still to come; what is new in \(newest.version) is used once every node has it"
        }
        guard shardNames.contains(where: { level(of: $0) < newest.supportedLevel }) else { return nil }
        return "upgraded to \(newest.version); shards use what is new in it once every node has answered their leaders"
    }
}

extension StatusDocument {
    fileprivate var supportedLevel: UInt16 { supportedFeatureLevel ?? 1 }
}
