import DecreeCSQLite
import DecreeHashing
import Synchronization

/// Intercepts one connection's I/O on a database and its write-ahead log. It verifies reads against the page checksums, and records the
/// checksums of writes. Methods return SQLite result codes.
final class PageChecker {
    typealias Read = (UnsafeMutableRawBufferPointer, _ offset: Int) -> Int32

    private static let pageBytes = LogLayout.pageBytes
    private static let framesPerRead = 16

    private let checksums: PageChecksums
    /// Set from the beginning of a checkpoint until its first read.
    var isCheckpointBeginning = false
    var isLogOpen = false
    /// The commit that is being written to the write-ahead log.
    private var preparedCommit: (index: Int, pageCount: Int)?
    /// The frame that was read last. A checkpoint writes each page right after reading its frame.
    private var lastReadFrame: Int?
    /// Set between a checkpoint's truncation and its sync. A checkpoint truncates the file only if it copied all frames.
    private var isCheckpointComplete = false

    init(_ checksums: PageChecksums) { self.checksums = checksums }

    // MARK: The file

    func readFile(into bytes: UnsafeMutableRawBufferPointer, at offset: Int, _ read: Read) -> Int32 {
        let (index, start) = offset.quotientAndRemainder(dividingBy: Self.pageBytes)
        if start == 0, bytes.count == Self.pageBytes { return readPage(index + 1, into: bytes, read) }
        // SQLite reads the header's change counter on its own. That decides only whether it keeps its cache, so it is not checked.
        if index == 0, start > 0 { return read(bytes, offset) }
        guard start + bytes.count <= Self.pageBytes else { return reportMismatch("its header names another page size") }
        return readPart(from: start, into: bytes) { readPage(index + 1, into: $0, read) }
    }

    /// Serves a partial read from the whole page, since only whole pages have checksums. Newer SQLite versions read parts of overflow
    /// pages.
    private func readPart(from start: Int, into bytes: UnsafeMutableRawBufferPointer, _ readWhole: (UnsafeMutableRawBufferPointer) -> Int32)
        -> Int32
    {
        withUnsafeTemporaryAllocation(byteCount: Self.pageBytes, alignment: 8) { whole in
            let code = readWhole(whole)
            bytes.copyMemory(from: UnsafeRawBufferPointer(rebasing: whole[start..<start + bytes.count]))
            return code
        }
    }

    private func readPage(_ page: Int, into bytes: UnsafeMutableRawBufferPointer, _ read: Read) -> Int32 {
        let code = read(bytes, (page - 1) * Self.pageBytes)
        guard code == SQLITE_OK || code == SQLiteError.shortRead && page <= checksums.pageCount else { return code }
        // Skip the check: this read has no lock against checkpoints. It only makes SQLite open the write-ahead log and reread the page.
        if page == 1, !isLogOpen, bytes[19] == 2 { return code }
        let checksum = PageChecksum.of(UnsafeRawBufferPointer(bytes), page: page)
        if checksums.map.withLock({ $0.recordRead(of: page, checksum: checksum) }) { return code }
        checksums.recordMismatch(ofPage: page)
        return SQLiteError.pageMismatch
    }

    func writeFile(_ bytes: UnsafeRawBufferPointer, at offset: Int, _ write: () -> Int32) -> Int32 {
        guard bytes.count == Self.pageBytes else { return SQLiteError.unsupportedCall }
        let page = offset / Self.pageBytes + 1
        guard isLogOpen else {
            let (code, checksum) = (write(), PageChecksum.of(bytes, page: page))
            if code == SQLITE_OK { checksums.map.withLock { $0.recordWrite(of: page, checksum: checksum) } }
            return code
        }
        guard let index = lastReadFrame.take() else { return SQLiteError.unsupportedCall }
        guard checksums.map.withLock({ $0.frame(index)?.page }) == UInt32(page) else {
            return reportMismatch("its -shm names the wrong frame for page \(page)")
        }
        let code = write()
        if code == SQLITE_OK { checksums.map.withLock { $0.recordCopy(ofFrame: index) } }
        return code
    }

    func recordTruncation(to byteCount: Int) {
        isCheckpointComplete = isLogOpen
        if !isLogOpen { checksums.map.withLock { $0.recordTruncation(toPages: byteCount / Self.pageBytes) } }
    }

    func syncFile(_ sync: () -> Int32) -> Int32 {
        let code = sync()
        guard exchange(&isCheckpointComplete, with: false), code == SQLITE_OK else { return code }
        return Self.code { () throws(StorageError) in try checksums.recordFullCheckpoint() }
    }

    // MARK: The write-ahead log

    func readLog(into bytes: UnsafeMutableRawBufferPointer, at offset: Int, _ read: Read) -> Int32 {
        if exchange(&isCheckpointBeginning, with: false), case let code = checkUncopiedFrames(read), code != SQLITE_OK { return code }
        let (index, start) = LogLayout.position(at: offset)
        // SQLite reads a frame's header only to compute its own checksum, so this read is not checked.
        guard start >= LogLayout.frameHeaderBytes else { return read(bytes, offset) }
        guard start + bytes.count <= LogLayout.frameBytes else { return SQLiteError.unsupportedCall }
        if bytes.count == Self.pageBytes { return readPage(ofFrame: index, into: bytes, read) }
        return readPart(from: start - LogLayout.frameHeaderBytes, into: bytes) { readPage(ofFrame: index, into: $0, read) }
    }

    private func readPage(ofFrame index: Int, into bytes: UnsafeMutableRawBufferPointer, _ read: Read) -> Int32 {
        let code = read(bytes, LogLayout.offset(ofFrame: index) + LogLayout.frameHeaderBytes)
        guard code == SQLITE_OK || code == SQLiteError.shortRead else { return code }
        guard let version = checksums.map.withLock({ $0.frame(index) }),
            version.checksum == PageChecksum.of(UnsafeRawBufferPointer(bytes), page: Int(version.page))
        else { return reportMismatch(frame: index) }
        lastReadFrame = index
        return code
    }

    /// Verifies all frames before a checkpoint copies any. Stopping at a bad frame would leave half a commit in the file, whereas not
    /// starting leaves an older state, from which the ledger can be replayed.
    private func checkUncopiedFrames(_ read: Read) -> Int32 {
        let (start, versions) = checksums.map.withLock { $0.uncheckpointedFrames }
        return withUnsafeTemporaryAllocation(byteCount: Self.framesPerRead * LogLayout.frameBytes, alignment: 8) { chunk in
            for (number, version) in versions.enumerated() {
                let offset = number % Self.framesPerRead * LogLayout.frameBytes
                if offset == 0 {
                    let code = read(chunk, LogLayout.offset(ofFrame: start + number))
                    guard code == SQLITE_OK || code == SQLiteError.shortRead else { return code }
                }
                let page = UnsafeRawBufferPointer(rebasing: chunk[offset + LogLayout.frameHeaderBytes..<offset + LogLayout.frameBytes])
                guard version.checksum == PageChecksum.of(page, page: Int(version.page)) else {
                    return reportMismatch(frame: start + number)
                }
            }
            return SQLITE_OK
        }
    }

    func willWriteLog(_ content: FrameAssembler.Content, _ bytes: UnsafeRawBufferPointer) -> Int32 {
        switch content {
        case .logHeader: return restartLog()
        case .frame(let index):
            let header = LogLayout.FrameHeader(bytes)
            let code = record(UnsafeRawBufferPointer(rebasing: bytes[LogLayout.frameHeaderBytes...]), of: header.page, inFrame: index)
            return code == SQLITE_OK && header.pageCount > 0 ? prepareCommit(through: index, pageCount: header.pageCount) : code
        case .page(let index):
            guard let page = checksums.map.withLock({ $0.frame(index)?.page }) else {
                return reportMismatch("another program has changed its -wal")
            }
            return record(bytes, of: page, inFrame: index)
        case .fragment: return SQLITE_OK
        }
    }

    private func record(_ bytes: UnsafeRawBufferPointer, of page: UInt32, inFrame index: Int) -> Int32 {
        let version = PageVersion(page: page, checksum: PageChecksum.of(bytes, page: Int(page)))
        return checksums.map.withLock { $0.recordFrame(index, version) }
            ? SQLITE_OK : reportMismatch("another program has changed its -wal")
    }

    /// Makes a commit's checksums durable before its last frame is written. So any program may checkpoint the commit, even after a crash.
    private func prepareCommit(through index: Int, pageCount: Int) -> Int32 {
        preparedCommit = (index, pageCount)
        let versions = checksums.map.withLock { $0.uncommittedVersions(through: index) }
        return Self.code { () throws(StorageError) in
            try checksums.store.withLock { (store) throws(StorageError) in try store?.prepare(versions, pageCount: pageCount) }
        }
    }

    /// Starts a write transaction, and drops any frames that a failed one left.
    func beginTransaction() {
        isCheckpointBeginning = false
        preparedCommit = nil
        checksums.map.withLock { $0.dropUncommitted() }
    }

    func recordCommit() {
        guard let (index, pageCount) = preparedCommit.take() else { return }
        checksums.map.withLock { $0.commit(through: index, pageCount: pageCount) }
        checksums.store.withLock { $0?.commit() }
    }

    /// Records that SQLite restarts the log. It does that only after a complete checkpoint, which may have been another program's.
    private func restartLog() -> Int32 {
        Self.code { () throws(StorageError) in
            try checksums.recordFullCheckpoint()
            checksums.map.withLock { $0.restartLog() }
        }
    }

    private func reportMismatch(frame index: Int) -> Int32 { reportMismatch("frame \(index + 1) of its -wal does not match its sum") }

    private func reportMismatch(_ problem: String) -> Int32 {
        checksums.recordMismatch(problem)
        return SQLiteError.pageMismatch
    }

    private static func code(of body: () throws(StorageError) -> Void) -> Int32 {
        do { try body() } catch { return error.kind == .full ? SQLITE_FULL : SQLITE_IOERR }
        return SQLITE_OK
    }
}
