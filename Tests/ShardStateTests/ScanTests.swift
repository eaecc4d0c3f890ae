import DecreeCommands
import DecreeRows
import DecreeShardState
import Testing

@Suite struct ScanTests {
    private func shard(keys count: Int) throws -> Shard {
        var shard = try Shard()
        for number in 1...count { try shard.run(.set("key\(number)", "")) }
        return shard
    }

    private func scan(_ shard: Shard, after: UInt64 = 0, count: Int, _ pattern: String? = nil) throws -> (next: UInt64, keys: [String]) {
        guard case .page(let next, let keys) = try shard.table.answer(.scan(after: after, count: count, pattern: pattern.map(bytes))) else {
            Issue.record("a scan answers with a page")
            return (0, [])
        }
        return (next, keys.map { String(decoding: $0, as: UTF8.self) })
    }

    @Test func cursorWalksAllPagesToTheEnd() throws {
        let shard = try shard(keys: 5)
        #expect(try scan(shard, count: 2) == (2, ["key1", "key2"]))
        #expect(try scan(shard, after: 2, count: 2) == (4, ["key3", "key4"]))
        #expect(try scan(shard, after: 4, count: 2) == (0, ["key5"]))
        #expect(try scan(shard, after: 3, count: 2) == (0, ["key4", "key5"]))
        #expect(try scan(shard, after: .max, count: 2) == (0, []))
    }

    @Test func scanCountLimitsRowsExaminedNotKeysReturned() throws {
        #expect(try scan(try shard(keys: 5), count: 3, "*3") == (3, ["key3"]))
        #expect(try scan(try shard(keys: 5), count: 3, "*no") == (3, []))
    }

    @Test func prefixScanReturnsAllMatchesInOnePageIfTheyFit() throws {
        let shard = try shard(keys: 30)
        #expect(try scan(shard, count: 2, "key3*") == (0, ["key3", "key30"]))
        #expect(try scan(shard, count: 2, "key3?") == (0, ["key30"]))
        #expect(try scan(shard, count: 2, "no*") == (0, []))
        #expect(try scan(shard, count: 2, "key2*") == (2, ["key2"]), "eleven keys do not fit")
    }

    @Test(arguments: EntryRules.allCases) func loggedScanUsesTheKeyIndexFromLevelSeven(rules: EntryRules) throws {
        var table = try shard(keys: 30).table
        let slot = table.appliedUpTo + 1
        let scan = Transaction(conditions: [], commands: [.query(.scan(after: 0, count: 2, pattern: bytes("key3*")))])
        let command = SessionCommand(
            session: Shard.session, sequence: slot, answeredBelow: slot, mutation: .transaction(scan), time: 9, answerBytesMax: 1 << 20,
            workMax: .max, rules: rules)
        let page: Outcome = rules >= .level7 ? .page(next: 0, keys: ["key3", "key30"].map(bytes)) : .page(next: 2, keys: [])
        #expect(try table.apply(bytes: command.bytes, slot: slot, stamp: 1_000) == .transaction([page]))
    }

    @Test func scanCountIsClamped() throws {
        let shard = try shard(keys: scanCountMax + 1)
        #expect(try scan(shard, count: .max).keys.count == scanCountMax)
        #expect(try scan(shard, count: -1) == (1, ["key1"]))
    }

    @Test func scanReturnsEachSurvivingKeyExactlyOnce() throws {
        var shard = try shard(keys: 20)
        var seen: [String] = []
        var cursor: UInt64 = 0
        var round = 0
        repeat {
            let page = try scan(shard, after: cursor, count: 3)
            seen += page.keys
            cursor = page.next
            round += 1
            try shard.run(.delete("key\(round * 2)"))
            try shard.run(.set("key\(round * 2 + 1)", "changed"))
        } while cursor != 0
        for number in stride(from: 1, through: 19, by: 2) { #expect(seen.count { $0 == "key\(number)" } == 1) }
    }
}
