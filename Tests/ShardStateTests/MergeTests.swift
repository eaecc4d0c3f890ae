import DecreeCommands
import DecreeRows
import DecreeShardState
import Testing

/// The keys below `m` move to the shard that has the others. The test plays the leader that copies them.
@Suite struct MergeTests {
    private static let moved = KeyBounds(lower: [], upper: bytes("m"))

    private var low: Shard
    private var high: Shard

    init() throws {
        (low, high) = (try Shard(), try Shard())
        try low.run(.transfer(.claim(Self.moved, isAwaited: false)))
        try high.run(.transfer(.claim(KeyBounds(lower: bytes("m"), upper: nil), isAwaited: false)))
        for key in ["a", "b"] { try low.run(.set(key, "value of \(key)")) }
        try high.run(.set("x", "own"))
    }

    private func step(_ command: TransferCommand) throws -> Mutation {
        let mutation = Mutation.transfer(.merge(of: 1, command))
        let entry = SessionCommand(session: Shard.session, sequence: 1, answeredBelow: 0, mutation: mutation)
        #expect(try SessionCommand(bytes: entry.bytes).mutation == mutation)
        return mutation
    }

    /// Returns the number of the attempt.
    private mutating func copy(_ keys: String...) throws -> UInt64 {
        try low.run(step(.begin(receiver: 2, Self.moved)))
        let attempt = low.table.appliedUpTo
        #expect(try high.run(step(.prepare(attempt: attempt, Self.moved))) == .integer(0))
        #expect(try high.run(step(.clear(attempt: attempt, after: 0))) == .integer(0))
        let rows = try keys.map {
            TransferredRow.string(key: bytes($0), value: bytes(try low.value($0) ?? ""), expiresAt: nil, modifiedSlot: 3)
        }
        #expect(try high.run(step(.put(attempt: attempt, rows))) == .done)
        return attempt
    }

    private mutating func open(_ attempt: UInt64) throws -> Outcome {
        try low.run(step(.handOver(receiver: 2, attempt: attempt)))
        return try high.run(step(.open(attempt: attempt, time: 0, sourceSlotCount: 1000)))
    }

    private var preparedFlush: Mutation {
        let part = Transaction(conditions: [], commands: [.mutation(.write(Flush()))])
        return .twoPhase(
            .prepare(PrepareRequest(id: TransactionID(number: 1, coordinator: 1), participants: [], mayWait: false, transaction: part)))
    }

    @Test mutating func copiedKeysAreHiddenUntilTheMergeOpens() throws {
        let attempt = try copy("a", "b")
        #expect(try high.run(.set("a", "too early")) == .failed(.keysElsewhere))
        #expect(try high.table.answer(.count) == .integer(1))
        #expect(try high.table.answer(.scan(after: 0, count: 10, pattern: nil)) == .page(next: 0, keys: [bytes("x")]))
        for transfer in high.table.machine.transfers.all { #expect(try KeyTransfer(bytes: transfer.bytes) == transfer) }
        #expect(try open(attempt) == .done)
        #expect(try [high.value("a"), high.value("x"), low.value("a")] == ["value of a", "own", nil])
        #expect(try high.table.answer(.count) == .integer(3))
        #expect(try low.run(step(.remove(receiver: 2, after: 0))) == .integer(0))
        #expect(low.table.rows.count == 0)
    }

    private mutating func expectCounts(keys: Int64, expiring: Int64) throws {
        let counts = try #require(KeyCounts(try high.table.answer(.keyCounts))).entries[0]
        #expect([counts.keys, counts.expiringKeys] == [keys, expiring])
        for transfer in high.table.machine.transfers.all { #expect(try KeyTransfer(bytes: transfer.bytes) == transfer) }
    }

    private static let setOwnKey = Mutation.set("x", "own")
    private static let interruptions: [[Mutation]] = [
        [], [.write(Flush(database: Database(1)))], [.write(Flush(database: .first)), setOwnKey], [.write(Flush()), setOwnKey],
        [.transaction(Transaction(conditions: [], commands: [.mutation(.write(Flush(database: .first))), .mutation(setOwnKey)]))],
    ]

    @Test(arguments: interruptions.indices) mutating func keyCountExcludesRowsOfAnUnfinishedCopy(interruption: Int) throws {
        let expiring = TransferredRow.string(key: bytes("a"), value: [], expiresAt: 1 << 60)
        // With this key, a flush of one database does not empty the table.
        try high.run(.write(SetString(key: try #require(Database(2)).stored(bytes("z")), value: [])))
        try high.run(step(.prepare(attempt: 1, Self.moved, keepsSizes: true)))
        try expectCounts(keys: 1, expiring: 0)
        try high.run(step(.put(attempt: 1, [expiring, .string(key: bytes("b"), value: [], expiresAt: nil)])))
        for mutation in Self.interruptions[interruption] { try high.run(mutation) }
        try expectCounts(keys: 1, expiring: 0)
        try high.run(step(.prepare(attempt: 2, Self.moved, keepsSizes: true)))
        try expectCounts(keys: 1, expiring: 0)
        try high.run(step(.clear(attempt: 2, after: 0)))
        try high.run(step(.put(attempt: 2, [expiring])))
        try expectCounts(keys: 1, expiring: 0)
        try high.run(step(.open(attempt: 2, time: 0, sourceSlotCount: 1000)))
        try expectCounts(keys: 2, expiring: 1)
    }

    @Test mutating func keyCountFailsUntilRowsOfLegacyMergeAttemptAreDeleted() throws {
        let next = try copy("a", "b") + 1
        try high.run(step(.prepare(attempt: next, Self.moved, keepsSizes: true)))
        #expect(try high.table.answer(.count) == .failed(.keysElsewhere))
        try high.run(step(.clear(attempt: next, after: 0)))
        try high.run(step(.put(attempt: next, [.string(key: bytes("a"), value: [], expiresAt: nil)])))
        #expect(try high.table.answer(.count) == .integer(1))
    }

    @Test mutating func mergeRetryDeletesOnlyKeysCopiedByEarlierAttempt() throws {
        _ = try copy("a", "b")
        try high.run(.set("y", "own"))
        #expect(try open(copy("a")) == .done)
        #expect(try ["a", "b", "x", "y"].map(high.value) == ["value of a", nil, "own", "own"])
    }

    @Test(arguments: [false, true]) mutating func flushOfReceivingShardAbortsMergeAttempt(isPrepared: Bool) throws {
        let attempt = try copy("a", "b")
        try high.run(isPrepared ? preparedFlush : .write(Flush()))
        #expect(try open(attempt) == .failed(.transferOutdated))
        let next = try high.run(step(.prepare(attempt: attempt + 9, Self.moved)))
        #expect(next == (isPrepared ? .failed(.locked) : .integer(0)))
    }

    @Test mutating func mergeAcceptsOnlyAnAdjacentKeyRange() throws {
        #expect(try high.run(step(.prepare(attempt: 5, KeyBounds(lower: [], upper: bytes("g"))))) == .failed(.keysElsewhere))
        #expect(try high.run(step(.prepare(attempt: 5, KeyBounds(lower: [], upper: bytes("n"))))) == .failed(.keysElsewhere))
        var waiting = try Shard()
        try waiting.run(.transfer(.claim(KeyBounds(lower: bytes("m"), upper: nil), isAwaited: true)))
        #expect(try waiting.run(step(.prepare(attempt: 5, Self.moved))) == .failed(.keysElsewhere))
    }

    @Test mutating func mergePreservesWatchVersionsOfExistingKeys() throws {
        let own = try high.table.answer(.modifiedSlots(keys: [bytes("x")]))
        #expect(try open(copy("a")) == .done)
        #expect(try high.table.answer(.modifiedSlots(keys: [bytes("x")])) == own)
        #expect(try high.table.answer(.modifiedSlots(keys: [bytes("a")])) == .integers([3]))
        try high.run(.set("a", "changed"))
        #expect(try high.table.answer(.modifiedSlots(keys: [bytes("a")])) == .integers([Int64(1000 + high.table.appliedUpTo)]))
    }

    /// A split has left the receiver with a version of a key that the other shard has written and deleted since.
    @Test mutating func mergeDropsStaleWatchVersionsOfAbsentKeys() throws {
        try low.run(.watchAbsent(keys: [bytes("c")]))
        let stale = low.table.machine.absentKeys
        high = try Shard(machine: StateMachine(transfers: high.table.machine.transfers, absentKeys: stale))
        #expect(try open(copy()) == .done)
        #expect(try high.table.answer(.modifiedSlots(keys: [bytes("c")])) == .integers([0]))
    }

    @Test mutating func handoverBlockedByOverdueTransactionFailsAsUndecided() throws {
        let handOver = try step(.handOver(receiver: 2, attempt: copy()))
        try low.run(preparedFlush)
        #expect(try low.run(handOver) == .failed(.locked))
        try low.run(.twoPhase(.stall(TransactionID(number: 1, coordinator: 1))))
        #expect(try low.run(handOver) == .failed(.undecided))
    }

    @Test mutating func mergedAwayShardRefusesPrepares() throws {
        #expect(try open(copy()) == .done)
        let part = Transaction(conditions: [], commands: [])
        let request = PrepareRequest(id: TransactionID(number: 1, coordinator: 1), participants: [], mayWait: false, transaction: part)
        #expect(try low.run(.twoPhase(.prepare(request))) == .failed(.keysElsewhere))
    }

    @Test mutating func splitCancellationIsFinalAndOnlyPossibleBeforeHandover() throws {
        let keys = KeyBounds(lower: bytes("b"), upper: bytes("m"))
        try low.run(.transfer(.begin(receiver: 7, keys)))
        let attempt = low.table.appliedUpTo
        #expect(try low.run(.transfer(.callOff(receiver: 7))) == .done)
        #expect(try low.run(.transfer(.handOver(receiver: 7, attempt: attempt))) == .failed(.transferOutdated))
        try low.run(.transfer(.begin(receiver: 7, keys)))
        #expect(try low.run(.transfer(.handOver(receiver: 7, attempt: low.table.appliedUpTo))) == .failed(.transferOutdated))
        #expect(try low.value("b") == "value of b")

        try low.run(.transfer(.begin(receiver: 8, keys)))
        try low.run(.transfer(.handOver(receiver: 8, attempt: low.table.appliedUpTo)))
        #expect(try low.run(.transfer(.callOff(receiver: 8))) == .integer(2))
        #expect(try low.value("b") == nil)
    }
}
