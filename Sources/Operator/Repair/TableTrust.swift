package import ClusterFile
import Node
import RESP
import Sharding

/// `decree trust`: an operator says which replica's table is right, where tables differ and no majority has the same.
package struct TableTrust {
    private let access: NodeAccess
    private let node: String
    private let shard: String?

    /// If `shard` is nil, this concerns all shards whose tables differ.
    package init(access: NodeAccess, node: String, shard: String?) {
        self.access = access
        self.node = node
        self.shard = shard
    }

    package func run(say: (String) -> Void) throws(ExitFailure) {
        let status = try ClusterStatus.gather(from: access).withMap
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
            return say("no table of \(node) differs from others without a majority: there is nothing to decide")
        }
        for name in disputed {
            try tell(name, status)
            say("\(name): the table of \(node) is taken for right; those that differ are made again")
        }
    }

    private func tell(_ shard: String, _ status: ClusterStatus) throws(ExitFailure) {
        let reporter = status.nodes.first { $0.status?.shards.contains { $0.name == shard && $0.dispute != nil } ?? false }
        do throws(QueryError) {
            guard let reporter, let address = try? Address(text: reporter.client) else { throw QueryError("nobody knows of it any more") }
            var client = try NodeClient(address, access)
            _ = try client.ask(["DECREE", "TRUST", shard, node], timeoutSeconds: 6)
        } catch {
            throw .unavailable("\(shard): \(error); look with decree status, and run this again")
        }
    }
}
