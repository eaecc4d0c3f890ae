import DecreePaxos
import DecreeSQLite
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

/// A new ledger or table is a copy of a template.
@Suite struct TemplateTests {
    let replicas = Replicas()

    /// An existing file without a schema gets every migration.
    @Test func templateCopyEqualsAFullyMigratedEmptyFile() throws {
        let migrated = Replicas()
        try FileManager.default.createDirectory(atPath: migrated.path, withIntermediateDirectories: true)
        try Data().write(to: URL(fileURLWithPath: migrated.ledgerPath))
        try migrated.open().close()
        try Data().write(to: URL(fileURLWithPath: migrated.tablePath()))
        _ = try shell(migrated.tablePath(), "PRAGMA auto_vacuum = INCREMENTAL")
        try migrated.open().close()
        for _ in 0..<2 { try replicas.open().close() }
        for (copy, model) in [(replicas.ledgerPath, migrated.ledgerPath), (replicas.tablePath(), migrated.tablePath())] {
            #expect(try contents(of: copy) == contents(of: model))
            #expect(try shell(copy, "PRAGMA integrity_check") == "ok")
            #expect(try shell(copy, "SELECT min(applied_at BETWEEN datetime('now', '-1 day') AND datetime()) FROM migrations") == "1")
        }
    }

    private func contents(of path: String) throws -> String {
        let settings: [String] = ["application_id", "user_version", "page_size", "auto_vacuum", "journal_mode", "encoding"]
        let text: String = try run("/usr/bin/env", ["sqlite3", path, ".dump"] + settings.map { "PRAGMA \($0)" })
        #expect(text.contains("INSERT INTO migrations"))
        return text.replacing(/\d{4}-\d\d-\d\d \d\d:\d\d:\d\d/, with: "TIME")
    }

    @Test func walOfALostLedgerIsNotAppliedToTheNewOne() throws {
        let first: OpenReplica = try replicas.open()
        first.ledger.commit(LedgerWrite(number: 1, promise: ballot(5), entries: log(through: 3)))
        let crashed: Replicas = try replicas.crashed()
        first.close()
        for path in [crashed.ledgerPath, crashed.tablePath()] { try FileManager.default.removeItem(atPath: path) }
        #expect(#expect(throws: StorageError.self) { _ = try crashed.open() }?.description.contains("is missing or empty") == true)
        try FileManager.default.removeItem(atPath: crashed.ledgerPath + "-end")
        let second: OpenReplica = try crashed.open(incarnation: 0xDEF)
        #expect(second.ledgerState.identity.incarnation == Incarnation(rawValue: 0xDEF) && second.ledgerState.entries.isEmpty)
        second.close()
    }

    @Test func partialTemplateCopyIsReplacedAtStartup() throws {
        try FileManager.default.createDirectory(atPath: replicas.path, withIntermediateDirectories: true)
        try Data(repeating: 7, count: 1 << 20).write(to: URL(fileURLWithPath: replicas.ledgerPath + ".part"))
        let replica: OpenReplica = try replicas.open()
        let byteCount: Int? = try FileManager.default.attributesOfItem(atPath: replicas.ledgerPath)[.size] as? Int
        #expect(try #require(byteCount) < 1 << 20)
        #expect(!FileManager.default.fileExists(atPath: replicas.ledgerPath + ".part"))
        replica.close()
    }
}
