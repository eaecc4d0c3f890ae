import DecreeCommandFixtures
import DecreeCommands
import DecreeRows
import DecreeShardState
import DecreeStorageFixtures
import Testing

/// Commands on a few keys use the indexes of keys and of databases, whatever else the table has.
@Suite struct KeyIndexTests {
    private static let bystanderCount = 5_000
    private let table: DrivenTable
    private let small: Database

    /// The file has `job:1` to `job:3` in two databases, behind more other keys than a page reads. In memory, `job:1` is deleted and written
    /// again, `job:2` is deleted, and `job:4` is new.
    init() throws {
        table = try DrivenTable()
        small = try #require(Database(1))
        table.rules = .level7
        for first in stride(from: 0, to: Self.bystanderCount, by: 500) {
            table.write("MSET " + (first..<first + 500).map { "\($0) v" }.joined(separator: " "))
        }
        for database in [.first, small] { table.write("MSET job:1 v job:2 v job:3 v", in: database) }
        try table.restart()
        for database in [.first, small] {
            table.write("DEL job:1 job:2", in: database)
            table.write("MSET job:4 v job:1 v", in: database)
        }
    }

    private static let jobs: Outcome = .page(next: 0, keys: ["job:3", "job:4", "job:1"].map(bytes))

    @Test func prefixScanTakesOnePageBeforeAndAfterRestart() throws {
        let scan: Query = .scan(after: 0, count: 6, pattern: bytes("job:*"))
        #expect(table.read(scan) == Self.jobs)
        try table.restart()
        #expect(table.read(scan) == Self.jobs)
    }

    @Test func deletedKeysDoNotCountTowardPrefixScanLimit() throws {
        table.write(
            "DEL 49 " + (490..<500).map { "\($0)" }.joined(separator: " ") + " " + (4900..<4999).map { "\($0)" }.joined(separator: " "))
        #expect(table.read(.scan(after: 0, count: 1, pattern: bytes("49*"))) == .page(next: 0, keys: [bytes("4999")]))
        #expect(table.read(.scan(after: 0, count: 1, pattern: bytes("48*"))) == .page(next: 1, keys: []), "too many for one page")
    }

    @Test func prefixScanReturnsAllKeysAcrossSeveralIndexQueries() throws {
        let keys: [Bytes] = (0..<Self.bystanderCount).map { "\($0)" }.filter { $0.hasPrefix("1") }.map(bytes)
        #expect(table.read(.scan(after: 0, count: KeysWithPrefix.countMax, pattern: bytes("1*"))) == .page(next: 0, keys: keys))
    }

    @Test func scanOfSmallDatabaseTakesOnePage() throws {
        let scan: Query = .scan(after: 0, count: 10, pattern: nil, in: small)
        #expect(table.read(scan) == Self.jobs)
        try table.restart()
        #expect(table.read(scan) == Self.jobs)
    }

    @Test func randomKeyCanBeAnyKeyOfItsDatabase() {
        let drawn = Set<Outcome?>((0..<40).map { table.read(.randomKey(seed: $0, in: small)) })
        #expect(drawn == Set(["job:1", "job:3", "job:4"].map { .value(bytes($0)) }))
    }

    @Test(arguments: [EntryRules.level5, .level7]) func flushOfSmallDatabaseIsImmediateFromLevelSeven(rules: EntryRules) {
        table.rules = rules
        table.workMax = 100
        #expect((table.write("FLUSHDB", in: small) == .done) == (rules == .level7))
        for _ in 0..<Self.bystanderCount / 50 { table.step() }
        #expect(table.read(.scan(after: 0, count: 10, pattern: nil, in: small)) == .page(next: 0, keys: []))
        #expect(table.read(.count) == .integer(Int64(Self.bystanderCount) + 3))
    }

    @Test func databaseIndexSurvivesARestart() throws {
        try table.restart()
        let indexed = "SELECT count(*) FROM key_values INDEXED BY key_values_by_database WHERE substr(key, -6, 5) = x'00FF6462FF'"
        #expect(try shell(table.replicas.tablePath(), indexed) == "3")
    }
}
