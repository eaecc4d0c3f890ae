import DecreeCSQLite

package enum WALIndexVerdict: Sendable {
    case intact
    /// The write-ahead log ends with a commit that its index lacks. This also happens if a writer is killed while another program has the
    /// index open.
    case lacksLastCommit
    case damaged
}

/// Compares a whole WAL index (`-shm`) with its `-wal`. A tool does this before it hands the database to a program that does not check the
/// index itself.
///
/// It only reads, and uses SQLite's own descriptors, since closing another one would drop SQLite's locks. The connection is in a read
/// transaction. So a writer can append frames meanwhile, but can restart the log only if all frames are in the database file.
struct WALIndexAudit {
    private typealias File = UnsafeMutablePointer<sqlite3_file>

    private static let attemptsMax = 3

    private let database: DatabaseHandle
    private let file: File
    private let walFile: File
    private var index = WALIndex()

    /// Nil if the connection has no write-ahead log open.
    init?(_ database: DatabaseHandle) throws(StorageError) {
        var (file, walFile): (File?, File?)
        try database.check(sqlite3_file_control(database.pointer, "main", SQLITE_FCNTL_FILE_POINTER, &file))
        try database.check(sqlite3_file_control(database.pointer, "main", SQLITE_FCNTL_JOURNAL_POINTER, &walFile))
        guard let file, let walFile, walFile.pointee.pMethods != nil else { return nil }
        (self.database, self.file, self.walFile) = (database, file, walFile)
    }

    /// Runs the audit. An index counts as intact if it has no valid header, since SQLite then rebuilds it, or if it can't be mapped, since
    /// SQLite then ignores it.
    mutating func run() throws(StorageError) -> WALIndexVerdict {
        guard mapWALIndex(region: 0) else { return .intact }
        for _ in 0..<Self.attemptsMax {
            let checkpointedFrameCount = index.checkpointedFrameCount
            guard let header = index.header else { continue }
            if try matchesWAL(header, checkpointedFrameCount: checkpointedFrameCount) {
                return try hasCommit(after: header) && isLatestHeader(header) ? .lacksLastCommit : .intact
            }
            // Retry if the log was restarted meanwhile, or the index was rebuilt.
            if index.header?.salt == header.salt, index.checkpointedFrameCount >= checkpointedFrameCount { return .damaged }
        }
        return .intact
    }

    private mutating func mapWALIndex(region: Int) -> Bool {
        var address: UnsafeMutableRawPointer?
        let code = file.pointee.pMethods.pointee.xShmMap(file, Int32(region), Int32(WALIndex.regionBytes), 0, &address)
        guard code == SQLITE_OK || code == SQLITE_READONLY, let address else { return false }
        index.add(region: region, at: address)
        return true
    }

    private mutating func matchesWAL(_ header: WALIndex.Header, checkpointedFrameCount: Int) throws(StorageError) -> Bool {
        var frames: [WALLayout.FrameHeader] = []
        for frame in 0..<header.frameCount {
            frames.append(
                try read(walFile, WALLayout.frameHeaderBytes, at: WALLayout.offset(ofFrame: frame)).withUnsafeBytes(
                    WALLayout.FrameHeader.init))
            guard frames[frame].salt == header.salt, frames[frame].page > 0 else { return false }
        }
        guard (0...WALIndex.region(ofFrame: frames.count - 1)).allSatisfy({ mapWALIndex(region: $0) }) else { return false }
        guard index.findsNewestFrames(of: frames.map(\.page), from: checkpointedFrameCount) else { return false }
        return try databaseFileContains(first: checkpointedFrameCount, of: frames)
    }

    /// Whether the first `count` frames are checkpointed. Like a checkpoint, it skips frames whose page was rewritten or truncated later.
    private func databaseFileContains(first count: Int, of frames: [WALLayout.FrameHeader]) throws(StorageError) -> Bool {
        var seen: Set<UInt32> = []
        var pageCount = Int.max
        for (frame, header) in frames.enumerated().reversed() {
            if header.pageCount > 0 { pageCount = min(pageCount, header.pageCount) }
            guard seen.insert(header.page).inserted, frame < count, header.page <= pageCount else { continue }
            let inLog = try read(walFile, WALLayout.pageBytes, at: WALLayout.offset(ofFrame: frame) + WALLayout.frameHeaderBytes)
            guard try inLog == read(file, WALLayout.pageBytes, at: (Int(header.page) - 1) * WALLayout.pageBytes) else { return false }
        }
        return true
    }

    /// Whether the log has a commit after `header`. Only frames with a valid checksum count, since a crash or a full disk leaves torn ones.
    private func hasCommit(after header: WALIndex.Header) throws(StorageError) -> Bool {
        guard let salt = try read(walFile, WALLayout.headerBytes, at: 0).withUnsafeBytes(WALLayout.salt),
            !WALLayout.isSalt(header.salt, laterThan: salt)
        else { return false }
        var frame = salt == header.salt ? header.frameCount : 0
        var checksum = try storedChecksum(
            before: frame == 0 ? WALLayout.headerBytes : WALLayout.offset(ofFrame: frame) - WALLayout.pageBytes)
        while true {
            let offset = WALLayout.offset(ofFrame: frame)
            let next = try read(walFile, WALLayout.frameBytes, at: offset).withUnsafeBytes { bytes in
                checksum = WALLayout.checksum(of: bytes, in: 0..<8, after: checksum)
                checksum = WALLayout.checksum(of: bytes, in: WALLayout.frameHeaderBytes..<bytes.count, after: checksum)
                return WALLayout.FrameHeader(bytes)
            }
            guard next.salt == salt, next.page > 0, try checksum == storedChecksum(before: offset + WALLayout.frameHeaderBytes) else {
                return false
            }
            if next.pageCount > 0 { return true }
            frame += 1
        }
    }

    /// Reads the checksum that ends at `end`. The log's header and each frame's header end with one.
    private func storedChecksum(before end: Int) throws(StorageError) -> (UInt32, UInt32) {
        let both = try read(walFile, 8, at: end - 8).withUnsafeBytes { $0.loadUnaligned(as: UInt64.self).bigEndian }
        return (UInt32(both >> 32), UInt32(truncatingIfNeeded: both))
    }

    /// Whether `header` is still current, and no writer is active. A writer updates the header after writing its commit, and holds the
    /// write lock until then.
    private func isLatestHeader(_ header: WALIndex.Header) -> Bool {
        let methods = file.pointee.pMethods.pointee
        guard index.header == header, methods.xShmLock(file, WALIndex.writeLock, 1, SQLITE_SHM_LOCK | SQLITE_SHM_SHARED) == SQLITE_OK else {
            return false
        }
        defer { _ = methods.xShmLock(file, WALIndex.writeLock, 1, SQLITE_SHM_UNLOCK | SQLITE_SHM_SHARED) }
        return index.header == header
    }

    /// Bytes beyond the end of the file read as zeros.
    private func read(_ file: File, _ count: Int, at offset: Int) throws(StorageError) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        let code = file.pointee.pMethods.pointee.xRead(file, &bytes, Int32(count), Int64(offset))
        guard code == SQLITE_OK || code == SQLiteError.shortReadCode else {
            throw StorageError(SQLiteError(code: code, database: nil), path: database.path)
        }
        return bytes
    }
}
