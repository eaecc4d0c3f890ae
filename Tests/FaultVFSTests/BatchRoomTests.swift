import DecreeCommandFixtures
import DecreeCommands
import DecreeFaultVFS
import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Testing

@Suite struct BatchRoomTests {
    private let machine: Machine
    private let executor = InlineExecutor()
    private let reports = Recorder()
    private let budget = WriteMemoryBudget(memoryLimit: nil)
    private let tablePath = "/node/shard1/table-000001.sqlite"

    init() throws { machine = try Machine(seed: 0) }

    private func open(reserve: UInt64 = 2 << 20, replicaCount: Int = 1, shard: String = "shard1") throws -> OpenReplica {
        var limits = StorageLimits()
        limits.setDiskReserve(reserve)
        var environment = StorageEnvironment(vfs: machine.vfs.name, fileSystem: machine.environment.fileSystem, limits: limits)
        environment.writeMemoryBudget = budget
        budget.divide(amongReplicas: replicaCount)
        return try ReplicaDirectory(nodeDirectory: "/node", owner: Replicas.owner(shard: shard)).open(
            ledgerExecutor: executor, tableExecutor: executor, writerExecutor: executor, snapshotExecutor: executor,
            handlers: reports.handlers, environment: environment, random: { 0xABC })
    }

    /// Applies `deletes` when only the reserve of 2 MiB is free. A single transaction for all of them would need more.
    private func run(fill: [String], deletes: [String], stepCount: Int = 0) throws {
        let entries = [opening] + zip(UInt64(2)..., fill + deletes).map { entry($0, .request($1), answeredBelow: $0) }
        let filling = Array(entries.dropLast(deletes.count))
        let first = try open()
        first.ledger.commit(LedgerWrite(number: 1, entries: filling, chosenUpTo: Slot(UInt64(filling.count))))
        first.table.apply(filling)
        first.close()

        machine.disk.setCapacity(bytes: machine.disk.usedBytes + 2 << 20)
        let replica = try open()
        replica.ledger.commit(LedgerWrite(number: 1, entries: entries.suffix(deletes.count), chosenUpTo: Slot(UInt64(entries.count))))
        for entry in entries.suffix(deletes.count) { replica.table.apply([entry]) }
        for _ in 0..<stepCount { executor.runDelayed() }
        replica.close()
    }

    private func rowCount(of name: String) throws -> Int64? {
        let table = try Connection(path: tablePath, access: .readOnly, busyTimeout: 0, vfs: machine.vfs.name)
        return try table.integer("SELECT count(*) FROM \(name)")
    }

    /// Builds commands that begin with `start`, and together take `count` numeric names that are `distance` apart.
    private func commands(_ start: String, count: Int = 600, namesOfEach: Int, distance: Int) -> [String] {
        stride(from: 0, to: count, by: namesOfEach).map { first in
            start + (first..<first + namesOfEach).map { " \(10_000 + distance * $0)" }.joined()
        }
    }

    @Test(arguments: [1, 20]) func scatteredKeyDeletesFitInDiskReserve(keysOfCommand: Int) throws {
        let fill = (10_000..<11_800).map { "SET \($0) " + String(repeating: "x", count: 1200) }
        try run(fill: fill, deletes: commands("DEL", namesOfEach: keysOfCommand, distance: 3))
        #expect(try rowCount(of: "key_values") == 1200)
    }

    @Test func scatteredElementDeletesFitIntoReserve() throws {
        let fill = (10_000..<19_000).map { "HSET hash \($0) " + String(repeating: "x", count: 700) }
        try run(fill: fill, deletes: commands("HDEL hash", count: 1500, namesOfEach: 20, distance: 6))
        #expect(try rowCount(of: "element_rows") == 7500)
    }

    @Test func deletingCollectionsFitsIntoReserve() throws {
        let fields = (0..<6).map { " \($0) " + String(repeating: "x", count: 700) }.joined()
        let fill = (10_000...10_600).map { "HSET \($0)" + fields }
        try run(fill: fill, deletes: commands("DEL", namesOfEach: 600, distance: 1), stepCount: 100)
        #expect(try rowCount(of: "key_values") == 1)
        #expect(try rowCount(of: "element_rows") == 6)
    }

    /// The stream's own element count is only 1.
    @Test func deletingStreamWithPendingEntriesFitsIntoReserve() throws {
        let consumer = String(repeating: "x", count: 700)
        let reads = Array(repeating: "XREADGROUP GROUP group \(consumer) COUNT 100 STREAMS stream >", count: 30)
        let fill = ["XGROUP CREATE stream group 0 MKSTREAM"] + (1...3000).map { "XADD stream \($0) field value" } + reads
        try run(fill: fill + (1..<3000).map { "XDEL stream \($0)" }, deletes: ["DEL stream"], stepCount: 100)
        #expect(try rowCount(of: "element_rows") == 0)
    }

    /// If they were counted like adjacent rows, 512 of them would be deleted in one step.
    @Test func longValuesAreDeletedInSmallerSteps() throws {
        let fill = (0..<900).map { "HSET hash \($0) " + String(repeating: "x", count: 3000) }
        try run(fill: fill, deletes: ["DEL hash"], stepCount: 4)
        #expect((600..<900).contains(try rowCount(of: "long_values") ?? 0))
    }

    @Test func deletedCollectionIsReclaimedOnFullDiskUsingReserve() throws {
        let fill = (0..<1100).map { "HSET hash \($0) " + String(repeating: "x", count: 700) }
        try run(fill: fill, deletes: ["DEL hash"])
        machine.disk.setCapacity(bytes: machine.disk.usedBytes + 3 << 20)
        try machine.environment.fileSystem.preallocateFile("/node/RESERVE", byteCount: 2 << 20)
        let replica = try open()
        machine.disk.setCapacity(bytes: machine.disk.usedBytes)
        for _ in 0..<100 { executor.runDelayed() }
        replica.close()
        #expect(try rowCount(of: "element_rows") == 0)
    }

    /// Opens a replica whose table has 8 MB of deleted data to reclaim, and about as much live data.
    private func openBeforeShrinking(isOfElements: Bool) throws -> OpenReplica {
        let value = " " + String(repeating: "x", count: 3000)
        let gone = (0..<2000).map { (isOfElements ? "HSET hash \($0)" : "SET \($0)") + value }
        let fill = gone + (0..<1800).map { "SET stays\($0)" + value }
        let delete = isOfElements ? "DEL hash" : "DEL" + (0..<2000).map { " \($0)" }.joined()
        let entries = [opening] + zip(UInt64(2)..., fill + [delete]).map { entry($0, .request($1), answeredBelow: $0) }
        for part in [Array(entries.dropLast()), entries.suffix(1)] {
            let replica = try open()
            replica.ledger.commit(LedgerWrite(number: 1, entries: part, chosenUpTo: part[part.count - 1].slot))
            replica.table.apply(part)
            replica.close()
        }
        return try open()
    }

    /// While a reader is open, shrinking only lengthens the write-ahead log. It would take the space that other shards need for their
    /// deletes.
    @Test(arguments: [true, false]) func shrinkingDoesNotUseReserveWhileReaderIsOpen(isOfElements: Bool) throws {
        try machine.environment.fileSystem.preallocateFile("/node/RESERVE", byteCount: 2 << 20)
        let replica = try openBeforeShrinking(isOfElements: isOfElements)
        defer { replica.close() }
        let reader = try Connection(path: tablePath, access: .readOnly, busyTimeout: 0, vfs: machine.vfs.name)
        try reader.execute("BEGIN; SELECT count(*) FROM key_values")
        machine.disk.setCapacity(bytes: machine.disk.usedBytes + 3 << 20)
        for _ in 0..<100 { executor.runDelayed() }
        #expect(machine.environment.fileSystem.fileIdentity(of: "/node/RESERVE") != nil)
        #expect(machine.environment.fileSystem.freeBytes(in: "/node") ?? 0 > 1 << 20)
        try reader.execute("COMMIT")
        for _ in 0..<100 { executor.runDelayed() }
        #expect(try rowCount(of: "element_rows") == 0)
    }

    /// Shrinking steps have no slot, so the table counts as durable throughout.
    @Test func walIsTruncatedAfterReaderEndsWithoutFurtherWrites() throws {
        let replica = try openBeforeShrinking(isOfElements: false)
        defer { replica.close() }
        let reader = try Connection(path: tablePath, access: .readOnly, busyTimeout: 0, vfs: machine.vfs.name)
        try reader.execute("BEGIN; SELECT count(*) FROM key_values")
        for _ in 0..<100 { executor.runDelayed() }
        try #require(machine.environment.fileSystem.byteCount(of: tablePath + "-wal") ?? 0 > 4 << 20)
        try reader.execute("COMMIT")
        for _ in 0..<2 { executor.runDelayed() }
        #expect(try machine.environment.fileSystem.byteCount(of: tablePath + "-wal") == 0)
    }

    /// Half of the 16 MiB above twice the reserve is enough for about 400 changes, and half of that for about 200.
    @Test(arguments: [(false, 1...1), (true, 151...205)]) func freeSpaceIsDividedOnlyAmongBusyReplicas(
        isOtherBusy: Bool, writtenCounts: ClosedRange<Int64>
    ) throws {
        let (replica, other) = (try open(replicaCount: 64), try open(replicaCount: 64, shard: "other"))
        defer { for each in [replica, other] { each.close() } }
        machine.disk.setCapacity(bytes: machine.disk.usedBytes + 20 << 20)
        for each in [replica, other] { each.table.apply([opening, set(2, "key2", "x")]) }
        for _ in 0..<4 { executor.runDelayed() }
        if isOtherBusy { other.table.apply([set(3, "key3", "x")]) }
        for number in UInt64(3)...300 { replica.table.apply([set(number, "key\(number)", "x")]) }
        #expect(writtenCounts.contains(try rowCount(of: "key_values") ?? 0))
    }

    /// On its usual schedule each table's log would take a quarter of the reserve. A batch here has about 1 MB.
    @Test func onAFullDiskTheWriteAheadLogHoldsOneBatch() throws {
        machine.disk.setCapacity(bytes: 32 << 20)
        let replica = try open(reserve: 128 << 20, replicaCount: 8)
        defer { replica.close() }
        let value = String(repeating: "x", count: 3000)
        for entry in [opening] + (2...1100).map({ set($0, "key\($0)", value) }) { replica.table.apply([entry]) }
        try #require(rowCount(of: "key_values") ?? 0 > 1000)
        #expect(try machine.environment.fileSystem.byteCount(of: tablePath + "-wal") ?? 0 < 2 << 20)
    }

    /// The other shards need the rest for their deletes.
    @Test func walGrowthUnderOpenReaderStopsNearHalfOfFreeSpace() throws {
        machine.disk.setCapacity(bytes: 48 << 20)
        let replica = try open(reserve: 64 << 20, replicaCount: 8)
        defer { replica.close() }
        let reader = try Connection(path: tablePath, access: .readOnly, busyTimeout: 0, vfs: machine.vfs.name)
        try reader.execute("BEGIN; SELECT count(*) FROM key_values")
        let value = String(repeating: "x", count: 30_000)
        for entry in [opening] + (2...1800).map({ set($0, "key\($0)", value) }) where reports.seen.stalls.isEmpty {
            replica.table.apply([entry])
        }
        #expect(reports.seen.hasWaitedForReader)
        #expect(machine.disk.usedBytes < 32 << 20)
        try reader.execute("COMMIT")
    }

    /// On its usual schedule the ledger's write-ahead log would reach 4 MB.
    @Test func ledgerWALStaysShortOnFullDisk() throws {
        machine.disk.setCapacity(bytes: 32 << 20)
        let replica = try open(reserve: 128 << 20)
        defer { replica.close() }
        executor.runDelayed()
        try #require(reports.seen.room == [false])
        for number in UInt64(1)...500 { replica.ledger.commit(LedgerWrite(number: number, entries: [set(number, "key", "x")])) }
        try #require(reports.seen.receipts.last == 500)
        #expect(try machine.environment.fileSystem.byteCount(of: "/node/shard1/ledger.sqlite-wal") ?? 0 < 1 << 20)
    }

    /// Applies scattered deletes while there is plenty of space, and then leaves only 2 MiB for their batch.
    private func stallBatch(of deletes: [String]) throws -> OpenReplica {
        try run(fill: (10_000..<11_800).map { "SET \($0) " + String(repeating: "x", count: 1200) }, deletes: [])
        machine.disk.setCapacity(bytes: 1 << 30)
        let replica = try open()
        let entries = zip(UInt64(1802)..., deletes).map { entry($0, .request($1), answeredBelow: $0) }
        replica.ledger.commit(LedgerWrite(number: 1, entries: entries, chosenUpTo: Slot(UInt64(1801 + entries.count))))
        replica.table.apply(entries)
        machine.disk.setCapacity(bytes: machine.disk.usedBytes + 2 << 20)
        for _ in 0..<20 { executor.runDelayed() }
        try #require(reports.seen.stalls.last?.cause == .diskFull)
        return replica
    }

    @Test func batchThatOutgrewFreeSpaceIsWrittenAfterReopen() throws {
        try stallBatch(of: commands("DEL", namesOfEach: 20, distance: 3)).close()
        #expect(reports.seen.oversizedBatchesAfter.first == Slot(1801))
        try #require(rowCount(of: "key_values") == 1800)
        try open().close()
        #expect(try rowCount(of: "key_values") == 1200)
        #expect(reports.seen.failures.isEmpty)
    }

    @Test func stalledOneEntryBatchIsNotReportedAsOversized() throws {
        try stallBatch(of: commands("DEL", namesOfEach: 600, distance: 3)).close()
        #expect(reports.seen.oversizedBatchesAfter.isEmpty)
    }

    /// Half of a replica's share of the reserve is 512 KiB.
    @Test(arguments: [true, false]) func tableShrinksOnFullDiskWithinItsShareOfDiskReserve(isOfElements: Bool) throws {
        try openBeforeShrinking(isOfElements: isOfElements).close()
        machine.disk.setCapacity(bytes: machine.disk.usedBytes + 32 << 20)
        let replica = try open(reserve: 64 << 20, replicaCount: 64)
        defer { replica.close() }
        for _ in 0..<200 { executor.runDelayed() }
        #expect(try machine.environment.fileSystem.byteCount(of: tablePath) ?? 0 < 9 << 20)
        let logBytes = try machine.environment.fileSystem.byteCount(of: tablePath + "-wal") ?? 0
        #expect(logBytes < 512 << 10)
    }

    /// The write-ahead logs of all batches together would take more than the reserve.
    @Test func manyShardsApplyDeletesOnFullDiskWithoutStalling() throws {
        let fill = (10_000..<10_200).map { "SET \($0) " + String(repeating: "x", count: 1200) }
        let requests = fill + commands("DEL", count: 30, namesOfEach: 1, distance: 6)
        let entries = [opening] + zip(UInt64(2)..., requests).map { entry($0, .request($1), answeredBelow: $0) }
        func apply(_ part: [SlottedEntry], to replica: OpenReplica) {
            replica.ledger.commit(LedgerWrite(number: 1, entries: part, chosenUpTo: part[part.count - 1].slot))
            replica.table.apply(part)
        }
        let replicas = try (1...16).map { number in
            let first = try open(replicaCount: 16, shard: "shard\(number)")
            apply(entries.dropLast(30), to: first)
            first.close()
            return try open(replicaCount: 16, shard: "shard\(number)")
        }
        defer { for replica in replicas { replica.close() } }
        machine.disk.setCapacity(bytes: machine.disk.usedBytes + 2 << 20)
        for replica in replicas {
            apply(entries.suffix(30), to: replica)
            for _ in 0..<4 { executor.runDelayed() }
        }
        #expect(reports.seen.stalls.isEmpty)
    }

    /// Each ledger's write-ahead log would grow to 512 KiB.
    @Test func manyLedgersCommitOnAFullDisk() throws {
        let replicas = try (1...8).map { try open(replicaCount: 8, shard: "shard\($0)") }
        defer { for replica in replicas { replica.close() } }
        machine.disk.setCapacity(bytes: machine.disk.usedBytes + 1 << 20)
        executor.runDelayed()
        for number in UInt64(1)...60 {
            for replica in replicas { replica.ledger.commit(LedgerWrite(number: number, entries: [set(number, "key", "x")])) }
        }
        #expect(reports.seen.stalls.isEmpty)
        #expect(reports.seen.receipts.count == 8 * 60)
    }

    @Test func stalledBatchReleasesItsDiskSpace() throws {
        let replica = try stallBatch(of: commands("DEL", namesOfEach: 600, distance: 3))
        defer { replica.close() }
        #expect(machine.environment.fileSystem.freeBytes(in: "/node") ?? 0 > 1 << 20)
    }

    /// If the log were truncated, another program might take the freed space.
    @Test func ledgerWALIsNotTruncatedWhenDiskFills() throws {
        let replica = try open(replicaCount: 64)
        defer { replica.close() }
        func commit(_ numbers: ClosedRange<UInt64>) {
            for number in numbers { replica.ledger.commit(LedgerWrite(number: number, entries: [set(number, "key", "x")])) }
            for _ in 0..<2 { executor.runDelayed() }
        }
        commit(1...60)
        let byteCount = machine.disk.byteCount(of: "/node/shard1/ledger.sqlite-wal")
        machine.disk.setCapacity(bytes: machine.disk.usedBytes + 1 << 20)
        for _ in 0..<2 { executor.runDelayed() }
        commit(61...70)
        try #require(reports.seen.room == [false])
        #expect(machine.disk.byteCount(of: "/node/shard1/ledger.sqlite-wal") == byteCount)
    }

    /// A quarter of the reserve is enough for 1,638 changes, and an eighth of that for 204.
    @Test func batchSizeIsLimitedByReplicaShareOfDiskReserve() throws {
        machine.disk.setCapacity(bytes: 8 << 20)
        let replica = try open(reserve: 128 << 20, replicaCount: 8)
        defer { replica.close() }
        for entry in [opening] + (2...300).map({ set($0, "key\($0)", "x") }) { replica.table.apply([entry]) }
        #expect(try rowCount(of: "key_values") == 203)
    }
}
