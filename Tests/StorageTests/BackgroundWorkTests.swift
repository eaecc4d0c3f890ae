import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeSQLite
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Testing

@Suite struct BackgroundWorkTests {
    private func pairs(_ count: Int, _ prefix: String) -> String { (0..<count).map { "\(prefix)\($0) v" }.joined(separator: " ") }

    /// The leader gets at least these searches, however distant the quorum is.
    @Test(arguments: [false, true]) func expiryRemovalKeepsPaceWithTTLWrites(hasFields: Bool) throws {
        let table = try DrivenTable()
        table.replica.table.findExpiredKeys(at: table.time, includingReported: true)
        for round in 0..<8 {
            table.time += 10
            table.write(hasFields ? "HSETEX h\(round) PX 5 FIELDS 400 \(pairs(400, "f"))" : "MSETEX 400 \(pairs(400, "k\(round):")) PX 5")
            guard table.recorder.seen.expiries.last?.removalsLagBehindTTLWrites == true else { continue }
            table.replica.table.findExpiredKeys(at: table.time, includingReported: false, onlyToOffsetTTLWrites: true)
            let found = try #require(table.recorder.seen.expiries.last)
            #expect(Array(found.expiredHashFieldCounts.values) == (hasFields ? [400] : []))
            table.apply(.removeExpired(keys: found.expiredKeys ?? []), session: .none)
        }
        #expect(table.read(.count) == .integer(hasFields ? 1 : 400))
    }

    /// Otherwise keys that expire together would stop the shard for as long as it took to write them.
    @Test func expirySearchReturnsOneLogEntryOfKeysUnlessBacklogged() throws {
        let table = try DrivenTable()
        table.replica.table.findExpiredKeys(at: table.time, includingReported: true)
        table.write("MSETEX 400 \(pairs(400, "k")) PX 5")
        table.replica.table.findExpiredKeys(at: table.time + 10, includingReported: false)
        #expect(table.recorder.seen.expiries.last?.expiredKeys?.count == KeyRemovalCost.keysPerLogEntryMax)
    }

    /// Each report of the key becomes an entry, and all of them enter the log ahead of the clients' writes.
    @Test func repeatedlySkippedExpiredKeyIsQueuedOnlyOnce() throws {
        let table = try DrivenTable()
        table.replica.table.findExpiredKeys(at: table.time, includingReported: true)
        table.write("HSET h \(pairs(100, "f"))")
        table.workMax = 200
        table.write("HPEXPIRE h 1 FIELDS 100 \((0..<100).map { "f\($0)" }.joined(separator: " "))")
        let slot = table.slot
        table.time += 10
        var skipCount = 0
        for _ in 0..<100 where table.outcome(of: slot) == .failed(.deferred) {
            table.replica.table.findExpiredKeys(at: table.time, includingReported: false)
            let expired = table.recorder.seen.expiries.last?.expiredKeys ?? []
            table.apply(.removeExpired(keys: expired, skipsUsed: true), session: .none)
            skipCount += expired.count
            table.step()
        }
        try #require(skipCount > 10)
        table.replica.table.findExpiredKeys(at: table.time, includingReported: false)
        #expect(table.recorder.seen.expiries.last?.expiredKeys == [bytes("h"), bytes("h")], "due after its last step, and freed")
    }

    /// Each restart writes a batch, and no timer runs in between.
    @Test func batchesDeleteTheElementsOfDeletedCollections() throws {
        let table = try DrivenTable()
        for _ in 0..<4 {
            table.write("DEL h")
            table.write("HSET h \(pairs(2500, "f"))")
            try table.restart()
        }
        #expect(try shell(table.replicas.tablePath(), "SELECT count(*) FROM element_rows") == "2500")
    }

    @Test(arguments: [false, true]) func aFlushedDatabaseServesWhileItsRowsAreDeleted(isInTransaction: Bool) throws {
        let table = try DrivenTable()
        table.write("SET other v", in: try #require(Database(1)))
        table.write("MSET \(pairs(100, "k"))")
        table.write("HSET h old v")
        table.workMax = 50
        let flush = Mutation.request("FLUSHDB")
        table.apply(isInTransaction ? .transaction(Transaction(conditions: [], commands: [.mutation(flush)])) : flush)
        let slot = table.slot
        table.step(unlocksFlushes: false)
        #expect(table.read("GET k99") == .failed(.locked), "as at feature level 3")
        table.step()
        #expect(table.read("GET k99") == .value(nil))
        try table.restart()
        #expect(["STRLEN k98", "EXISTS k97", "HLEN h"].map(table.read) == [.integer(0), .integer(0), .integer(0)])
        #expect(["INCR k96", "DEL k95", "HSET h new v"].map { table.write($0) } == [.integer(1), .integer(0), .integer(1)])
        #expect(table.read(.count) == .failed(.locked))
        for _ in 0..<100 where table.outcome(of: slot) == .failed(.deferred) { table.step() }
        #expect([table.read(.count), table.read("HLEN h"), table.read("GET k96")] == [.integer(2), .integer(1), .value(bytes("1"))])
    }

    @Test(arguments: [(100, true), (2000, false)]) func shortWritePauseFlushesOnlyASmallBatch(count: UInt64, isWritten: Bool) throws {
        var replicas = Replicas()
        replicas.limits.writePauseChecksPerBatchDelay = 5
        let replica = try replicas.open()
        let entries = [opening] + (2...count).map { set($0, "a", "\($0)") }
        replica.ledger.commit(LedgerWrite(number: 1, entries: entries, chosenUpTo: Slot(count)))
        replica.table.apply(entries)
        func value(afterLooks looks: Int) throws -> String {
            for _ in 0..<looks { replicas.executor.runDelayed() }
            return try shell(replicas.tablePath(), "SELECT value FROM strings")
        }
        #expect(try value(afterLooks: 2) == (isWritten ? "\(count)" : ""))
        #expect(try value(afterLooks: 3) == "\(count)")
        replica.close()
    }

    /// The first node would write after 50 commands each time.
    @Test func oneBatchIsShortenedToStaggerFlushesAcrossNodes() throws {
        var replicas = Replicas(owner: Replicas.owner(node: "dc3", id: 3))
        replicas.limits.entriesPerBatchMax = 50
        let replica = try replicas.open()
        func writtenSlot(after slots: ClosedRange<UInt64>) throws -> String {
            for slot in slots { replica.table.apply([slot == 1 ? opening : set(slot, "a", "\(slot)")]) }
            return try shell(replicas.tablePath(), "SELECT applied_up_to FROM state")
        }
        #expect(try writtenSlot(after: 1...49) == "0", "a burst is not written twice")
        #expect(try writtenSlot(after: 50...240) == "234")
        #expect(try writtenSlot(after: 241...310) == "284")
        for _ in 0..<3 { replicas.executor.runDelayed() }
        #expect(try writtenSlot(after: 311...550) == "544")
        replica.close()
    }

    @Test(arguments: [(1, 50), (2, 42), (3, 34)]) func nodesStaggerTheirFirstTableFlushUnderSteadyLoad(node: UInt16, intervals: UInt64)
        throws
    {
        let replicas = Replicas(owner: Replicas.owner(node: "dc\(node)", id: node))
        let replica = try replicas.open()
        replica.table.apply([opening] + (2...100).map { set($0, "a", "b") })
        for slot in UInt64(101)...155 {
            replica.table.apply([set(slot, "a", "b")])
            replicas.executor.runDelayed()
            if try shell(replicas.tablePath(), "SELECT applied_up_to FROM state") != "0" { break }
        }
        #expect(try shell(replicas.tablePath(), "SELECT applied_up_to FROM state") == "\(100 + intervals)")
        replica.close()
    }

    @Test(arguments: [(4 << 20, 3000, 100), (4 << 20, 1, 50), (1 << 20, 3000, 50)])
    func largeTableIsCheckpointedAfterEachFullBatch(tableBytes: Int, valueBytes: Int, durable: UInt64) throws {
        var replicas = Replicas()
        replicas.limits.entriesPerBatchMax = 50
        replicas.limits.tableFramesPerCheckpoint = 160
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        replica.table.apply(log(through: 49) + [set(50, "long", String(repeating: "x", count: tableBytes))])
        replica.table.apply((51...100).map { set($0, "key\($0)", String(repeating: "x", count: valueBytes)) })
        #expect(recorder.seen.durableUpTo.last == Slot(durable))
        replica.close()
    }

    @Test func deferredWriteBatchRecordsWhichWritesFailed() throws {
        let table = try DrivenTable()
        table.write("SET owner first")
        table.workMax = 50
        table.write("HSET h \(pairs(100, "f"))")
        #expect(table.apply(.shared(["INCR n", "SET owner second NX", "HSET h g v", "INCR owner"])) == .failed(.deferred))
        try table.restart()
        #expect(try StoredTable(path: table.replicas.tablePath()).refusedCommands()[Slot(table.slot)] == .commands([1, 3]))
    }

    @Test func recordsOfRefusedWritesAreKeptFor131072Slots() throws {
        let replicas = Replicas()
        let refused = { (slot: UInt64) in entry(slot, .request("SET absent 1 XX"), answeredBelow: slot) }
        let replica = try replicas.open()
        replica.table.apply([opening, refused(2), refused(3)])
        for _ in 0..<4 { replicas.executor.runDelayed() }
        let noOp = Entry(ballot: opening.entry.ballot, stamp: refused(3).entry.stamp, content: .noOperation)
        replica.table.apply((4..<131_074).map { SlottedEntry(slot: Slot($0), entry: noOp) } + [refused(131_074)])
        replica.close()
        #expect(try shell(replicas.tablePath(), "SELECT slot FROM refusals") == "3\n131074")
        #expect(try StoredTable(path: replicas.tablePath()).refusedCommands().refusalsUnknownUpTo == Slot(2))
    }

    @Test func backupReplayReportsCancelledDeferredWrites() throws {
        let table = try DrivenTable()
        let part = Transaction(conditions: [], commands: [.mutation(.request("SET locked 1"))])
        let id = TransactionID(number: 1, coordinator: 7)
        table.apply(.twoPhase(.prepare(PrepareRequest(id: id, participants: ["a", "b"], mayWait: false, transaction: part))))
        #expect(table.apply(.shared(["INCR n", "SET n 5 NX", "INCR locked"])) == .failed(.deferred))
        let scratch = TemporaryDirectory()
        defer { withExtendedLifetime(scratch) {} }
        let copies = ["/first", "/second"].map { BackupTable(path: scratch.path + $0, environment: .onRealFileSystem()) }
        try table.restart { path in for copy in copies { try copy.copy(from: path) } }
        var refusals = RefusedCommandTable()
        var observer = BackupTable.ReplayObserver()
        observer.onCommandsRefused = { refusals.add($1, at: $0) }
        try copies[1].replaySettlementEntries(copies[0].settleUnfinishedWrites(committing: [:]), observer)
        #expect(refusals[Slot(table.slot)] == .commands([1, 2]))
    }

    @Test func batchLimitCountsEachCommandOfSharedLogEntry() throws {
        var replicas = Replicas()
        replicas.limits.entriesPerBatchMax = 50
        let replica = try replicas.open()
        replica.table.apply([opening] + (2...5).map { entry($0, .shared(Array(repeating: "INCR a", count: 20))) })
        #expect(try shell(replicas.tablePath(), "SELECT value FROM strings") == "60")
        replica.close()
    }

    @Test(arguments: [(0, 1), (3, 4), (1000, 600)]) func freeMemoryIsReleasedWhenIdleOrAfterTenMinutes(
        busySeconds: Int, waitedSeconds: Int
    ) {
        var lull: WaitForIdleCPU? = WaitForIdleCPU(cpuTime: .zero)
        var seconds = 0
        while let remainingWait = lull {
            seconds += 1
            lull = remainingWait.remainingWait(afterSecondWith: .milliseconds(500 * min(seconds, busySeconds) + 30 * seconds))
        }
        #expect(seconds == waitedSeconds)
    }
}
