package import DecreeStorage

/// Finds the programs whose open transactions make a write-ahead log grow.
package struct LongReaders: Sendable {
    /// Linux does not show the locks of other containers. Nothing but a reader makes a log this long.
    private static let unexplainedBytes: UInt64 = 1 << 30

    /// A sentence for each shard with such a reader.
    package private(set) var byShard: [String: String] = [:]
    /// The readers of each file at the last look. Most queries are over by the next one.
    private var holders: [String: [LockHolder]] = [:]

    package init() {}

    /// `longLogs` has the lengths of each shard's long logs, by the paths of their files. Returns the shards that have got a reader.
    package mutating func look(at longLogs: [String: [String: UInt64]], holders find: (_ path: String) -> [LockHolder]) -> [String] {
        let former = exchange(&self, with: LongReaders())
        for (shard, logs) in longLogs {
            let sentences = logs.sorted { $0.key < $1.key }.compactMap { path, byteCount -> String? in
                let present = find(path)
                holders[path] = present
                guard let earlier = former.holders[path] else { return nil }
                let names = present.filter(earlier.contains).map(\.description).joined(separator: ", ")
                guard !names.isEmpty || present.isEmpty && earlier.isEmpty && byteCount >= Self.unexplainedBytes else { return nil }
                return "\(names.isEmpty ? "some reader" : names) keeps a transaction open on \(path), whose -wal has \(byteCount >> 20) MiB"
            }
            if !sentences.isEmpty { byShard[shard] = sentences.joined(separator: "; ") }
        }
        return byShard.keys.filter { former.byShard[$0] == nil }.sorted()
    }
}
