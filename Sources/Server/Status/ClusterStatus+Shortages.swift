import DecreeReplica
import DecreeSharding

extension ClusterStatus {
    /// Returns a message for each node that lacks disk space for a snapshot of any of these shards. It names the largest shortfall.
    package func snapshotSpaceShortages(of shards: [String]) -> [String] {
        let names = Set<String>(shards)
        return nodes.compactMap { node in
            let short = node.status?.shards.filter { $0.snapshotLacks != nil && names.contains($0.name) } ?? []
            let lacks = short.compactMap(\.snapshotLacks)
            guard let bytes = lacks.map(\.bytes).max(), let inodes = lacks.map(\.inodes).max() else { return nil }
            return "\(node.name) needs \(DiskShortage(missingBytes: bytes, missingInodes: inodes)) on its disk to "
                + "\(short.allSatisfy { $0.fetching != nil } ? "receive" : "make") a snapshot of \(NameList.text(short.map(\.name)))"
        }
    }

    var snapshotSpaceFindings: [ClusterFinding] {
        let all = includingMapAsShard
        return all.snapshotSpaceShortages(of: all.shardNames).map {
            ClusterFinding(
                weight: .warning, text: $0 + ".",
                advice: "Free space there. A waiting replica then catches up by itself. Rerun any failed backup.")
        }
    }
}
