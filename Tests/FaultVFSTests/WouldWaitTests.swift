import DecreeCommandFixtures
import DecreeCommands
import DecreeFaultVFS
import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Synchronization
import Testing

/// Reads of a table whose pages are not in the kernel's page cache.
@Suite final class WouldWaitTests {
    private let machine: Machine
    private let recorder = Recorder()
    private let thread = InlineExecutor()
    private let replica: OpenReplica
    private var table: TableStore { replica.table }

    /// The file has `key2` to `key2000`, `hash`, `large` and `long`. Only `key2` has been read.
    init() throws {
        let (machine, thread, other) = (try Machine(seed: 1), thread, InlineExecutor())
        let owner = ReplicaOwner(
            cluster: "demo", nodeName: "dc1", node: NodeID(rawValue: 1), shardName: "shard1", shard: ShardID(rawValue: 7))
        func open(_ recorder: Recorder) throws -> OpenReplica {
            try ReplicaDirectory(nodeDirectory: "/node", owner: owner).open(
                ledgerExecutor: other, tableExecutor: thread, writerExecutor: other, snapshotExecutor: other, handlers: recorder.handlers,
                environment: machine.environment, random: { 1 })
        }
        let first = try open(Recorder())
        let fields = (0..<2000).flatMap { [bytes("field\($0)"), [UInt8](repeating: 1, count: 100)] }
        let hashes: [Command] = [.mutation(.request("HSET hash a 1 b 2")), .mutation(.request("HSET large ?", fields))]
        let entries =
            log(through: 2000) + [
                entry(2001, .transaction(Transaction(conditions: [], commands: hashes))),
                set(2002, "long", String(repeating: "x", count: 500_000)),
            ]
        first.ledger.commit(LedgerWrite(number: 1, entries: entries, chosenUpTo: Slot(2002)))
        first.table.apply(entries)
        first.close()
        self.machine = machine
        replica = try open(recorder)
        table.read([.request("GET key2")])
        thread.allowsReads.store(true, ordering: .relaxed)
    }

    deinit { replica.close() }

    private func inline(_ line: String) -> Outcome? { table.answerInline(.request(line), at: InlineReadRequirements()) }

    @Test(arguments: ["GET key900", "GET key900x", "EXISTS key900", "HGETALL hash", "HGET hash a", "MGET key2 key900"])
    func inlineReadUsesOnlyPagesInKernelCache(line: String) throws {
        machine.vfs.refusal = { .pending(offset: $0) }
        #expect(inline(line) == nil)
        machine.vfs.refusal = { _ in nil }
        let answer = try #require(inline(line))
        thread.allowsReads.store(false, ordering: .relaxed)
        table.read([.request(line)])
        #expect(recorder.seen.answers.dropFirst() == [answer])
        #expect((answer == .value(nil)) == (line == "GET key900x"))
    }

    /// A read that gave up on the lock during the first poll would queue behind the read that waits for the disk.
    @Test(arguments: [true, false]) func inlineReadsRetryTheLockOnlyWhileAPageIsLoading(isOnItsWay: Bool) {
        #expect(inline("GET key3") != nil && !table.retriesLockForReads)
        machine.vfs.refusal = { isOnItsWay ? .pending(offset: $0) : .needsBlockingRead }
        #expect(inline("GET key900") == nil)
        #expect(table.retriesLockForReads == isOnItsWay)
        machine.vfs.refusal = { _ in nil }
        thread.allowsReads.store(false, ordering: .relaxed)
        table.read([.request("GET key900")])
        #expect(recorder.seen.answers.count == 2 && !table.retriesLockForReads)
    }

    @Test(arguments: [true, false]) func readsOfOtherKeysOvertakeEntriesWaitingForDisk(mayBeInline: Bool) throws {
        let cached = try #require(inline("GET key3"))
        machine.vfs.refusal = { .pending(offset: $0) }
        table.apply([set(2003, "key900", "cold")])
        table.apply([set(2004, "key2", "new")])
        thread.runDelayed()
        #expect(recorder.seen.outcomes.isEmpty)
        let points = [2004, 2005].map { InlineReadRequirements(requiredAppliedSlot: Slot($0)) }
        #expect(points.map { table.answerInline(.request("GET key3"), at: $0) } == [cached, nil])
        #expect(inline("GET key2") == nil)
        thread.allowsReads.store(mayBeInline, ordering: .relaxed)
        for key in ["key3", "key2", "key3"] { table.read([.request("GET \(key)")]) }
        #expect(recorder.seen.answers.dropFirst() == [cached])
        machine.vfs.refusal = { _ in nil }
        thread.runDelayed()
        #expect(recorder.seen.answers.dropFirst() == [cached, .value(bytes("new")), cached])
    }

    @Test func readsOvertakeWritesWaitingForElementPages() throws {
        let cached = try #require(inline("GET key3"))
        #expect(inline("HGET large field1000") != nil)
        var offsets: Set<Int64> = []
        machine.vfs.refusal = {
            offsets.insert($0)
            return .pending(offset: $0)
        }
        table.apply((1...10).map { entry(2002 + $0, .request("HSET large field\(190 * $0) new")) })
        #expect(recorder.seen.outcomes.isEmpty && offsets.count >= 5)
        // A read may overtake only writes whose time is not later than its own.
        let later = InlineReadRequirements(readTime: ReadTime(groupClockMilliseconds: 30_000))
        #expect(table.answerInline(.request("GET key3"), at: later) == cached)
        machine.vfs.refusal = { _ in nil }
        thread.runDelayed()
        #expect(recorder.seen.outcomes.map(\.outcome) == Array(repeating: .integer(0), count: 10))
    }

    @Test func applyFallsBackToBlockingReadIfPageNeverArrives() {
        machine.vfs.refusal = { .pending(offset: $0) }
        table.apply([set(2003, "key900", "cold")])
        for _ in 0..<600 { thread.runDelayed() }
        #expect(recorder.seen.outcomes.count == 1)
    }

    @Test func longValueIsReadOnTableThreadNotInline() {
        #expect(inline("GET long") == nil)
        table.read([.request("GET long")])
        #expect(recorder.seen.answers.last == .value(bytes(String(repeating: "x", count: 500_000))))
    }

    @Test func cachedReadsAndEntriesOvertakeReadWaitingForDisk() {
        machine.vfs.refusal = { .pending(offset: $0) }
        table.read([.request("GET key900"), .request("GET key2")])
        table.apply([set(2003, "key2", "new")])
        thread.runDelayed()
        #expect(inline("GET key2") == .value(bytes("new")))
        #expect(recorder.seen.answers.count == 1)
        machine.vfs.refusal = { _ in nil }
        thread.runDelayed()
        #expect(recorder.seen.answers.dropFirst() == [.value(bytes("value900")), .value(bytes("new"))])
    }

    @Test func inlineReadsUseOnlyMemoryDuringFloodOfColdReads() {
        machine.vfs.refusal = { .pending(offset: $0) }
        table.read([.request("GET key900")])
        var isFlooded = false
        // The table's thread holds its lock while it asks for a page, so these reads use up the retries.
        machine.vfs.refusal = { [table] offset in
            if exchange(&isFlooded, with: true) { return .pending(offset: offset) }
            let done = DispatchSemaphore(value: 0)
            Thread.detachNewThread {
                for _ in 0..<70 { _ = table.answerInline(.request("GET key500"), at: InlineReadRequirements()) }
                done.signal()
            }
            done.wait()
            return .pending(offset: offset)
        }
        thread.runDelayed()
        #expect(isFlooded)
        machine.vfs.refusal = { _ in nil }
        #expect(inline("GET key2") == .value(bytes("value2")))
        #expect(inline("GET key500") == nil)
        thread.runDelayed()
        #expect(inline("GET key500") == .value(bytes("value500")))
    }

    @Test(arguments: [true, false]) func readFallsBackToBlockingIfPageDoesNotArrive(isPending: Bool) {
        machine.vfs.refusal = { isPending ? .pending(offset: $0) : .needsBlockingRead }
        table.read([.request("GET key900")])
        for _ in 0..<(isPending ? 1000 : 0) { thread.runDelayed() }
        #expect(recorder.seen.answers.last == .value(bytes("value900")))
    }

    @Test(arguments: [true, false]) func waitingReadsPrefetchTheirPagesTogether(isOneRead: Bool) {
        var offsets: Set<Int64> = []
        // Load the upper pages of the B-trees first.
        _ = inline("MGET key1000 key1999")
        machine.vfs.refusal = {
            offsets.insert($0)
            return .pending(offset: $0)
        }
        let keys = (1...10).map { "key\(190 * $0)" }
        table.read(isOneRead ? [.request("MGET " + keys.joined(separator: " "))] : keys.map { .request("PFCOUNT \($0)") })
        #expect(offsets.count >= 5)
    }

    @Test(arguments: [1, 10]) func pagesOfQueuedLogEntriesArePrefetchedTogether(runLength: Int) throws {
        var offsets: Set<Int64> = []
        machine.vfs.refusal = { offsets.insert($0).inserted ? .pending(offset: $0) : nil }
        let entries = (1...10).map { entry(2002 + $0, .request("APPEND key\(190 * $0) !")) }
        try thread.hold { for start in stride(from: 0, to: 10, by: runLength) { table.apply(Array(entries[start..<start + runLength])) } }
        #expect(offsets.count >= 8)
        for _ in 0..<8 { thread.runDelayed() }
        for number in 1...10 { #expect(inline("GET key\(190 * number)") == .value(bytes("value\(190 * number)!"))) }
    }
}
