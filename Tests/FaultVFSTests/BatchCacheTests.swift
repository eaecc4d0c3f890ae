import DecreeCommandFixtures
import DecreeFaultVFS
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Synchronization
import Testing

@Suite struct BatchCacheTests {
    private static let keyCount = 2000

    /// Commits and applies the entries. The replica writes its batch when it closes.
    private func write(_ entries: [SlottedEntry], on machine: Machine) throws {
        var limits = StorageLimits()
        limits.batchPageCacheBytesMin = 32 << 10
        let environment = StorageEnvironment(
            vfs: machine.vfs.name, fileSystem: machine.environment.fileSystem, limits: limits, cacheBudget: CacheBudget(byteCount: 64 << 20)
        )
        let executor = InlineExecutor()
        let replica = try ReplicaDirectory(nodeDirectory: "/node", owner: Replicas.owner()).open(
            ledgerExecutor: executor, tableExecutor: executor, writerExecutor: executor, snapshotExecutor: executor,
            handlers: Recorder().handlers, environment: environment, random: { 0xABC })
        replica.ledger.commit(LedgerWrite(number: 1, entries: entries, chosenUpTo: entries[entries.count - 1].slot))
        replica.table.apply(entries)
        replica.close()
    }

    /// The TTLs are in a different order from the rows, so their index changes at random positions.
    @Test(arguments: ["PERSIST k#", "SET k# w", "DEL k#"]) func aBatchThatChangesAnIndexWritesEachPageOnce(line: String) throws {
        let machine = try Machine(seed: 1)
        let table = "/node/shard1/table-000001.sqlite"
        func entries(from first: UInt64, _ line: (Int) -> String) -> [SlottedEntry] {
            zip(first..., 0..<Self.keyCount).map { entry($0, .request(line($1)), answeredBelow: $0) }
        }
        try write([opening] + entries(from: 2) { "SET k\($0) v PXAT \(9_000_000_000_000 + $0 * 7919 % Self.keyCount)" }, on: machine)
        let fileBytes = try #require(machine.disk.contents(of: table)?.count)
        let writtenBytes = Atomic(0)
        machine.disk.watch { call in
            if call.action == .write, call.path == table + "-wal" { writtenBytes.add(call.byteCount, ordering: .relaxed) }
            return nil
        }
        try write(entries(from: UInt64(Self.keyCount) + 2) { line.replacing("#", with: "\($0)") }, on: machine)
        #expect((fileBytes / 8..<fileBytes).contains(writtenBytes.load(ordering: .relaxed)))
    }
}
