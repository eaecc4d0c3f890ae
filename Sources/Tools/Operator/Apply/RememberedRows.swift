package import DecreeClusterFile
import DecreePaxos
package import DecreeSharding

/// Adds to an operator's cluster file the settings that only the running cluster knows (`ClusterRows.remembered`).
package enum RememberedRows {
    /// Returns `file` with the remembered settings of `running` added. The result is the same if the cluster already runs with it.
    package static func add(of running: ClusterDescription, to file: ParsedFile, name: String) throws(ExitFailure) -> ParsedFile {
        var rows = file.rows
        let known = Dictionary((running.shards + running.removedShards).map { ($0.id, $0) }) { $1 }
        let all = file.cluster.shards + file.cluster.removedShards
        let added: [String] = all.filter { shard in
            known[shard.id]?.isAdded ?? (shard.source == nil && !running.owners.contains { $0.keys.overlaps(shard.keys) })
        }.map(\.name)
        // If the file has none of the cluster's shards, don't mark its shards as added, so that the file is still refused.
        rows.set("settings/added", to: added.isEmpty || !all.contains { known[$0.id] != nil } ? nil : "[\(added.joined(separator: ", "))]")
        rows.set("settings/placed", to: nil)
        let fresh = try rows.cluster(source: name)
        let counted = Set<String>(
            fresh.shards.filter { $0.nodes != nil && !rows.fields(ofShard: $0.name).contains { $0.hasPrefix("nodes:") } }.map(\.name))
        guard !counted.isEmpty else { return try file.with(rows, name: name) }
        let present = running.shards.filter { counted.contains($0.name) }.map { ($0.name, running.nodes(of: $0)) }
        rows.set("settings/placed", to: text(present, fresh))
        let kept = try rows.cluster(source: name)
        let hosts: [[NodeID]] = rebalancedHosts(
            kept, with: kept.nodes.filter { !$0.isDrained }.map(\.id).filter { running.node($0) == nil }, movable: counted)
        let placed = zip(kept.shards.map(\.name), hosts).filter { counted.contains($0.0) }
        rows.set("settings/placed", to: hosts == fresh.shards.map(fresh.nodes) ? nil : text(placed, fresh))
        return try file.with(rows, name: name)
    }

    private static func text(_ placed: [(String, [NodeID])], _ cluster: ClusterDescription) -> String? {
        let fields: [String] = placed.compactMap { shard, ids in
            let names = ids.compactMap { cluster.node($0)?.name }
            return names.isEmpty ? nil : "\(shard): [\(names.joined(separator: ", "))]"
        }
        return fields.isEmpty ? nil : "{ \(fields.joined(separator: ", ")) }"
    }

    /// Moves replicas from the fullest nodes to the new nodes, until these have about as many. No shard loses a datacenter in the process.
    private static func rebalancedHosts(_ cluster: ClusterDescription, with new: [NodeID], movable: Set<String>) -> [[NodeID]] {
        var hosts = cluster.shards.map(cluster.nodes)
        var loads = Dictionary(hosts.joined().map { ($0, 1) }, uniquingKeysWith: +)
        let datacenters = Dictionary(cluster.nodes.map { ($0.id, $0.datacenter) }) { $1 }
        func mayMove(_ ordinal: Int, from: NodeID, to: NodeID) -> Bool {
            let shard = cluster.shards[ordinal]
            let own = hosts[ordinal]
            guard own.contains(from), !own.contains(to), movable.contains(shard.name), from != shard.preferredLeader,
                !shard.witnesses.contains(from)
            else { return false }
            let others = own.filter { $0 != from }.map { datacenters[$0] }
            return others.count { $0 == datacenters[to] } <= others.count { $0 == datacenters[from] }
        }
        func nextMove() -> (ordinal: Int, from: NodeID, to: NodeID)? {
            for to in new.sorted(by: { (loads[$0] ?? 0, $0) < (loads[$1] ?? 0, $1) }) {
                for from in loads.keys.sorted(by: { (loads[$1] ?? 0, $0) < (loads[$0] ?? 0, $1) })
                where loads[from] ?? 0 > (loads[to] ?? 0) + 1 {
                    if let ordinal = hosts.indices.first(where: { mayMove($0, from: from, to: to) }) { return (ordinal, from, to) }
                }
            }
            return nil
        }
        while let (ordinal, from, to) = nextMove() {
            hosts[ordinal] = hosts[ordinal].map { $0 == from ? to : $0 }.sorted()
            loads[from, default: 0] -= 1
            loads[to, default: 0] += 1
        }
        return hosts
    }
}
