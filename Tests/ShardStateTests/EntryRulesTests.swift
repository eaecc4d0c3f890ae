import DecreeCommands
import DecreeRows
import DecreeShardState
import Testing

/// What an entry does with and without the limit that leaders of feature level 3 add.
@Suite struct EntryRulesTests {
    private let list: [UInt8] = bytes("list")

    private func command(_ mutation: Mutation, sequence: UInt64 = 1, limit: UInt32? = nil) -> SessionCommand {
        SessionCommand(
            session: Shard.session, sequence: sequence, answeredBelow: sequence, mutation: mutation, time: 9, answerBytesMax: limit)
    }

    private func apply(_ mutation: Mutation, limit: UInt32?, to shard: inout Shard) throws -> Outcome {
        let slot = shard.table.appliedUpTo + 1
        return try shard.table.apply(bytes: command(mutation, sequence: slot, limit: limit).bytes, slot: slot, stamp: shard.stamp)
    }

    @Test(arguments: EntryRules.allCases) func replyAndWorkLimitsCanBeAddedToAnEncodedCommand(rules: EntryRules) throws {
        let pop = try Mutation.request("LPOP list 5")
        for mutation in [pop, .transaction(Transaction(conditions: [], commands: [.mutation(pop)]))] {
            var proposal = command(mutation).bytes
            #expect(SessionCommand.needsLimits(proposal) && SessionCommand.isReadable(proposal, atLevel: 2))
            SessionCommand.add(answerBytesMax: 77, workMax: 500, rules: rules, to: &proposal)
            let read = try SessionCommand(bytes: proposal)
            #expect(read.mutation == mutation && read.time == command(mutation).time && read.answerBytesMax == 77 && read.workMax == 500)
            #expect(read.rules == rules && read.bytes == proposal)
            #expect(!SessionCommand.isReadable(proposal, atLevel: 3), "a second limit would make the entry unreadable")
        }
        #expect(!SessionCommand.needsLimits(command(.set("a", "b")).bytes))
    }

    @Test(arguments: EntryRules.allCases) func flushdbEntryEncodesItsRulesVersionFromLevelSeven(rules: EntryRules) throws {
        let unlimited: Bytes = command(.write(Flush(database: Database(1)))).bytes
        var proposal: Bytes = unlimited
        SessionCommand.add(answerBytesMax: 77, workMax: 500, rules: rules, to: &proposal)
        let read = try SessionCommand(bytes: proposal)
        #expect(proposal.count - unlimited.count == (rules >= .level7 ? 3 : 2))
        #expect(read.rules == (rules >= .level7 ? rules : .unmarked))
        #expect(read.workMax == 500)
        #expect(read.bytes == proposal)
    }

    @Test(arguments: [65_535, 65_536, 70_000]) func commandWithFirstKeyAround64KiBRoundTrips(length: Int) throws {
        let long = command(try .request("LPOP", [Array(repeating: 1, count: length)]))
        #expect(try SessionCommand(bytes: long.bytes) == long)
    }

    @Test func pipelinedReadsOfOneEntryEachGetTheWholeLimit() throws {
        var shard = try Shard()
        let value = [UInt8](repeating: 1, count: 100)
        try shard.run(.write(SetString(key: list, value: value)))
        let reads = Transaction(conditions: [], commands: Array(repeating: .query(.get(key: list)), count: 2))
        let outcome = try apply(.transaction(reads), limit: 150, to: &shard)
        withKnownIssue("Reads between two writes of a pipeline share a limit") {
            #expect(outcome == .transaction([.value(value), .value(value)]))
        }
    }

    @Test func oversizedXreadgroupMarksNoEntryDelivered() throws {
        var shard = try Shard()
        for _ in 0..<3 {
            try shard.run(.request("XADD list * list", [Array(repeating: 1, count: 100)]))
        }
        try shard.run(.request("XGROUP CREATE list group 0"))
        let read = try Mutation.request("XREADGROUP GROUP group consumer STREAMS list >")
        let before = shard.table.rows.allElements.map(\.element)
        #expect(try apply(read, limit: 100, to: &shard) == .failed(.answersTooLarge), "not even one entry fits")
        #expect(shard.table.rows.allElements.map(\.element) == before)
        var inParts = shard
        #expect((100...300).contains(try apply(read, limit: 300, to: &inParts).byteCount), "the rest comes with the next command")
        var older = shard
        #expect(try apply(read, limit: 1000, to: &shard) == apply(read, limit: nil, to: &older))
        #expect(shard.table.rows == older.table.rows && shard.table.rows.allElements.map(\.element) != before)
        let again = try Mutation.request("XREADGROUP GROUP group consumer STREAMS list 0")
        #expect(try apply(again, limit: 300, to: &shard) == .failed(.answersTooLarge))
        #expect(shard.table.rows.allElements.map(\.element) == older.table.rows.allElements.map(\.element))
    }

    /// A replica of release 0.2.0 reads the other database's key, and an entry without a limit has to give the same rows everywhere.
    @Test func sortGetCanReadOtherDatabasesOnlyInLegacyLogEntries() throws {
        var shard = try Shard()
        let other = try #require(Database(1)).stored(bytes("a"))
        try shard.run(.write(SetString(key: other, value: bytes("secret"))))
        try shard.run(.request("LPUSH list", [other]))
        #expect(try shard.table.answer(.request("SORT list ALPHA GET *")) == .values([nil]))
        let sort = try Mutation.request("SORT list ALPHA GET * STORE to")
        let stored = try Query.request("LINDEX to 0")
        _ = try apply(sort, limit: 1000, to: &shard)
        #expect(try shard.table.answer(stored) == .value(""))
        _ = try apply(sort, limit: nil, to: &shard)
        #expect(try shard.table.answer(stored) == .value("secret"))
    }

    @Test func storedKeysNeverCollideAcrossDatabases() {
        let databases = [0, 1, 15].compactMap { Database($0) }
        let ends: [[UInt8]] = [[]] + [0, 1, 15, 16].map { [0x00, 0xFF, 0x64, 0x62, 0xFF, $0] }
        let names = Set(ends.flatMap { first in ends.flatMap { second in ends.map { first + second + $0 } } })
        var stored: Set<[UInt8]> = []
        for database in databases {
            for name in names {
                let key = database.stored(name)
                #expect(Database(of: key) == database && Database.name(of: key) == name && stored.insert(key).inserted, "\(name)")
            }
        }
        #expect(Database.first.stored(ends[1]) == ends[1], "a key that no other database could have stays as earlier releases stored it")
    }

    /// Its positions would lie beyond the value.
    @Test func getRangeInBitUnitsIsRefused() {
        let query = Query.encoded(kind: 9, list, Span(from: 0, through: nil, unit: .bits).write)
        #expect(throws: CodingError.malformed("a part of a value in bits")) { try Query(bytes: query) }
    }

    @Test func nestedTransactionsAreRefusedBeforeDecoding() {
        // Each level is a transaction whose only command is the level below.
        var (heads, length) = ([[UInt8]](), 0)
        for _ in 0..<200_000 {
            var writer = ByteWriter()
            writer.write(raw: [1, 16, 0, 0, 0, 1, 0])
            writer.writeVarint(UInt64(length))
            heads.append(writer.bytes)
            length += writer.count
        }
        #expect(throws: CodingError.malformed("a transaction in another one")) { try Query(bytes: Array(heads.reversed().joined())) }
    }
}
