package import DecreeCSQLite
import Glibc

/// A shim between SQLite and an open database or write-ahead log of any VFS. It assembles a log's frames (`FrameAssembler`), buffers them
/// (`FrameBuffer`), and checks the log's index (`WALIndexChecker`). Optionally it checks pages (`PageChecker`), blocks other connections'
/// checkpoints (`CheckpointGuard`), and paces writes.
///
/// A paced file is synced after every 256 KiB, and the writer then sleeps. Otherwise a checkpoint would leave thousands of pages to one
/// final sync, and all other syncs, including the ledgers', would wait for it. Discarding freed blocks takes a disk about as long, so a
/// paced file is also truncated in chunks.
package final class FileLayer {
    private typealias File = UnsafeMutablePointer<sqlite3_file>

    /// The file's `pMethods` points to this struct, so `methods` must come first.
    private struct MethodTable {
        var methods: sqlite3_io_methods
        let layer: FileLayer
    }

    /// The settings for throttling a file's writes: the chunk sizes, and whether the writer sleeps. A simulation needs small chunks for its
    /// small files, and must not sleep.
    package struct WritePacing: Sendable {
        fileprivate let bytesPerSync: Int
        fileprivate let bytesPerTruncation: Int64
        fileprivate let sleepsAfterSync: Bool

        package init(bytesPerSync: Int = 256 << 10, bytesPerTruncation: Int64 = 1 << 20, sleepsAfterSync: Bool = true) {
            self.bytesPerSync = bytesPerSync
            self.bytesPerTruncation = bytesPerTruncation
            self.sleepsAfterSync = sleepsAfterSync
        }
    }

    /// Decides whether a read of a given size is allowed.
    final class ReadGate {
        fileprivate let admits: (Int) -> Bool

        init(_ admits: @escaping (Int) -> Bool) { self.admits = admits }
    }

    /// The most steps in which a file is truncated. A larger truncation uses larger steps, so that it does not delay the next batch.
    private static let truncationStepsMax: Int64 = 64
    /// The `sqlite3_file_control` opcode that sets a file's `PageChecksums`. SQLite reserves opcodes above 100 for applications.
    static let setChecksumsOpcode: Int32 = 0x4463_7253
    /// The `sqlite3_file_control` opcode that sets a file's `ReadGate`.
    static let setReadGateOpcode: Int32 = 0x4463_7247
    /// The `sqlite3_file_control` opcode that adds a `CheckpointGuard`.
    static let guardCheckpointsOpcode: Int32 = 0x4463_7243
    /// The `sqlite3_file_control` opcode that invalidates a damaged WAL index. It returns `SQLiteError.walIndexMismatchCode` if it did so.
    static let invalidateDamagedIndexOpcode: Int32 = 0x4463_7249

    private let file: File
    private let baseMethods: UnsafePointer<sqlite3_io_methods>
    private let isWAL: Bool
    private var frameAssembler = FrameAssembler()
    private var frameBuffer = FrameBuffer()
    /// For a database file: whether SQLite ended a transaction without writing its whole commit.
    private var hasLostCommit: Bool = false
    /// For a database file: the layer of its write-ahead log.
    private var walLayer: FileLayer?
    /// The page checker and the index checker. A database file shares both with its log.
    private var pageChecker: PageChecker?
    private var indexChecker: WALIndexChecker?
    private var checkpointGuard: CheckpointGuard?
    private var checksums: PageChecksums?
    private var readGate: ReadGate?
    private let isWritable: Bool
    private let pacing: WritePacing?
    private var writePacer: WritePacer?
    private var unsyncedBytes: Int = 0
    /// The error of a failed truncation, which every later sync returns. SQLite ignores errors when it truncates to `journal_size_limit`,
    /// and after such a failure a successful sync would not prove that the data is durable.
    private var truncationErrorCode: Int32?

    private init(_ file: File, _ baseMethods: UnsafePointer<sqlite3_io_methods>, isWAL: Bool, isWritable: Bool, pacing: WritePacing?) {
        self.isWritable = isWritable
        self.file = file
        self.baseMethods = baseMethods
        self.isWAL = isWAL
        self.pacing = pacing
        writePacer = pacing?.sleepsAfterSync == true ? WritePacer(at: .now) : nil
    }

    /// Adds the layer to a file. A VFS calls this for each file that it opens, with the arguments that it got from SQLite.
    package static func add(to file: UnsafeMutablePointer<sqlite3_file>, path: UnsafePointer<CChar>?, flags: Int32, pacing: WritePacing?) {
        guard flags & (SQLITE_OPEN_MAIN_DB | SQLITE_OPEN_WAL) != 0, let baseMethods = file.pointee.pMethods else { return }
        let isWAL = flags & SQLITE_OPEN_WAL != 0
        let layer = FileLayer(file, baseMethods, isWAL: isWAL, isWritable: flags & SQLITE_OPEN_READWRITE != 0, pacing: pacing)
        if isWAL {
            let database = of(sqlite3_database_file_object(path))
            database.walLayer = layer
            layer.pageChecker = database.pageChecker
            layer.pageChecker?.isWALOpen = true
            layer.indexChecker = WALIndexChecker(
                checksums: database.checksums, readMainFile: database.uncheckedReader, readWAL: layer.uncheckedReader)
            database.indexChecker = layer.indexChecker
        }
        let methodTable: UnsafeMutablePointer<MethodTable> = .allocate(capacity: 1)
        methodTable.initialize(to: MethodTable(methods: methods(over: baseMethods.pointee), layer: layer))
        file.pointee.pMethods = UnsafeRawPointer(methodTable).assumingMemoryBound(to: sqlite3_io_methods.self)
    }

    static func isWritable(_ database: UnsafeMutablePointer<sqlite3_file>?) -> Bool { of(database).isWritable }

    /// A closure that reads the open file without checks. It must not capture `self`, or there would be a retain cycle through the checker.
    private var uncheckedReader: WALIndexChecker.ReadFunction {
        { [file, baseMethods] in baseMethods.pointee.xRead(file, $0.baseAddress, Int32($0.count), Int64($1)) }
    }

    /// Reads from a database's file as it is, without a check.
    static func readUnchecked(_ file: UnsafeMutablePointer<sqlite3_file>, into bytes: UnsafeMutableRawBufferPointer, at offset: Int)
        -> Int32
    {
        of(file).readBaseFile(into: bytes, at: offset)
    }

    private static func methodTable(of file: File?) -> UnsafeMutablePointer<MethodTable> {
        guard let methods = file?.pointee.pMethods else { preconditionFailure("SQLite calls the methods of open files only") }
        return UnsafeMutableRawPointer(mutating: methods).assumingMemoryBound(to: MethodTable.self)
    }

    private static func of(_ file: File?) -> FileLayer { methodTable(of: file).pointee.layer }

    private static func methods(over baseMethods: sqlite3_io_methods) -> sqlite3_io_methods {
        var methods = baseMethods
        methods.xWrite = { FileLayer.of($0).write(UnsafeRawBufferPointer(start: $1, count: Int($2)), at: $3) }
        methods.xRead = { FileLayer.of($0).read(into: UnsafeMutableRawBufferPointer(start: $1, count: Int($2)), at: $3) }
        methods.xSync = { file, flags in FileLayer.of(file).flushFramesThen { $0.syncForSQLite(flags) } }
        methods.xTruncate = { file, size in FileLayer.of(file).flushFramesThen { $0.truncate(to: size) } }
        methods.xFileControl = { FileLayer.of($0).handleFileControl($1, $2) }
        methods.xFileSize = { file, size in FileLayer.of(file).flushFramesThen { $0.baseMethods.pointee.xFileSize(file, size) } }
        if baseMethods.xShmLock != nil { methods.xShmLock = { FileLayer.of($0).handleWALIndexLock($1, count: $2, flags: $3) } }
        if baseMethods.xShmMap != nil {
            methods.xShmMap = { FileLayer.of($0).mapWALIndex(region: $1, byteCount: $2, extends: $3, $4) }
            methods.xShmUnmap = { FileLayer.of($0).unmapWALIndex(deletes: $1) }
        }
        methods.xClose = { file in
            let methodTable = FileLayer.methodTable(of: file)
            let layer = methodTable.move().layer
            methodTable.deallocate()
            if layer.isWAL { layer.pageChecker?.isWALOpen = false }
            file?.pointee.pMethods = layer.baseMethods
            return layer.baseMethods.pointee.xClose(file)
        }
        return methods
    }

    private func write(_ bytes: UnsafeRawBufferPointer, at offset: Int64) -> Int32 {
        guard isWAL else {
            func write() -> Int32 {
                pageChecker?.writeMainFile(bytes, at: Int(offset)) { writeBaseFile(bytes, at: offset) } ?? writeBaseFile(bytes, at: offset)
            }
            return indexChecker?.writeMainFile(at: Int(offset), write) ?? write()
        }
        return frameAssembler.write(bytes, at: Int(offset), to: writeWAL)
    }

    private func writeWAL(_ content: FrameAssembler.Content, _ bytes: UnsafeRawBufferPointer, at offset: Int, isDue: Bool) -> Int32 {
        var code = indexChecker?.willWriteWAL(content, bytes) ?? SQLITE_OK
        if code == SQLITE_OK { code = pageChecker?.willWriteWAL(content, bytes) ?? SQLITE_OK }
        return code == SQLITE_OK ? frameBuffer.write(bytes, at: Int64(offset), isDue: isDue, writeBaseFile) : code
    }

    private func read(into bytes: UnsafeMutableRawBufferPointer, at offset: Int64) -> Int32 {
        guard readGate?.admits(bytes.count) != false else { return SQLITE_IOERR }
        var code = frameAssembler.flush(to: writeWAL)
        if code == SQLITE_OK { code = frameBuffer.flushIfReadOverlaps(count: Int32(bytes.count), at: offset, writeBaseFile) }
        guard code == SQLITE_OK else { return code }
        func read() -> Int32 { isWAL ? readWAL(into: bytes, at: Int(offset)) : readMainFile(into: bytes, at: Int(offset)) }
        return NonblockingReads.current?.perform(read) ?? read()
    }

    private func readWAL(into bytes: UnsafeMutableRawBufferPointer, at offset: Int) -> Int32 {
        if let code = indexChecker?.willReadWAL(at: offset), code != SQLITE_OK { return code }
        return pageChecker?.readWAL(into: bytes, at: offset, readBaseFile) ?? readBaseFile(into: bytes, at: offset)
    }

    private func readMainFile(into bytes: UnsafeMutableRawBufferPointer, at offset: Int) -> Int32 {
        let code = pageChecker?.readMainFile(into: bytes, at: offset, readBaseFile) ?? readBaseFile(into: bytes, at: offset)
        // Check the WAL index even after a page mismatch. A wrong index may be the cause, and must be rebuilt before the table is checked.
        guard code == SQLITE_OK || code == SQLiteError.shortReadCode || code == SQLiteError.pageMismatchCode,
            let verdict = indexChecker?.didReadMainFile(UnsafeRawBufferPointer(bytes), at: offset), verdict != SQLITE_OK
        else { return code }
        return verdict
    }

    private func readBaseFile(into bytes: UnsafeMutableRawBufferPointer, at offset: Int) -> Int32 {
        baseMethods.pointee.xRead(file, bytes.baseAddress, Int32(bytes.count), Int64(offset))
    }

    private func truncate(to size: Int64) -> Int32 {
        if isWAL, size == 0, let code = indexChecker?.willRestartWAL(salt: nil), code != SQLITE_OK { return code }
        var code = pacing.map { truncateInSteps(of: $0.bytesPerTruncation, above: size) } ?? SQLITE_OK
        if code == SQLITE_OK { code = baseMethods.pointee.xTruncate(file, size) } else { truncationErrorCode = code }
        if code == SQLITE_OK, !isWAL { pageChecker?.recordTruncation(to: Int(size)) }
        return code
    }

    /// Truncates the file toward `size` in steps, and stops when at most one step's worth of bytes is left to remove.
    private func truncateInSteps(of chunkBytes: Int64, above size: Int64) -> Int32 {
        var end: Int64 = 0
        var code = baseMethods.pointee.xFileSize(file, &end)
        guard code == SQLITE_OK, end - size > chunkBytes else { return code }
        if isWAL, size == 0 { code = zeroWALHeader() }
        // On a full copy-on-write file system, zeroing the header can fail. Skip the steps then: a single truncation needs no space.
        if code == SQLITE_FULL { return SQLITE_OK }
        let step = max(chunkBytes, (end - size) / Self.truncationStepsMax)
        while code == SQLITE_OK, end - size > step {
            let began = ContinuousClock.now
            end -= step
            code = baseMethods.pointee.xTruncate(file, end)
            if code == SQLITE_OK { code = syncAndSleep(since: began) }
        }
        return code
    }

    /// Zeroes the log's header, so that the log counts as empty. Otherwise, after a crash, SQLite would replay the first commits of a
    /// half-truncated log over the newer database.
    private func zeroWALHeader() -> Int32 {
        let code = [UInt8](repeating: 0, count: WALLayout.headerBytes).withUnsafeBytes { writeBaseFile($0, at: 0) }
        return code == SQLITE_OK ? sync(SQLITE_SYNC_NORMAL | SQLITE_SYNC_DATAONLY) : code
    }

    private func syncForSQLite(_ flags: Int32) -> Int32 {
        guard let pageChecker, !isWAL else { return sync(flags) }
        return pageChecker.syncMainFile { sync(flags) }
    }

    private func handleFileControl(_ operation: Int32, _ argument: UnsafeMutableRawPointer?) -> Int32 {
        if operation == Self.setChecksumsOpcode, let argument {
            checksums = Unmanaged<PageChecksums>.fromOpaque(argument).takeUnretainedValue()
            pageChecker = checksums.map(PageChecker.init)
            return SQLITE_OK
        }
        if operation == Self.setReadGateOpcode, let argument {
            readGate = Unmanaged<ReadGate>.fromOpaque(argument).takeUnretainedValue()
            return SQLITE_OK
        }
        if operation == Self.guardCheckpointsOpcode {
            checkpointGuard = checkpointGuard ?? CheckpointGuard()
            return SQLITE_OK
        }
        if operation == Self.invalidateDamagedIndexOpcode { return invalidateIndexIfDamaged() }
        if operation == SQLITE_FCNTL_CKPT_START {
            pageChecker?.isCheckpointBeginning = true
            indexChecker?.beginCheckpoint()
        }
        if operation == SQLITE_FCNTL_CKPT_DONE { indexChecker?.endCheckpoint() }
        if operation == SQLITE_FCNTL_COMMIT_PHASETWO {
            guard !hasLostCommit else { return SQLiteError.unsupportedCallCode }
            pageChecker?.recordCommit()
        }
        return baseMethods.pointee.xFileControl(file, operation, argument)
    }

    private func flushFramesThen(_ next: (FileLayer) -> Int32) -> Int32 {
        var code = frameAssembler.flush(to: writeWAL)
        if code == SQLITE_OK { code = frameBuffer.flush(writeBaseFile) }
        return code == SQLITE_OK ? next(self) : code
    }

    private func handleWALIndexLock(_ first: Int32, count: Int32, flags: Int32) -> Int32 {
        if first == WALIndex.writeLock, flags & SQLITE_SHM_UNLOCK != 0 { dropUnwrittenFrames() }
        // Check `isWritable`, since a read-only connection also takes the write lock, to repair the log's index.
        if first == WALIndex.writeLock, flags & SQLITE_SHM_LOCK != 0, isWritable { pageChecker?.beginTransaction() }
        let isReadLock = first >= WALIndex.firstReadLock && flags & SQLITE_SHM_SHARED != 0
        guard flags & SQLITE_SHM_LOCK != 0 else {
            if first == WALIndex.writeLock { indexChecker?.endWriting() }
            if isReadLock { indexChecker?.endReading() }
            return lockViaCheckpointGuard(first, count, flags)
        }
        var code = lockViaCheckpointGuard(first, count, flags)
        guard code == SQLITE_OK, let indexChecker else { return code }
        if first == WALIndex.writeLock {
            indexChecker.beginWriting()
            walLayer?.frameAssembler.reset(frameCount: indexChecker.frameCount)
        }
        if isReadLock { code = indexChecker.beginReading() }
        if code != SQLITE_OK { _ = handleWALIndexLock(first, count: count, flags: SQLITE_SHM_UNLOCK | SQLITE_SHM_SHARED) }
        return code
    }

    /// Drops the buffered frames, which were rolled back. If they were written later, they would land among another writer's frames.
    private func dropUnwrittenFrames() {
        guard let walLayer else { return }
        if walLayer.frameAssembler.hasIncompleteCommit { hasLostCommit = true }
        walLayer.frameAssembler.reset(frameCount: nil)
        walLayer.frameBuffer = FrameBuffer()
    }

    private func lockViaCheckpointGuard(_ first: Int32, _ count: Int32, _ flags: Int32) -> Int32 {
        checkpointGuard?.perform(first, count: count, flags: flags, lockBaseFile) ?? lockBaseFile(first, count, flags)
    }

    private func lockBaseFile(_ first: Int32, _ count: Int32, _ flags: Int32) -> Int32 {
        baseMethods.pointee.xShmLock(file, first, count, flags)
    }

    /// Invalidates the WAL index if it is damaged. Does nothing while another program holds the write lock: a rebuild needs that lock, so
    /// all reads would be blocked.
    private func invalidateIndexIfDamaged() -> Int32 {
        guard let indexChecker, !indexChecker.isIndexConsistent,
            lockBaseFile(WALIndex.writeLock, 1, SQLITE_SHM_LOCK | SQLITE_SHM_EXCLUSIVE) == SQLITE_OK
        else { return SQLITE_OK }
        indexChecker.invalidateIndex()
        _ = lockBaseFile(WALIndex.writeLock, 1, SQLITE_SHM_UNLOCK | SQLITE_SHM_EXCLUSIVE)
        return SQLiteError.walIndexMismatchCode
    }

    private func unmapWALIndex(deletes: Int32) -> Int32 {
        // Invalidate a damaged WAL index before releasing the guard. Otherwise an open `sqlite3` shell would use it for a checkpoint.
        if checkpointGuard != nil { _ = invalidateIndexIfDamaged() }
        indexChecker?.willUnmap()
        checkpointGuard?.releaseAll(lockBaseFile)
        return baseMethods.pointee.xShmUnmap(file, deletes)
    }

    /// Maps a region of the WAL index into memory (`xShmMap`). A region that is mapped read-only (the result is not `SQLITE_OK`) is not
    /// checked, since this process could not invalidate it.
    private func mapWALIndex(
        region: Int32, byteCount: Int32, extends: Int32, _ address: UnsafeMutablePointer<UnsafeMutableRawPointer?>?
    ) -> Int32 {
        let code = baseMethods.pointee.xShmMap(file, region, byteCount, extends, address)
        if code == SQLITE_OK, let start = address?.pointee { indexChecker?.recordMapping(ofRegion: Int(region), at: start) }
        return code
    }

    private func writeBaseFile(_ bytes: UnsafeRawBufferPointer, at offset: Int64) -> Int32 {
        let code = baseMethods.pointee.xWrite(file, bytes.baseAddress, Int32(bytes.count), offset)
        unsyncedBytes += bytes.count
        guard code == SQLITE_OK, let pacing, unsyncedBytes >= pacing.bytesPerSync else { return code }
        return syncAndSleep(since: .now)
    }

    /// Syncs, and then sleeps in proportion to the time since `began`.
    private func syncAndSleep(since began: ContinuousClock.Instant) -> Int32 {
        let code = sync(SQLITE_SYNC_NORMAL | SQLITE_SYNC_DATAONLY)
        let now = ContinuousClock.now
        if code == SQLITE_OK, let sleepDuration = writePacer?.sleepDuration(after: now - began, at: now) {
            usleep(UInt32(sleepDuration / .microseconds(1)))
        }
        return code
    }

    private func sync(_ flags: Int32) -> Int32 {
        unsyncedBytes = 0
        return truncationErrorCode ?? baseMethods.pointee.xSync(file, flags)
    }
}
