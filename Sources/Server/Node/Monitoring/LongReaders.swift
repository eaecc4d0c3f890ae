package import DecreeStorage

/// Finds the programs whose open transactions make a write-ahead log grow.
package struct LongReaders: Sendable {
    /// The WAL size above which a reader is assumed, even if no lock is visible. Linux does not show the locks of other containers.
    private static let assumedReaderWALBytes: UInt64 = 1 << 30

    /// A description of the long readers, by shard name.
    package private(set) var descriptionsByShard: [String: String] = [:]
    /// The readers of each file at the previous scan. A reader that is still there at the next scan counts as long.
    private var readersByPath: [String: [LockHolder]] = [:]

    package init() {}

    /// Updates the readers, and returns the shards that newly have one. `longLogs` has each shard's oversized WAL sizes, by database path.
    package mutating func update(at longLogs: [String: [String: UInt64]], holders find: (_ path: String) -> [LockHolder]) -> [String] {
        let former = exchange(&self, with: LongReaders())
        for (shard, logs) in longLogs {
            let sentences = logs.sorted { $0.key < $1.key }.compactMap { path, byteCount -> String? in
                let present = find(path)
                readersByPath[path] = present
                guard let earlier = former.readersByPath[path] else { return nil }
                let names = present.filter(earlier.contains).map(\.description).joined(separator: ", ")
                guard !names.isEmpty || present.isEmpty && earlier.isEmpty && byteCount >= Self.assumedReaderWALBytes else { return nil }
                return "\(names.isEmpty ? "some reader" : names) keeps a transaction open on \(path), whose -wal has \(byteCount >> 20) MiB"
            }
            if !sentences.isEmpty { descriptionsByShard[shard] = sentences.joined(separator: "; ") }
        }
        return descriptionsByShard.keys.filter { former.descriptionsByShard[$0] == nil }.sorted()
    }
}
