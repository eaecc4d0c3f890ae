import DecreeClusterFile
import DecreeSharding
import DecreePaxos

/// The nodes, shards and settings of a user's cluster file, as the recovery benchmark needs them.
struct ClusterLayout {
    /// The most shards that get keys. More would only lengthen the benchmark's own waits for each.
    private static let loadedShardsMax: Int = 64
    /// The settings that name things of the user's cluster, which a copy on this machine does not have.
    private static let omittedSettings: [String] = ["settings/cluster", "settings/replicas"] + ClusterRows.rowsAddedByApply

    let file: ParsedFile

    private var cluster: ClusterDescription { file.cluster }

    /// Returns a driver for a new cluster on this machine with this layout. Its nodes and shards are numbered instead of named.
    func applied(to usual: DecreeDriver) throws(BenchFailure) -> DecreeDriver {
        try require(cluster.nodes.count <= 40, "config: at most 40 nodes fit the benchmark's ports")
        var driver = usual
        driver.nodeCount = cluster.nodes.count
        driver.datacenters = cluster.nodes.map { Self.quoted($0.datacenter) }
        driver.shards = cluster.owners.map(fields)
        driver.settings = file.rows.listedKeys.filter { $0.hasPrefix("settings/") && !Self.omittedSettings.contains($0) }
            .map { "\($0.dropFirst("settings/".count)): \(file.rows.values[$0] ?? "")\n" }.joined()
        driver.loadedShards = try loadedShards { index, _ in "shard\(index + 1)" }
        return driver
    }

    /// The shards that get keys, spread evenly over all. The scenarios watch the first, so one with the most replicas comes first.
    func loadedShards(named name: (Int, ShardDescription) -> String) throws(BenchFailure) -> [LoadedShard] {
        let all: [LoadedShard] = cluster.owners.enumerated().compactMap { index, shard in
            let withKeys = cluster.nodes(of: shard).filter { !shard.witnesses.contains($0) }
            return keyPrefix(in: shard).map { LoadedShard(name: name(index, shard), keyPrefix: $0, nodes: withKeys.compactMap(position)) }
        }
        guard let watched = all.max(by: { $0.nodes.count < $1.nodes.count }) else {
            throw .usage("no shard's range can hold a key of the benchmark")
        }
        let others = all.filter { $0.name != watched.name }
        return [watched] + stride(from: 0, to: others.count, by: others.count / Self.loadedShardsMax + 1).map { others[$0] }
    }

    /// A prefix with which all keys belong to `shard`. Nil if its range is too narrow, or does not begin with text.
    private func keyPrefix(in shard: ShardDescription) -> String? {
        guard let lower = String(validating: shard.keys.lower, as: UTF8.self) else { return nil }
        return ["", "!"].map { "\(lower)\($0)decree-bench-" }.first { prefix in
            ["0", "z"].allSatisfy { cluster.ordinal(owning: Array((prefix + $0).utf8)).map { cluster.shards[$0].id } == shard.id }
        }
    }

    private func position(of node: NodeID) -> Int? { cluster.nodes.firstIndex { $0.id == node } }

    private func fields(of shard: ShardDescription) -> String {
        func names(_ nodes: [NodeID]) -> String { nodes.compactMap(position).map { "dc\($0 + 1)" }.joined(separator: ", ") }
        let withKeys = cluster.nodes(of: shard).filter { !shard.witnesses.contains($0) }
        let fields: [String?] = [
            "keys: \(Self.quoted(shard.keys.text))", "nodes: [\(names(withKeys))]", shard.preferredLeader.map { "leader: \(names([$0]))" },
            shard.witnesses.isEmpty ? nil : "witnesses: [\(names(shard.witnesses))]", shard.reads.map { "reads: \($0.rawValue)" },
        ]
        return fields.compactMap(\.self).joined(separator: ", ")
    }

    private static func quoted(_ text: String) -> String { "'\(text.replacing("'", with: "''"))'" }
}

/// A shard of a user's layout to which the benchmark writes.
struct LoadedShard {
    let name: String
    var keyPrefix: String
    /// The nodes that have its keys, numbered from 0.
    let nodes: [Int]
}
