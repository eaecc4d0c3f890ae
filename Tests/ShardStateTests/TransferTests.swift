import DecreeCommands
import DecreeRows
import DecreeShardState
import Testing

private struct UnexpectedOutcome: Error {}

/// Keys from `m` on move from one shard to another. The test plays the leader that copies them.
@Suite struct TransferTests {
    private static let receiver: UInt32 = 7
    private static let moved = KeyBounds(lower: bytes("m"), upper: nil)

    private var source: Shard
    private var target: Shard

    init() throws {
        source = try Shard()
        target = try Shard()
        for key in ["a", "m1", "m2"] { try source.run(.set(key, "value of \(key)")) }
    }

    /// Returns the number of the attempt.
    private mutating func begin() throws -> UInt64 {
        guard case .integers(let numbers) = try source.run(.transfer(.begin(receiver: Self.receiver, Self.moved))), let number = numbers[0]
        else {
            return 0
        }
        return UInt64(number)
    }

    private mutating func copy(_ keys: String..., attempt: UInt64) throws -> Outcome {
        let rows = try keys.map { key in
            try source.value(key).map { TransferredRow.string(key: bytes(key), value: bytes($0), expiresAt: nil) }
                ?? .removed(key: bytes(key))
        }
        return try target.run(.transfer(.put(attempt: attempt, rows)))
    }

    private mutating func handOver(attempt: UInt64) throws -> Outcome {
        try source.run(.transfer(.handOver(receiver: Self.receiver, attempt: attempt)))
    }

    @Test mutating func exactlyOneShardServesAKey() throws {
        let attempt = try begin()
        #expect(try target.run(.transfer(.prepare(attempt: attempt, Self.moved))) == .integer(0))
        #expect(try copy("m1", "m2", attempt: attempt) == .done)
        #expect(try target.run(.set("m1", "too early")) == .failed(.keysElsewhere))
        #expect(try target.table.answer(.get(key: bytes("m1"))) == .failed(.keysElsewhere))
        #expect(try target.table.answer(.count) == .integer(0))
        #expect(try source.run(.set("m1", "changed")) == .set(isApplied: true, previous: nil))

        #expect(try handOver(attempt: attempt) != .failed(.transferOutdated))
        #expect(try source.run(.set("m1", "too late")) == .failed(.keysElsewhere))
        #expect(try source.table.answer(.read(GetStrings(keys: [bytes("a"), bytes("m1")]))) == .failed(.keysElsewhere))
        #expect(try source.run(.write(Flush())) == .failed(.keysElsewhere), "the other shard does not have everything yet")
        #expect(try source.run(.set("a", "still here")) == .set(isApplied: true, previous: nil))
        let last = TransferredRow.string(key: bytes("m1"), value: bytes("changed"), expiresAt: nil)
        #expect(try target.run(.transfer(.put(attempt: attempt, [last]))) == .done)

        #expect(try target.run(.transfer(.open(attempt: attempt, time: 50, sourceSlotCount: 1_000))) == .done)
        #expect(try target.value("m1") == "changed")
        #expect(try target.value("m2") == "value of m2")
        #expect(try target.run(.set("a", "not of this shard")) == .failed(.keysElsewhere))
        #expect(try source.run(.transfer(.remove(receiver: Self.receiver, after: 0))) == .integer(0))
        #expect(source.table.rows.count == 1)
        #expect(try source.run(.set("m1", "too late")) == .failed(.keysElsewhere), "for good")
    }

    @Test mutating func aShardServesOnlyItsRange() throws {
        try source.run(.transfer(.claim(KeyBounds(lower: bytes("a"), upper: bytes("n")), isAwaited: false)))
        #expect(try source.value("m1") == "value of m1")
        #expect(try source.run(.set("n", "elsewhere")) == .failed(.keysElsewhere))
        #expect(try source.run(.transfer(.begin(receiver: Self.receiver, Self.moved))) == .failed(.keysElsewhere), "it has only a part")
        #expect(try source.run(.transfer(.prepare(attempt: 9, Self.moved))) == .integer(1))
        #expect(source.table.rows.count == 3)
    }

    @Test mutating func shardAwaitingKeysRefusesWritesAndOutgoingTransfers() throws {
        try target.run(.transfer(.claim(Self.moved, isAwaited: true)))
        #expect(try target.run(.set("m1", "too early")) == .failed(.keysElsewhere))
        #expect(try target.run(.transfer(.begin(receiver: 8, KeyBounds(lower: bytes("t"), upper: nil)))) == .failed(.keysElsewhere))
        #expect(try target.run(.transfer(.prepare(attempt: try begin(), Self.moved))) == .integer(0))
        try target.run(.transfer(.claim(Self.moved, isAwaited: false)))
        #expect(try target.run(.set("m1", "too early")) == .failed(.keysElsewhere), "a claim does not end a copy")
    }

    /// A split would delete its rows.
    @Test mutating func nonEmptyShardCannotBecomeASplitTarget() throws {
        try source.run(.transfer(.claim(Self.moved, isAwaited: true)))
        #expect(try source.run(.transfer(.prepare(attempt: 9, Self.moved))) == .failed(.shardNotEmpty))
    }

    @Test func rangeSubtractionLeavesExactlyTheOtherKeys() {
        let ends: [[UInt8]] = [[], [1], [2], [3]]
        let ranges = ends.flatMap { lower in (ends.filter(lower.precedes) + [nil]).map { KeyBounds(lower: lower, upper: $0) } }
        for (one, other) in ranges.flatMap({ one in ranges.map { (one, $0) } }) {
            let rest = one.subtracting(other)
            #expect(rest.allSatisfy { $0.contains($0.lower) })
            for key in ends { #expect(rest.contains { $0.contains(key) } == (one.contains(key) && !other.contains(key))) }
        }
    }

    /// A new leader starts a new attempt. What the previous leader sent, and still sends, must not count.
    @Test mutating func stepsOfSupersededTransferAttemptAreRefused() throws {
        let first = try begin()
        try target.run(.transfer(.prepare(attempt: first, Self.moved)))
        _ = try copy("m1", "m2", attempt: first)
        _ = try handOver(attempt: first)
        let second = try begin()
        #expect(try target.run(.transfer(.prepare(attempt: second, Self.moved))) == .integer(0))
        #expect(target.table.rows.count == 0)
        #expect(try source.run(.transfer(.resumeServing(receiver: Self.receiver, attempt: second))) == .done)
        #expect(try source.value("m1") == "value of m1", "the keys are served again")
        #expect(try target.run(.transfer(.open(attempt: first, time: 0, sourceSlotCount: 0))) == .failed(.transferOutdated))
        #expect(try copy("m1", attempt: first) == .failed(.transferOutdated))
        #expect(try handOver(attempt: first) == .failed(.transferOutdated))
        #expect(try target.run(.transfer(.prepare(attempt: first, Self.moved))) == .failed(.transferOutdated))
    }

    /// The leader may crash after it has opened the other shard, before anybody else knows.
    @Test mutating func retriedTransferDoesNotResetTargetThatAlreadyServes() throws {
        let first = try begin()
        try target.run(.transfer(.prepare(attempt: first, Self.moved)))
        _ = try copy("m1", "m2", attempt: first)
        _ = try handOver(attempt: first)
        try target.run(.transfer(.open(attempt: first, time: 0, sourceSlotCount: 0)))
        try target.run(.set("m1", "new"))
        let second = try begin()
        #expect(try target.run(.transfer(.prepare(attempt: second, Self.moved))) == .integer(1))
        #expect(try target.value("m1") == "new")
    }

    @Test mutating func transferIntoANonEmptyShardIsRefused() throws {
        try target.run(.set("m1", "of its own"))
        #expect(try target.run(.transfer(.prepare(attempt: 9, Self.moved))) == .failed(.shardNotEmpty))
        #expect(try target.value("m1") == "of its own")
    }

    /// The shards number their slots independently, so both may have written the key at the same slot number.
    @Test mutating func keyMovedWithoutItsWatchVersionCountsAsChanged() throws {
        let key = bytes("m1")
        guard case .integers(let slots) = try source.table.answer(.modifiedSlots(keys: [key])) else { throw UnexpectedOutcome() }
        let attempt = try begin()
        try target.run(.transfer(.prepare(attempt: attempt, Self.moved)))
        _ = try copy("m1", "m2", attempt: attempt)
        guard case .integers(let numbers) = try handOver(attempt: attempt) else { throw UnexpectedOutcome() }
        try target.run(.transfer(.open(attempt: attempt, time: 0, sourceSlotCount: UInt64(numbers[1] ?? 0))))
        guard case .integers(let newSlots) = try target.table.answer(.modifiedSlots(keys: [key])) else { throw UnexpectedOutcome() }
        #expect((newSlots[0] ?? 0) > (slots[0] ?? 0))
        let watched = WatchedKey(key: key, modifiedSlot: UInt64(newSlots[0] ?? 0))
        let transaction = Transaction(conditions: [watched], commands: [.mutation(.increment("m3"))])
        #expect(try target.run(.transaction(transaction)) == .transaction([.integer(1)]))
    }

    /// Elements arrive in chunks, and change meanwhile. The collection's row summarizes the elements that the shard has.
    @Test mutating func collectionIsTransferredInChunks() throws {
        try source.run(.request("SADD m3 x y z"))
        let attempt = try begin()
        try target.run(.transfer(.prepare(attempt: attempt, Self.moved)))
        let collection = try #require(try source.table.rows.collection(of: bytes("m3")))
        let elements = source.table.rows.elements(in: ElementRange(from: [0], to: [255]), of: collection.id, limit: 9)
        let header = TransferredRow.collection(key: bytes("m3"), collection, expiresAt: nil, isNew: true)
        let first = TransferredRow.elements(key: bytes("m3"), [.init(subkey: elements[0].subkey, value: bytes("old"))])
        #expect(try target.run(.transfer(.put(attempt: attempt, [header, first]))) == .done)
        let rest = TransferredRow.elements(
            key: bytes("m3"), elements.map { .init(subkey: $0.subkey, value: $0.value) } + [.init(subkey: [200], value: nil)])
        #expect(try target.run(.transfer(.put(attempt: attempt, [rest]))) == .done)
        #expect(try target.table.rows.collection(of: bytes("m3"))?.hash == collection.hash)
        let unknown = TransferredRow.elements(key: bytes("m4"), [])
        #expect(try target.run(.transfer(.put(attempt: attempt, [unknown]))) == .failed(.transferOutdated))
    }

    /// Moves 600 keys, of which the source still has 101 afterwards.
    private mutating func moveAndBeginToDelete() throws {
        for number in 3...600 { try source.run(.set("m\(number)", "")) }
        try source.run(.request("PEXPIREAT m600 99999999999999"))
        let attempt = try begin()
        try target.run(.transfer(.prepare(attempt: attempt, Self.moved)))
        for number in 1...599 { _ = try copy("m\(number)", attempt: attempt) }
        try target.run(.transfer(.put(attempt: attempt, [.string(key: bytes("m600"), value: [], expiresAt: 99_999_999_999_999)])))
        #expect(try source.table.answer(.count) == .integer(601))
        _ = try handOver(attempt: attempt)
        let open = Mutation.transfer(.open(attempt: attempt, time: 0, sourceSlotCount: 0, recordsSizes: true))
        try target.run(open)
        #expect(try source.table.answer(.count) == .failed(.keysElsewhere))
        try target.run(.set("m601", "does not count as moved, even if the entry is repeated"))
        try target.run(open)
        guard case .values(let answer) = try target.table.answer(.transfers) else { throw UnexpectedOutcome() }
        #expect(try KeyTransfer(bytes: Array(answer)[0] ?? []).copy.sizes.isEmpty, "release 0.7.0 has to be able to read it")
        let sizes = try #require(KeyTransfers(answer: Array(answer)).initialTransfer?.copy.sizes)
        try #require(try source.run(.transfer(.remove(receiver: Self.receiver, after: 0, sizes: sizes))) == .integer(500))
    }

    @Test mutating func movedKeysDoNotCountWhileTheirRowsAreDeleted() throws {
        try moveAndBeginToDelete()
        #expect(try source.table.answer(.count) == .integer(1))
        #expect(try target.table.answer(.count) == .integer(601))
        #expect(try [source, target].map { KeyCounts(try $0.table.answer(.keyCounts))?.entries[0].expiringKeys } == [0, 1])
        for transfer in source.table.machine.transfers.all { #expect(try KeyTransfer(bytes: transfer.bytes) == transfer) }
        try source.run(.set("b", ""))
        // A new leader resumes the transfer.
        _ = try begin()
        #expect(try source.table.answer(.count) == .integer(2))
        #expect(try source.run(.transfer(.remove(receiver: Self.receiver, after: 500))) == .integer(0))
        #expect(try source.table.answer(.count) == .integer(2))
    }

    @Test mutating func keyCountDoesNotScanOtherDatabases() throws {
        source = try Shard()
        let other = try #require(Database(1))
        for number in 1...1000 { try source.run(.write(SetString(key: other.stored(bytes("a\(number)")), value: []))) }
        try source.run(.set("m1", "moves"))
        _ = try handOver(attempt: try begin())
        try source.run(
            .transfer(.remove(receiver: Self.receiver, after: 0, sizes: [1] + Array(repeating: 0, count: 3 * Database.count - 1))))
        let rows = CountingRows(source.table.rows)
        #expect(try source.table.machine.answer(.count, from: rows, at: 0) == .integer(0))
        #expect(rows.listedKeyCount == 0)
    }

    @Test(arguments: [nil, Database.first]) mutating func keyCountIsCorrectAfterAFlushDeletesMovedRows(database: Database?) throws {
        try moveAndBeginToDelete()
        try source.run(.write(Flush(database: database)))
        try source.run(.set("b", ""))
        #expect(try source.table.answer(.count) == .integer(1))
    }

    @Test mutating func sourceShardListsMovedKeysUntilTargetServesThem() throws {
        let attempt = try begin()
        try target.run(.transfer(.prepare(attempt: attempt, Self.moved)))
        _ = try copy("m1", "m2", attempt: attempt)
        #expect(try target.table.answer(.scan(after: 0, count: 9, pattern: nil)) == .page(next: 0, keys: []))
        _ = try handOver(attempt: attempt)
        #expect(try source.table.answer(.scan(after: 0, count: 9, pattern: nil)) == .page(next: 0, keys: ["a", "m1", "m2"].map(bytes)))
        try target.run(.transfer(.open(attempt: attempt, time: 0, sourceSlotCount: 0)))
        #expect(try target.table.answer(.scan(after: 0, count: 9, pattern: nil)) == .page(next: 0, keys: ["m1", "m2"].map(bytes)))
        try source.run(.transfer(.remove(receiver: Self.receiver, after: 0)))
        #expect(try source.table.answer(.randomKey(seed: 3)) == .value("a"))
    }
}
