package import DecreeClient
package import DecreeClusterFile
import DecreeStatus

/// `decree trust`: declares which replica's table is correct, when the tables differ and no majority agrees.
package enum TableTrust {
    /// Without `shard`, this concerns all shards whose tables differ.
    package static func run(access: NodeAccess, node: String, shard: String?) throws(ExitFailure) {
        let status = try ClusterStatus.gather(from: access).withMap
        try status.requireOneHistory()
        if let shard, !status.shardNames.contains(shard) {
            throw .configuration("there is no shard '\(shard)': the shards are \(status.shardNames.joined(separator: ", "))")
        }
        guard status.nodes.contains(where: { $0.name == node }) else {
            throw .configuration("there is no node '\(node)': the nodes are \(status.nodes.map(\.name).joined(separator: ", "))")
        }
        let disputed = status.shardNames.filter { name in
            (shard == nil || shard == name) && status.dispute(in: name).map { $0.tables.contains { $0.node == node } } ?? false
        }
        guard !disputed.isEmpty else {
            return printNow("no table of \(node) differs from others without a majority: there is nothing to decide")
        }
        for name in disputed {
            let reporter = status.nodes.first { status.replica(of: name, on: $0.name)?.dispute != nil }?.name ?? node
            do throws(QueryError) { _ = try status.ask(reporter, ["TRUST", name, node], access, seconds: 6) } catch {
                throw .unavailable("\(name): \(error); check decree status, and run this again")
            }
            printNow("\(name) of \(status.title(access)): the table of \(node) counts as correct, and those that differ are rebuilt")
        }
    }
}
