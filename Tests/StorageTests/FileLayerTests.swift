import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

@Suite struct FileLayerTests {
    let directory = TemporaryDirectory()

    /// Writes so much that the VFS syncs between chunks, and then runs a checkpoint.
    @Test func fileWrittenThroughThePacedVFSIsIntact() throws {
        let path = directory.path + "/paced.sqlite"
        let name = try #require(LayeredVFS.paced)
        let rows = 2000
        do {
            let connection = try Connection(path: path, access: .readWrite, busyTimeout: 0, vfs: name)
            _ = try connection.text("PRAGMA journal_mode = WAL")
            try connection.execute("CREATE TABLE rows (id INTEGER PRIMARY KEY, bytes BLOB)")
            let transaction = try connection.begin()
            try connection.execute(
                """
                INSERT INTO rows (id, bytes)
                WITH RECURSIVE ids (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM ids WHERE id < \(rows))
                SELECT id, zeroblob(2000) FROM ids
                """)
            try transaction.commit()
            #expect(try connection.checkpoint(.passive).isComplete)
        }
        let reader = try Connection(path: path, access: .readOnly, busyTimeout: 0)
        #expect(try reader.integer("SELECT sum(length(bytes)) FROM rows") == Int64(rows * 2000))
        #expect(try reader.text("PRAGMA integrity_check") == "ok")
    }

    /// A node was killed just after it had zeroed the header.
    @Test func halfTruncatedWALIsNotReportedAsDamage() throws {
        let replicas = Replicas()
        let replica = try replicas.open()
        defer { replica.close() }
        replica.ledger.commit(LedgerWrite(number: 1, entries: log(through: 5), chosenUpTo: Slot(5)))
        replica.table.apply(log(through: 5))
        for _ in 0..<3 { replicas.executor.runDelayed() }
        let copy = try replicas.crashed()
        let file = try FileHandle(forWritingTo: URL(fileURLWithPath: copy.tablePath() + "-wal"))
        try file.write(contentsOf: Data(count: 32))
        #expect(try file.seekToEnd() > 4096)
        try file.close()
        #expect(copy.tableFindings.map(\.message) == ["sound: applied up to 5, chosen up to 5"])
    }

    /// Opens a connection that never syncs, and whose cache is so small that a transaction writes frames before it commits.
    private func spilling(_ path: String) throws -> Connection {
        let name: String = try #require(LayeredVFS.plain)
        let connection = try Connection(path: path, access: .readWrite, busyTimeout: 0, vfs: name)
        _ = try connection.text("PRAGMA journal_mode = WAL")
        try connection.execute("PRAGMA synchronous = OFF; PRAGMA cache_size = 5; CREATE TABLE rows (id INTEGER PRIMARY KEY, bytes BLOB)")
        return connection
    }

    private func insertion(of count: Int) -> String {
        "INSERT INTO rows (bytes) WITH RECURSIVE ids (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM ids WHERE id < \(count)) "
            + "SELECT randomblob(3000) FROM ids"
    }

    /// SQLite writes over its own frames, and then corrects all their checksums. A copy without the log's index has to verify those.
    @Test(arguments: [1, 8, 14, 15, 16, 100]) func unsyncedCommitIsRecoverableFromCopiedWAL(rows: Int) throws {
        let (path, copy) = (directory.path + "/live.sqlite", directory.path + "/copy.sqlite")
        let connection = try spilling(path)
        try connection.execute("BEGIN; \(insertion(of: rows)); UPDATE rows SET bytes = zeroblob(3000); COMMIT")
        let reader = try Connection(path: path, access: .readOnly, busyTimeout: 0)
        #expect(try reader.integer("SELECT count(*) FROM rows WHERE bytes = zeroblob(3000)") == Int64(rows))
        for suffix in ["", "-wal"] { try FileManager.default.copyItem(atPath: path + suffix, toPath: copy + suffix) }
        let recovered = try Connection(path: copy, access: .readWrite, busyTimeout: 0)
        #expect(try recovered.integer("SELECT count(*) FROM rows WHERE bytes = zeroblob(3000)") == Int64(rows))
        #expect(connection.commitCount == 2)
    }

    @Test func rolledBackFramesDoNotCorruptAnotherWritersCommit() throws {
        let path = directory.path + "/live.sqlite"
        let connection = try spilling(path)
        try connection.execute("BEGIN; \(insertion(of: 12)); ROLLBACK")
        let other = try Connection(path: path, access: .readWrite, busyTimeout: 0)
        try other.execute("\(insertion(of: 20)); UPDATE rows SET bytes = zeroblob(3000) WHERE id % 2 = 0")
        let digest = "SELECT group_concat(hex(substr(bytes, 1, 8))) FROM rows"
        let written = try other.text(digest)
        #expect(try connection.text(digest) == written)
        #expect(try connection.text("PRAGMA integrity_check") == "ok")
    }

    @Test func writePausesFollowSyncTimeAndAreBounded() {
        let start = ContinuousClock.now
        var pace = WritePacer(at: start)
        #expect(pace.sleepDuration(after: .milliseconds(1), at: start) == .milliseconds(3))
        #expect(pace.sleepDuration(after: .milliseconds(200), at: start) == WritePacer.singleSleepMax)
        // On a slow disk, the writer uses up its pause budget for this window, and continues without pauses.
        let rests = (0..<100).map { _ in pace.sleepDuration(after: .seconds(1), at: start + .seconds(4)) }
        #expect(rests.reduce(.milliseconds(13), +) == WritePacer.sleepPerWindowMax)
        #expect(rests.last == .zero)
        #expect(pace.sleepDuration(after: .seconds(1), at: start + WritePacer.budgetPeriod) == WritePacer.singleSleepMax)
    }
}
