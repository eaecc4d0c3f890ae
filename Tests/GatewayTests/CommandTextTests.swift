import DecreeCommands
import DecreeFuzzing
import DecreeRDB
import DecreeRows
import DecreeShardState
import Testing

private func wordsOf(_ line: String) -> [Bytes] { line.split(separator: " ").map { Bytes($0.utf8) } }

private func parsedWrite(_ words: [Bytes], in database: Database = .first) -> (any WriteOperation)? {
    (try? Command(request: words, in: database))?.write?.operation
}

@Suite struct CommandTextTests {
    /// Writes that the fuzzer's grammar lacks.
    private let further = [
        "FLUSHALL", "FLUSHDB", "HSETNX h f v", "LPUSHX l a", "EXPIRE k 5 XX LT", "XGROUP CREATE x g $ MKSTREAM", "ZDIFFSTORE d 2 a b",
        "ZRANGESTORE d z + (a BYLEX REV LIMIT 1 2", "BITFIELD k OVERFLOW SAT SET u8 0 1 OVERFLOW WRAP INCRBY u8 0 1",
    ]

    @Test func everyWriteRoundTripsThroughItsCommandText() throws {
        var seen: Set<String> = []
        func check(_ words: [Bytes], in database: Database) throws {
            guard let write = parsedWrite(words, in: database), let again = write.redisCommand.requests.last else { return }
            let text = write.redisCommand.lines ?? ""
            let other = try #require(parsedWrite(again, in: database), "\(text) is refused")
            try #require(write.isEqual(to: other), "\(text) is \(other), not \(write)")
            seen.insert("\(type(of: write))")
        }
        let databases = [Database.first, try #require(Database(3))]
        try Fuzzer.run(.requests, rounds: 1) { fuzzer in
            for pattern in CommandGrammar.data + CommandGrammar.computed {
                for _ in 0..<150 { try check(CommandGrammar.request(from: [pattern], &fuzzer), in: fuzzer.pick(databases)) }
            }
        }
        for line in further { try check(wordsOf(line), in: databases[1]) }
        let payload = DumpPayload.bytes(of: .list([[1], [2]]))
        for (time, options) in [(0, ""), (5, "REPLACE"), (5, "ABSTTL")] {
            try check(wordsOf("RESTORE k \(time)") + [payload] + wordsOf(options), in: .first)
        }
        let all = Set(Catalog.variants.filter { $0 is any WriteOperation }.map { "\(type(of: $0))" })
        // `GeoSearchStore` never enters a log, and no request parses to `PutRow`.
        #expect(all.subtracting(seen) == ["GeoSearchStore", "PutRow"])
    }

    @Test(arguments: [
        ("SET k v", "APPEND k w", "SET k vw"), ("SET k v", "PEXPIREAT k 9", "SET k v PXAT 9"), ("SET k v", "GETDEL k", "DEL k"),
        ("DEL k", "HINCRBY k f 2", "DEL k\nHSET k f 2"), ("HSET k f 1 g 2", "HDEL k f", "HDEL k f\nPERSIST k"),
        ("SADD k a", "SADD k b", "SADD k b\nPERSIST k"), ("SADD k a", "PEXPIREAT k 9", "PEXPIREAT k 9"),
        ("ZADD k 1 a", "ZINCRBY k 0.5 a", "ZADD k 1.5 a\nPERSIST k"), ("DEL k", "LPUSH k a b", "DEL k\nRPUSH k b a"),
        ("RPUSH k a", "LPUSH k b", ""), ("DEL k", "XADD k 1-1 f v", ""), ("HSET k f v", "HPEXPIREAT k 9 FIELDS 1 f", ""),
    ])
    func crossShardEffectIsShownAsEquivalentCommands(before: String, change: String, text: String) throws {
        let context = OperationContext(slot: 1, now: 0, valueBytesMax: 100, isBelowLevel3: false, rules: .newest, answerBytesMax: .max)
        let key = Bytes("k".utf8)
        var rows = MemoryRows()
        _ = try parsedWrite(wordsOf(before))?.apply(to: &rows, in: context)
        var staged = StagedRows(over: rows)
        _ = try parsedWrite(wordsOf(change))?.apply(to: &staged, in: context)
        let former = try? rows.collection(of: key)
        let effects = try PutRow.all(for: key, in: staged, formerID: former?.id, events: [])
        #expect(effects.map { $0.redisCommand.lines ?? "" } == [text])
    }

    @Test func wordsAreQuotedForRedisCLI() {
        let words: [Bytes] = wordsOf("RPUSH k ; it's") + [[], Bytes("a \"b\"\\\n".utf8), [0, 0xFF]]
        #expect(parsedWrite(words)?.redisCommand.lines == #"RPUSH k ; "it's" "" "a \"b\"\\\n" "\x00\xff""#)
    }

    @Test func longCommandTextIsTruncatedAndMarked() {
        let text = parsedWrite(wordsOf("SET k") + [Bytes(repeating: 0x61, count: 1 << 20)])?.redisCommand.lines
        #expect(text == "# cut: SET k " + String(repeating: "a", count: CommandText.bytesMax - 6))
    }

    @Test(arguments: ["FLUSHDB", "MOVE k 0", "COPY k l DB 2"])
    func commandTextHasSelectIfKeysDoNotImplyDatabase(line: String) throws {
        let database = try #require(Database(3))
        #expect(parsedWrite(wordsOf(line), in: database)?.redisCommand.lines == "SELECT 3\n" + line)
    }
}
