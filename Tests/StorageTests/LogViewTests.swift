import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

/// The ledger's views read every command's byte form in SQL.
@Suite struct LogViewTests {
    private let replicas = Replicas()

    private func rows(_ mutations: [Mutation], _ query: String) throws -> String {
        let replica = try ReplicaDirectory(nodeDirectory: replicas.directory.path, owner: replicas.owner).open(
            ledgerExecutor: replicas.executor, tableExecutor: replicas.executor, writerExecutor: replicas.executor,
            snapshotExecutor: replicas.executor, handlers: Recorder().handlers,
            nodeNames: [NodeID(rawValue: 1): "dc1", NodeID(rawValue: 2): "dc2"], random: { 0xABC })
        defer { replica.close() }
        var entries = mutations.enumerated().map { entry(UInt64($0.offset) + 1, $0.element, round: 1) }
        // Only commands write.
        entries.append(
            SlottedEntry(slot: Slot(UInt64(entries.count) + 1), entry: Entry(ballot: ballot(1), stamp: .zero, content: .noOperation)))
        replica.ledger.commit(LedgerWrite(number: 1, promise: ballot(1), entries: entries, chosenUpTo: Slot(UInt64(entries.count))))
        return try shell(replicas.ledgerPath, query)
    }

    private func command(_ mutation: Mutation) -> Command { .mutation(mutation) }

    /// A fixture entry's time is derived from its slot.
    @Test(arguments: [
        "operation, key, value FROM log_entries WHERE kind = 'command'",
        "operation, key, value, round((julianday(expires_at) - 2440587.5) * 86400000) - 10 * slot FROM log_writes",
    ])
    func sharedWriteHasTheSameViewRowAsASingleWrite(columns: String) throws {
        let lines = Mutation.shortWrites
        let all = try rows([.shared(lines)] + lines.map { .request($0) }, "SELECT \(columns) ORDER BY slot, position").split(
            separator: "\n")
        #expect(all.count == 2 * lines.count)
        #expect(all.prefix(lines.count) == all.suffix(lines.count))
    }

    @Test func logViewsShowEveryKindOfWrite() throws {
        let (a, b, c) = (bytes("a"), bytes("b"), bytes("c"))
        let pairs = [
            SetStrings.Pair(key: a, value: bytes("1")), SetStrings.Pair(key: b, value: []), SetStrings.Pair(key: c, value: bytes("3")),
        ]
        func bits(_ key: String) -> Mutation { .request("BITFIELD \(key) GET i5 3 OVERFLOW SAT INCRBY i5 3 -1") }
        let long = [UInt8](repeating: UInt8(ascii: "x"), count: 300)
        let transaction = Transaction(
            conditions: [WatchedKey(key: a, modifiedSlot: 7)],
            expected: [
                ExpectedRow(key: b, content: nil, expiresAt: nil), ExpectedRow(key: c, content: .string(long), expiresAt: 70),
            ],
            commands: [
                .query(.get(key: long)), command(.write(SetStrings(pairs: pairs))), command(bits("b")),
                command(
                    .write(
                        SetString(
                            key: a, value: long, condition: .ifEqual(long), returnsPrevious: true, timeToLive: .until(1_700_000_000_000)))),
                command(.write(Flush())),
                command(.write(Expire(key: c, .milliseconds(1_000), condition: .ifLater))), command(.write(Increment(key: a, by: -3))),
            ],
            reply: bytes("answer"))
        let mutations: [Mutation] = [
            .openSession(timeToLive: 1), .keepSession(), .compareTables(slot: 1, hash: 2), .compareRows(slot: 1, hash: 2),
            .write(SetString(key: a, value: bytes("1"))),
            .write(SetString(key: a, value: bytes("2"), condition: .ifEqual(bytes("1")))),
            .write(SetString(key: a, value: bytes("3"), condition: .ifPresent, timeToLive: .milliseconds(5_000))),
            .write(SetString(key: a, value: bytes("4"), timeToLive: .unchanged)),
            .write(SetStrings(pairs: pairs)), .write(SetStrings(pairs: Array(pairs.prefix(1)), onlyIfAbsent: true)),
            .write(DeleteKeys(keys: [a, b])), .removeExpired(keys: []), .removeExpired(keys: [c]), .write(GetAndDelete(key: a)),
            .write(DeleteIfEqual(key: a, expected: bytes("1"))), .write(Append(key: a, value: bytes("+"))),
            .write(Increment(key: a, by: .min)),
            .request("INCRBYFLOAT a 0.5"), .request("SETRANGE a 3 xyz"),
            bits("a"), .request("BITOP XOR a b c"),
            .write(CopyKey(key: a, destination: b, replaces: true)), .write(RenameKey(key: a, destination: b, replaces: false)),
            .write(Expire(key: a, .unlimited, condition: .always)), .request("GETEX a PXAT 2000"), .write(Flush()),
            .changeLibraries(.delete(name: bytes("mylib"))),
            .changeLibraries(.load([FunctionLibrary(name: bytes("mylib"), source: long, functions: [])], .replace)),
            .transaction(transaction),
            .request("HSET a b 1"), .request("SDIFFSTORE a b c"), .request("SMOVE a b m"), .request("HINCRBY a total 5"),
        ]
        let all = try rows(
            mutations, "SELECT slot, operation, key, substr(value, 1, 5), length(value), expires_at FROM log_writes ORDER BY slot")
        #expect(
            all == """
                5|set|a|1|1|
                6|set|a|2|1|
                7|set|a|3|1|1970-01-01 00:00:05.070
                8|set|a|4|1|
                9|set many|a|1|1|
                9|set many|b||0|
                9|set many|c|3|1|
                10|set many if absent|a|1|1|
                11|delete|a|||
                11|delete|b|||
                13|remove expired|c|||
                14|get and delete|a|||
                15|delete if equal|a|||
                16|append|a|+|1|
                17|increment|a|-9223|20|
                18|increment decimal|a|0.5|3|
                19|set range|a|xyz|3|
                20|change bits|a|||
                21|combine bits|a|||
                22|copy|a|b|1|
                22|copy|b|a|1|
                23|rename|a|b|1|
                23|rename|b|a|1|
                24|expire|a|||
                25|get and expire|a|||1970-01-01 00:00:02.000
                26|delete all||||
                27|change libraries||mylib|5|
                28|change libraries||mylib|5|
                29|set many|a|1|1|
                29|set many|b||0|
                29|set many|c|3|1|
                29|change bits|b|||
                29|set|a|xxxxx|300|2023-11-14 22:13:20.000
                29|delete all||||
                29|expire|c|||1970-01-01 00:00:01.290
                29|increment|a|-3|2|
                30|hash set|a|1|1|
                31|set combine into|a|||
                32|set move|a|m|1|
                32|set move|b|a|1|
                33|hash increment|a|5|1|
                """)
        #expect(try shell(replicas.ledgerPath, "SELECT DISTINCT leader, is_chosen FROM log_writes") == "dc1|1")
        let values = "SELECT slot, operation, value FROM log_entries WHERE value IS NOT NULL ORDER BY slot"
        #expect(
            try shell(replicas.ledgerPath, values) == """
                5|set|1
                7|set|3
                8|set|4
                16|append|+
                18|increment decimal|0.5
                19|set range|xyz
                """)
        #expect(try shell(replicas.ledgerPath, "SELECT count(*) FROM log_entries WHERE operation LIKE 'kind%'") == "0")
    }

    /// A value's length takes one to four bytes, which the view infers.
    @Test func valuesOfAnyLengthAreShownWhole() throws {
        let lengths = [0, 1, 127, 128, 16_383, 16_384, 2_097_151, 2_097_152]
        let mutations = lengths.flatMap { length -> [Mutation] in
            let value = [UInt8](repeating: UInt8(ascii: "v"), count: length)
            return [
                .write(SetString(key: [], value: value)),
                .write(SetString(key: bytes("k"), value: value, timeToLive: .milliseconds(1))),
                .write(SetString(key: bytes("k"), value: value, timeToLive: .unlimited)),
            ]
        }
        let wanted = lengths.flatMap { [$0, $0, $0] }.map(String.init).joined(separator: "\n")
        #expect(try rows(mutations, "SELECT length(value) FROM log_entries WHERE kind = 'command' ORDER BY slot") == wanted)
        #expect(try shell(replicas.ledgerPath, "SELECT length(value) FROM log_writes ORDER BY slot") == wanted)
    }
}
