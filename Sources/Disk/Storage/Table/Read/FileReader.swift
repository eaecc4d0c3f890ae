import DecreeSQLite

/// Reads a table's file by a connection of its own, so that reads never wait for writes. It is opened for the first look-up: most
/// replicas of a node with a thousand shards need none.
final class FileReader {
    /// A look-up throws this if it may not wait, and can't even begin.
    private struct WouldWait: Error {}

    let path: String
    let vfs: String?
    /// Nil for a backup's file, which was checked as a whole.
    let checksums: PageChecksums?
    private var checksSinceUse = 0
    private var reader: ReadStatements?
    private var cacheBytes = 16 << 20
    /// The state of the file when it was last closed.
    private var closedAt: TableState?
    /// Between `beginReading` and `endReading`.
    private var isReading = false
    /// Set between `forbidWaits` and `allowWaits`.
    private var pagesMax: Int?
    let nonblocking = NonblockingReads()
    /// Most reads need no file, so `nonblocking` begins only at the first look-up.
    private var isNonblocking = false

    /// The table's writer has opened the file before, so the file is complete.
    init(path: String, vfs: String?, checksums: PageChecksums?) {
        self.checksums = checksums
        self.path = path
        self.vfs = vfs
    }

    func fitCache(byteCount: Int) throws(StorageError) {
        guard byteCount != cacheBytes else { return }
        cacheBytes = byteCount
        try reader?.connection.limitCache(byteCount: byteCount)
    }

    /// Whether anything was looked up since one of the last few calls.
    func checkRecentUse() -> Bool {
        checksSinceUse += 1
        return checksSinceUse <= 16
    }

    var holdsLocks: Bool { isReading && reader?.connection.isInTransaction == true }

    /// Closes the file until the next look-up.
    func close(at state: TableState) {
        reader = nil
        closedAt = state
    }

    /// Until `endReading`, SQLite takes the file's locks only once, and shows the file as it is at the first look-up.
    func beginReading() { isReading = true }

    /// Shows the file as it is now, for as long as this reader lives.
    func holdPresentState() throws {
        beginReading()
        _ = try opened().connection.integer("SELECT applied_up_to FROM state")
    }

    func endReading() throws(StorageError) {
        isReading = false
        if let reader, reader.connection.isInTransaction { try reader.end.run() }
    }

    /// Until `allowWaits`, a look-up throws rather than wait for the disk or a lock, open the file, or read more pages.
    func forbidWaits(pagesMax: Int) { self.pagesMax = pagesMax }

    /// Returns why a look-up was refused, if any was.
    @discardableResult func allowWaits() -> NonblockingReads.Refusal? {
        pagesMax = nil
        guard exchange(&isNonblocking, with: false) else { return nil }
        reader?.connection.setBusyTimeout(milliseconds: Int32(Database.busyReadingMilliseconds))
        return nonblocking.end()
    }

    /// The reader for one look-up.
    func opened() throws -> ReadStatements {
        checksSinceUse = 0
        if let pagesMax {
            if !exchange(&isNonblocking, with: true) { nonblocking.begin(pageCount: pagesMax) }
            guard let reader, pagesMax > 0, NonblockingReads.isAvailable else {
                nonblocking.refuse(.needsWait)
                throw WouldWait()
            }
            reader.connection.setBusyTimeout(milliseconds: 0)
        }
        let reader: ReadStatements = try open()
        if isReading, !reader.connection.isInTransaction { try reader.begin.run() }
        return reader
    }

    func open() throws(StorageError) -> ReadStatements {
        if let reader { return reader }
        let reader = try ReadStatements(path: path, cacheBytes: cacheBytes, vfs: vfs, checksums: checksums)
        if let closedAt { try reader.check(isAtLeast: closedAt) }
        self.reader = reader
        return reader
    }
}
