import DecreeCSQLite

package enum LogIndexVerdict: Sendable {
    case intact
    /// The write-ahead log ends with a commit that its index lacks. This also happens if a writer is killed while another program has the
    /// index open.
    case lacksCommit
    case damaged
}

/// Compares a whole WAL index (`-shm`) with its `-wal`. A tool does this before it hands the database to a program that does not check the
/// index itself.
///
/// It only reads, and uses SQLite's own descriptors, since closing another one would drop SQLite's locks. The connection is in a read
/// transaction. So a writer can append frames meanwhile, but can restart the log only if all frames are in the database file.
struct IndexAudit {
    private typealias File = UnsafeMutablePointer<sqlite3_file>

    private static let attemptsMax = 3

    private let database: DatabaseHandle
    private let file: File
    private let log: File
    private var index = LogIndex()

    /// Nil if the connection has no write-ahead log open.
    init?(_ database: DatabaseHandle) throws(StorageError) {
        var (file, log): (File?, File?)
        try database.check(sqlite3_file_control(database.pointer, "main", SQLITE_FCNTL_FILE_POINTER, &file))
        try database.check(sqlite3_file_control(database.pointer, "main", SQLITE_FCNTL_JOURNAL_POINTER, &log))
        guard let file, let log, log.pointee.pMethods != nil else { return nil }
        (self.database, self.file, self.log) = (database, file, log)
    }

    /// Runs the audit. An index counts as intact if it has no valid header, since SQLite then rebuilds it, or if it can't be mapped, since
    /// SQLite then ignores it.
    mutating func run() throws(StorageError) -> LogIndexVerdict {
        guard mapWALIndex(region: 0) else { return .intact }
        for _ in 0..<Self.attemptsMax {
            let checkpointedFrameCount = index.checkpointedFrameCount
            guard let header = index.header else { continue }
            if try matchesLog(header, checkpointedFrameCount: checkpointedFrameCount) {
                return try hasCommit(behind: header) && isLatest(header) ? .lacksCommit : .intact
            }
            // Retry if the log was restarted meanwhile, or the index was rebuilt.
            if index.header?.salt == header.salt, index.checkpointedFrameCount >= checkpointedFrameCount { return .damaged }
        }
        return .intact
    }

    private mutating func mapWALIndex(region: Int) -> Bool {
        var address: UnsafeMutableRawPointer?
        let code = file.pointee.pMethods.pointee.xShmMap(file, Int32(region), Int32(LogIndex.regionBytes), 0, &address)
        guard code == SQLITE_OK || code == SQLITE_READONLY, let address else { return false }
        index.add(region: region, at: address)
        return true
    }

    private mutating func matchesLog(_ header: LogIndex.Header, checkpointedFrameCount: Int) throws(StorageError) -> Bool {
        var frames: [LogLayout.FrameHeader] = []
        for frame in 0..<header.frameCount {
            frames.append(
                try read(log, LogLayout.frameHeaderBytes, at: LogLayout.offset(ofFrame: frame)).withUnsafeBytes(LogLayout.FrameHeader.init))
            guard frames[frame].salt == header.salt, frames[frame].page > 0 else { return false }
        }
        guard (0...LogIndex.region(ofFrame: frames.count - 1)).allSatisfy({ mapWALIndex(region: $0) }) else { return false }
        guard index.findsNewestFrames(of: frames.map(\.page), from: checkpointedFrameCount) else { return false }
        return try databaseFileContains(first: checkpointedFrameCount, of: frames)
    }

    /// Whether the first `count` frames are checkpointed. Like a checkpoint, it skips frames whose page was rewritten or truncated later.
    private func databaseFileContains(first count: Int, of frames: [LogLayout.FrameHeader]) throws(StorageError) -> Bool {
        var seen: Set<UInt32> = []
        var pageCount = Int.max
        for (frame, header) in frames.enumerated().reversed() {
            if header.pageCount > 0 { pageCount = min(pageCount, header.pageCount) }
            guard seen.insert(header.page).inserted, frame < count, header.page <= pageCount else { continue }
            let inLog = try read(log, LogLayout.pageBytes, at: LogLayout.offset(ofFrame: frame) + LogLayout.frameHeaderBytes)
            guard try inLog == read(file, LogLayout.pageBytes, at: (Int(header.page) - 1) * LogLayout.pageBytes) else { return false }
        }
        return true
    }

    /// Whether the log has a commit after `header`. Only frames with a valid checksum count, since a crash or a full disk leaves torn ones.
    private func hasCommit(behind header: LogIndex.Header) throws(StorageError) -> Bool {
        guard let salt = try read(log, LogLayout.headerBytes, at: 0).withUnsafeBytes(LogLayout.salt),
            !LogLayout.isSalt(header.salt, laterThan: salt)
        else { return false }
        var frame = salt == header.salt ? header.frameCount : 0
        var checksum = try storedChecksum(
            before: frame == 0 ? LogLayout.headerBytes : LogLayout.offset(ofFrame: frame) - LogLayout.pageBytes)
        while true {
            let offset = LogLayout.offset(ofFrame: frame)
            let next = try read(log, LogLayout.frameBytes, at: offset).withUnsafeBytes { bytes in
                checksum = LogLayout.checksum(of: bytes, in: 0..<8, after: checksum)
                checksum = LogLayout.checksum(of: bytes, in: LogLayout.frameHeaderBytes..<bytes.count, after: checksum)
                return LogLayout.FrameHeader(bytes)
            }
            guard next.salt == salt, next.page > 0, try checksum == storedChecksum(before: offset + LogLayout.frameHeaderBytes) else {
                return false
            }
            if next.pageCount > 0 { return true }
            frame += 1
        }
    }

    /// Reads the checksum that ends at `end`. The log's header and each frame's header end with one.
    private func storedChecksum(before end: Int) throws(StorageError) -> (UInt32, UInt32) {
        let both = try read(log, 8, at: end - 8).withUnsafeBytes { $0.loadUnaligned(as: UInt64.self).bigEndian }
        return (UInt32(both >> 32), UInt32(truncatingIfNeeded: both))
    }

    /// Whether `header` is still current, and no writer is active. A writer updates the header after writing its commit, and holds the
    /// write lock until then.
    private func isLatest(_ header: LogIndex.Header) -> Bool {
        let methods = file.pointee.pMethods.pointee
        guard index.header == header, methods.xShmLock(file, LogIndex.writeLock, 1, SQLITE_SHM_LOCK | SQLITE_SHM_SHARED) == SQLITE_OK else {
            return false
        }
        defer { _ = methods.xShmLock(file, LogIndex.writeLock, 1, SQLITE_SHM_UNLOCK | SQLITE_SHM_SHARED) }
        return index.header == header
    }

    /// Bytes beyond the end of the file read as zeros.
    private func read(_ file: File, _ count: Int, at offset: Int) throws(StorageError) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        let code = file.pointee.pMethods.pointee.xRead(file, &bytes, Int32(count), Int64(offset))
        guard code == SQLITE_OK || code == SQLiteError.shortRead else {
            throw StorageError(SQLiteError(code: code, database: nil), path: database.path)
        }
        return bytes
    }
}
