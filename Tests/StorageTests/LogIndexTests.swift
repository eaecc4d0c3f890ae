import DecreeSQLite
import DecreeStorageFixtures
import Foundation
import Testing

/// A damaged `-shm` changes no answer and loses no commit, even in a file without page checksums, such as a ledger.
@Suite struct LogIndexTests {
    enum Damage: CaseIterable {
        case hashSlots, pageNumbers, shiftedPages, halfCopied, allCopied, olderCopy, copyOfFormerLog

        /// `older` has the `-shm` before the last commit, and before the log started over.
        func apply(to index: inout Data, older: (commit: Data, log: Data)) {
            let (frameCount, copiedCount, firstPage) = (16, 96, 136)
            switch self {
            case .hashSlots: index.resetBytes(in: 16_384..<32_768)
            case .pageNumbers: index.resetBytes(in: firstPage..<4096)
            case .shiftedPages: index[firstPage..<firstPage + 4 * 80] = index[firstPage + 4..<firstPage + 4 * 81]
            case .halfCopied: index[copiedCount] = index[frameCount] - 5
            case .allCopied: index[copiedCount] = index[frameCount]
            case .olderCopy: index = older.commit
            case .copyOfFormerLog: index = older.log
            }
        }
    }

    private let directory = TemporaryDirectory()
    private var path: String { directory.path + "/file.sqlite" }
    private static let versions = "SELECT group_concat(DISTINCT version) || ' in ' || count(*) FROM rows"

    private func connect(isGuarded: Bool = true) throws -> Connection {
        let connection = try Connection(path: path, access: .readWrite, busyTimeout: 0, vfs: LayeredVFS.plain)
        if isGuarded { connection.excludeOtherCheckpoints() }
        _ = try connection.text("PRAGMA journal_mode = WAL")
        return connection
    }

    /// Each row takes a page. The file then has version 1 of them, and the log is empty.
    private func fill(_ connection: borrowing Connection) throws {
        try connection.execute(
            """
            CREATE TABLE other (number);
            CREATE TABLE rows (version, filling);
            WITH RECURSIVE ids (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM ids WHERE id < 40)
            INSERT INTO rows SELECT 1, zeroblob(3000) FROM ids
            """)
        #expect(try connection.checkpoint(.passive).isComplete)
    }

    /// Commits versions 2 and 3, and then damages the index.
    private func update(_ writer: borrowing Connection, causing damage: Damage) throws {
        let formerLog = try fileContents(path + "-shm")
        try writer.execute("UPDATE rows SET version = 2")
        let formerCommit = try fileContents(path + "-shm")
        try writer.execute("UPDATE rows SET version = 3")
        writer.releasePageCache()
        try editFile(path + "-shm") { damage.apply(to: &$0, older: (formerCommit, formerLog)) }
    }

    private func verdict() throws -> WALIndexVerdict { try Connection(path: path, access: .readOnly, busyTimeout: 0).auditWALIndex() }

    @Test(arguments: Damage.allCases, [true, false]) func damagedWALIndexCausesNoStaleReadOrLostCommit(damage: Damage, readsFirst: Bool)
        throws
    {
        // This connection keeps the index alive after the writer closes, as a shell does.
        let holder = try Connection(path: path, access: .readWrite, busyTimeout: 0)
        do {
            let writer = try connect()
            try fill(writer)
            try holder.execute("SELECT 1 FROM other")
            try update(writer, causing: damage)
            do throws(StorageError) {
                if readsFirst, let versions = try writer.text(Self.versions) { #expect(versions == "3 in 40") }
                _ = try writer.checkpoint(.passive)
                try writer.execute("INSERT INTO other VALUES (1)")
            } catch {
                #expect(error.description.contains("its -shm does not match its -wal"))
                #expect(error.kind == .inputOutput, "the file itself is intact")
            }
        }
        #expect(try connect().text(Self.versions) == "3 in 40")
        #expect(try holder.text("PRAGMA integrity_check") == "ok")
    }

    @Test func externalCheckpointWithDamagedWALIndexLosesNoData() throws {
        let other = try Connection(path: path, access: .readWrite, busyTimeout: 0)
        do {
            let writer = try connect()
            try fill(writer)
            try other.execute("SELECT 1 FROM other")
            try writer.execute("UPDATE rows SET version = 2")
            try editFile(path + "-shm") { Damage.allCopied.apply(to: &$0, older: (Data(), Data())) }
            _ = try other.checkpoint(.truncate)
        }
        #expect(try connect().text(Self.versions) == "2 in 40")
    }

    @Test(arguments: Damage.allCases) func shellCheckpointWithADamagedIndexChangesNoFile(damage: Damage) throws {
        let writer = try connect()
        try fill(writer)
        try update(writer, causing: damage)
        let before = try [path, path + "-wal"].map(fileContents)
        // With some kinds of damage, the shell can't read the schema.
        _ = try? shell(path, "PRAGMA wal_checkpoint(PASSIVE); PRAGMA wal_checkpoint(TRUNCATE)")
        #expect(try [path, path + "-wal"].map(fileContents) == before)
        try writer.rebuildWALIndexIfDamaged()
        #expect(try shell(path, Self.versions).hasPrefix("3 in 40"))
    }

    /// The connections of one process share their locks.
    @Test func closedWriterNoLongerBlocksOtherCheckpoints() throws {
        let other = try Connection(path: path, access: .readWrite, busyTimeout: 0)
        do {
            let writer = try connect()
            try fill(writer)
            try writer.execute("UPDATE rows SET version = 2")
            try other.execute("SELECT 1 FROM other")
            #expect(try !other.checkpoint(.passive).isComplete)
        }
        #expect(try other.checkpoint(.truncate).isComplete)
    }

    @Test func writerCanCheckpointAfterManyOverlappingReadersFinish() throws {
        let writer = try connect()
        try fill(writer)
        func read(from version: Int) throws {
            guard version < 8 else { return #expect(try !writer.checkpoint(.truncate).isComplete) }
            try writer.execute("UPDATE rows SET version = \(version)")
            let reader = try Connection(path: path, access: .readOnly, busyTimeout: 0)
            try reader.execute("BEGIN; SELECT 1 FROM other")
            try read(from: version + 1)
            #expect(try reader.text(Self.versions) == "\(version) in 40")
        }
        try read(from: 2)
        #expect(try shell(path, "PRAGMA wal_checkpoint(TRUNCATE)").hasPrefix("1|"))
        #expect(try writer.checkpoint(.truncate).isComplete)
    }

    @Test(arguments: Damage.allCases) func anAuditFindsDamageAndTheWriterRebuildsTheIndex(damage: Damage) throws {
        let writer = try connect()
        try fill(writer)
        try update(writer, causing: damage)
        #expect(try verdict() == (damage == .olderCopy ? .lacksLastCommit : .damaged))
        try writer.rebuildWALIndexIfDamaged()
        #expect(try verdict() == .intact)
        #expect(try writer.checkpoint(.truncate).isComplete)
        #expect(try writer.text(Self.versions) == "3 in 40")
    }

    /// The longest log has two regions in its index.
    @Test(arguments: [
        "SELECT 1", "UPDATE rows SET version = 2", "BEGIN; UPDATE rows SET version = 2", "BEGIN; UPDATE rows SET version = 2; ROLLBACK",
        "UPDATE rows SET version = 2; PRAGMA wal_checkpoint(TRUNCATE)", "DELETE FROM rows; VACUUM; PRAGMA wal_checkpoint",
        "INSERT INTO other VALUES (zeroblob(17 << 20)); UPDATE rows SET version = 2",
    ])
    func intactIndexPassesTheAuditAndIsNotRebuilt(sql: String) throws {
        let writer = try connect()
        try fill(writer)
        try writer.execute("PRAGMA cache_size = 5; \(sql)")
        #expect(try verdict() == .intact)
        guard !writer.isInTransaction else { return }
        let index = try fileContents(path + "-shm")
        try writer.rebuildWALIndexIfDamaged()
        #expect(try fileContents(path + "-shm") == index)
    }

    @Test func commitFailsIfWALIndexLostUncommittedFrames() throws {
        do {
            let writer = try connect()
            try fill(writer)
            try writer.execute("PRAGMA cache_size = 5; BEGIN; UPDATE rows SET version = version + 1")
            try editFile(path + "-shm") { $0.resetBytes(in: 16_384..<32_768) }
            #expect(throws: StorageError.self) { try writer.execute("UPDATE rows SET version = version + 1; COMMIT") }
        }
        #expect(try connect().text(Self.versions) == "1 in 40")
    }

    @Test(arguments: [
        "BEGIN; UPDATE rows SET version = 7; ROLLBACK",
        "BEGIN; UPDATE rows SET version = 2; SAVEPOINT a; UPDATE rows SET version = 7; ROLLBACK TO a; SELECT * FROM rows; COMMIT",
    ])
    func rolledBackFramesAreNotMistakenForDamage(sql: String) throws {
        let writer = try connect()
        try fill(writer)
        try writer.execute("PRAGMA cache_size = 5; UPDATE rows SET version = 2; \(sql); UPDATE rows SET version = version + 1")
        #expect(try writer.checkpoint(.truncate).isComplete)
        #expect(try writer.text(Self.versions) == "3 in 40")
    }

    @Test(
        arguments: [
            "PRAGMA wal_checkpoint(PASSIVE)", "PRAGMA wal_checkpoint(TRUNCATE)", "INSERT INTO other VALUES (1)", "VACUUM",
            "PRAGMA wal_checkpoint(RESTART); INSERT INTO other VALUES (1)",
        ], [true, false])
    func anotherProgramsWritesAreNotMistakenForDamage(sql: String, isGuarded: Bool) throws {
        let writer = try connect(isGuarded: isGuarded)
        try fill(writer)
        for version in 2...4 {
            try writer.execute("UPDATE rows SET version = version + 1")
            _ = try shell(path, sql)
            writer.releasePageCache()
            #expect(try writer.text(Self.versions) == "\(version) in 40")
        }
    }
}
