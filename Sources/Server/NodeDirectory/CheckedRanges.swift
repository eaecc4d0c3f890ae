package import DecreeClusterFile
import DecreeHashing
import DecreeMigrations
package import DecreeSharding
import DecreeStatus
import DecreePaxos

/// The file `cluster.map/checked-ranges`: a checksum of the release and of the shards with which the last start has opened all replicas,
/// and passed the `RangeCheck`. While both stay the same, a start need not open all replicas before it serves.
package struct CheckedRanges: Sendable {
    private let path: String

    package init(in directory: String) { path = "\(directory)/\(ClusterDescription.mapName)/checked-ranges" }

    package func covers(_ cluster: ClusterDescription) -> Bool { (try? FileText.read(path)) == Self.text(of: cluster) }

    package func record(_ cluster: ClusterDescription) throws(ExitFailure) { try OutputFile.write(Self.text(of: cluster), to: path) }

    /// Must precede a change of the shards in a running node. Keys may move then, and a later cluster file may lack that change.
    package func forget(beforeChangeFrom former: ClusterDescription, to next: ClusterDescription) throws(ExitFailure) {
        if covers(former), !covers(next) { try OutputFile.write("", to: path) }
    }

    private static func text(of cluster: ClusterDescription) -> String {
        var checksum = Checksum.of([UInt8]("\(Version.text) \(Migration.ledger.count) \(Migration.table.count)".utf8))
        for shard in cluster.shards + cluster.removedShards {
            let links = [shard.id, shard.source, shard.target].map { $0.map { String($0.rawValue) } ?? "-" }.joined(separator: " ")
            let facts = [UInt8]("\(shard.name) \(links) \(shard.isRemoved) \(shard.isAdded)".utf8)
            for bytes in [facts, shard.keys.lower, shard.keys.upper ?? []] { checksum = Checksum.of(bytes, seed: checksum) }
        }
        return String(checksum, radix: 16) + "\n"
    }
}
