import DecreeCommands
import DecreeRESP
import DecreeRows
import DecreeShardState
import Testing

/// Tests answers that are much larger than their requests, and names that continue after 0xFF bytes.
@Suite final class FifthLevelTests {
    private var table: ReferenceTable
    private static let names = (1...300).map { "\($0)" }.joined(separator: " ")
    private static let repeats = String(repeating: " 1", count: 300)

    init() throws { table = try Shard().table }

    @discardableResult private func apply(_ mutation: Mutation, rules: EntryRules = .level5, limit: UInt32 = 1 << 20) throws -> Outcome {
        let slot = table.appliedUpTo + 1
        let command = SessionCommand(
            session: Shard.session, sequence: slot, answeredBelow: slot, mutation: mutation, time: 9, answerBytesMax: limit, workMax: .max,
            rules: rules)
        return try table.apply(bytes: command.bytes, slot: slot, stamp: 1_000)
    }

    /// Creates the data that the command reads: 300 values of 2 KiB.
    private func fill(for line: String) throws {
        let long = Bytes(repeating: 120, count: 2048)
        try apply(.request("XGROUP CREATE x g 0 MKSTREAM"))
        for number in 1...300 {
            let write =
                switch line.first {
                case "M": "SET \(number)"
                case "H": "HSET h \(number)"
                case "S": "SADD s"
                case "Z": "ZADD z 1"
                default: line.hasPrefix("XINFO C") ? "XGROUP CREATECONSUMER x g" : "XADD x \(number) f"
                }
            try apply(.request(write, [bytes("\(number)") + long]))
        }
        let consumer = line.hasPrefix("XPENDING") ? Bytes(long.prefix(1024)) : bytes("c")
        try apply(.request("XREADGROUP GROUP g", [consumer] + words("STREAMS x >")), limit: .max)
    }

    private static let writes = [
        "HGETEX h PERSIST FIELDS 300\(repeats)", "HGETDEL h FIELDS 300 \(names)", "SPOP s 300", "XCLAIM x g d 0\(repeats)",
        "XAUTOCLAIM x g d 0 0 COUNT 300", "XREADGROUP GROUP g c STREAMS x 0",
    ]
    private static let reads = [
        "MGET \(names)", "HMGET h\(repeats)", "SRANDMEMBER s -5000", "SRANDMEMBER s 300", "ZRANDMEMBER z -5000",
        "HRANDFIELD h -5000 WITHVALUES", "HSCAN h 0 COUNT 300", "XPENDING x g - + 300", "XINFO CONSUMERS x g",
        "XREAD COUNT 5 STREAMS x x x x x x x x 0 0 0 0 0 0 0 0",
    ]

    /// Reading all values would exceed the work limit.
    @Test(arguments: reads + writes) func aCommandStopsWhenItsAnswerIsTooLarge(line: String) throws {
        try fill(for: line)
        var rows = StagedRows(over: table.rows, limit: WorkLimit(800))
        let (command, budget) = (try Command(request: words(line)), AnswerBudget(byteCount: 10_000))
        #expect(throws: AnswerTooLarge.self) {
            if case .query(let query) = command { _ = try Interpreter().answer(query, from: rows, at: 0, budget: budget) }
            if let write = command.write { _ = try Interpreter().perform(write, slot: 0, on: &rows, budget: budget) }
        }
    }

    @Test(arguments: writes) func writeWithAnOversizedAnswerChangesNothing(line: String) throws {
        try fill(for: line)
        let (before, write) = (table.rows, try Mutation.request(line))
        let transaction = Transaction(conditions: [], commands: [.mutation(.set("a", "b")), .mutation(write)])
        for mutation in [write, .transaction(transaction)] { #expect(try apply(mutation, limit: 10_000) == .failed(.answersTooLarge)) }
        #expect(table.rows == before)
    }

    @Test func transactionFailsOnItsFifthOversizedReply() throws {
        try apply(.request("SADD s a"))
        func transaction(_ count: Int) throws -> Mutation {
            let reads = [Command](repeating: .query(try .request("SRANDMEMBER s -9000000")), count: count)
            return .transaction(Transaction(conditions: [], commands: reads + [.mutation(.set("a", "b"))]))
        }
        #expect(try apply(transaction(4)) != .failed(.answersTooLarge))
        #expect(try apply(transaction(5)) == .failed(.answersTooLarge))
        #expect(try apply(transaction(5), rules: .level4) != .failed(.answersTooLarge))
    }

    @Test(arguments: [EntryRules.level4, .level5]) func xgroupDestroyRemovesConsumerWith0xFFNameFromLevelFive(rules: EntryRules) throws {
        let (group, consumer): (Bytes, Bytes) = ([0xFF], Bytes(repeating: 0xFF, count: 12))
        try apply(.request("XGROUP CREATE x", [group] + words("0 MKSTREAM")))
        try apply(.request("XGROUP CREATECONSUMER x", [group, consumer]))
        #expect(try table.answer(.request("XINFO CONSUMERS x", [group])) != .items([]))
        try apply(.request("XGROUP DESTROY x", [group]), rules: rules)
        #expect(table.rows.allElements.count == (rules == .level5 ? 0 : 1), "release 0.4.0 leaves the consumer behind")
    }

    @Test func sortIsRefusedIfKeysMatchingItsPatternMayHaveMoved() throws {
        let moved = KeyBounds(lower: bytes("a") + [0xFF, 0xFF, 1], upper: nil)
        guard case .integers(let numbers) = try apply(.transfer(.begin(receiver: 7, moved))) else { throw RequestError("no attempt") }
        try apply(.transfer(.handOver(receiver: 7, attempt: UInt64(numbers[0] ?? 0))))
        #expect(try table.answer(.request("SORT a GET a*")) == .failed(.keysElsewhere))
        #expect(try apply(.request("SORT a GET a* STORE a")) == .failed(.keysElsewhere))
        #expect(try apply(.request("SORT a GET a* STORE a"), rules: .level4) == .integer(0))
    }
}
