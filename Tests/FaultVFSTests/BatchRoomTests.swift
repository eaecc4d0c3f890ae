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
    /// Each delete changes another page. One batch of them all would take 2.4 MB.
    @Test(arguments: [1, 20]) func scatteredDeletesFitIntoTheReserve(keysOfCommand: Int) throws {
        let machine = try Machine(seed: 0)
        var limits = StorageLimits()
        limits.keepFree(2 << 20)
        let executor = InlineExecutor()
        let reports = Recorder()
        func open() throws -> OpenReplica {
            try ReplicaDirectory(nodeDirectory: "/node", owner: Replicas.owner()).open(
                ledgerExecutor: executor, tableExecutor: executor, writerExecutor: executor, snapshotExecutor: executor,
                handlers: reports.handlers,
                medium: StorageMedium(vfs: machine.vfs.name, fileSystem: machine.medium.fileSystem, limits: limits), random: { 0xABC })
        }
        let fill = [opening] + (2...1801).map { set($0, "key\($0 - 2)", String(repeating: "x", count: 1200)) }
        let first = try open()
        first.ledger.commit(LedgerWrite(number: 1, entries: fill, chosenUpTo: Slot(1801)))
        first.table.apply(fill)
        first.close()

        machine.disk.setCapacity(bytes: machine.disk.usedBytes + 2 << 20)
        let replica = try open()
        let commandCount = 600 / keysOfCommand
        for number in 0..<commandCount {
            let keys = (0..<keysOfCommand).map { "key\(3 * (number * keysOfCommand + $0))" }
            replica.table.apply([entry(1802 + UInt64(number), .request("DEL " + keys.joined(separator: " ")))])
        }
        replica.close()
        let table = try Connection(path: "/node/shard1/table-000001.sqlite", access: .readOnly, busyTimeout: 0, vfs: machine.vfs.name)
        #expect(try table.integer("SELECT count(*) FROM key_values") == 1200)
    }
}
