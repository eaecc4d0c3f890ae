import DecreeRows
package import DecreeSQLite

/// Reads the index of keys in the background, so that each key gets a hint (`RowIDHints`) before its first look-up. Each step opens the file
/// anew, so a scan holds up no checkpoint, and no closing or replacing of the file.
package struct HintScan: Sendable {
    package struct Hint: Sendable {
        package let keyHash: UInt32
        package let rowID: UInt64
    }

    /// The long reads of the shard wait for one step.
    private static let stepBytesMax: Int = 512 << 10
    private static let bytesBesideKey: Int = 12
    private static let pageCacheBytes: Int = 256 << 10

    let path: String
    let vfs: String?
    let checksums: PageChecksums?
    /// Names the `HintLayout` that the scan fills.
    let layoutNumber: Int
    /// Nil at the end.
    private var nextKey: Key? = []

    package init(path: String, vfs: String?, checksums: PageChecksums?, layoutNumber: Int) {
        (self.path, self.vfs, self.checksums) = (path, vfs, checksums)
        self.layoutNumber = layoutNumber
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
            byteCount += key.count + Self.bytesBesideKey
            hints.append(Hint(keyHash: HashedKey.hash(of: key), rowID: id))
            return true
        }
        // A damaged index must not lead in circles.
        nextKey = next.flatMap { first.precedes($0) ? $0 : nil }
        return hints
    }
}
