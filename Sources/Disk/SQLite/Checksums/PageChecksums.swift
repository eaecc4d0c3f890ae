import DecreeHashing
import Synchronization

/// Stores a database's page checksums on disk. Only the thread that writes the database calls it.
package protocol PageChecksumStore: Sendable {
    /// Durably records the checksums of a commit that is about to happen. Replaces any prepared commit that did not happen.
    mutating func prepare(_ versions: [PageVersion], pageCount: Int) throws(StorageError)
    /// Records that the prepared commit happened.
    mutating func commit()
    /// Records that the database file durably holds all commits.
    mutating func recordFullCheckpoint(_ map: PageChecksumMap) throws(StorageError)
}

/// The page checksums of one database. All of a process's connections to it share them, on any thread.
package final class PageChecksums: Sendable {
    /// The expected checksums. Never wait for the disk under this lock, since event loops take it.
    let map: Mutex<PageChecksumMap>
    let store: Mutex<(any PageChecksumStore)?>
    let knownWALFrames = KnownWALFrames()
    private let firstMismatch = Mutex<String?>(nil)

    /// Without a `store`, the checksums are kept only in memory.
    package init(_ map: PageChecksumMap, store: (any PageChecksumStore)? = nil) {
        self.map = Mutex(map)
        self.store = Mutex(store)
    }

    /// Describes the first page that did not match its checksum, if any.
    package var mismatch: String? { firstMismatch.withLock { $0 } }
    package var stored: [UInt32] { map.withLock { $0.stored } }
    package var pageCount: Int { map.withLock { $0.pageCount } }

    /// Checks the whole pages in a chunk of the file that was read without SQLite's locks. Returns false on a mismatch.
    package func check(_ chunk: [UInt8], at offset: UInt64) -> Bool {
        let pageBytes = PageChecksum.pageBytes
        return (0..<chunk.count / pageBytes).allSatisfy { index in
            let page = Int(offset) / pageBytes + index + 1
            let checksum = chunk[index * pageBytes..<(index + 1) * pageBytes].withUnsafeBytes { PageChecksum.of($0, page: page) }
            if map.withLock({ $0.recordRead(of: page, checksum: checksum) || !$0.isPageStable(page) }) { return true }
            recordMismatch(ofPage: page)
            return false
        }
    }

    /// Records a checkpoint that copied all frames and synced the file.
    package func recordFullCheckpoint() throws(StorageError) {
        let settled = map.withLock { map in
            map.recordFullCheckpoint()
            return map
        }
        try store.withLock { (store) throws(StorageError) in try store?.recordFullCheckpoint(settled) }
    }

    func recordMismatch(ofPage page: Int) { recordMismatch("page \(page) does not match its sum") }

    package func recordMismatch(_ problem: String) { firstMismatch.withLock { $0 = $0 ?? problem } }
}
