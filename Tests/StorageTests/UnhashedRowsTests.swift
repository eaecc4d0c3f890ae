import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeRandomness
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Testing

@Suite("Checksums that are put off change no hash")
struct UnhashedRowsTests {
    private static let reads = [
        "GETRANGE a 4000 4200", "STRLEN a", "BITCOUNT a 32761 70001 BIT", "BITPOS a 1 4000", "BITPOS b 0 32765 -1 BIT",
        "BITFIELD_RO a GET i64 32765", "BITCOUNT b", "GET b",
    ]

    private func request(_ random: inout SplitMix64) -> String {
        let (key, other) = Bool.random(using: &random) ? ("a", "b") : ("b", "a")
        let offset = Int.random(in: 0..<24_000, using: &random)
        let small = [
            "SETBIT \(key) \(140_000 + offset) 1", "SETRANGE \(key) \(offset) text", "APPEND \(key) tail",
            "BITFIELD \(key) INCRBY i64 32765 -\(offset)", "SET c \(offset)",
        ]
        let whole = [
            "DEL \(key)", "COPY \(key) \(other) REPLACE", "RENAME \(key) \(other)", "SET \(key) short", "EXPIRE \(key) 9", "FLUSHALL",
            "GETEX \(key) PERSIST", "BITOP OR d a b",
        ]
        let choice = Int.random(in: 0..<6, using: &random) == 0 ? whole : small
        return choice[Int.random(in: choice.indices, using: &random)]
    }

    private func hash(of rows: MemoryRows) -> UInt64 {
        rows.rows.reduce(0) { sum, row in
            sum
                &+ RowChecksum.of(
                    id: row.id, key: row.key, value: row.value, kind: 0, createdSlot: row.createdSlot, modifiedSlot: row.modifiedSlot,
                    expiresAt: row.expiresAt)
        }
    }

    /// `decree trust` names the slot of a snapshot. The replica that made the snapshot took a batch at that slot, and the others were asked
    /// for their hash there.
    @Test func hashesAtSnapshotSlotsSurviveEvictionOfOldValues() throws {
        var replicas = Replicas()
        replicas.limits.bytesPerBatchMax = 50_000
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        defer { replica.close() }
        var reference = ReferenceTable()
        var expected: [UInt64?] = []
        // Each string changes in four slots, and a batch is taken after them.
        for number in UInt64(1)...41 {
            let slotted =
                number == 1 ? opening : entry(number, .request("SETBIT k\((number - 2) / 4) \(160_000 + number) 1"), answeredBelow: number)
            replica.ledger.commit(LedgerWrite(number: number, entries: [slotted], chosenUpTo: slotted.slot))
            replica.table.apply([slotted])
            guard case .command(let bytes) = slotted.entry.content else { continue }
            _ = try reference.apply(try SessionCommand(bytes: bytes), slot: number, stamp: slotted.entry.stamp.rawValue)
            expected.append(hash(of: reference.rows))
            if number % 4 == 1 { replica.snapshots.findOrMakeSnapshot(atLeast: slotted.slot, mustBeNew: true) }
            if number == 5 { replica.table.requestTableHash(at: Slot(3)) }
            // A replica that lags is asked before it has the slot.
            if number == 5 { replica.table.requestTableHash(at: Slot(7)) }
        }
        for number in UInt64(1)...41 { replica.table.requestTableHash(at: Slot(number)) }
        let found = recorder.seen.rowsHashes.suffix(41).map { $0?.value }
        #expect(found[3] == nil, "the memory for strings has a bound")
        for number in [3, 5, 7, 9, 39, 40] { #expect(found[number - 1] == expected[number - 1], "slot \(number)") }
        #expect(zip(found, expected).allSatisfy { $0 == nil || $0 == $1 })
    }

    /// The writes surround slot 1,024, where the whole table is hashed. Each snapshot takes a batch.
    @Test(arguments: [1, 2] as [UInt64]) func tableHashMatchesReferenceAtEverySlot(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let (replicas, recorder) = (Replicas(), Recorder())
        let replica = try replicas.open(recorder)
        var reference = ReferenceTable()
        var expected: [UInt64] = []
        var tableHash: UInt64 = 0
        func apply(_ entries: [SlottedEntry]) throws {
            let last = try #require(entries.last).slot
            replica.ledger.commit(LedgerWrite(number: last.rawValue, entries: entries, chosenUpTo: last))
            replica.table.apply(entries)
            for slotted in entries {
                guard case .command(let bytes) = slotted.entry.content else { continue }
                _ = try reference.apply(try SessionCommand(bytes: bytes), slot: slotted.slot.rawValue, stamp: slotted.entry.stamp.rawValue)
                expected.append(hash(of: reference.rows))
                if slotted.slot == Slot(1024) { tableHash = RowChecksum.of(reference.machine, addedTo: hash(of: reference.rows)) }
            }
        }
        func compareReads(at replica: OpenReplica) throws {
            for line in Self.reads {
                replica.table.read([.request(line)], at: ReadTime(groupClockMilliseconds: 0))
                #expect(try recorder.seen.answers.last == reference.answer(.request(line)), "\(line)")
            }
        }
        try apply([opening] + (2..<900).map { entry($0, .request("SET c 1"), answeredBelow: $0) })
        for start in stride(from: UInt64(900), to: 1100, by: 20) {
            try apply((start..<start + 20).map { entry($0, .request(request(&random)), answeredBelow: $0) })
            try compareReads(at: replica)
            if start.isMultiple(of: 80) { replica.snapshots.findOrMakeSnapshot(atLeast: Slot(start), mustBeNew: true) }
        }
        for slot in UInt64(900)..<1100 { replica.table.requestTableHash(at: Slot(slot)) }
        #expect(recorder.seen.rowsHashes.map { $0?.value } == Array(expected.suffix(200)))
        #expect(recorder.seen.hashes.last?.value == tableHash)
        replica.close()
        let again = try replicas.open(recorder)
        defer { again.close() }
        try compareReads(at: again)
        again.table.requestTableHash(at: Slot(1099))
        #expect(recorder.seen.rowsHashes.last??.value == expected.last)
        #expect(recorder.seen.failures.isEmpty)
    }
}
