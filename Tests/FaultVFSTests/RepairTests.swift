import DecreeFaultVFS
import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeStorage
import DecreeStorageFixtures
import Testing

@Suite struct TableRepairTests {
    private let table = RepairableReplica.table

    @Test func tableWithDamagedIndexIsRebuiltFromItsRows() throws {
        let replica = try RepairableReplica()
        try replica.spoilIndex()
        try replica.expectNothingLost()
        #expect(replica.reports.seen.notices.last?.contains("the stored hashes prove all 298 keys at slot 300") == true)
        #expect(replica.machine.disk.contents(of: table) == nil)
    }

    @Test(arguments: [false, true]) func tableWithUnverifiableRowsIsRefusedAndLeftUnchanged(isPageOutdated: Bool) throws {
        let replica = try RepairableReplica()
        let offset = try replica.page(of: table, kind: 13, with: "value49.")
        try replica.spoilTable(
            at: offset, with: isPageOutdated ? Array(replica.olderTable[offset...].prefix(4096)) : [0, 0, 0] + zeros(4093))
        let before = replica.machine.disk.contents(of: table)
        let error = #expect(throws: StorageError.self) { _ = try replica.open() }
        #expect(error?.description.contains("decree restore --salvage") == true)
        #expect(replica.machine.disk.contents(of: table) == before)
        #expect(replica.machine.disk.names(in: "/node/shard1/snapshots").isEmpty)
    }

    @Test func tableWithCorruptSessionsFailsToOpen() throws {
        let replica = try RepairableReplica()
        try replica.spoilTable(at: 6 * 4096, with: zeros(4096))
        #expect(throws: StorageError.self) { _ = try replica.open() }
    }

    @Test(arguments: [false, true]) func repairFailsOnFullDiskAndSucceedsOnceSpaceIsFree(ofLedger: Bool) throws {
        let replica = try RepairableReplica()
        if ofLedger { try replica.spoilDroppedRows() } else { try replica.spoilIndex() }
        try replica.machine.environment.fileSystem.preallocateFile("/node/RESERVE", byteCount: 100_000)
        replica.machine.disk.setCapacity(bytes: replica.machine.disk.usedBytes + 100_000)
        let error = #expect(throws: StorageError.self) { _ = try replica.open() }
        #expect(error?.kind == .full && error?.description.contains("needs 1 MiB more") == true)
        #expect(replica.machine.disk.byteCount(of: "/node/RESERVE") == 100_000)
        replica.machine.disk.setCapacity(bytes: 10 << 20)
        try replica.expectNothingLost()
    }

    @Test func replicaRepairsTableOnlyAfterNoPeerHasSnapshot() throws {
        let replica = try RepairableReplica(memberCount: 3)
        try replica.spoilIndex()
        let waiting = try replica.open()
        #expect(waiting.backgroundReplayLastSlot == .none)
        waiting.snapshots.noPeerHasSnapshot()
        #expect(replica.reports.seen.damages.count == 1)
        waiting.close()
        try replica.expectNothingLost()
    }

    @Test func replicaWithPeersPostponesRepairUntilDiskHasSpace() throws {
        let replica = try RepairableReplica(memberCount: 3)
        try replica.spoilIndex()
        try replica.open().close()
        replica.machine.disk.setCapacity(bytes: replica.machine.disk.usedBytes + 150_000)
        try replica.open().close()
        #expect(replica.reports.seen.notices.contains { $0.contains("more free space") })
        replica.machine.disk.setCapacity(bytes: 10 << 20)
        try replica.expectNothingLost()
    }

    @Test(arguments: [1, 3] as [UInt16]) func damagedTableIsNotRebuiltFromLogWithGap(memberCount: UInt16) throws {
        let replica = try RepairableReplica(memberCount: memberCount, isCompacted: false)
        try replica.spoilDroppedRows()
        try replica.spoilIndex()
        try replica.open().close()
        try replica.expectNothingLost()
    }

    @Test func replicaWithPeersDoesNotRetryFailedRepair() throws {
        let replica = try RepairableReplica(memberCount: 3)
        try replica.spoilTable(at: try replica.page(of: table, kind: 13, with: "value49."), with: zeros(4096))
        try replica.open().close()
        let waiting = try replica.open()
        waiting.snapshots.noPeerHasSnapshot()
        #expect(waiting.backgroundReplayLastSlot == .none && replica.reports.seen.damages.isEmpty)
        waiting.close()
    }

    /// The table's own hashes would wrongly prove it correct.
    @Test func aTableThatDiffersFromItsPeersIsNeverRepaired() throws {
        let replica = try RepairableReplica(memberCount: 3)
        var open = try replica.open()
        open.snapshots.findOrMakeSnapshot(atLeast: .none, mustBeNew: true)
        open.snapshots.recordVerificationResult(Slot(300), .contradictedByQuorum)
        #expect(replica.reports.seen.damages.count == 1)
        for _ in 1...2 {
            open.close()
            open = try replica.open()
            #expect(open.backgroundReplayLastSlot == .none)
        }
        open.close()
    }
}

@Suite struct LedgerRepairTests {
    private let ledger = RepairableReplica.ledger

    @Test(arguments: [1, 3] as [UInt16]) func scrubFindsDamageInCompactedRowsAndRestartRepairsIt(memberCount: UInt16) throws {
        let replica = try RepairableReplica(memberCount: memberCount)
        try replica.overwrite(ledger, at: try replica.page(of: ledger, kind: 13, with: "value180."))
        let running = try replica.open()
        for _ in 1...4 { replica.executor.runDelayed() }
        #expect(replica.reports.seen.damages.count == 1)
        running.close()
        try replica.expectNothingLost()
        #expect(replica.reports.seen.notices.first?.contains("made again from its live rows") == true)
        try replica.expectNothingLost()
        #expect(replica.reports.seen.notices.isEmpty)
    }

    /// The newest segment reuses the row IDs of the first, whose old rows remain past the end of the log.
    @Test(arguments: [1, 3] as [UInt16], [false, true]) func damagePastLogEndIsRepairedOnlyAfterCleanStopOrWithoutPeers(
        memberCount: UInt16, isKilled: Bool
    ) throws {
        let replica = try RepairableReplica(memberCount: memberCount)
        let running = try replica.open()
        let entries = (303...390).map { set($0, "later", RepairableReplica.value($0)) }
        running.ledger.commit(LedgerWrite(number: 1, entries: entries))
        let note = try #require(replica.machine.disk.contents(of: ledger + "-end"))
        running.close()
        if isKilled { try replica.overwrite(ledger + "-end", at: 0, with: note) }
        try replica.overwrite(ledger, at: try replica.page(of: ledger, kind: 13, with: "value90."))
        let reopened = try? replica.open()
        #expect(reopened?.ledgerState.entries.count == (memberCount == 1 || !isKilled ? 90 : nil))
        reopened?.close()
    }

    @Test func damagePastLogEndSeenBeforeAKillIsRepairedAtRestart() throws {
        let replica = try RepairableReplica(memberCount: 3)
        let running = try replica.open()
        running.ledger.commit(LedgerWrite(number: 1, entries: (303...390).map { set($0, "later", RepairableReplica.value($0)) }))
        try replica.overwrite(ledger, at: try replica.page(of: ledger, kind: 13, with: "value90."))
        for _ in 1...3000 where replica.reports.seen.damages.isEmpty { replica.executor.runDelayed() }
        try #require(replica.reports.seen.damages.count == 1)
        try replica.machine.kill()
        let reopened = try replica.open()
        #expect(reopened.ledgerState.entries.count == 90)
        reopened.close()
    }

    @Test func walFrameWithStaleRowsDoesNotRestoreOlderPromise() throws {
        let (replica, log) = (try RepairableReplica(memberCount: 3, isKilled: true), ledger + "-wal")
        // The last commit does not write the `acceptor` table, so the frame with the newest promise is not the last frame.
        let running = try replica.open()
        for number: UInt64 in 1...3 { running.ledger.commit(LedgerWrite(number: number, promise: ballot(number + 7))) }
        running.ledger.commit(LedgerWrite(number: 4, entries: [set(303, "later", "1")]))
        try replica.machine.kill()
        let file = try #require(replica.machine.disk.contents(of: log))
        let frames = Array(stride(from: 32, to: file.count, by: 4120))
        let acceptorPage = try #require(Dictionary(grouping: frames) { file[$0 + 3] }.values.max { $0.count < $1.count })
        let (former, newest) = (acceptorPage[acceptorPage.count - 2], acceptorPage[acceptorPage.count - 1])
        try replica.overwrite(log, at: newest + 3608, with: Array(file[former + 3608..<former + 4120]))
        #expect(throws: StorageError.self) { _ = try replica.open() }
    }

    @Test func swappedPagesAndLostMigrationsAreRepaired() throws {
        let replica = try RepairableReplica()
        let file = try #require(replica.machine.disk.contents(of: ledger))
        let offsets = try ["value90.", "value180."].map { try replica.page(of: ledger, kind: 13, with: $0) }
        for (from, to) in zip(offsets, offsets.reversed()) { try replica.overwrite(ledger, at: to, with: Array(file[from..<from + 4096])) }
        try replica.overwrite(ledger, at: try replica.page(of: ledger, kind: 13, with: "V0001_") + 3584)
        try replica.expectNothingLost()
    }

    @Test func ledgerMarkedDamagedIsNotRepairedWithoutItsWAL() throws {
        let replica = try RepairableReplica(isKilled: true)
        try replica.machine.environment.fileSystem.delete(ledger + "-wal")
        try replica.overwrite(ledger + "-shm", at: 0, with: zeros(16) + [9] + zeros(83))
        try replica.mark("/node/shard1/DAMAGED")
        #expect(#expect(throws: StorageError.self) { _ = try replica.open() }?.description.contains("-wal is missing") == true)
    }

    @Test func repairKeepsTheLedgerFilesInode() throws {
        let replica = try RepairableReplica()
        let before = replica.machine.environment.fileSystem.fileIdentity(of: ledger)
        try replica.spoilDroppedRows()
        try replica.expectNothingLost()
        #expect(replica.machine.environment.fileSystem.fileIdentity(of: ledger) == before)
    }

    @Test func repairOfAnyLedgerPageKeepsPromiseAndOpenEntries() throws {
        let pageCount = try RepairableReplica().machine.disk.byteCount(of: ledger) / 4096
        var repairedCount = 0
        for page in 0..<pageCount {
            let replica = try RepairableReplica()
            try replica.overwrite(ledger, at: page * 4096)
            try replica.mark("/node/shard1/DAMAGED")
            guard let repaired = try? replica.open() else { continue }
            replica.expectPromiseAndOpenEntries(in: repaired, "page \(page + 1)")
            repaired.close()
            repairedCount += 1
        }
        // Beyond repair are the ten tables of the header, the log's root page, and the pages of the two open entries.
        #expect(repairedCount == pageCount - 13)
    }

    @Test func aBadBitInTheWALLosesNoSyncedCommit() throws {
        let log = ledger + "-wal"
        let length = try RepairableReplica(isKilled: true).machine.disk.byteCount(of: log)
        var repairedCount = 0
        // The last commit is left out, since its damage looks like a torn write. The first bytes of a frame are its page's number.
        let frames: [Int] = Array(stride(from: 32, to: length - 4120, by: 4120))
        for offset: Int in frames.flatMap({ frame in [3, 9, 17, 28, 4100].map { frame + $0 } }) {
            let replica = try RepairableReplica(isKilled: true)
            #expect(replica.machine.disk.flip(bit: 0, ofByte: offset, in: log))
            guard let repaired = try? replica.open() else { continue }
            replica.expectPromiseAndOpenEntries(in: repaired, "byte \(offset)")
            repaired.close()
            repairedCount += 1
        }
        #expect(repairedCount > length / 4120)
    }

    /// The page that the frame belonged to has an older version, whose rows all have valid checksums.
    @Test(arguments: [[0, 0, 3], [0, 0, 0, 0x65], [9, 9, 9, 9, 9, 9, 9, 9], [0, 0, 0, 0]] as [[UInt8]])
    func walFrameWithWrongPageNumberLosesNoSyncedCommit(start: [UInt8]) throws {
        let log = ledger + "-wal"
        let length = try RepairableReplica(isKilled: true).machine.disk.byteCount(of: log)
        for offset in stride(from: 32, to: length - 4120, by: 4120) {
            let replica = try RepairableReplica(memberCount: 3, isKilled: true)
            try replica.overwrite(log, at: offset, with: start)
            guard let repaired = try? replica.open() else { continue }
            replica.expectPromiseAndOpenEntries(in: repaired, "byte \(offset)")
            repaired.close()
        }
    }
}

@Suite struct RepairCrashTests {
    /// On the tight disk, the space suffices for only one repair at a time.
    @Test(arguments: [false, true], ReplicaCrashTests.End.allCases)
    func repairSurvivesCrashAtEveryWriteAndSync(ofLedger: Bool, end: ReplicaCrashTests.End) throws {
        var number = 0
        while true {
            number += 1
            let replica = try RepairableReplica()
            if ofLedger { try replica.spoilDroppedRows() } else { try replica.spoilIndex() }
            let (disk, stop) = (replica.machine.disk, Nth(number))
            disk.setCapacity(bytes: disk.usedBytes + disk.byteCount(of: RepairableReplica.table) * 3 / 2 + 100_000)
            disk.watch { operation in
                guard operation.action.changesDisk, stop.isReached() else { return nil }
                if end == .powerLoss { return .powerLoss }
                disk.kill()
                return nil
            }
            try? replica.open().close()
            disk.watch(nil)
            guard stop.wasReached else { break }
            if end == .powerLoss { try replica.machine.crash(seed: UInt64(number)) } else { try replica.machine.boot() }
            try replica.expectNothingLost("operation \(number)")
            try replica.machine.crash(seed: UInt64(number))
            try replica.expectNothingLost("operation \(number), after another power loss")
        }
        #expect(number > 30)
    }
}

private func zeros(_ count: Int) -> [UInt8] { Array(repeating: 0, count: count) }
