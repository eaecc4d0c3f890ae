import DecreeCommands
import DecreeFaultVFS
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeSQLite
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Testing

/// A disk that fills up under a ledger. The process must not end, nothing may be lost, and writes must continue once there is space.
@Suite struct RoomTests {
    private static let reserveBytes = 100_000
    private let machine: Machine
    private let executor = InlineExecutor()
    private let reports = Recorder()

    init() throws { machine = try Machine(seed: 1) }

    private func open(on files: SimulatedFiles? = nil, _ change: (inout StorageLimits) -> Void = { _ in }) throws(StorageError)
        -> OpenReplica
    {
        var limits = StorageLimits()
        limits.diskReserveBytes = UInt64(Self.reserveBytes)
        limits.slotsPerCompactionStep = 1...1000
        change(&limits)
        let owner = ReplicaOwner(
            cluster: "demo", nodeName: "dc1", node: NodeID(rawValue: 1), shardName: "shard1", shard: ShardID(rawValue: 7))
        return try ReplicaDirectory(nodeDirectory: "/node", owner: owner).open(
            ledgerExecutor: executor, tableExecutor: executor, writerExecutor: executor, snapshotExecutor: executor,
            handlers: reports.handlers,
            environment: StorageEnvironment(
                vfs: machine.vfs.name, fileSystem: files ?? SimulatedFiles(process: machine.vfs.process), limits: limits),
            random: { 0xABC })
    }

    private func setFree(_ bytes: Int) { machine.disk.setCapacity(bytes: machine.disk.usedBytes + bytes) }

    private func entry(_ slot: UInt64, bytes: Int = 10_000) -> SlottedEntry {
        let value = [UInt8](repeating: 7, count: bytes)
        let mutation =
            slot == 1
            ? Mutation.openSession(timeToLive: 1_000_000)
            : .write(SetString(key: [UInt8(slot)], value: value))
        let command = SessionCommand(session: SessionID(node: 1, random: 42), sequence: slot, answeredBelow: slot, mutation: mutation)
        return SlottedEntry(
            slot: Slot(slot),
            entry: Entry(
                ballot: Ballot(round: 1, node: NodeID(rawValue: 1)), stamp: Stamp(rawValue: slot), content: .command(command.bytes)))
    }

    private func apply(through last: UInt64, bytes: Int, _ replica: OpenReplica) {
        let entries = (1...last).map { entry($0, bytes: bytes) }
        replica.ledger.commit(LedgerWrite(number: 1, entries: entries, chosenUpTo: Slot(last)))
        replica.table.apply(entries)
    }

    private var ledgerBytes: Int { machine.disk.byteCount(of: "/node/shard1/ledger.sqlite") }

    private var reserve: Int { machine.disk.byteCount(of: "/node/RESERVE") }

    @Test func reserveIsCreatedOnlyWithEnoughFreeSpace() throws {
        let replica = try open()
        setFree(200_000)
        executor.runDelayed()
        #expect(reserve == 0, "it would leave too little")
        setFree(220_000)
        executor.runDelayed()
        #expect(reserve == Self.reserveBytes)
        #expect(reports.seen.room == [])
        replica.close()
    }

    @Test func diskCountsAsFullBelowReserveSizeWithHysteresis() throws {
        let replica = try open()
        setFree(300_000)
        executor.runDelayed()
        for (free, room) in [
            (100_000, [Bool]()), (99_000, [false]), (105_000, [false]), (110_000, [false, true]), (99_000, [false, true, false]),
        ] {
            setFree(free)
            executor.runDelayed()
            #expect(reports.seen.room == room, "\(free) bytes free")
        }
        replica.close()
    }

    @Test(arguments: [false, true]) func writeOnFullDiskUsesReserve(hasQuota: Bool) throws {
        machine.vfs.hasQuota = hasQuota
        let replica = try open()
        setFree(300_000)
        executor.runDelayed()
        setFree(1000)
        replica.ledger.commit(LedgerWrite(number: 1, entries: (1...5).map { entry($0) }, chosenUpTo: Slot(5)))
        #expect(reports.seen.receipts == [1])
        #expect(reserve == 0)
        #expect(reports.seen.room == [false])
        executor.runDelayed()
        #expect(reserve == 0 && reports.seen.room == [false], "there is not room for it yet")
        setFree(215_000)
        executor.runDelayed()
        #expect(reserve == Self.reserveBytes && reports.seen.room == [false, true])
        replica.close()
    }

    @Test(arguments: [false, true]) func writeOnFullDiskWaitsForSpaceAndLosesNothing(hasQuota: Bool) throws {
        machine.vfs.hasQuota = hasQuota
        let replica = try open()
        replica.ledger.commit(LedgerWrite(number: 1, entries: [entry(1)], chosenUpTo: Slot(1)))
        setFree(20_000)
        replica.ledger.commit(LedgerWrite(number: 2, entries: (2...9).map { entry($0) }))
        replica.ledger.read(LedgerReadRequest(requestID: 1, from: Slot(1), through: Slot(9), byteLimit: .max))
        for _ in 1...3 { executor.runDelayed() }
        #expect(reports.seen.receipts == [1])
        #expect(reports.seen.stalls.map(\.cause) == [.diskFull, .diskFull, .diskFull], "after 250, 500 and 1,000 milliseconds")
        #expect(reports.seen.failures.isEmpty)
        setFree(500_000)
        executor.runDelayed()
        #expect(reports.seen.receipts == [1, 2])
        #expect(reports.seen.entries.map(\.count) == [9], "answered in its order")
        replica.close()
        #expect(try open().ledgerState.entries.count == 8)
    }

    /// A compaction helps immediately, because later writes reuse the freed pages.
    @Test func compactionContinuesOnFullDisk() throws {
        let replica = try open()
        setFree(1_000_000)
        executor.runDelayed()
        replica.ledger.commit(LedgerWrite(number: 1, entries: (1...20).map { entry($0) }, chosenUpTo: Slot(20)))
        replica.ledger.compact(upTo: Slot(19), durableUpTo: Slot(20))
        setFree(0)
        replica.ledger.commit(LedgerWrite(number: 2, entries: [entry(21)]))
        #expect(reports.seen.room == [false])
        replica.ledger.read(LedgerReadRequest(requestID: 1, from: Slot(1), through: Slot(9), byteLimit: .max))
        #expect(reports.seen.receipts == [1, 2])
        #expect(reports.seen.entries == [[]], "the rows went with the write, in the room that the reserve gave")
        replica.close()
    }

    /// The log may lose only rows that the table holds durably. So a lack of space must trigger a checkpoint of the table, which would
    /// otherwise be due much later.
    @Test func lowDiskSpaceForcesTableCheckpointAndKeepsReserve() throws {
        let replica = try open()
        setFree(1_000_000)
        executor.runDelayed()
        apply(through: 10, bytes: 1000, replica)
        #expect(reports.seen.durableUpTo.last ?? Slot.none == .none)
        setFree(99_000)
        executor.runDelayed()
        #expect(reports.seen.room == [false])
        #expect(reports.seen.durableUpTo.last ?? Slot.none == Slot(10))
        #expect(reserve == Self.reserveBytes)
        replica.close()
    }

    @Test(arguments: [false, true]) func checkpointOnFullDiskUsesReserve(hasQuota: Bool) throws {
        machine.vfs.hasQuota = hasQuota
        let replica = try open()
        setFree(1_000_000)
        executor.runDelayed()
        apply(through: 5, bytes: 10_000, replica)
        executor.runDelayed()
        setFree(10_000)
        executor.runDelayed()
        #expect(reports.seen.durableUpTo.last ?? Slot.none == Slot(5))
        #expect(reserve == 0)
        #expect(reports.seen.stalls == [])
        replica.close()
    }

    @Test(arguments: [false, true]) func snapshotOnFullDiskIsAbandoned(hasQuota: Bool) throws {
        machine.vfs.hasQuota = hasQuota
        var replica = try open()
        apply(through: 5, bytes: 10_000, replica)
        replica.close()
        replica = try open()
        setFree(30_000)
        replica.snapshots.findOrMakeSnapshot(atLeast: Slot(1), mustBeNew: true)
        #expect(reports.seen.offers == [nil])
        #expect(reports.seen.shortages.count == 1)
        #expect(reports.seen.failures.isEmpty)
        replica.close()
    }

    /// After a checkpoint has failed for lack of space, only the continued lack of space triggers another one.
    @Test func checkpointOnFullDiskIsRetriedUntilItFits() throws {
        let replica = try open { $0.diskReserveBytes = 200_000 }
        apply(through: 5, bytes: 10_000, replica)
        // Too little to create a reserve, which the checkpoint could otherwise use.
        setFree(410_000)
        executor.runDelayed()
        setFree(0)
        for _ in 1...20 { executor.runDelayed() }
        #expect(reports.seen.room == [false])
        #expect(reports.seen.durableUpTo.last ?? Slot.none == .none)
        // Not enough to report that there is space again. But enough for all missing pages, including the first ones of a new table.
        setFree(180_000)
        for _ in 1...4 { executor.runDelayed() }
        #expect(reports.seen.room == [false])
        #expect(reports.seen.durableUpTo.last ?? Slot.none == Slot(5))
        replica.close()
    }

    @Test func idleLedgerReleasesFreePagesWhenSpaceIsLow() throws {
        let replica = try open { $0.ledgerFramesPerCheckpoint = 4 }
        setFree(1_000_000)
        executor.runDelayed()
        replica.ledger.commit(LedgerWrite(number: 1, entries: (1...20).map { entry($0) }, chosenUpTo: Slot(20)))
        replica.ledger.compact(upTo: Slot(20), durableUpTo: Slot(20))
        for _ in 1...8 { executor.runDelayed() }
        let before = ledgerBytes
        #expect(before > 200_000, "what is free is used again")
        setFree(90_000)
        for _ in 1...20 { executor.runDelayed() }
        #expect(ledgerBytes < before - 150_000)
        replica.close()
    }

    @Test func writesResumeWithoutSpaceForANewReserve() throws {
        let replica = try open()
        setFree(300_000)
        executor.runDelayed()
        setFree(1000)
        replica.ledger.commit(LedgerWrite(number: 1, entries: (1...5).map { entry($0) }, chosenUpTo: Slot(5)))
        setFree(180_000)
        executor.runDelayed()
        #expect(reserve == 0 && reports.seen.room == [false, true])
        replica.close()
    }

    /// The file system reports ample space.
    @Test func aUsedUpQuotaStillCountsAsFullAfterARestart() throws {
        let first = try open()
        setFree(300_000)
        executor.runDelayed()
        setFree(0)
        first.ledger.commit(LedgerWrite(number: 1, entries: [entry(1)], chosenUpTo: Slot(1)))
        try machine.kill()
        first.close()
        // The former process's timer must not report for the new one.
        executor.runDelayed()
        let formerCount = reports.seen.room.count
        // The commit has left less free space than the reserve held.
        setFree(Self.reserveBytes - 10_000)
        var files = SimulatedFiles(process: machine.vfs.process)
        files.hidesCapacity = true
        let second = try open(on: files)
        executor.runDelayed()
        #expect(reserve == 0)
        #expect(reports.seen.room[formerCount...] == [false])
        second.close()
    }

    @Test func aNodeOpensOnAFullDisk() throws {
        let first = try open()
        setFree(300_000)
        executor.runDelayed()
        first.ledger.commit(LedgerWrite(number: 1, entries: [entry(1)], chosenUpTo: Slot(1)))
        machine.disk.kill()
        try machine.boot()
        setFree(0)
        let second = try open()
        #expect(reserve == 0)
        #expect(second.ledgerState.chosenUpTo == Slot(1))
        setFree(50_000)
        executor.runDelayed()
        #expect(reports.seen.room == [false])
        second.close()
    }
}
