import DecreeCommandFixtures
import DecreePaxos
import DecreeRows
import DecreeSQLite
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

/// A table's file at two times. In between, keys were overwritten and deleted, so the later one has free pages with rows.
struct SalvageSpecimen: Sendable {
    static let shared = Result { try SalvageSpecimen() }

    let older: Data
    /// The write-ahead log that leads from `older` to `file`.
    let log: Data
    let file: Data
    let slot: Slot
    let rows: [String: String]

    private init() throws {
        let directory = TemporaryDirectory()
        defer { withExtendedLifetime(directory) {} }
        let table = BackupTable(path: directory.path + "/table.sqlite", environment: .onRealFileSystem())
        let entries = BackupLog(path: directory.path + "/log", after: .none, environment: .onRealFileSystem())
        func apply(_ mutations: [Mutation]) throws -> Data {
            try entries.append(zip((entries.lastSlot.rawValue + 1)..., mutations).map { entry($0, $1, answeredBelow: $0) })
            try table.rollForward(entries, through: entries.lastSlot)
            return try Data(contentsOf: URL(fileURLWithPath: table.path))
        }
        func strings(_ prefix: String, _ count: Int, _ value: String) -> Mutation {
            .request("MSET ?", (0..<count).flatMap { [bytes("\(prefix):\($0)"), bytes(value + String(repeating: ".", count: 40))] })
        }
        let padding = String(repeating: "x", count: 6000)
        try table.makeEmpty(for: Replicas.owner())
        older = try apply([
            .openSession(timeToLive: 1_000_000), strings("key", 400, "old"), strings("gone", 200, "old"),
            .request("SET long ?", [bytes(padding + "middle of long" + padding)]),
            .request("HSET hash short 1 field ?", [bytes(padding + "middle of field" + padding)]),
            .request("RPUSH list ?", (0..<300).map { bytes("item \($0)") }), .request("SET ttl 1 EX 100000"),
        ])
        file = try apply([
            .request("DEL ?", (0..<200).map { bytes("gone:\($0)") }), strings("key", 400, "new"), .request("DEL key:101"),
            .request("SET last 1"),
        ])
        slot = entries.lastSlot
        rows = try Self.rows(of: table.path)
        // The shell writes each page of the later file into the log of the earlier one.
        let path = directory.path + "/logged.sqlite"
        try older.write(to: URL(fileURLWithPath: path))
        try run("/usr/bin/env", ["sqlite3", path, "PRAGMA journal_mode = WAL", ".dbconfig no_ckpt_on_close on", ".restore \(table.path)"])
        log = try Data(contentsOf: URL(fileURLWithPath: path + "-wal"))
    }

    /// The checksum of each key's row, which covers the elements too.
    static func rows(of path: String) throws -> [String: String] {
        let connection = try Connection(path: path, access: .immutable, busyTimeout: 0)
        return Dictionary(uniqueKeysWithValues: try connection.rows("SELECT key, checksum FROM key_values") { ($0.text(0), $0.text(1)) })
    }

    static func page(_ number: Int) -> Range<Int> { (number - 1) * 4096..<number * 4096 }

    func page(with text: String) throws -> Range<Int> { Self.page(try #require(file.range(of: Data(text.utf8))).lowerBound / 4096 + 1) }
}
