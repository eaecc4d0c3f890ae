import DecreeSQLite

/// Reads a table's file through a connection of its own, so that reads never wait for the writer. The connection is opened at the first
/// look-up, since most replicas of a node with a thousand shards never need it. In *non-blocking* mode a look-up throws instead of waiting
/// for the disk, so that event loops can read too.
final class FileReader {
    /// Thrown in non-blocking mode if a look-up can't even begin, for example because the file is not open.
    private struct WouldBlock: Error {}

    let path: String
    let vfs: String?
    /// The checksums against which pages are verified. They are nil for a backup's file, which was checked as a whole.
    let checksums: PageChecksums?
    private var prefetchesSinceLastLookUp = 0
    private var openStatements: ReadStatements?
    /// The I/O error from opening the file. It is kept for the next look-up to throw, since a read-ahead ignores errors.
    private var errorFromOpening: StorageError?
    private var pageCacheBytes = 16 << 20
    /// The table's state when this reader last closed the file. On reopening, the file must not be older than that.
    private var stateAtClosing: TableState?
    /// Whether look-ups share one read transaction, as they do between `beginSharedTransaction` and `endSharedTransaction`.
    private var lookUpsShareTransaction = false
    /// The most pages that look-ups are allowed to read in non-blocking mode. It is nil outside of that mode.
    private var nonblockingPagesMax: Int?
    let nonblockingReads = NonblockingReads()
    /// Whether `nonblockingReads.begin` has been called. The call is postponed until the first look-up in non-blocking mode, since most
    /// reads never touch the file.
    private var hasStartedNonblockingReads = false

    /// Creates a reader, without opening the file yet. The table's writer must have opened the file before, so that the file is complete.
    init(path: String, vfs: String?, checksums: PageChecksums?) {
        self.checksums = checksums
        self.path = path
        self.vfs = vfs
    }

    func resizePageCache(byteCount: Int) throws(StorageError) {
        guard byteCount != pageCacheBytes else { return }
        pageCacheBytes = byteCount
        try openStatements?.connection.limitPageCache(byteCount: byteCount)
    }

    /// Returns whether a prefetch is worthwhile: whether any look-up read the file during the last 16 calls of this function. So callers
    /// skip prefetching while all rows come from memory.
    func admitPrefetchIfRecentlyUsed() -> Bool {
        prefetchesSinceLastLookUp += 1
        return prefetchesSinceLastLookUp <= 16
    }

    var holdsFileLocks: Bool { lookUpsShareTransaction && openStatements?.connection.isInTransaction == true }

    /// Closes the file until the next look-up.
    func close(at state: TableState) {
        openStatements = nil
        stateAtClosing = state
    }

    /// Makes all look-ups until `endSharedTransaction` share one read transaction. SQLite then takes the file's locks only once, and shows
    /// the file as it is at the first look-up.
    func beginSharedTransaction() { lookUpsShareTransaction = true }

    /// Starts a read transaction immediately, so that this reader sees the file as it is now for as long as it lives.
    func pinReadSnapshot() throws {
        beginSharedTransaction()
        _ = try statementsForLookUp().connection.integer("SELECT applied_up_to FROM state")
    }

    func endSharedTransaction() throws(StorageError) {
        lookUpsShareTransaction = false
        if let openStatements, openStatements.connection.isInTransaction { try openStatements.commit.run() }
    }

    /// Enters non-blocking mode. Until `leaveNonblockingMode`, a look-up throws if it would have to wait for the disk or a lock, open the
    /// file, or read more than `pagesMax` pages.
    func enterNonblockingMode(pagesMax: Int) { self.nonblockingPagesMax = pagesMax }

    /// Leaves non-blocking mode. Returns why a look-up had to give up in that mode, or nil if none had to.
    @discardableResult func leaveNonblockingMode() -> NonblockingReads.Refusal? {
        nonblockingPagesMax = nil
        guard exchange(&hasStartedNonblockingReads, with: false) else { return nil }
        openStatements?.connection.setBusyTimeout(milliseconds: Int32(Database.readBusyTimeoutMilliseconds))
        return nonblockingReads.end()
    }

    /// Returns the statements for one look-up. It opens the file and begins the shared read transaction if necessary.
    func statementsForLookUp() throws -> ReadStatements {
        prefetchesSinceLastLookUp = 0
        if let nonblockingPagesMax {
            if !exchange(&hasStartedNonblockingReads, with: true) { nonblockingReads.begin(pageCount: nonblockingPagesMax) }
            guard let openStatements, nonblockingPagesMax > 0, NonblockingReads.isAvailable else {
                nonblockingReads.refuse(.needsBlockingRead)
                throw WouldBlock()
            }
            openStatements.connection.setBusyTimeout(milliseconds: 0)
        }
        let reader = try open()
        if lookUpsShareTransaction, !reader.connection.isInTransaction { try reader.begin.run() }
        return reader
    }

    func open() throws(StorageError) -> ReadStatements {
        if let openStatements { return openStatements }
        if let errorFromOpening { throw errorFromOpening }
        do throws(StorageError) {
            let reader = try ReadStatements(path: path, cacheBytes: pageCacheBytes, vfs: vfs, checksums: checksums)
            if let state = stateAtClosing { try reader.verifyFileState(isAtLeast: state) }
            self.openStatements = reader
            return reader
        } catch {
            if error.kind == .inputOutput { errorFromOpening = error }
            throw error
        }
    }
}
