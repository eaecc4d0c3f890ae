import DecreeCSQLite
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Synchronization
import Testing

/// SQLite's libraries write a frame's header and its page in different orders.
@Suite struct WriteOrderTests {
    let directory = TemporaryDirectory()

    @Test(arguments: WriteOrder.workable) func replicaKeepsItsKeysWithAnyFrameWriteOrder(order: WriteOrder) throws {
        var replicas = Replicas()
        replicas.vfs = try order.vfs()
        // A small cache makes SQLite spill frames, and overwrite them within a transaction.
        replicas.limits.batchPageCacheBytesMin = 32 << 10
        replicas.limits.batchPageCacheBytesMax = 32 << 10
        replicas.limits.entriesPerBatchMax = 300
        let entries = [opening] + (2...900).map { set($0, "key\($0 * 7 % 400)", "\($0)" + String(repeating: "v", count: 500)) }
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        for start in stride(from: 0, to: entries.count, by: 300) {
            let part = Array(entries[start..<start + 300])
            replica.ledger.commit(LedgerWrite(number: 1, entries: part, chosenUpTo: part[299].slot))
            replica.table.apply(part)
        }
        let crashed = try replicas.crashed()
        replica.close()
        for copy in [crashed, replicas] {
            #expect(StoppedReplicaVerification.findings(in: copy.path).map(\.severity) == [.intact, .intact])
            let reopened = try copy.open(recorder)
            reopened.table.read([.count])
            #expect(recorder.lastAnswer == .integer(400))
            reopened.close()
        }
        #expect(recorder.seen.failures.isEmpty)
        #expect(recorder.seen.notices.isEmpty)
    }

    /// SQLite overwrites its own frames, and corrects their checksums. No sync follows, and a copy has to verify those checksums.
    @Test(arguments: WriteOrder.workable) func commitWithOverwrittenFramesIsRecoverableFromCopiedWAL(order: WriteOrder) throws {
        let (path, copy) = (directory.path + "/live.sqlite", directory.path + "/copy.sqlite")
        let connection = try connect(path, order)
        try connection.execute("BEGIN; \(Self.insertion); UPDATE rows SET bytes = zeroblob(3000); COMMIT")
        for suffix in ["", "-wal"] { try run("/bin/cp", [path + suffix, copy + suffix]) }
        #expect(try shell(copy, "SELECT count(*) FROM rows WHERE bytes = zeroblob(3000)") == "40")
    }

    @Test func incompleteWALFrameWriteIsReportedAsSQLiteIncompatibility() throws {
        let error = #expect(throws: StorageError.self) { _ = try connect(directory.path + "/live.sqlite", .withoutLastByte) }
        #expect(error?.kind == .inputOutput)
        #expect(error?.description.contains("SQLite \(String(cString: sqlite3_libversion())) uses its files in a way") == true)
    }

    private static let insertion =
        "INSERT INTO rows (bytes) WITH RECURSIVE ids (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM ids WHERE id < 40) "
        + "SELECT randomblob(3000) FROM ids"

    private func connect(_ path: String, _ order: WriteOrder) throws -> Connection {
        let connection = try Connection(path: path, access: .readWrite, busyTimeout: 0, vfs: order.vfs())
        _ = try connection.text("PRAGMA journal_mode = WAL")
        try connection.execute("PRAGMA synchronous = OFF; PRAGMA cache_size = 5; CREATE TABLE rows (id INTEGER PRIMARY KEY, bytes BLOB)")
        return connection
    }
}

/// A VFS on top of Decree's own that writes each new frame in the given order, whatever order the installed SQLite uses.
enum WriteOrder: CaseIterable, Sendable {
    case headerFirst, pageFirst, alternating, atOnce, backwardsInSmallWrites, withoutLastByte

    static let workable = allCases.filter { $0 != .withoutLastByte }

    private typealias Write = @convention(c) (UnsafeMutablePointer<sqlite3_file>?, UnsafeRawPointer?, Int32, Int64) -> Int32
    private typealias Read = @convention(c) (UnsafeMutablePointer<sqlite3_file>?, UnsafeMutableRawPointer?, Int32, Int64) -> Int32

    private struct Log {
        let order: WriteOrder
        let write: Write
        let read: Read
        /// The first half of a frame: a new header, or from SQLite 3.55 on a page.
        var held: (bytes: [UInt8], offset: Int64)?
    }

    /// The write-ahead logs, keyed by the address of SQLite's file.
    private static let logs = Mutex<[Int: Log]>([:])
    private static let frameBytes = 4120

    private func ranges(ofFrameAt offset: Int64) -> [Range<Int>] {
        switch self {
        case .headerFirst: [0..<24, 24..<Self.frameBytes]
        case .pageFirst: [24..<Self.frameBytes, 0..<24]
        case .alternating: (offset / 4120 % 2 == 0 ? Self.headerFirst : .pageFirst).ranges(ofFrameAt: offset)
        case .atOnce: [0..<Self.frameBytes]
        case .backwardsInSmallWrites: [3001..<Self.frameBytes, 17..<3001, 5..<17, 0..<5]
        case .withoutLastByte: [0..<Self.frameBytes - 1]
        }
    }

    func vfs() throws -> String {
        let name = "order\(Self.allCases.firstIndex(of: self) ?? 0)"
        guard sqlite3_vfs_find(name) == nil else { return name }
        let table = UnsafeMutablePointer<sqlite3_vfs>.allocate(capacity: 1)
        table.initialize(to: try #require(sqlite3_vfs_find(LayeredVFS.plain)).pointee)
        table.pointee.zName = UnsafePointer(strdup(name))
        table.pointee.xOpen = { vfs, path, file, flags, outFlags in
            guard let vfs, let file, let base = sqlite3_vfs_find(LayeredVFS.plain) else { return SQLITE_CANTOPEN }
            let code = base.pointee.xOpen(base, path, file, flags, outFlags)
            let order = WriteOrder.allCases[Int(String(cString: vfs.pointee.zName).dropFirst(5)) ?? 0]
            if code == SQLITE_OK, flags & SQLITE_OPEN_WAL != 0 { order.intercept(file) }
            return code
        }
        sqlite3_vfs_register(table, 0)
        return name
    }

    private func intercept(_ file: UnsafeMutablePointer<sqlite3_file>) {
        let methods = UnsafeMutablePointer(mutating: file.pointee.pMethods!)
        Self.logs.withLock { $0[Int(bitPattern: file)] = Log(order: self, write: methods.pointee.xWrite, read: methods.pointee.xRead) }
        methods.pointee.xWrite = { file, bytes, count, offset in
            WriteOrder.logs.withLock {
                WriteOrder.write(
                    [UInt8](UnsafeRawBufferPointer(start: bytes, count: Int(count))), at: offset, file, &$0[Int(bitPattern: file)]!)
            }
        }
        methods.pointee.xRead = { file, bytes, count, offset in
            WriteOrder.logs.withLock { logs in
                let code = WriteOrder.release(file, &logs[Int(bitPattern: file)]!)
                if code == SQLITE_OK, count == 4120 { logs[Int(bitPattern: file)]!.held = ([], offset) }
                return code == SQLITE_OK ? logs[Int(bitPattern: file)]!.read(file, bytes, count, offset) : code
            }
        }
    }

    /// An empty `held` stands for a frame that was just read, whose header SQLite only corrects.
    private static func write(_ bytes: [UInt8], at offset: Int64, _ file: UnsafeMutablePointer<sqlite3_file>?, _ log: inout Log) -> Int32 {
        let start = min(offset, log.held?.offset ?? offset)
        guard let held = log.held, held.bytes.count + bytes.count == frameBytes, abs(held.offset - offset) == 24 else {
            let isWhole = offset == 0 || log.held?.offset == offset && log.held?.bytes == []
            let code = release(file, &log)
            guard code == SQLITE_OK, !isWhole else { return code == SQLITE_OK ? log.write(file, bytes, Int32(bytes.count), offset) : code }
            log.held = (bytes, offset)
            return SQLITE_OK
        }
        log.held = nil
        let frame = held.offset < offset ? held.bytes + bytes : bytes + held.bytes
        for range in log.order.ranges(ofFrameAt: start) {
            let code = log.write(file, Array(frame[range]), Int32(range.count), start + Int64(range.lowerBound))
            guard code == SQLITE_OK else { return code }
        }
        return SQLITE_OK
    }

    private static func release(_ file: UnsafeMutablePointer<sqlite3_file>?, _ log: inout Log) -> Int32 {
        guard let held = log.held.take(), !held.bytes.isEmpty else { return SQLITE_OK }
        return log.write(file, held.bytes, Int32(held.bytes.count), held.offset)
    }
}
