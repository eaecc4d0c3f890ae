import DecreeCommands
import DecreeFaultVFS
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Testing

@Suite("Snapshots never take the room of clients' writes")
struct SnapshotRoomTests {
    private static let reserve: Int = 400_000
    private let machine: Machine
    private let executor = InlineExecutor()
    /// While this executor is held, a snapshot copy waits for its last batch.
    private let tableExecutor = InlineExecutor()
    private let reports = Recorder()
    private let registry = SnapshotRegistry()

    init() throws { machine = try Machine(seed: 1) }

    private func open(_ shard: String = "a", freeInodes: UInt64? = nil) throws -> OpenReplica {
        var limits = StorageLimits()
        limits.diskReserveBytes = UInt64(Self.reserve)
        limits.slotsPerCompactionStep = 1...1000
        var files = SimulatedFiles(process: machine.vfs.process)
        files.freeInodeCount = freeInodes
        var environment = StorageEnvironment(vfs: machine.vfs.name, fileSystem: files, limits: limits)
        environment.snapshotRegistry = registry
        let owner = ReplicaOwner(cluster: "demo", nodeName: "dc1", node: NodeID(rawValue: 1), shardName: shard, shard: ShardID(rawValue: 7))
        return try ReplicaDirectory(nodeDirectory: "/node", owner: owner).open(
            ledgerExecutor: executor, tableExecutor: tableExecutor, writerExecutor: executor, snapshotExecutor: executor,
            handlers: reports.handlers, environment: environment, random: { 0xABC })
    }

    /// A member whose table has about 450 KB at slot 4.
    private func filled(_ shard: String = "a", freeInodes: UInt64? = nil) throws -> OpenReplica {
        let replica = try open(shard, freeInodes: freeInodes)
        let member = Configuration.Member(node: NodeID(rawValue: 1), incarnation: Incarnation(rawValue: 0xABC))
        replica.ledger.commit(LedgerWrite(number: 1, membership: Membership(stage: .bootstrapped, genesis: [member])))
        for slot: UInt64 in 1...4 { write(slot, byteCount: 120_000, to: replica) }
        runTimers(3)
        return replica
    }

    private func write(_ slot: UInt64, byteCount: Int = 1, to replica: OpenReplica) {
        let set = SetString(key: [UInt8(slot)], value: [UInt8](repeating: 7, count: byteCount))
        let command = SessionCommand(
            session: SessionID(node: 1, random: 42), sequence: slot, answeredBelow: slot,
            mutation: slot == 1 ? .openSession(timeToLive: 1_000_000) : .write(set))
        let entry = Entry(
            ballot: Ballot(round: 1, node: NodeID(rawValue: 1)), stamp: Stamp(rawValue: slot), content: .command(command.bytes))
        let entries = [SlottedEntry(slot: Slot(slot), entry: entry)]
        replica.ledger.commit(LedgerWrite(number: slot + 1, entries: entries, chosenUpTo: Slot(slot)))
        replica.table.apply(entries)
    }

    private func runTimers(_ count: Int = 1) {
        for _ in 0..<count {
            tableExecutor.runDelayed()
            executor.runDelayed()
        }
    }

    private func setFree(_ bytes: Int) { machine.disk.setCapacity(bytes: machine.disk.usedBytes + bytes) }

    private func files(_ shard: String = "a") -> [String] {
        machine.disk.names(in: "/node/\(shard)/snapshots").filter { $0.hasSuffix(".sqlite") || $0.hasSuffix(".part") }
    }

    @Test(arguments: [true, false]) func damagedTableIsKeptUntilPeerSnapshotNeedsItsSpace(hasFreeSpace: Bool) throws {
        let first = try filled()
        first.ledger.compact(upTo: Slot(3), durableUpTo: Slot(4))
        runTimers(3)
        first.ledger.close()
        first.table.close()
        first.snapshots.close()
        try #require(machine.disk.flip(bit: 1, ofByte: 0, in: "/node/a/table-000001.sqlite"))
        let second = try open()
        setFree(hasFreeSpace ? 5_000_000 : 1_000_000)
        second.snapshots.store(SnapshotChunk(slot: 9, byteCount: 450_000, hash: 1, offset: 0, bytes: [UInt8](repeating: 1, count: 4096)))
        #expect(machine.disk.names(in: "/node/a").contains("table-000001.sqlite") == hasFreeSpace)
        #expect(files() == ["incoming-9.part"])
    }

    @discardableResult private func make(_ replica: OpenReplica) -> SnapshotDescriptor? {
        replica.snapshots.findOrMakeSnapshot(atLeast: .none, mustBeNew: true)
        guard let offer = reports.seen.offers.last ?? nil else { return nil }
        replica.snapshots.recordVerificationResult(offer.slot, .confirmedByQuorum)
        return offer
    }

    private func readEnd(of offer: SnapshotDescriptor?, _ replica: OpenReplica) throws {
        let offer = try #require(offer)
        replica.snapshots.read(SnapshotChunkRequest(requestID: 1, snapshotSlot: offer.slot, offset: offer.byteCount - 1))
    }

    private func chunk(at offset: UInt64, of byteCount: UInt64 = 1_000_000) -> SnapshotChunk {
        SnapshotChunk(slot: 9, byteCount: byteCount, hash: 1, offset: offset, bytes: [UInt8](repeating: 1, count: 200_000))
    }

    @Test func snapshotRefusalReportsExactlyTheMissingBytes() throws {
        let replica = try filled()
        defer { replica.close() }
        setFree(2 * Self.reserve)
        #expect(make(replica) == nil)
        #expect(files() == [])
        let lacking = Int(try #require(reports.seen.shortages.last).missingBytes)
        setFree(2 * Self.reserve + lacking - 1)
        #expect(make(replica) == nil)
        setFree(2 * Self.reserve + lacking)
        #expect(make(replica) != nil)
    }

    @Test func snapshotIsRefusedWithoutEnoughFreeInodes() throws {
        let replica = try filled(freeInodes: 1)
        defer { replica.close() }
        #expect(make(replica) == nil)
        #expect(reports.seen.shortages.map(\.description) == ["room for 15 more files (inodes)"])
        #expect(reports.seen.failures == [])
    }

    @Test func otherShardsSnapshotIsEvictedOnlyAfterItIsSent() throws {
        let (first, second) = (try filled("a"), try filled("b"))
        defer { for replica in [first, second] { replica.close() } }
        setFree(2 * Self.reserve + 700_000)
        let offer = make(first)
        first.snapshots.read(SnapshotChunkRequest(requestID: 1, snapshotSlot: Slot(4), offset: 0))
        #expect(make(second) == nil)
        try readEnd(of: offer, first)
        #expect(make(second) != nil)
        #expect(files("a") == [])
    }

    @Test(arguments: [false, true]) func unreadSnapshotIsEvictedForNewOne(isOfSameShard: Bool) throws {
        let (first, second) = (try filled("a"), try filled("b"))
        defer { for replica in [first, second] { replica.close() } }
        setFree(2 * Self.reserve + 700_000)
        try #require(make(first) != nil)
        #expect(make(isOfSameShard ? first : second) != nil)
    }

    @Test func snapshotIsNotEvictedIfThatFreesTooLittleSpace() throws {
        let replica = try filled()
        defer { replica.close() }
        try readEnd(of: make(replica), replica)
        setFree(2 * Self.reserve - 100_000)
        #expect(make(replica) == nil)
        #expect(files() == ["4.sqlite"])
    }

    @Test func concurrentSnapshotCopiesDoNotReserveSameSpace() throws {
        let (first, second) = (try filled("a"), try filled("b"))
        defer { for replica in [first, second] { replica.close() } }
        setFree(2 * Self.reserve + 700_000)
        try tableExecutor.hold {
            make(first)
            make(second)
        }
        #expect(reports.seen.offers.map { $0?.slot } == [nil, Slot(4)])
    }

    @Test func snapshotCopyEndingDuringCloseReleasesItsReservation() throws {
        let (first, second) = (try filled("a"), try filled("b"))
        defer { second.close() }
        try tableExecutor.hold {
            make(first)
            first.close()
        }
        try #require(machine.disk.byteCount(of: "/node/a/snapshots/making.sqlite") > 360_000, "the copy has taken its last step")
        try #require(reports.seen.offers.isEmpty, "the snapshot store had closed by then")
        setFree(2 * Self.reserve + 700_000)
        #expect(make(second) != nil)
    }

    @Test func snapshotCopyIsAbandonedWhenFreeSpaceShrinks() throws {
        let replica = try filled()
        defer { replica.close() }
        try tableExecutor.hold {
            write(5, to: replica)
            make(replica)
            setFree(2 * Self.reserve)
        }
        #expect(reports.seen.offers == [nil])
        #expect(reports.seen.shortages.count == 1)
        #expect(files() == [])
    }

    @Test(arguments: [false, true]) func cachedSnapshotIsDeletedToFreeSpaceBeforeWritesAreRefused(isRestarted: Bool) throws {
        var replica = try filled()
        defer { replica.close() }
        let offer = make(replica)
        if isRestarted {
            replica.close()
            replica = try open()
        }
        setFree(Self.reserve - 1)
        runTimers()
        #expect(files() == [])
        #expect(reports.seen.room == [])
        try readEnd(of: offer, replica)
        #expect(reports.seen.failures == [])
    }

    @Test(arguments: [false, true]) func unusedSnapshotIsKeptUntilLogIsCompactedPastIt(isCompacted: Bool) throws {
        let replica = try filled()
        defer { replica.close() }
        make(replica)
        write(5, to: replica)
        runTimers(3)
        replica.ledger.compact(upTo: Slot(isCompacted ? 5 : 4), durableUpTo: Slot(5))
        runTimers(20)
        #expect(files() == ["4.sqlite"])
        runTimers(10)
        #expect(files().isEmpty == isCompacted)
    }

    @Test func snapshotIsKeptOnFullDiskWhileTableIsMissing() throws {
        var replica = try filled()
        defer { replica.close() }
        make(replica)
        write(5, to: replica)
        runTimers(3)
        replica.ledger.compact(upTo: Slot(5), durableUpTo: Slot(5))
        runTimers(10)
        replica.close()
        try machine.vfs.process.delete("/node/a/table-000001.sqlite")
        replica = try open()
        try #require(replica.backgroundReplayLastSlot == .none)
        setFree(0)
        runTimers(40)
        #expect(files() == ["4.sqlite"])
    }

    @Test func aTransferWaitsUntilTheWholeSnapshotFits() throws {
        let replica = try filled()
        defer { replica.close() }
        setFree(2 * Self.reserve + 900_000)
        replica.snapshots.store(chunk(at: 0))
        #expect(reports.seen.shortages == [DiskShortage(missingBytes: 100_000)])
        #expect(files() == [])
        setFree(2 * Self.reserve + 1_000_000)
        runTimers()
        #expect(files() == ["incoming-9.part"])
    }

    @Test func oversizedIncomingSnapshotDoesNotBlockASmallerOne() throws {
        let replica = try filled()
        defer { replica.close() }
        replica.snapshots.store(chunk(at: 0, of: .max))
        replica.snapshots.store(SnapshotChunk(slot: 10, byteCount: 2, hash: 2, offset: 0, bytes: [1]))
        #expect(files() == ["incoming-10.part"])
    }

    @Test func aTransferIsAbandonedWhenASyncFindsTheDiskFull() throws {
        let replica = try filled()
        defer { replica.close() }
        replica.snapshots.store(chunk(at: 0, of: 400_000))
        machine.disk.watch { $0.path.hasSuffix(".part") ? .fullAtSync : nil }
        replica.snapshots.store(chunk(at: 200_000, of: 400_000))
        machine.disk.watch(nil)
        runTimers()
        #expect(reports.seen.storedUpTo == [200_000])
        #expect(reports.seen.refusals == ["the disk is full"])
        #expect(files() == [])
    }

    @Test(arguments: [false, true]) func snapshotTransferIsAbandonedWhenFreeSpaceShrinks(isSenderSilent: Bool) throws {
        let replica = try filled()
        defer { replica.close() }
        replica.snapshots.store(chunk(at: 0))
        setFree(Self.reserve - 1)
        if !isSenderSilent { replica.snapshots.store(chunk(at: 200_000)) }
        runTimers()
        #expect(files() == [])
        #expect(reports.seen.refusals == ["the disk needs 2 MiB more room"])
        #expect(reports.seen.room == [])
    }
}
