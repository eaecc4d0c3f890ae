import DecreeCommandFixtures
import DecreeCommands
import DecreeFuzzing
import DecreePaxos
import DecreeRandomness
import DecreeReplica
import DecreeRows
import DecreeSQLite
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

@Suite struct TableTests {
    let replicas = Replicas()

    private func answer(_ query: Query, _ replica: OpenReplica, _ recorder: Recorder) -> Outcome? {
        replica.table.read([query])
        return recorder.seen.answers.last
    }

    @Test func readsSeeAppliedButUncommittedEntries() throws {
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        replica.table.apply(log(through: 3))
        #expect(recorder.seen.appliedUpTo == [Slot(3)])
        #expect(recorder.seen.outcomes.map(\.sequence) == [1, 2, 3])
        #expect(answer(.get(key: bytes("key3")), replica, recorder) == .value(bytes("value3")))
        #expect(try shell(replicas.tablePath(), "SELECT applied_up_to FROM state") == "0")
    }

    @Test func appliedEntriesAreCommittedAfterTheInterval() throws {
        let replica = try replicas.open()
        replica.table.apply(log(through: 3))
        replicas.executor.runDelayed()
        #expect(try shell(replicas.tablePath(), "SELECT applied_up_to, key_count, largest_id FROM state") == "3|2|2")
        replica.table.apply([set(4, "key4", "value")])
        #expect(try shell(replicas.tablePath(), "SELECT applied_up_to FROM state") == "3")
        replicas.executor.runDelayed()
        #expect(try shell(replicas.tablePath(), "SELECT applied_up_to FROM state") == "4")
    }

    @Test func fullBatchesAreWrittenImmediately() throws {
        var replicas = replicas
        replicas.limits.entriesPerBatchMax = 100
        let replica = try replicas.open()
        replica.table.apply(log(through: 250))
        #expect(try shell(replicas.tablePath(), "SELECT applied_up_to FROM state") == "200")
    }

    @Test func batchOfOverwritesIsDelayedUnderSteadyLoad() throws {
        let replica = try replicas.open()
        replica.table.apply([opening] + (2...1000).map { set($0, "key\($0 % 500)", "value") })
        for slot in UInt64(1001)..<1050 {
            replica.table.apply([set(slot, "key\(slot)", "value")])
            replicas.executor.runDelayed()
        }
        #expect(try shell(replicas.tablePath(), "SELECT applied_up_to FROM state") == "0")
        replicas.executor.runDelayed()
        #expect(try shell(replicas.tablePath(), "SELECT applied_up_to FROM state") == "1049")
    }

    @Test func batchIsWrittenOnceWritesStop() throws {
        let replica = try replicas.open()
        replica.table.apply([opening] + (2...1000).map { set($0, "key\($0 % 500)", "value") })
        replicas.executor.runDelayed()
        #expect(try shell(replicas.tablePath(), "SELECT applied_up_to FROM state") == "1000")
    }

    /// The write comes after two seconds, so that it does not compete with an election for the processors and the disk.
    @Test func entriesReplayedAtStartupAreWrittenAfterADelay() throws {
        let first = try replicas.open()
        first.ledger.commit(LedgerWrite(number: 1, entries: log(through: 30), chosenUpTo: Slot(30)))
        let copy = try replicas.crashed()
        let replica = try copy.open()
        #expect(replica.backgroundReplayLastSlot == Slot(30))
        for _ in 1..<20 { copy.executor.runDelayed() }
        #expect(try shell(copy.tablePath(), "SELECT applied_up_to FROM state") == "0")
        copy.executor.runDelayed()
        #expect(try shell(copy.tablePath(), "SELECT applied_up_to FROM state") == "30")
    }

    @Test func firstWritesAfterAnIdleStartupAreFlushedPromptly() throws {
        let first = try replicas.open()
        first.ledger.commit(LedgerWrite(number: 1, entries: log(through: 3), chosenUpTo: Slot(3)))
        let copy = try replicas.crashed()
        let replica = try copy.open()
        for _ in 0..<100 { copy.executor.runDelayed() }
        replica.table.apply((4...40).map { set($0, "key\($0)", "value") })
        copy.executor.runDelayed()
        #expect(try shell(copy.tablePath(), "SELECT applied_up_to FROM state") == "40")
    }

    /// The third node of a group writes some batches early. Entries that a start applies again must not count towards that.
    @Test(arguments: [16_384, 1])
    func entriesReplayedAtStartupTriggerNoEarlyBatch(replayEntriesMax: Int) throws {
        var replicas = Replicas(owner: Replicas.owner(node: "dc3", id: 3))
        replicas.limits.entriesPerBatchMax = 54
        replicas.limits.logReplayChunkEntriesMax = replayEntriesMax
        let first = try replicas.open()
        first.ledger.commit(LedgerWrite(number: 1, entries: log(through: 18), chosenUpTo: Slot(18)))
        let copy = try replicas.crashed()
        let replica = try copy.open()
        for _ in 1..<20 { copy.executor.runDelayed() }
        #expect(try shell(copy.tablePath(), "SELECT applied_up_to FROM state") == "0")
        copy.executor.runDelayed()
        #expect(try shell(copy.tablePath(), "SELECT applied_up_to FROM state") == "18")
        replica.close()
    }

    @Test func editsOfLongStringAreFlushedTogetherDespiteSmallCache() throws {
        var replicas = replicas
        replicas.limits.shrinkToFit(CacheBudget(byteCount: 16 << 20))
        replicas.writeBudget = WriteMemoryBudget(memoryLimit: 64 << 20)
        let replica = try replicas.open()
        replica.table.apply(log(through: 1) + [set(2, "bits", String(repeating: "x", count: 3 << 20))])
        replica.table.apply((3...9).map { entry($0, .request("SETBIT bits \($0) 1")) })
        #expect(try shell(replicas.tablePath(), "SELECT applied_up_to < 3 FROM state") == "1")
    }

    @Test func editsOfTwoLongStringsAreFlushedTogetherDespiteMemoryLimit() throws {
        var replicas = replicas
        replicas.writeBudget = WriteMemoryBudget(memoryLimit: 16 << 20)
        let replica = try replicas.open()
        replica.table.apply(log(through: 1) + (2...3).map { set($0, "bits\($0 % 2)", String(repeating: "x", count: 1 << 20)) })
        replica.table.apply((4...12).map { entry($0, .request("SETBIT bits\($0 % 2) \($0 * 8) 1")) })
        #expect(try shell(replicas.tablePath(), "SELECT applied_up_to < 4 FROM state") == "1")
    }

    @Test(arguments: [(1, false), (8, true)]) func writeBufferBudgetIsDividedAmongReplicas(replicaCount: Int, isWritten: Bool) throws {
        var replicas = replicas
        replicas.writeBudget = WriteMemoryBudget(memoryLimit: 256 << 20)
        let replica = try replicas.open()
        replicas.writeBudget.divide(amongReplicas: replicaCount)
        replica.table.apply(log(through: 1) + (2...20).map { set($0, "key\($0)", String(repeating: "x", count: 60_000)) })
        #expect(try shell(replicas.tablePath(), "SELECT applied_up_to > 1 FROM state") == (isWritten ? "1" : "0"))
    }

    @Test func aLargeTableIsWrittenInSmallerBatches() throws {
        var replicas = replicas
        replicas.limits.entriesPerBatchMax = 25
        let replica = try replicas.open()
        replica.table.apply(log(through: 175))
        #expect(try shell(replicas.tablePath(), "SELECT applied_up_to FROM state") == "175")
        for slot in 176...179 as ClosedRange<UInt64> { replica.table.apply([set(slot, "key\(slot)", "value")]) }
        #expect(try shell(replicas.tablePath(), "SELECT applied_up_to FROM state") == "175")
        replica.table.apply([set(180, "key180", "value")])
        #expect(try shell(replicas.tablePath(), "SELECT applied_up_to FROM state") == "180")
    }

    /// A shell holds the file's lock. Applied entries stay in memory up to the limit; further ones wait.
    @Test func applyStallsIfTableFileIsLockedAndWriteBufferIsFull() throws {
        var replicas = replicas
        replicas.limits.entriesPerBatchMax = 10
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        let shell = try Connection(path: replicas.tablePath(), access: .readWrite, busyTimeout: 0)
        try shell.execute("BEGIN IMMEDIATE")
        replica.table.apply(log(through: 25))
        #expect(recorder.seen.appliedUpTo.last == Slot(20))
        #expect(answer(.get(key: bytes("key20")), replica, recorder) == nil)
        #expect(recorder.seen.stalls.map(\.path) == [replicas.tablePath()])
        try shell.execute("ROLLBACK")
        replicas.executor.runDelayed()
        #expect(recorder.seen.appliedUpTo.last == Slot(25))
        #expect(recorder.seen.answers == [.value(bytes("value20"))])
        #expect(recorder.seen.outcomes.map(\.sequence) == Array(1...25))
    }

    /// Each entry appends only one byte, but keeps a whole value in memory.
    @Test func batchByteLimitCountsLongValuesChangedByShortEntries() throws {
        var replicas = replicas
        replicas.limits.bytesPerBatchMax = 10_000
        let replica = try replicas.open()
        replica.table.apply([opening])
        for slot in UInt64(2)...21 { replica.table.apply([set(slot, "key\(slot)", String(repeating: "v", count: 6_000))]) }
        for slot in UInt64(22)...41 {
            replica.table.apply([entry(slot, .write(Append(key: bytes("key\(slot - 20)"), value: bytes("x"))), answeredBelow: slot)])
        }
        #expect(try shell(replicas.tablePath(), "SELECT applied_up_to FROM state") == "41")
        #expect(try shell(replicas.tablePath(), "SELECT count(*) FROM key_values WHERE length(value) = 6001") == "20")
    }

    /// The file still has the old row of a key, while memory has a new one or a deletion.
    @Test func scanListsEachKeyOnceAcrossFileAndMemory() throws {
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        replica.table.apply(log(through: 6))
        replicas.executor.runDelayed()
        let delete = { (slot: UInt64, key: String) in entry(slot, .write(DeleteKeys(keys: [bytes(key)])), answeredBelow: slot) }
        replica.table.apply([delete(7, "key3"), set(8, "key3", "again"), delete(9, "key4"), set(10, "key10", "new"), set(11, "key2", "x")])
        let all = Outcome.page(next: 0, keys: ["key2", "key5", "key6", "key3", "key10"].map(bytes))
        #expect(answer(.scan(after: 0, count: 100, pattern: nil), replica, recorder) == all)
        #expect(answer(.scan(after: 1, count: 2, pattern: nil), replica, recorder) == .page(next: 5, keys: ["key5", "key6"].map(bytes)))
        #expect(answer(.count, replica, recorder) == .integer(5))
        replicas.executor.runDelayed()
        #expect(answer(.scan(after: 0, count: 100, pattern: nil), replica, recorder) == all)
        #expect(try Self.shellKeys(replicas) == "1|key2|x;4|key5|value5;5|key6|value6;6|key3|again;7|key10|new")
    }

    private static func shellKeys(_ replicas: Replicas) throws -> String {
        let rows = try shell(replicas.tablePath(), "SELECT id, CAST(key AS TEXT), CAST(value AS TEXT) FROM key_values ORDER BY id")
        return rows.split(separator: "\n").joined(separator: ";")
    }

    @Test func entriesWithoutCommandsOnlyAdvanceTheAppliedIndex() throws {
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        let configuration = Configuration(number: 2, members: [])
        replica.table.apply([
            opening, SlottedEntry(slot: Slot(2), entry: Entry(ballot: ballot(1), stamp: .zero, content: .noOperation)),
            SlottedEntry(slot: Slot(3), entry: Entry(ballot: ballot(1), stamp: .zero, content: .configuration(configuration))),
        ])
        #expect(recorder.seen.appliedUpTo == [Slot(3)])
        #expect(recorder.seen.outcomes.map(\.sequence) == [1])
    }

    @Test func unknownCommandStopsTheReplica() throws {
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        let unknown = SlottedEntry(slot: Slot(2), entry: Entry(ballot: ballot(1), stamp: .zero, content: .command([9, 1, 0, 0])))
        replica.table.apply([opening, unknown])
        #expect(recorder.seen.failures.map(\.kind) == [.newerVersion])
        #expect(recorder.seen.failures.first?.description.contains("entry 2 can't be applied: format version 9 is unknown") == true)
        #expect(recorder.seen.appliedUpTo == [])
        #expect(answer(.count, replica, recorder) == nil)
    }

    @Test func theWriteAheadLogsStayBounded() throws {
        let replica = try replicas.open()
        let value = String(repeating: "v", count: 3000)
        for start in stride(from: UInt64(1), to: 12_000, by: 100) {
            let entries = (start..<start + 100).map { $0 == 1 ? opening : set($0, "key\($0 % 5000)", value) }
            replica.ledger.commit(LedgerWrite(number: start, entries: entries, chosenUpTo: Slot(start + 99)))
            replica.table.apply(entries)
            replicas.executor.runDelayed()
        }
        for (path, frames) in [(replicas.ledgerPath, 1000), (replicas.tablePath(), 4000)] {
            let size = try #require(FileManager.default.attributesOfItem(atPath: path + "-wal")[.size] as? Int)
            // The write-ahead log of a table is empty after a checkpoint.
            #expect(size > 0 || path == replicas.tablePath())
            #expect(size < (frames + 1000) * 4096, "\(path)")
        }
    }

    /// Applies the same commands to the table and to a reference in memory. At random moments the files are opened again, either after a
    /// crash, which leaves only what was committed, or after a normal stop. From seed 13 on, reads between the writes fill the caches.
    @Test(arguments: Soak.sample(1...24, oneIn: 3))
    func tableMatchesTheReferenceAcrossCrashesAndRestarts(seed: UInt64) throws {
        var random = RandomCommands(seed: seed)
        var reference = ReferenceTable()
        var directories = replicas
        directories.limits.entriesPerBatchMax = [65_536, 1, 7, 50][Int(seed % 4)]
        directories.limits.rowCacheBytesMax = (seed <= 12 ? [64 << 20, 1500, 0] : [64 << 20, 6000, 40_000])[Int(seed % 3)]
        var reads = RandomReads(seed: seed)
        var recorder = Recorder()
        var replica = try directories.open(recorder)
        var slot: UInt64 = 0
        for number in 0..<60 {
            let batch = (0..<random.number(below: 40) + 1).map { offset in
                let slot = slot + UInt64(offset) + 1
                return slot == 1 ? opening : entry(slot, random.mutation(), answeredBelow: slot > 20 ? slot - 20 : 1)
            }
            slot += UInt64(batch.count)
            replica.ledger.commit(LedgerWrite(number: UInt64(number + 1), entries: batch, chosenUpTo: Slot(slot)))
            let outcomes = try batch.map { slotted in
                guard case .command(let bytes) = slotted.entry.content else { throw CodingError.truncated }
                return try reference.apply(bytes: bytes, slot: slotted.slot.rawValue, stamp: slotted.entry.stamp.rawValue)
            }
            if random.number(below: 4) > 0 {
                let before = recorder.seen.outcomes.count
                replica.table.apply(batch)
                #expect(recorder.seen.outcomes.dropFirst(before).map(\.outcome) == outcomes, "seed \(seed), slot \(slot)")
                if seed > 12 {
                    try reads.compare(replica.table, directories.executor, recorder, reference, slot: slot, "seed \(seed), slot \(slot)")
                }
                if random.number(below: 3) == 0 { directories.executor.runDelayed() }
                if random.number(below: 6) > 0 { continue }
            }
            if random.number(below: 2) == 0 { directories = try directories.crashed() } else { replica.close() }
            recorder = Recorder()
            replica = try directories.open(recorder)
            #expect(replica.backgroundReplayLastSlot == Slot(slot))
            try compare(replica, recorder, reference, "seed \(seed), slot \(slot)")
        }
        replica.close()
        #expect(seed <= 12 || reads.briefCount > 100)
        let table = try StoredReplica(directory: directories.path).table()
        #expect(table.largestRowID == reference.rows.largestID)
        #expect(try Sessions(records: table.sessions()) == reference.sessions)
    }

    /// A collection's cached bounds are refreshed only once in many removals, and elements may be added back outside of them.
    @Test(arguments: 1...4)
    func popsAndAddsAtBothEndsMatchTheReference(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var reference = ReferenceTable()
        var directories = replicas
        directories.limits.entriesPerBatchMax = [65_536, 50][Int(seed % 2)]
        let recorder = Recorder()
        let replica = try directories.open(recorder)
        for slot in 1...UInt64(1500) {
            let members = (0..<3).map { _ in "m\(random.number(below: 1000))" }
            let scored = members.map { "\(random.number(below: 200)) \($0)" }.joined(separator: " ")
            let (side, isTaking) = (random.number(below: 2), random.number(below: 100) < (slot / 300 % 2 == 0 ? 20 : 80))
            let line = isTaking ? "\(["ZPOPMIN", "ZPOPMAX"][side]) queue 2" : "ZADD queue \(scored)"
            let slotted = slot == 1 ? opening : entry(slot, .request(line))
            guard case .command(let bytes) = slotted.entry.content else { throw CodingError.truncated }
            let outcome = try reference.apply(bytes: bytes, slot: slot, stamp: slotted.entry.stamp.rawValue)
            replica.table.apply([slotted])
            #expect(recorder.seen.outcomes.last?.outcome == outcome, "seed \(seed), slot \(slot)")
            if random.number(below: 50) == 0 { directories.executor.runDelayed() }
        }
        replica.close()
    }

    @Test func changedKeysAreReportedOnlyWhileReportingIsOn() throws {
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        func apply(_ slot: UInt64, _ mutation: Mutation) -> KeyChanges? {
            replica.table.apply([entry(slot, mutation, answeredBelow: slot)])
            return recorder.seen.outcomes.last?.changes
        }
        func changes(_ changes: (String, [KeyEvent])...) -> KeyChanges {
            KeyChanges(changes.map { KeyChange(key: bytes($0.0), events: $0.1) })
        }
        let set = Mutation.write(SetString(key: bytes("a"), value: bytes("1")))
        replica.table.apply([opening])
        #expect(apply(2, set) == nil)
        replica.table.setKeyChangeReporting(true)
        #expect(apply(3, .write(Increment(key: bytes("a"), by: 1))) == changes(("a", [.string("incrby")])))
        #expect(apply(4, .write(DeleteKeys(keys: [bytes("b")]))) == nil, "nothing has changed")
        #expect(
            apply(5, .write(RenameKey(key: bytes("a"), destination: bytes("b"), replaces: true)))
                == changes(("a", [.generic("rename_from")]), ("b", [.new, .generic("rename_to")]))
        )
        let expiring = Mutation.write(SetString(key: bytes("c"), value: [], timeToLive: .until(600)))
        let both = Transaction(conditions: [], commands: [.mutation(expiring), .mutation(.write(DeleteKeys(keys: [bytes("b")])))])
        #expect(apply(6, .transaction(both)) == changes(("c", [.new, .string("set"), .generic("expire")]), ("b", [.del])))
        replica.table.setKeyChangeReporting(false)
        #expect(apply(7, set) == nil)
        replica.close()
    }

    /// The search returns each expired key once, in order of expiry, and reports when the next one expires.
    @Test(arguments: [65_536, 100]) func expirySearchReturnsEachExpiredKeyOnceInOrder(unwrittenMax: Int) throws {
        var replicas = replicas
        replicas.limits.entriesPerBatchMax = unwrittenMax
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        func expiring(_ slot: UInt64, _ key: String, after span: Int64) -> SlottedEntry {
            entry(
                slot,
                .write(SetString(key: bytes(key), value: [], timeToLive: .milliseconds(span))),
                answeredBelow: slot)
        }
        // Slot s is at 10 s ms. So the keys expire at 100, 110, …
        replica.table.apply([opening] + (2...700).map { expiring($0, "key\($0)", after: 80) })
        replica.table.findExpiredKeys(at: 95, includingReported: true)
        #expect(recorder.seen.expiries.last == KeyExpiryReport(newestAppliedEntryTime: 7000, nextKeyExpiryTime: 100, expiredKeys: []))
        func allExpired(at time: UInt64) -> [[UInt8]] {
            var found: [[UInt8]] = []
            repeat {
                replica.table.findExpiredKeys(at: time, includingReported: false)
                found += recorder.seen.expiries.last?.expiredKeys ?? []
            } while recorder.seen.expiries.last?.expiredKeys != []
            return found
        }
        let found = allExpired(at: 6000)
        #expect(found == (2...592).map { bytes("key\($0)") })
        #expect(recorder.seen.expiries.last?.nextKeyExpiryTime == 6010)
        replica.table.apply([entry(701, .removeExpired(keys: found)), expiring(702, "soon", after: 1)])
        #expect(answer(.count, replica, recorder) == .integer(109))
        #expect(allExpired(at: 7021).last == bytes("soon"))
        replica.table.apply([entry(703, .write(Flush())), expiring(704, "last", after: 100)])
        replica.table.findExpiredKeys(at: 7100, includingReported: false)
        #expect(recorder.seen.expiries.last == KeyExpiryReport(newestAppliedEntryTime: 7040, nextKeyExpiryTime: 7140, expiredKeys: []))
        replica.table.apply([expiring(705, "sooner", after: 10)])
        #expect(recorder.seen.expiries.last == KeyExpiryReport(newestAppliedEntryTime: 7050, nextKeyExpiryTime: 7060, expiredKeys: nil))
        #expect(answer(.count, replica, recorder) == .integer(2))
        // The entry that deletes the key is still on its way.
        #expect(allExpired(at: 7070) == [bytes("sooner")])
        replica.table.read([.get(key: bytes("sooner"))], at: ReadTime(groupClockMilliseconds: 7070, failsOnUnloggedExpiry: true))
        #expect(recorder.seen.answers.last == .failed(.expiryPending))
    }

    /// The previous leader may have found the keys, and crashed before it deleted them.
    @Test func aNewLeaderFindsAllExpiredKeys() throws {
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        let short = Mutation.write(SetString(key: bytes("k"), value: [], timeToLive: .milliseconds(10)))
        replica.table.apply([opening, entry(2, short)] + (3...10).map { set($0, "other", "value") })
        for isNew in [true, false, true] { replica.table.findExpiredKeys(at: 100, includingReported: isNew) }
        #expect(recorder.seen.expiries.suffix(3).map(\.expiredKeys) == [[bytes("k")], [], [bytes("k")]])
    }

    /// The shard that serves a key may have extended its TTL.
    @Test func keyExpiresOnlyWhileItsShardServesIt() throws {
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        let row = TransferredRow.string(key: bytes("k"), value: [], expiresAt: 15)
        replica.table.apply([opening, entry(2, .transfer(.prepare(attempt: 1, .all))), entry(3, .transfer(.put(attempt: 1, [row])))])
        replica.table.findExpiredKeys(at: 100, includingReported: true)
        #expect(recorder.seen.expiries.last?.expiredKeys == [])
        replica.table.apply([entry(4, .transfer(.open(attempt: 1, time: 100, sourceSlotCount: 0)))])
        #expect(
            recorder.seen.expiries.last == KeyExpiryReport(newestAppliedEntryTime: 100, nextKeyExpiryTime: 100, expiredKeys: nil),
            "the leader has to ask again")
        replica.table.findExpiredKeys(at: 100, includingReported: false)
        #expect(recorder.seen.expiries.last?.expiredKeys == [bytes("k")])
        replica.table.apply([entry(5, .transfer(.begin(receiver: 1, .all))), entry(6, .transfer(.handOver(receiver: 1, attempt: 5)))])
        replica.table.findExpiredKeys(at: 100, includingReported: true)
        #expect(recorder.seen.expiries.last?.expiredKeys == [])
    }

    /// The hash still exists, and is not a string. Its row is only in the file.
    @Test func hashKeepsItsTypeAfterItsFirstFieldExpires() throws {
        var replicas = replicas
        replicas.limits.entriesPerBatchMax = 1
        replicas.limits.rowCacheBytesMax = 0
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        replica.table.apply([opening, entry(2, .request("HSET h a 1 b 2"))])
        replica.table.apply([entry(3, .request("HPEXPIRE h 10 FIELDS 1 a"))])
        for slot: UInt64 in 4...6 { replica.table.apply([set(slot, "other", "value")]) }
        replica.table.read([.request("STRLEN h")], at: ReadTime(groupClockMilliseconds: 500))
        #expect(recorder.seen.answers.last == .failed(.wrongKind))
    }

    /// The log's time has not reached the key's expiry yet. Another leader, with a clock that is behind, would still find the key.
    @Test func readOfAnExpiredKeyIsRefusedUntilTheExpiryIsLogged() throws {
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        let expiring = Mutation.write(
            SetString(
                key: bytes("a"), value: bytes("1"), timeToLive: .milliseconds(50)))
        replica.table.apply([opening, entry(2, expiring), set(3, "b", "value")])
        let queries = [Query.get(key: bytes("a")), .get(key: bytes("b"))]
        replica.table.read(queries, at: ReadTime(groupClockMilliseconds: 69, failsOnUnloggedExpiry: true))
        #expect(recorder.seen.answers == [.value(bytes("1")), .value(bytes("value"))])
        replica.table.read(queries, at: ReadTime(groupClockMilliseconds: 70, failsOnUnloggedExpiry: true))
        #expect(recorder.seen.answers.suffix(2) == [.failed(.expiryPending), .value(bytes("value"))])
        replica.table.read(queries, at: ReadTime(groupClockMilliseconds: 70))
        #expect(recorder.seen.answers.suffix(2) == [.value(nil), .value(bytes("value"))])
        replica.table.apply([entry(7, .removeExpired(keys: []))].map { SlottedEntry(slot: Slot(4), entry: $0.entry) })
        replica.table.read(queries, at: ReadTime(groupClockMilliseconds: 70, failsOnUnloggedExpiry: true))
        #expect(recorder.seen.answers.suffix(2) == [.value(nil), .value(bytes("value"))])
    }

    /// Queries that read these keys as each type of collection.
    private static func questions(_ keys: [[UInt8]]) -> [Query] {
        keys.flatMap { key in
            [
                "HGETALL ?", "SMEMBERS ?", "ZRANGE ? 0 -1 WITHSCORES", "ZRANGE ? 3 70 REV WITHSCORES", "ZRANK ? m7 WITHSCORE",
                "LRANGE ? 0 -1",
                "LINDEX ? 5", "XREVRANGE ? + -", "STRLEN ?",
            ].map { Query.request($0, [Database.name(of: key)], in: Database(of: key)) }
        }
    }

    private func compare(_ replica: OpenReplica, _ recorder: Recorder, _ reference: ReferenceTable, _ place: Comment) throws {
        let keys = (0..<RandomCommands.keys).flatMap { [bytes("key\($0)"), RandomCommands.database.stored(bytes("key\($0)"))] }
        let queries: [Query] = [
            .count, .scan(after: 0, count: 1000, pattern: nil), .scan(after: 7, count: 3, pattern: bytes("key1*")),
            .read(GetStrings(keys: keys)),
            .randomKey(seed: 5), .read(CountExisting(keys: keys)), .databaseSizes, .randomKey(seed: 5, in: RandomCommands.database),
            .scan(after: 0, count: 100, pattern: nil, in: RandomCommands.database), .rows(keys: keys), .keyCounts,
        ]
        for query in queries + Self.questions(keys) {
            #expect(answer(query, replica, recorder) == (try reference.answer(query)), place)
        }
    }
}
