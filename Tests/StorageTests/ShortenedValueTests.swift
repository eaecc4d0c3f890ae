import DecreeCommands
import DecreeStorageFixtures
import Testing

/// SQLite merges no pages after an update in place.
@Suite struct ShortenedValueTests {
    private static let count = 600

    private func usedPages(after commands: [String], in table: DrivenTable) throws -> Int {
        for command in commands { table.write(command) }
        var pages = 0
        try table.restart {
            #expect(try shell($0, "PRAGMA integrity_check") == "ok")
            pages = Int(try shell($0, "SELECT page_count - freelist_count FROM pragma_page_count, pragma_freelist_count")) ?? 0
        }
        return pages
    }

    @Test(arguments: [
        ("SET key# VALUE", "GET key7"), ("SET key# VALUE EX 9000", "GET key7"), ("HSET hash field# VALUE", "HGET hash field7"),
    ])
    func muchShorterValueFreesItsPages(write: String, read: String) throws {
        func commands(_ value: String) -> [String] {
            (1...Self.count).map { write.replacing("#", with: "\($0)").replacing("VALUE", with: value) }
        }
        let table = try DrivenTable()
        let empty = try usedPages(after: [], in: table)
        let long = try usedPages(after: commands(String(repeating: "x", count: 700)), in: table) - empty
        let short = try usedPages(after: commands("done"), in: table) - empty
        #expect(long > 100 && short < long / 3)
        #expect([.value(bytes("done")), .values([bytes("done")])].contains(table.read(read)))
        #expect(table.recorder.seen.failures.isEmpty)
    }

    @Test func shortenedValueKeepsItsRowIDAndTTL() throws {
        let table = try DrivenTable()
        let row = "SELECT id, created_slot, expires_at FROM key_values ORDER BY id"
        for key in ["a", "b"] { table.write("SET \(key) \(String(repeating: "x", count: 700)) EX 9000") }
        try table.restart()
        let before = try shell(table.replicas.tablePath(), row)
        table.write("SET a short KEEPTTL")
        try table.restart()
        #expect(try shell(table.replicas.tablePath(), row) == before)
        #expect(table.read("GET a") == .value(bytes("short")))
    }

    @Test func hashFieldMovesToOverflowTableAndBackWithItsLength() throws {
        let table = try DrivenTable()
        for length in [700, 5000, 3] {
            let value = String(repeating: "x", count: length)
            table.write("HSET hash field \(value)")
            try table.restart()
            #expect(try shell(table.replicas.tablePath(), "SELECT count(*) FROM long_values") == (length == 5000 ? "1" : "0"))
            #expect(table.read("HVALS hash") == .values([bytes(value)]))
        }
    }
}
