import DecreeCSQLite
import Synchronization

/// Detects a damaged `-shm` before SQLite acts on it (docs/internals/files.md, "The index of a log").
///
/// SQLite trusts that index of the write-ahead log. With a wrong one it reads an older version of a page, which has valid checksums, or
/// restarts the log before all frames are in the database file. So this class intercepts one connection's calls, and checks each of
/// SQLite's choices against `KnownWALFrames`. A transaction's *snapshot* is the index's header at its start. Methods return SQLite result
/// codes.
final class WALIndexChecker {
    typealias ReadFunction = (UnsafeMutableRawBufferPointer, _ offset: Int) -> Int32

    /// The table's page checksums, if any. An index mismatch is recorded there, so that only the replica closes and not the process.
    private let checksums: PageChecksums?
    private let knownFrames: KnownWALFrames
    private let readMainFile: ReadFunction
    private let readWAL: ReadFunction
    private var walIndex = WALIndex()
    private var snapshotHeader: WALIndex.Header?
    private var isWriting = false
    private var hasWrittenFrames = false
    private var isCheckpointing = false
    /// The frame that was read last. A checkpoint writes each page right after reading its frame.
    private var lastReadFrame: Int?
    /// The first uncommitted frame of this transaction that SQLite has skipped in a read. Skipping is correct only after a rollback.
    private var firstIgnoredFrame = Int.max

    init(checksums: PageChecksums?, readMainFile: @escaping ReadFunction, readWAL: @escaping ReadFunction) {
        self.checksums = checksums
        self.readMainFile = readMainFile
        self.readWAL = readWAL
        knownFrames = checksums?.knownWALFrames ?? KnownWALFrames()
    }

    // MARK: The index

    func recordMapping(ofRegion number: Int, at address: UnsafeMutableRawPointer) { walIndex.add(region: number, at: address) }

    /// Call this before SQLite unmaps the WAL index. It stops all further reads of the write-ahead log, which SQLite closes next.
    func willUnmap() {
        // Invalidate the index again, since another thread's commit may have made its header valid.
        if isDamaged { walIndex.invalidate() }
        walIndex = WALIndex()
        snapshotHeader = nil
    }

    /// Whether the WAL index correctly lists all frames that this process knows of. No file is read, so the result is also false if an
    /// earlier process has checkpointed some of those frames.
    var isIndexConsistent: Bool {
        let known = knownFrames.state.withLock { $0 }
        guard let header = walIndex.header, let salt = known.salt, known.committedFrameCount > 0 else { return true }
        guard header.salt == salt else { return WALLayout.isSalt(header.salt, laterThan: salt) }
        let checkpointedFrameCount = walIndex.checkpointedFrameCount
        return header.frameCount >= known.committedFrameCount
            && known.uncheckpointedFrames.allSatisfy { $0.frame >= checkpointedFrameCount }
            && walIndex.findsNewestFrames(of: known.frames.prefix(known.committedFrameCount).map(\.page), from: checkpointedFrameCount)
    }

    /// The number of frames in the write-ahead log according to its index, or nil if SQLite has yet to rebuild the index.
    var frameCount: Int? { walIndex.header?.frameCount }

    func invalidateIndex() { walIndex.invalidate() }

    /// Call this when SQLite has taken a read lock. It records the index's header as the transaction's snapshot. That is accurate, since
    /// SQLite retries if the header changes around this call.
    func beginReading() -> Int32 {
        let known = knownFrames.state.withLock { (salt: $0.salt, frameCount: $0.committedFrameCount) }
        snapshotHeader = walIndex.header
        guard let snapshotHeader, let salt = known.salt, known.frameCount > 0 else { return SQLITE_OK }
        // Check for an outdated header now. The checks of reads would miss it if the connection has the old pages in its cache.
        if snapshotHeader.salt == salt { return snapshotHeader.frameCount < known.frameCount ? reportMismatch() : SQLITE_OK }
        if WALLayout.isSalt(snapshotHeader.salt, laterThan: salt) { return SQLITE_OK }
        let (code, inFile) = NonblockingReads.withBlockingAllowed(readWALSalt)
        return inFile == salt ? reportMismatch() : code
    }

    func endReading() { snapshotHeader = nil }

    func beginWriting() { isWriting = true }

    /// Records the end of a write transaction. Call this while the connection still holds the write lock.
    func endWriting() {
        let header = walIndex.header
        knownFrames.state.withLock { $0.commit(frameCount: header?.salt == $0.salt ? header?.frameCount ?? 0 : 0) }
        // If a read transaction stays open after its own commit, advance its snapshot to include that commit.
        if exchange(&hasWrittenFrames, with: false), snapshotHeader != nil { snapshotHeader = header }
        isWriting = false
        firstIgnoredFrame = .max
    }

    func beginCheckpoint() {
        isCheckpointing = true
        snapshotHeader = walIndex.header
    }

    func endCheckpoint() {
        isCheckpointing = false
        snapshotHeader = nil
        lastReadFrame = nil
    }

    // MARK: Reads

    /// Checks that SQLite was right to read this page from the database file: the snapshot has no WAL frame for it, or an identical one.
    func didReadMainFile(_ bytes: UnsafeRawBufferPointer, at offset: Int) -> Int32 {
        let (number, start) = offset.quotientAndRemainder(dividingBy: WALLayout.pageBytes)
        guard let snapshotHeader, start + bytes.count <= WALLayout.pageBytes else { return SQLITE_OK }
        if case let code = loadUnknownFrameHeaders(), code != SQLITE_OK { return code }
        let (uncheckpointedFrames, isLaterFrameCheckpointed) = knownFrames.state.withLock { state -> (Int?, Bool) in
            guard state.salt == snapshotHeader.salt else { return (nil, false) }
            let (frame, isLaterFrameCheckpointed) = expectedFrame(
                of: UInt32(truncatingIfNeeded: number + 1), having: nil, state, snapshotHeader)
            return (frame.flatMap { state.frames[$0].isCheckpointed ? nil : $0 }, isLaterFrameCheckpointed)
        }
        if isLaterFrameCheckpointed { return reportMismatch() }
        guard let uncheckpointedFrames else { return SQLITE_OK }
        // Accept the read if another program has checkpointed the frame: then the contents match, or the log has been restarted since.
        let (code, isSame) = compare(bytes, withFrame: uncheckpointedFrames, from: start)
        return isSame || code != SQLITE_OK || walIndex.header?.salt != snapshotHeader.salt ? code : reportMismatch()
    }

    func willReadWAL(at offset: Int) -> Int32 {
        let (frame, start) = WALLayout.position(at: offset)
        // SQLite reads a frame's header only to compute its own checksum, so this read is not checked.
        guard start >= WALLayout.frameHeaderBytes else { return SQLITE_OK }
        if case let code = loadUnknownFrameHeaders(), code != SQLITE_OK { return code }
        guard let snapshotHeader else { return SQLITE_OK }
        let isRight = knownFrames.state.withLock { state in
            guard state.salt == snapshotHeader.salt, frame < state.frames.count else { return true }
            let page = state.frames[frame].page
            if isCheckpointing {
                lastReadFrame = frame
                return true
            }
            return walIndex.page(ofFrame: frame) ?? page == page
                && expectedFrame(of: page, having: frame, state, snapshotHeader).frame == frame
        }
        return isRight ? SQLITE_OK : reportMismatch()
    }

    /// Returns the frame from which SQLite should read `page`. `chosen` is the frame that it did pick. A writer is allowed to skip its own
    /// uncommitted frames, since a rollback is invisible to the VFS, but it must not then append after them.
    private func expectedFrame(of page: UInt32, having chosen: Int?, _ state: KnownWALFrames.State, _ snapshotHeader: WALIndex.Header) -> (
        frame: Int?, isLaterFrameCheckpointed: Bool
    ) {
        guard isWriting else { return state.frame(of: page, before: snapshotHeader.frameCount) }
        var frame = state.frame(of: page, before: .max).frame
        while let own = frame, own >= state.committedFrameCount, own != chosen {
            firstIgnoredFrame = min(firstIgnoredFrame, own)
            frame = state.frame(of: page, before: own).frame
        }
        return (frame, false)
    }

    // MARK: Writes

    func willWriteWAL(_ content: FrameAssembler.Content, _ bytes: UnsafeRawBufferPointer) -> Int32 {
        hasWrittenFrames = true
        switch content {
        case .walHeader: return WALLayout.salt(inHeader: bytes).map(willRestartWAL) ?? SQLiteError.unsupportedCallCode
        case .frame(let frame): return willWriteFrame(frame, WALLayout.FrameHeader(bytes))
        case .page(let frame): return willWriteFrame(frame, nil)
        case .fragment: return SQLITE_OK
        }
    }

    /// Checks and records a frame that is about to be written. `header` is nil if a transaction overwrites the page in one of its frames.
    private func willWriteFrame(_ frame: Int, _ header: WALLayout.FrameHeader?) -> Int32 {
        if case let code = loadUnknownFrameHeaders(), code != SQLITE_OK { return code }
        let isRight = knownFrames.state.withLock { state in
            guard let snapshotHeader, state.salt == snapshotHeader.salt, frame <= state.frames.count else { return true }
            guard frame >= state.committedFrameCount, frame <= firstIgnoredFrame else { return false }
            guard let header else { return frame == state.frames.count || walIndex.page(ofFrame: frame) == state.frames[frame].page }
            state.truncate(frame)
            state.append(header)
            firstIgnoredFrame = .max
            return true
        }
        return isRight ? SQLITE_OK : reportMismatch()
    }

    func writeMainFile(at offset: Int, _ write: () -> Int32) -> Int32 {
        guard let frame = lastReadFrame.take() else { return write() }
        // Check that the checkpoint writes the frame to the right page. Its lock prevents a restart, so `frame` is still valid.
        guard knownFrames.state.withLock({ Int($0.frames[frame].page) }) == offset / WALLayout.pageBytes + 1 else {
            return reportMismatch()
        }
        let code = write()
        if code == SQLITE_OK { knownFrames.state.withLock { $0.markCheckpointed(ofFrame: frame) } }
        return code
    }

    /// Checks that all frames are checkpointed before SQLite discards them. `salt` is the log's new salt, or nil for a truncation.
    func willRestartWAL(salt: UInt64?) -> Int32 {
        if isDamaged { return reportMismatch() }
        let (former, uncheckpointedFrames) = knownFrames.state.withLock { ($0.salt, $0.uncheckpointedFrames) }
        if !uncheckpointedFrames.isEmpty {
            let (code, inFile) = readWALSalt()
            guard code == SQLITE_OK else { return code }
            // Check the frames only if the log still has the old salt. Otherwise another program has already discarded them.
            if inFile == former, case let code = verifyFramesAreCheckpointed(uncheckpointedFrames), code != SQLITE_OK { return code }
        }
        knownFrames.state.withLock { $0.restart(salt: salt) }
        if snapshotHeader != nil { snapshotHeader = salt.map { WALIndex.Header(salt: $0, frameCount: 0) } }
        firstIgnoredFrame = .max
        return SQLITE_OK
    }

    private func verifyFramesAreCheckpointed(_ frames: [(frame: Int, page: UInt32)]) -> Int32 {
        withUnsafeTemporaryAllocation(byteCount: WALLayout.pageBytes, alignment: 8) { bytes in
            for (frame, page) in frames {
                let read = readMainFile(bytes, (Int(page) - 1) * WALLayout.pageBytes)
                guard Self.isSuccessfulRead(read) else { return read }
                let (code, isSame) = compare(UnsafeRawBufferPointer(bytes), withFrame: frame, from: 0)
                guard isSame else { return code == SQLITE_OK ? reportMismatch() : code }
            }
            return SQLITE_OK
        }
    }

    // MARK: The log itself

    /// Loads the headers of the frames in this transaction's snapshot that another process has written, so that they can be checked too.
    private func loadUnknownFrameHeaders() -> Int32 {
        if isDamaged { return reportMismatch() }
        guard let snapshotHeader, snapshotHeader.frameCount > 0 else { return SQLITE_OK }
        while true {
            let (knownCount, version) = knownFrames.state.withLock { ($0.salt == snapshotHeader.salt ? $0.frames.count : 0, $0.version) }
            // Stop if all frames are known, or if the log was restarted: all frames of the snapshot are then in the database file.
            guard knownCount < snapshotHeader.frameCount, walIndex.header?.salt == snapshotHeader.salt else { return SQLITE_OK }
            var headers: [WALLayout.FrameHeader] = []
            for frame in knownCount..<snapshotHeader.frameCount {
                let (code, header) = read(WALLayout.frameHeaderBytes, at: WALLayout.offset(ofFrame: frame), WALLayout.FrameHeader.init)
                guard let header else { return code }
                guard header.salt == snapshotHeader.salt else {
                    return walIndex.header?.salt == snapshotHeader.salt ? reportMismatch() : SQLITE_OK
                }
                headers.append(header)
            }
            knownFrames.state.withLock { state in
                guard state.version == version else { return }
                if state.salt != snapshotHeader.salt { state.restart(salt: snapshotHeader.salt) }
                for header in headers { state.append(header) }
                state.commit(frameCount: snapshotHeader.frameCount)
            }
        }
    }

    private func readWALSalt() -> (code: Int32, salt: UInt64?) {
        let (code, salt) = read(WALLayout.headerBytes, at: 0, WALLayout.salt)
        return (code, salt ?? nil)
    }

    private func compare(_ bytes: UnsafeRawBufferPointer, withFrame frame: Int, from start: Int) -> (code: Int32, isSame: Bool) {
        let offset = WALLayout.offset(ofFrame: frame) + WALLayout.frameHeaderBytes + start
        let (code, isSame) = read(bytes.count, at: offset) { $0.elementsEqual(bytes) }
        return (code, isSame == true)
    }

    /// Reads and decodes bytes of the log. The value is nil after an error. Bytes beyond the end read as zeros.
    private func read<Value>(_ count: Int, at offset: Int, _ decode: (UnsafeRawBufferPointer) -> Value) -> (code: Int32, Value?) {
        withUnsafeTemporaryAllocation(byteCount: count, alignment: 8) { bytes in
            let code = readWAL(bytes, offset)
            return Self.isSuccessfulRead(code) ? (SQLITE_OK, decode(UnsafeRawBufferPointer(bytes))) : (code, nil)
        }
    }

    private static func isSuccessfulRead(_ code: Int32) -> Bool { code == SQLITE_OK || code == SQLiteError.shortReadCode }

    private var isDamaged: Bool { knownFrames.isIndexDamaged.load(ordering: .relaxed) }

    private func reportMismatch() -> Int32 {
        knownFrames.isIndexDamaged.store(true, ordering: .relaxed)
        walIndex.invalidate()
        guard let checksums else { return SQLiteError.walIndexMismatchCode }
        checksums.recordMismatch("its -shm does not match its -wal")
        return SQLiteError.pageMismatchCode
    }
}
