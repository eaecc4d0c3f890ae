import DecreeCSQLite
import DecreeHashing
import Synchronization

/// Intercepts one connection's I/O on a database and its write-ahead log. It verifies reads against the page checksums, and records the
/// checksums of writes. Methods return SQLite result codes.
final class PageChecker {
    typealias ReadFunction = (UnsafeMutableRawBufferPointer, _ offset: Int) -> Int32

    private static let pageBytes = WALLayout.pageBytes
    private static let framesPerRead = 16

    private let checksums: PageChecksums
    /// Whether a checkpoint has begun and has not read anything yet.
    var isCheckpointBeginning = false
    var isWALOpen = false
    /// The commit that is being written to the write-ahead log: the index of its last frame, and the database's size in pages after it.
    private var preparedCommit: (index: Int, pageCount: Int)?
    /// The frame that was read last. A checkpoint writes each page right after reading its frame.
    private var lastReadFrame: Int?
    /// Whether a checkpoint has truncated the database file, which shows that it copied all frames, and has not synced it yet.
    private var isCheckpointComplete = false

    init(_ checksums: PageChecksums) { self.checksums = checksums }

    // MARK: The file

    func readMainFile(into bytes: UnsafeMutableRawBufferPointer, at offset: Int, _ read: ReadFunction) -> Int32 {
        let (index, start) = offset.quotientAndRemainder(dividingBy: Self.pageBytes)
        if start == 0, bytes.count == Self.pageBytes { return readPage(index + 1, into: bytes, read) }
        // Don't check SQLite's separate read of the header's change counter. The counter only decides whether SQLite keeps its cache.
        if index == 0, start > 0 { return read(bytes, offset) }
        guard start + bytes.count <= Self.pageBytes else { return reportMismatch("its header names another page size") }
        return readPartOfPage(from: start, into: bytes) { readPage(index + 1, into: $0, read) }
    }

    /// Serves a partial read from the whole page, since only whole pages have checksums. Newer SQLite versions read parts of overflow
    /// pages.
    private func readPartOfPage(
        from start: Int, into bytes: UnsafeMutableRawBufferPointer, _ readWhole: (UnsafeMutableRawBufferPointer) -> Int32
    )
        -> Int32
    {
        withUnsafeTemporaryAllocation(byteCount: Self.pageBytes, alignment: 8) { whole in
            let code = readWhole(whole)
            bytes.copyMemory(from: UnsafeRawBufferPointer(rebasing: whole[start..<start + bytes.count]))
            return code
        }
    }

    private func readPage(_ page: Int, into bytes: UnsafeMutableRawBufferPointer, _ read: ReadFunction) -> Int32 {
        let code = read(bytes, (page - 1) * Self.pageBytes)
        guard code == SQLITE_OK || code == SQLiteError.shortReadCode && page <= checksums.pageCount else { return code }
        // Don't check this first read of page 1, which can race with a checkpoint. SQLite then opens the write-ahead log and rereads it.
        if page == 1, !isWALOpen, bytes[19] == 2 { return code }
        let checksum = PageChecksum.of(UnsafeRawBufferPointer(bytes), page: page)
        if checksums.map.withLock({ $0.recordRead(of: page, checksum: checksum) }) { return code }
        checksums.recordMismatch(ofPage: page)
        return SQLiteError.pageMismatchCode
    }

    func writeMainFile(_ bytes: UnsafeRawBufferPointer, at offset: Int, _ write: () -> Int32) -> Int32 {
        guard bytes.count == Self.pageBytes else { return SQLiteError.unsupportedCallCode }
        let page = offset / Self.pageBytes + 1
        guard isWALOpen else {
            let (code, checksum) = (write(), PageChecksum.of(bytes, page: page))
            if code == SQLITE_OK { checksums.map.withLock { $0.recordWrite(of: page, checksum: checksum) } }
            return code
        }
        guard let index = lastReadFrame.take() else { return SQLiteError.unsupportedCallCode }
        guard checksums.map.withLock({ $0.frame(index)?.page }) == UInt32(page) else {
            return reportMismatch("its -shm names the wrong frame for page \(page)")
        }
        let code = write()
        if code == SQLITE_OK { checksums.map.withLock { $0.markCheckpointed(ofFrame: index) } }
        return code
    }

    func recordTruncation(to byteCount: Int) {
        isCheckpointComplete = isWALOpen
        if !isWALOpen { checksums.map.withLock { $0.recordTruncation(toPages: byteCount / Self.pageBytes) } }
    }

    func syncMainFile(_ sync: () -> Int32) -> Int32 {
        let code = sync()
        guard exchange(&isCheckpointComplete, with: false), code == SQLITE_OK else { return code }
        return Self.code { () throws(StorageError) in try checksums.recordFullCheckpoint() }
    }

    // MARK: The write-ahead log

    func readWAL(into bytes: UnsafeMutableRawBufferPointer, at offset: Int, _ read: ReadFunction) -> Int32 {
        if exchange(&isCheckpointBeginning, with: false), case let code = checkUncopiedFrames(read), code != SQLITE_OK { return code }
        let (index, start) = WALLayout.position(at: offset)
        // SQLite reads a frame's header only to compute its own checksum, so this read is not checked.
        guard start >= WALLayout.frameHeaderBytes else { return read(bytes, offset) }
        guard start + bytes.count <= WALLayout.frameBytes else { return SQLiteError.unsupportedCallCode }
        if bytes.count == Self.pageBytes { return readPage(ofFrame: index, into: bytes, read) }
        return readPartOfPage(from: start - WALLayout.frameHeaderBytes, into: bytes) { readPage(ofFrame: index, into: $0, read) }
    }

    private func readPage(ofFrame index: Int, into bytes: UnsafeMutableRawBufferPointer, _ read: ReadFunction) -> Int32 {
        let code = read(bytes, WALLayout.offset(ofFrame: index) + WALLayout.frameHeaderBytes)
        guard code == SQLITE_OK || code == SQLiteError.shortReadCode else { return code }
        guard let version = checksums.map.withLock({ $0.frame(index) }),
            version.checksum == PageChecksum.of(UnsafeRawBufferPointer(bytes), page: Int(version.page))
        else { return reportMismatch(frame: index) }
        lastReadFrame = index
        return code
    }

    /// Verifies all frames before a checkpoint copies the first. A checkpoint that stopped at a bad frame would leave half a commit in the
    /// file. One that never starts leaves an older, consistent state, onto which the Paxos log can be replayed.
    private func checkUncopiedFrames(_ read: ReadFunction) -> Int32 {
        let (start, versions) = checksums.map.withLock { $0.uncheckpointedFrames }
        return withUnsafeTemporaryAllocation(byteCount: Self.framesPerRead * WALLayout.frameBytes, alignment: 8) { chunk in
            for (number, version) in versions.enumerated() {
                let offset = number % Self.framesPerRead * WALLayout.frameBytes
                if offset == 0 {
                    let code = read(chunk, WALLayout.offset(ofFrame: start + number))
                    guard code == SQLITE_OK || code == SQLiteError.shortReadCode else { return code }
                }
                let page = UnsafeRawBufferPointer(rebasing: chunk[offset + WALLayout.frameHeaderBytes..<offset + WALLayout.frameBytes])
                guard version.checksum == PageChecksum.of(page, page: Int(version.page)) else {
                    return reportMismatch(frame: start + number)
                }
            }
            return SQLITE_OK
        }
    }

    func willWriteWAL(_ content: FrameAssembler.Content, _ bytes: UnsafeRawBufferPointer) -> Int32 {
        switch content {
        case .walHeader: return recordWALRestart()
        case .frame(let index):
            let header = WALLayout.FrameHeader(bytes)
            let code = recordFrameChecksum(
                UnsafeRawBufferPointer(rebasing: bytes[WALLayout.frameHeaderBytes...]), of: header.page, inFrame: index)
            return code == SQLITE_OK && header.pageCount > 0 ? prepareCommit(through: index, pageCount: header.pageCount) : code
        case .page(let index):
            guard let page = checksums.map.withLock({ $0.frame(index)?.page }) else {
                return reportMismatch("another program has changed its -wal")
            }
            return recordFrameChecksum(bytes, of: page, inFrame: index)
        case .fragment: return SQLITE_OK
        }
    }

    private func recordFrameChecksum(_ bytes: UnsafeRawBufferPointer, of page: UInt32, inFrame index: Int) -> Int32 {
        let version = PageVersion(page: page, checksum: PageChecksum.of(bytes, page: Int(page)))
        return checksums.map.withLock { $0.recordFrame(index, version) }
            ? SQLITE_OK : reportMismatch("another program has changed its -wal")
    }

    /// Makes a commit's page checksums durable before its last frame is written, so that any program can safely checkpoint that commit,
    /// even after a crash.
    private func prepareCommit(through index: Int, pageCount: Int) -> Int32 {
        preparedCommit = (index, pageCount)
        let versions = checksums.map.withLock { $0.uncommittedPageVersions(through: index) }
        return Self.code { () throws(StorageError) in
            try checksums.store.withLock { (store) throws(StorageError) in try store?.prepare(versions, pageCount: pageCount) }
        }
    }

    /// Starts a write transaction, and drops any frames that a failed one left.
    func beginTransaction() {
        isCheckpointBeginning = false
        preparedCommit = nil
        checksums.map.withLock { $0.dropUncommittedFrames() }
    }

    func recordCommit() {
        guard let (index, pageCount) = preparedCommit.take() else { return }
        checksums.map.withLock { $0.commit(through: index, pageCount: pageCount) }
        checksums.store.withLock { $0?.commit() }
    }

    /// Records that SQLite restarts the write-ahead log. That implies a complete checkpoint, possibly by another program.
    private func recordWALRestart() -> Int32 {
        Self.code { () throws(StorageError) in
            try checksums.recordFullCheckpoint()
            checksums.map.withLock { $0.recordWALRestart() }
        }
    }

    private func reportMismatch(frame index: Int) -> Int32 { reportMismatch("frame \(index + 1) of its -wal does not match its sum") }

    private func reportMismatch(_ problem: String) -> Int32 {
        checksums.recordMismatch(problem)
        return SQLiteError.pageMismatchCode
    }

    private static func code(of body: () throws(StorageError) -> Void) -> Int32 {
        do { try body() } catch { return error.kind == .full ? SQLITE_FULL : SQLITE_IOERR }
        return SQLITE_OK
    }
}
