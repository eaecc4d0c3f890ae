import DecreeSharding

/// The size of one shard, or of all shards together.
package struct ShardSize: Hashable, Sendable {
    package let keyCount: UInt64
    package let byteCount: UInt64

    package var text: String {
        let (amount, unit): (UInt64, String) =
            byteCount < 10 << 20 ? (byteCount >> 10, "KiB") : byteCount < 10 << 30 ? (byteCount >> 20, "MiB") : (byteCount >> 30, "GiB")
        return "\(counted(keyCount, "key")), \(amount) \(unit)"
    }
}

extension ClusterStatus {
    /// The shard's size, according to the replica that has applied the most. Nil before release 0.3.0.
    package func size(of shard: String) -> ShardSize? {
        let replicas = nodes.compactMap { $0.status?.shards.first { $0.name == shard && $0.keyCount != nil } }
        return replicas.max { $0.appliedUpTo < $1.appliedUpTo }.map { ShardSize(keyCount: $0.keyCount ?? 0, byteCount: $0.tableBytes ?? 0) }
    }

    /// Summary lines: the cluster's total size, and the age of its newest backup. Empty before release 0.3.0.
    package var totals: [String] {
        let sizes = shardNames.enumerated().compactMap { row($0).size(of: $1) }
        guard !sizes.isEmpty else { return [] }
        let sum = ShardSize(keyCount: sizes.reduce(0) { $0 &+ $1.keyCount }, byteCount: sizes.reduce(0) { $0 &+ $1.byteCount })
        let age: String? = backupAgeSeconds.map { seconds in
            seconds < 120
                ? "\(seconds) s"
                : seconds < 7200 ? "\(seconds / 60) min" : seconds < 172_800 ? "\(seconds / 3600) h" : "\(seconds / 86_400) days"
        }
        let part = sizes.count < shardNames.count ? " in \(counted(sizes.count, "shard")) of \(shardNames.count)" : ""
        return [sum.text + part, age.map { "the newest backup is \($0) old" } ?? "no backup is known"]
    }
}
