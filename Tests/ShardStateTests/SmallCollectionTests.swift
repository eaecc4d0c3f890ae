import DecreeCommands
import DecreeHashing
import DecreeRandomness
import DecreeRows
import DecreeShardState
import Testing

/// The order of small collections, and the pages of scans.
@Suite final class SmallCollectionTests {
    private var table: ReferenceTable
    private var isAtLeastLevel4 = true
    private var time: UInt64 = 1_000
    private let names = (0..<20).map { "n\($0 * 7 % 20)" }

    init() throws { table = try Shard().table }

    @discardableResult private func apply(_ mutation: Mutation) throws -> Outcome {
        let slot = table.appliedUpTo + 1
        let command = SessionCommand(
            session: Shard.session, sequence: slot, answeredBelow: slot, mutation: mutation, time: time, answerBytesMax: 1 << 20,
            workMax: .max,
            rules: isAtLeastLevel4 ? .level4 : .unmarked)
        return try table.apply(bytes: command.bytes, slot: slot, stamp: 1_000)
    }

    private func run(_ line: String, _ rest: [String] = []) throws { try apply(.request(line, rest.map { bytes($0) })) }
    private func set(_ fields: [String]) throws { try run("HSET h", fields.flatMap { [$0, "1"] }) }
    private func read(_ line: String) throws -> [String] { Self.words(try table.answer(.request(line))) }
    private func row(_ key: String) throws -> Collection { try #require(try table.rows.collection(of: bytes(key))) }
    private func byHash(_ names: [String]) -> [String] { names.sorted { Checksum.of(bytes($0)) < Checksum.of(bytes($1)) } }

    /// A page that is not the last ends with "more".
    private static func words(_ outcome: Outcome) -> [String] {
        switch outcome {
        case .values(let values): values.map { String(decoding: $0 ?? [], as: UTF8.self) }
        case .page(let next, let keys): words(.values(keys)) + (next == 0 ? [] : ["more"])
        case .transaction(let outcomes?): outcomes.flatMap(words)
        default: ["\(outcome)"]
        }
    }

    @Test func insertionOrderSurvivesHashPrefixCollisions() throws {
        let groups = Dictionary(grouping: (0..<8_000).map { "m\($0)" }) { Checksum.of(bytes($0)) >> 49 }
        let pool = groups.filter { $0.value.count > 2 }.sorted { $0.key < $1.key }.prefix(15).flatMap(\.value) + names
        try #require(pool.count >= 65)
        var (random, model) = (SplitMix64(seed: 1), [String]())
        for step in 0..<400 {
            let some = (0..<3).map { _ in pool[random.number(below: pool.count)] }
            if step % 3 == 2 {
                for line in ["HDEL h", "SREM s"] { try run(line, some) }
                model.removeAll { some.contains($0) }
            } else {
                try set(some)
                try run("SADD s", some)
                for name in some where !model.contains(name) { model.append(name) }
            }
            try #require(try [read("HKEYS h"), read("SMEMBERS s")] == [model, model])
        }
    }

    @Test func everyHashWriteKeepsFieldInsertionOrder() throws {
        for line in ["HINCRBY h z 1", "HSETEX h PX 5 FIELDS 2 y 1 x 1", "HSETNX h w 1", "HINCRBYFLOAT h v 1", "HSET h u 1 z 2"] {
            try run(line)
        }
        #expect(try read("HKEYS h") == ["z", "y", "x", "w", "v", "u"])
        time += 10
        try run("PEXPIRE h 9000")
        for line in ["HKEYS h", "HSCAN h 0 NOVALUES", "HRANDFIELD h 9"] { #expect(try read(line) == ["z", "w", "v", "u"]) }
        for line in ["HSET h y 1", "HGETDEL h FIELDS 1 w", "COPY h copy", "RENAME copy last"] { try run(line) }
        #expect(try read("HKEYS last") == ["z", "v", "u", "y"])
    }

    @Test func integerSetIsSortedUntilANonIntegerIsAdded() throws {
        try run("SADD s 10 -3 9 200")
        try run("SADD t 5 9 -7")
        #expect(try read("SMEMBERS s") == ["-3", "9", "10", "200"])
        #expect(try read("SUNION s t") == ["-7", "-3", "5", "9", "10", "200"])
        try run("SADD s 01 4")
        #expect(try read("SORT s BY nosort") == ["-3", "9", "10", "200", "01", "4"])
        try run("SDIFFSTORE d s t")
        #expect(try read("SSCAN d 0 COUNT 1") == ["-3", "10", "200", "01", "4"])
    }

    @Test(arguments: [("HSET", "f", 512), ("SADD", "m", 128), ("SADD", "", 512), ("ZADD", "m", 128)])
    func smallCollectionIsScannedInOnePageUpToItsSizeLimit(command: String, prefix: String, bound: Int) throws {
        func add(_ numbers: Range<Int>) throws {
            try run(
                "\(command) k",
                numbers.flatMap { (number: Int) -> [String] in
                    let name = "\(prefix)\(number)"
                    return command == "HSET" ? [name, "v"] : command == "ZADD" ? ["\(number)", name] : [name]
                })
        }
        let scan = command == "HSET" ? "HSCAN k 0 NOVALUES" : command == "ZADD" ? "ZSCAN k 0 NOSCORES" : "SSCAN k 0"
        try add(0..<bound)
        #expect(try read(scan) == (0..<bound).map { "\(prefix)\($0)" })
        try add(bound..<bound + 1)
        #expect(try read(scan).last == "more")
        #expect(try row("k").order == nil)
    }

    @Test func hashWithLongValueKeepsFieldOrderButIsScannedInPages() throws {
        try set(names)
        try run("HSET h n7", [String(repeating: "x", count: 65)])
        #expect(try read("HKEYS h") == names)
        #expect(try read("HSCAN h 0").last == "more")
    }

    @Test func entriesBelowLevelFourKeepHashOrder() throws {
        isAtLeastLevel4 = false
        let numbers = (0..<9).map { "\($0)" }
        func logged(_ line: String) throws -> [String] {
            Self.words(try apply(.transaction(Transaction(conditions: [], commands: [.query(.request(line))]))))
        }
        try set(names)
        try run("SADD s", numbers)
        #expect(try [row("h").order, row("s").order] == [nil, nil])
        #expect(try logged("SMEMBERS s") == byHash(numbers))
        #expect(try logged("HSCAN h 0").last == "more")
        isAtLeastLevel4 = true
        try set(["new"])
        #expect(try logged("SMEMBERS s") == numbers)
        #expect(try logged("HSCAN h 0 NOVALUES") == byHash(names + ["new"]))
    }

    @Test(arguments: [false, true]) func crossShardWriteKeepsFieldOrderOnlyFromFeatureLevelFour(takesOrder: Bool) throws {
        try set(names)
        let writes = try PutRow.all(for: bytes("h"), in: StagedRows(over: table.rows), formerID: nil, events: [])
        isAtLeastLevel4 = takesOrder
        for write in writes { try apply(.write(write)) }
        #expect(try read("HKEYS h") == (takesOrder ? names : byHash(names)))
    }

    @Test(arguments: [3, 200]) func crossShardReadSendsElementOrderSeparatelyForOldReleases(count: Int) throws {
        try set((0..<count).map { "f\($0)" })
        var part = ParticipantRead()
        (part.keys, part.wantsRows) = ([bytes("h")], true)
        let (answer, hash) = (try #require(ParticipantAnswer(try table.answer(.part(part)), to: part)), try row("h"))
        #expect(answer.rows[0].row == .items([.value(hash.summary.bytes), .integer(1), .integer(0)]))
        #expect(hash.order != nil && answer.order(at: 0) == hash.order && hash.summary.order == nil)
    }

    @Test func scriptPreconditionIncludesElementOrder() throws {
        try set(names)
        let before = ExpectedRow(key: [], content: .collection(try row("h")), expiresAt: nil)
        try run("HDEL h n7")
        try set(["n7"])
        #expect(try ExpectedRow(key: [], content: .collection(row("h")), expiresAt: nil) != before)
    }

    @Test func aScanDoesNotReadLongValuesTwice() throws {
        try run("HSET h", names.flatMap { [$0, String(repeating: "x", count: 10 * Work.bytesPerUnit)] })
        let limit = WorkLimit(1000)
        _ = try table.machine.answer(.request("HSCAN h 0 COUNT 1"), from: StagedRows(over: table.rows, limit: limit), at: time)
        #expect(1000 - limit.workLeft < 15 * names.count, "each reading of a field costs 11")
    }

    @Test(arguments: ["", "1", "0000000000", "OOOOO", String(repeating: "0", count: 100)]) func corruptOrderLosesNoField(text: String)
        throws
    {
        try set(names)
        var (staged, hash) = (StagedRows(over: table.rows), try row("h"))
        hash.order = bytes(text)
        try staged.put(bytes("h"), hash, expiry: .never, slot: 0)
        for write in try PutRow.all(for: bytes("h"), in: staged, formerID: hash.id, events: []) { try apply(.write(write)) }
        #expect(try read("HKEYS h") == byHash(names))
        try run("HDEL h n7")
        try set(["n7"])
        #expect(try read("HKEYS h").sorted() == names.sorted())
    }

    @Test(arguments: ["1 2 3 \"", "1 2 3 \"0", "1 2 3 4\"\"", "1 2 \"\"", "1 2 3 x\""]) func malformedCollectionIsRefused(text: String) {
        #expect(Collection(kind: .hash, bytes: bytes(text)) == nil)
    }

    @Test func scanPageSkipsRowsOfOtherDatabases() throws {
        let other = try #require(Database(1))
        var rows = MemoryRows()
        for number in 0..<5_000 {
            let name = bytes("\(number)")
            try rows.put([100, 200, 300].contains(number) ? other.stored(name) : name, [], slot: 1)
        }
        func page(after: UInt64 = 0, _ count: Int, in database: Database?) throws -> Outcome {
            try StateMachine().answer(.scan(after: after, count: count, pattern: nil, in: database), from: rows)
        }
        #expect(try Self.words(page(10, in: other)) == ["100", "200", "300"])
        #expect(try page(2, in: other) == .page(next: 201, keys: [bytes("100"), bytes("200")]))
        #expect(try page(after: 201, 2, in: other) == .page(next: 0, keys: [bytes("300")]))
        #expect(try page(10, in: Database(2)) == .page(next: 0, keys: []))
    }
}
