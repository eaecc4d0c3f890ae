import DecreeSharding
import DecreeStatus

/// The status as a table, with a row for each shard, a column for each datacenter, and a star at each leader.
extension ClusterStatus {
    /// With more shards than this, the table shows only counts, unless `listsAll`.
    private static let listedShardsMax: Int = 24

    package func table(listsAll: Bool = false) -> String {
        var table = TextTable()
        table.append(
            [["cluster \(cluster)", ""]]
                + nodes.map { [$0.datacenter, "\($0.name) \($0.client)", $0.status.map { "decree \($0.version)" } ?? ""] })
        let rows: [(name: String, status: ClusterStatus)] = shardNames.enumerated().map { ($1, row($0)) }
        if listsAll || rows.count <= Self.listedShardsMax {
            for (shard, row) in rows {
                let details = [row.readModeText(of: shard), row.size(of: shard)?.text].compactMap(\.self)
                let head = [shard, "keys: \(row.keys(of: shard))", "level \(row.level(of: shard))"] + details + [""]
                table.append([head] + row.nodes.map { row.replicaLines($0, shard) })
            }
        } else {
            let counts: [[String]] = nodes.indices.map { node in
                let states = rows.map { $1.replicaLines($1.nodes[node], $0)[0].replacing(/\s\d+ %/, with: "") }
                return Dictionary(grouping: states, by: \.self).sorted { $0.key > $1.key }.map { "\($1.count) \($0)" } + [""]
            }
            table.append([["\(rows.count) shards", "--all lists them", ""]] + counts)
        }
        table.append([["peers"]] + nodes.map { $0.status?.peers.map(text) ?? [""] })
        let unreachable = nodes.compactMap { node in node.error.map { "\(node.datacenter) (\(node.name)) does not answer: \($0)" } }
        let findings = ClusterDiagnosis(self).findingsForStatusCommand
        let causes = findings.filter { $0.weight == .failure }.flatMap { [$0.text, $0.advice, ""] }
        let sums = totals.isEmpty ? nil : totals.joined(separator: "; ")
        let lines: [String] =
            [sums, mapLine, upgradeLine].compactMap(\.self) + startLines(listsAll: listsAll)
            + findings.filter { $0.weight != .failure }.map { "\($0.text) \($0.advice)" }
        func joined(_ lines: [String]) -> String { lines.map { PrintableText.line($0) + "\n" }.joined() }
        return joined(causes) + table.text()
            + joined(lines + includingMapAsShard.disputeLines + unreachable + includingMapAsShard.olderCopyLines)
    }

    /// Each node's start, or without `listsAll` only of the nodes that have replicas left to open.
    private func startLines(listsAll: Bool) -> [String] {
        nodes.compactMap { node in node.status?.start.flatMap { listsAll || $0.unopenedCount > 0 ? "\(node.name) \($0.text)" : nil } }
    }

    /// A line of advice for each replica that runs from an outdated copy of its directory. A node with many of them gets a single line.
    private var olderCopyLines: [String] {
        nodes.flatMap { node -> [String] in
            let all: [(name: String, advice: String)] = (node.status?.shards ?? []).compactMap { shard in
                shard.olderCopy.map { (shard.name, $0) }
            }
            let lines: [(name: String, advice: String)] =
                all.count > Self.listedShardsMax ? [(NameList.text(all.map(\.name)), all[0].advice)] : all
            return lines.map { "\(node.name), \($0): \($1)" }
        }
    }

    private var disputeLines: [String] {
        shardNames.compactMap { shard in
            guard let dispute = dispute(in: shard) else { return nil }
            let names = dispute.tables.map(\.node).joined(separator: " and ")
            return "\(shard): the tables of \(names) differ, and no majority has the same: run decree trust --node with the right one"
        }
    }

    private var mapLine: String? {
        guard let map = newestMap else { return nil }
        guard !mapVoters.isEmpty else { return "map: begins once all nodes run this release and reach each other" }
        let leader = includingMapAsShard.leader(of: ClusterDescription.mapName).map { ", led by \($0)" } ?? ""
        return "map: epoch \(map.epoch), on \(mapVoters.joined(separator: ", "))\(leader)"
    }

    /// The shard's feature level, as its replicas report it. Release 0.1.0 reports none, and knows only level 1.
    private func level(of shard: String) -> UInt16 {
        nodes.compactMap { $0.status?.shards.first { $0.name == shard }?.featureLevel }.max() ?? 1
    }

    private func hasReplica(of shard: String) -> Bool { nodes.contains { replica(of: shard, on: $0.name)?.hasReplica == true } }

    /// What the shards are waiting for before they use the newest feature level. Nil if they already use it.
    private var upgradeLine: String? {
        if let line = releaseRefusal ?? heldBelowFloorAdvice { return line }
        let answers = nodes.compactMap(\.status)
        guard let newest = answers.max(by: { $0.supportedLevel < $1.supportedLevel }) else { return nil }
        let old = answers.filter { $0.supportedLevel < newest.supportedLevel }
        if !old.isEmpty {
            let names = old.map { "\($0.node) (\($0.version))" }.joined(separator: ", ")
            return "half upgraded: \(names) still to come; what is new in \(newest.version) is used once every node has it"
        }
        guard shardNames.contains(where: { hasReplica(of: $0) && level(of: $0) < newest.supportedLevel }) else { return nil }
        // Don't mention an upgrade: a new cluster also starts at a low feature level, and looks the same in the status.
        return "shards use all features of \(newest.version) once every node has answered their leaders"
    }
}
