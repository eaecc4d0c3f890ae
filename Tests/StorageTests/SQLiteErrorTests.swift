import DecreeSQLite
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

@Suite struct SQLiteErrorTests {
    @Test(
        arguments: [
            ("SELECT a ->>> 1 FROM t", .other), ("SELECT newer_function(a) FROM t", .other), ("BEGIN; BEGIN", .other),
            ("CREATE TABLE t (b)", .other), ("CREATE VIEW own AS SELECT a FROM gone; ALTER TABLE t RENAME TO u", .other),
            ("SELECT b FROM t", .damaged), ("SELECT a FROM u", .damaged), ("INSERT INTO t (b) VALUES (1)", .damaged),
        ] as [(String, StorageError.Kind)])
    func onlyMissingTablesAndColumnsCountAsDamage(sql: String, kind: StorageError.Kind) {
        let error = #expect(throws: StorageError.self) {
            try Connection(path: ":memory:", access: .readWrite, busyTimeout: 0).execute("CREATE TABLE t (a); " + sql)
        }
        #expect(error?.kind == kind)
    }

    @Test func fileWithNewerSQLSyntaxGivesVersionErrorNotCorruption() throws {
        let replicas = Replicas()
        try replicas.open().close()
        _ = try shell(replicas.ledgerPath, "INSERT INTO migrations VALUES (999, 'V0999_x', 'ab', '', '9.0.0'); PRAGMA user_version = 999")
        _ = try shell(replicas.ledgerPath, "CREATE VIEW newer AS SELECT 'new syntax'")
        let url = URL(fileURLWithPath: replicas.ledgerPath)
        var bytes = try Data(contentsOf: url)
        bytes.replaceSubrange(try #require(bytes.range(of: Data("'new syntax'".utf8))), with: Data("1 ->>>>>>> 2".utf8))
        try bytes.write(to: url)
        let error = #expect(throws: StorageError.self) { try replicas.open().close() }
        #expect(error?.kind == .newerVersion)
    }
}
