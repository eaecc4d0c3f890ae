import DecreeFaultVFS
import DecreePaxos
import DecreeStorage
import DecreeStorageFixtures
import Synchronization
import Testing

@Suite struct NewReplicaTests {
    private func open(on machine: Machine) throws -> OpenReplica {
        let executor = InlineExecutor()
        let owner = ReplicaOwner(
            cluster: "demo", nodeName: "dc1", node: NodeID(rawValue: 1), shardName: "shard1", shard: ShardID(rawValue: 7))
        return try ReplicaDirectory(nodeDirectory: "/node", owner: owner).open(
            ledgerExecutor: executor, tableExecutor: executor, writerExecutor: executor, snapshotExecutor: executor,
            handlers: Recorder().handlers, environment: machine.environment, random: { 0xABC })
    }

    /// Two for the directories, four for the ledger, three for the table, and one for its checksum file.
    @Test func creatingAReplicaCostsTenSyncs() throws {
        let machine = try Machine(seed: 1)
        let syncCount = Atomic<Int>(0)
        machine.disk.watch { operation in
            if operation.action == .sync || operation.action == .syncDirectory { syncCount.add(1, ordering: .relaxed) }
            return nil
        }
        let replica: OpenReplica = try open(on: machine)
        withExtendedLifetime(replica) { #expect(syncCount.load(ordering: .relaxed) == 10) }
    }

    /// The template file is created once, at some real time of day. A simulation must not see that time.
    @Test func newLedgerContainsNoRealTimestamps() throws {
        let machine = try Machine(seed: 1)
        let replica: OpenReplica = try open(on: machine)
        defer { withExtendedLifetime(replica) {} }
        let ledger: [UInt8] = try #require(machine.disk.contents(of: "/node/shard1/ledger.sqlite"))
        let log: [UInt8] = try #require(machine.disk.contents(of: "/node/shard1/ledger.sqlite-wal"))
        func times(_ bytes: [UInt8]) -> Set<Substring> {
            Set(String(decoding: bytes.filter { $0 < 128 }, as: UTF8.self).matches(of: /\d{4}-\d\d-\d\d \d\d:\d\d:\d\d/).map(\.output))
        }
        // The log has the time at which the identity was written.
        #expect(times(ledger).count == 1 && times(ledger) == times(log))
    }
}
