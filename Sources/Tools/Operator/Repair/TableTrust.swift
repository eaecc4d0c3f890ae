package import DecreeClient
package import DecreeClusterFile
import DecreeSharding
import DecreeStatus

/// `decree trust`: declares which replica's table is correct, when the tables differ and no majority agrees.
package enum TableTrust {
    /// Tells the cluster to trust the table of `node`. If `shard` is nil, this applies to all shards whose tables differ.
    package static func run(access: NodeAccess, node: String, shard: String?) throws(ExitFailure) {
        let status = try ClusterStatus.gather(from: access).includingMapAsShard
        try status.requireSingleCluster()
        if let shard, !status.shardNames.contains(shard) {
            throw .configuration("there is no shard '\(shard)': the shards are \(status.shardNames.joined(separator: ", "))")
        }
        guard status.nodes.contains(where: { $0.name == node }) else {
            throw .configuration("there is no node '\(node)': the nodes are \(status.nodes.map(\.name).joined(separator: ", "))")
        }
        let all = status.shardNames.filter { (shard == nil || shard == $0) && status.dispute(in: $0) != nil }
        let disputed = all.filter { status.dispute(in: $0)?.tables.contains { $0.node == node } == true }
        guard !all.isEmpty else {
            guard status.hasAnswered(node) else { throw .unavailable("\(node) does not answer, so its tables can't be compared: start it") }
            return printNow("no table of \(node) differs from others without a majority: there is nothing to decide")
        }
        for name in disputed {
            let reporter = status.nodes.first { status.replica(of: name, on: $0.name)?.dispute != nil }?.name ?? node
            do throws(QueryError) { _ = try status.ask(reporter, ["TRUST", name, node], access, seconds: 6) } catch {
                throw .unavailable("\(name): \(error); check decree status, and run this again")
            }
            printNow("\(name) of \(status.title(access)): the table of \(node) counts as correct, and those that differ are rebuilt")
        }
        let left = all.filter { !disputed.contains($0) }
        guard left.isEmpty else {
            throw .configuration(
                "the tables of \(NameList.text(left)) still differ, and \(node) has none of them: decree status names their nodes")
        }
    }
}
