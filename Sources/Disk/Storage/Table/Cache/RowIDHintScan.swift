import DecreeRows
package import DecreeSQLite

/// Scans the index of keys in the background, to put each key's row id into `RowIDHints` before its first look-up. Each step opens the file
/// anew, so that a scan never blocks a checkpoint, or the closing or replacing of the file.
package struct RowIDHintScan: Sendable {
    package struct Hint: Sendable {
        package let keyHash: UInt32
        package let rowID: UInt64
    }

    /// How much of the index one step reads. It is small, since the shard's long reads use the same thread and wait meanwhile.
    private static let stepBytesMax: Int = 512 << 10
    private static let indexEntryOverheadBytes: Int = 12
    private static let pageCacheBytes: Int = 256 << 10

    let path: String
    let vfs: String?
    let checksums: PageChecksums?
    /// The `layoutVersion` of the `RowIDHints` when the scan began. If that number changes, the scan is abandoned.
    let layoutVersion: Int
    /// The key at which the next step begins. Nil once the scan has ended.
    private var nextKey: Key? = []

    package init(path: String, vfs: String?, checksums: PageChecksums?, layoutVersion: Int) {
        (self.path, self.vfs, self.checksums) = (path, vfs, checksums)
        self.layoutVersion = layoutVersion
    }

    package var isDone: Bool { nextKey == nil }

    /// Returns the hints of the next keys. An error only ends the scan: hints are dispensable, and the table's own reads report damage.
    package mutating func step() -> [Hint] {
        var hints: [Hint] = []
        guard let first = nextKey.take(),
            let statements = try? ReadStatements(path: path, cacheBytes: Self.pageCacheBytes, vfs: vfs, checksums: checksums)
        else { return hints }
        var byteCount = 0
        var next: Key?
        try? statements.forEachKey(from: first) { id, key in
            if byteCount >= Self.stepBytesMax {
                next = Key(key)
                return false
            }
            byteCount += key.count + Self.indexEntryOverheadBytes
            hints.append(Hint(keyHash: HashedKey.hash(of: key), rowID: id))
            return true
        }
        // Continue only at a higher key, so that a damaged index can't cause an endless loop.
        nextKey = next.flatMap { first.precedes($0) ? $0 : nil }
        return hints
    }
}
