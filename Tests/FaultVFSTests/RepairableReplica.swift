import DecreeCommands
import DecreeFaultVFS
import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

/// A closed replica on a simulated disk. Its log is compacted, and has two entries that are not chosen.
final class RepairableReplica {
    static let table = "/node/shard1/table-000001.sqlite"
    static let ledger = "/node/shard1/ledger.sqlite"
    static let chosenUpTo: UInt64 = 300

    let machine: Machine
    let executor = InlineExecutor()
    private(set) var reports = Recorder()
    /// The table's file after its first 200 entries.
    private(set) var olderTable: [UInt8] = []
    private var entries: [SlottedEntry] = []

    /// Entry 250 overwrites the key of entry 50.
    init(memberCount: UInt16 = 1, isKilled: Bool = false, isCompacted: Bool = true) throws {
        machine = try Machine(seed: 1)
        entries = [opening] + (2...Self.chosenUpTo + 2).map { set($0, "key\($0 == 250 ? 50 : $0).", Self.value($0)) }
        let members = (1...memberCount).map {
            Configuration.Member(node: NodeID(rawValue: $0), incarnation: Incarnation(rawValue: 100 + UInt64($0)), isVoter: true)
        }
        var replica = try open()
        replica.ledger.commit(
            LedgerWrite(
                number: 1, promise: ballot(3), entries: Array(entries[..<200]), chosenUpTo: Slot(200),
                membership: Membership(stage: .bootstrapped, genesis: members),
                configurations: [ChosenConfiguration(slot: .none, configuration: Configuration(number: 1, members: members))]))
        replica.table.apply(Array(entries[..<200]))
        replica.close()
        olderTable = try #require(machine.disk.contents(of: Self.table))
        replica = try open()
        replica.ledger.commit(LedgerWrite(number: 1, entries: Array(entries[200..<300]), chosenUpTo: Slot(Self.chosenUpTo)))
        replica.table.apply(Array(entries[200..<300]))
        replica.close()
        replica = try open()
        if isCompacted { replica.ledger.compact(upTo: Slot(280), durableUpTo: Slot(Self.chosenUpTo)) }
        for (number, entry) in zip(UInt64(1)..., entries[300...]) { replica.ledger.commit(LedgerWrite(number: number, entries: [entry])) }
        for number: UInt64 in 3...4 { replica.ledger.commit(LedgerWrite(number: number, promise: ballot(number + 3))) }
        if isKilled { try machine.kill() } else { replica.close() }
    }

    static func value(_ slot: UInt64) -> String { "value\(slot)." + String(repeating: "-", count: 100) }

    func open() throws(StorageError) -> OpenReplica {
        var limits = StorageLimits()
        limits.slotsPerCompactionStep = 1...1000
        limits.slotsPerLogSegment = 128
        limits.diskReserveBytes = 100_000
        reports = Recorder()
        return try ReplicaDirectory(nodeDirectory: "/node", owner: Replicas.owner()).open(
            ledgerExecutor: executor, tableExecutor: executor, writerExecutor: executor, snapshotExecutor: executor,
            handlers: reports.handlers,
            environment: StorageEnvironment(vfs: machine.environment.vfs, fileSystem: machine.environment.fileSystem, limits: limits),
            random: { 0xABC })
    }

    /// The offset of the first page of this kind that contains the text. Kind 10 is an index leaf, and 13 a table leaf.
    func page(of path: String, kind: UInt8, with text: String) throws -> Int {
        let file = Data(try #require(machine.disk.contents(of: path)))
        return try #require(
            stride(from: 0, to: file.count, by: 4096).first { file[$0] == kind && file[$0..<$0 + 4096].contains(bytes(text)) })
    }

    func overwrite(_ path: String, at offset: Int, with damage: [UInt8] = Array(repeating: 0, count: 512)) throws {
        try machine.environment.fileSystem.write(damage, to: path, at: UInt64(offset))
        try machine.environment.fileSystem.sync(path)
    }

    /// Damages the table, and marks it as suspect, as a running replica does when it finds a bad page.
    func spoilTable(at offset: Int, with damage: [UInt8] = Array(repeating: 0, count: 512)) throws {
        try overwrite(Self.table, at: offset, with: damage)
        try mark(Self.table + "-suspect")
    }

    func spoilIndex() throws { try spoilTable(at: try page(of: Self.table, kind: 10, with: "key123.")) }

    func spoilDroppedRows() throws {
        try overwrite(Self.ledger, at: try page(of: Self.ledger, kind: 13, with: "value180."))
        try mark("/node/shard1/DAMAGED")
    }

    func mark(_ path: String) throws {
        try overwrite(path, at: 0, with: bytes("a test"))
        try machine.environment.fileSystem.syncDirectory("/node/shard1")
    }

    func expectPromiseAndOpenEntries(in replica: OpenReplica, _ comment: Comment? = nil) {
        #expect(replica.ledgerState.promise == ballot(7), comment)
        #expect(replica.ledgerState.chosenUpTo == Slot(Self.chosenUpTo), comment)
        #expect(replica.ledgerState.entries == Array(entries[300...]), comment)
    }

    func expectNothingLost(_ comment: Comment? = nil) throws {
        let replica = try open()
        defer { replica.close() }
        expectPromiseAndOpenEntries(in: replica, comment)
        let slots = (2...Self.chosenUpTo).filter { $0 != 50 }
        replica.table.read(slots.map { .get(key: bytes("key\($0 == 250 ? 50 : $0).")) }, at: ReadTime())
        #expect(reports.seen.answers == slots.map { .value(bytes(Self.value($0))) }, comment)
    }
}
