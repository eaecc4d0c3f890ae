import DecreePaxos
import DecreeSQLite
import DecreeStorage
import DecreeStorageFixtures
import Testing

@Suite struct DerivedSchemaTests {
    private static let addNewerView = """
        CREATE VIEW kept AS SELECT 1; CREATE VIEW mine AS SELECT 1; PRAGMA writable_schema = ON;
        UPDATE sqlite_schema SET sql = 'CREATE VIEW mine AS SELECT name FROM guide IN A LATER SYNTAX' WHERE name = 'mine'
        """

    private let replicas = Replicas()

    init() throws {
        let replica = try replicas.open()
        replica.ledger.commit(LedgerWrite(number: 1, entries: log(through: 10), chosenUpTo: Slot(10)))
        replica.table.apply(log(through: 10))
        replica.close()
    }

    private func noticesOfOpening() throws -> String {
        let recorder = Recorder()
        try replicas.open(recorder).close()
        return recorder.seen.notices.joined(separator: "\n")
    }

    @Test(arguments: [false, true]) func onlyAViewThatSQLiteCannotParseIsDropped(isOfLedger: Bool) throws {
        let path = isOfLedger ? replicas.ledgerPath : replicas.tablePath()
        _ = try shell(path, Self.addNewerView)
        let notices = try noticesOfOpening()
        #expect(
            notices.contains("so it is dropped") && notices.contains("IN A LATER SYNTAX") && !notices.contains("made again"), "\(notices)")
        #expect(try shell(path, "SELECT name FROM sqlite_schema WHERE name IN ('kept', 'mine')") == "kept")
        #expect(try noticesOfOpening() == "")
    }

    @Test(arguments: [false, true]) func droppedAndChangedViewsAreRestored(isOfLedger: Bool) throws {
        let path = isOfLedger ? replicas.ledgerPath : replicas.tablePath()
        let schema = "SELECT type, name, tbl_name, sql FROM sqlite_schema ORDER BY name"
        let before = try shell(path, schema)
        _ = try shell(path, "DROP VIEW guide; CREATE VIEW guide AS SELECT 1; DROP TRIGGER migrations_insert")
        #expect(try noticesOfOpening().contains("and 1 more were dropped or changed"))
        #expect(try shell(path, schema) == before)
    }

    @Test(arguments: [false, true], ["VIEW GUIDE AS SELECT 1", "TABLE guide (a)"])
    func userObjectWithAViewsNameLeavesTheSchemaReadable(isOfLedger: Bool, object: String) throws {
        let path = isOfLedger ? replicas.ledgerPath : replicas.tablePath()
        _ = try shell(path, "DROP VIEW guide; CREATE \(object)")
        #expect(try !noticesOfOpening().contains("made again"))
        #expect(try shell(path, "SELECT count(*) FROM sqlite_schema WHERE lower(name) = 'guide'") == "1")
    }

    @Test func aReaderIgnoresAViewThatItCannotParse() throws {
        _ = try shell(replicas.tablePath(), Self.addNewerView)
        try StoredTable(path: replicas.tablePath()).verifyAllRows()
        let copy = BackupTable(path: replicas.directory.path + "/copy.sqlite", environment: .onRealFileSystem())
        try copy.copy(from: replicas.tablePath())
        try copy.verifyIntegrity()
        #expect(try shell(copy.path, "SELECT count(*) FROM strings") == "9")
    }
}
