import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Synchronization
import Testing

/// Tests the work that a table does inline, on its caller's thread.
@Suite struct InlineWorkTests {
    /// A thread that works only when it is told to.
    private final class HeldExecutor: StorageExecutor {
        private let waiting = Mutex<[@Sendable () -> Void]>([])
        private let delayed = Mutex<[@Sendable () -> Void]>([])

        func enqueue(_ work: @escaping @Sendable () -> Void) { waiting.withLock { $0.append(work) } }
        func enqueue(after delay: TimeSpan, _ work: @escaping @Sendable () -> Void) { delayed.withLock { $0.append(work) } }
        func runIfIdle(_ work: () -> Bool) -> Bool { waiting.withLock { $0.isEmpty } && work() }
        func run() { while let work = waiting.withLock({ $0.isEmpty ? nil : $0.removeFirst() }) { work() } }

        func runFirst(_ count: Int) { for _ in 0..<count { waiting.withLock { $0.removeFirst() }() } }

        func runDelayed() {
            for work in delayed.withLock({ exchange(&$0, with: []) }) { work() }
            run()
        }
    }

    private let replicas = Replicas()
    private let recorder = Recorder()
    private let thread = HeldExecutor()

    /// Opens a table with an empty cache. Its file has `key2` to `key100`, and what `requests` write from slot 101 on. Inline reads do not
    /// touch the file here, so they show what is in memory. `WouldWaitTests` covers those that do.
    private func open(
        budget: CacheBudget? = nil, requests: [String] = [], _ change: (inout StorageLimits) -> Void = { _ in }
    ) throws -> TableStore {
        let first = try replicas.open()
        let entries = log(through: 100) + requests.enumerated().map { entry(101 + UInt64($0), .request($1)) }
        first.ledger.commit(LedgerWrite(number: 1, entries: entries, chosenUpTo: Slot(UInt64(entries.count))))
        first.table.apply(entries)
        first.close()
        var limits = StorageLimits()
        limits.pagesPerEventLoopReadMax = 0
        change(&limits)
        let other = replicas.executor
        let replica = try ReplicaDirectory(nodeDirectory: replicas.directory.path, owner: replicas.owner).open(
            ledgerExecutor: other, tableExecutor: thread, writerExecutor: other, snapshotExecutor: other, handlers: recorder.handlers,
            environment: .onRealFileSystem(limits: limits, cacheBudget: budget), random: { 1 })
        thread.run()
        return replica.table
    }

    private func isReadAtOnce(_ key: String, _ value: String?, from table: TableStore) -> Bool {
        let count = recorder.seen.answers.count
        table.read([.get(key: bytes(key))])
        let isAnswered = recorder.seen.answers.count > count
        thread.run()
        #expect(recorder.seen.answers[count...] == [.value(value.map(bytes))])
        return isAnswered
    }

    @Test(arguments: [("key2", "value2"), ("missing", nil)] as [(String, String?)])
    func uncachedKeyIsReadOnTheTableThreadAndThenInline(key: String, value: String?) throws {
        let table = try open()
        #expect(!isReadAtOnce(key, value, from: table))
        #expect(isReadAtOnce(key, value, from: table))
        table.apply([set(101, key, "new"), set(102, "key3", "new")])
        #expect(recorder.seen.outcomes.isEmpty)
        #expect(!isReadAtOnce(key, "new", from: table))
        table.apply([set(103, key, "newer")])
        #expect(isReadAtOnce(key, "newer", from: table))
    }

    @Test func cacheKeepsTombstonesOfDeletedButNotExpiredKeys() throws {
        let table = try open(requests: ["SET brief 1 PX 1"])
        table.apply([entry(102, .removeExpired(keys: [bytes("brief")], skipsUsed: true)), entry(103, .request("DEL key2"))])
        // The last batch stays in memory in any case.
        for slot: UInt64 in 104...106 {
            table.apply([set(slot, "key3", "new")])
            for _ in 0..<30 { thread.runDelayed() }
        }
        #expect(isReadAtOnce("key2", nil, from: table))
        #expect(!isReadAtOnce("brief", nil, from: table))
    }

    private func isAnsweredAtOnce(_ line: String, by table: TableStore) -> Bool {
        let inline = table.answerInline(.request(line), at: InlineReadRequirements())
        table.read([.request(line)])
        thread.run()
        #expect(inline == nil || inline == recorder.lastAnswer)
        return inline != nil
    }

    private static let collections: [String] = [
        "HSET hash a 1 b 2", "RPUSH list a b c", "ZADD ranking " + (0..<2000).map { "\($0) m\($0)" }.joined(separator: " "),
    ]

    @Test(arguments: [
        "TTL key2", "EXISTS key2 missing", "STRLEN key2", "MGET key2 key3", "HGET hash a", "HGET hash missing", "HGETALL hash", "HLEN hash",
        "LRANGE list 0 -1", "ZRANGEBYSCORE ranking 500 509", "ZREVRANGE ranking 0 9",
    ])
    func shortReadIsAnsweredInlineTheSecondTime(line: String) throws {
        let table = try open(requests: Self.collections)
        #expect(!isAnsweredAtOnce(line, by: table))
        #expect(isAnsweredAtOnce(line, by: table))
    }

    @Test(arguments: ["ZRANGE ranking 0 199", "LCS key2 key3", "HSCAN hash 0 MATCH *a*", "HRANDFIELD hash -1000", "PFCOUNT missing"])
    func longReadRunsOnTheTableThread(line: String) throws {
        let table = try open(requests: Self.collections)
        for _ in 0..<2 { #expect(!isAnsweredAtOnce(line, by: table)) }
    }

    @Test(arguments: ["ZRANGE ranking 0 -1", "ZINTERCARD 2 ranking ranking"])
    func entriesOvertakeReadsQueuedBehindALongRead(line: String) throws {
        let table = try open(requests: Self.collections) { $0.elementsReadBeforeYield = 1000 }
        table.read([.request(line), .request(line)])
        for _ in 0..<3 { table.read([.request(line)]) }
        table.read([.get(key: bytes("key2"))])
        table.apply([set(104, "key2", "new")])
        thread.runFirst(6)
        #expect(recorder.seen.answers.count == 1 && recorder.seen.appliedUpTo == [Slot(104)])
        thread.run()
        #expect(recorder.seen.answers.count == 6 && recorder.lastAnswer == .value(bytes("new")))
    }

    @Test func readsGetEqualTimeAfterBeingOvertakenByWrites() throws {
        let table = try open(requests: Self.collections) { $0.elementsReadBeforeYield = 1000 }
        table.read(Array(repeating: .request("ZRANGE ranking 0 -1"), count: 40))
        table.apply([entry(104, .request("RPUSH list" + String(repeating: " x", count: 600)))])
        thread.runFirst(3)
        #expect((8...12).contains(recorder.seen.answers.count))
        thread.run()
    }

    @Test func droppedReadsDoNotRun() throws {
        let table = try open(requests: Self.collections) { $0.elementsReadBeforeYield = 1000 }
        table.read(Array(repeating: .request("ZRANGE ranking 0 -1"), count: 5) + [.get(key: bytes("key2"))])
        table.dropOldestReads(keeping: 1)
        table.read([.get(key: bytes("key3"))])
        thread.run()
        #expect(recorder.seen.droppedReadCount == 4)
        #expect(recorder.seen.answers.dropFirst() == [.value(bytes("value2")), .value(bytes("value3"))])
    }

    @Test func cachedRangesMergeAndReflectWrites() throws {
        let table = try open(requests: Self.collections)
        for range in ["10 20", "150 160", "70 155"] { #expect(!isAnsweredAtOnce("ZRANGEBYSCORE ranking \(range)", by: table)) }
        #expect(isAnsweredAtOnce("ZRANGEBYSCORE ranking 12 30", by: table), "the table has read ahead")
        #expect(isAnsweredAtOnce("ZRANGEBYSCORE ranking 80 170", by: table))
        let query = Query.request("ZRANGEBYSCORE ranking 20 21")
        table.apply([entry(104, .request("ZADD ranking 20.5 m21"))])
        #expect(table.answerInline(query, at: InlineReadRequirements()) == nil, "the entry comes first")
        thread.run()
        #expect(table.answerInline(query, at: InlineReadRequirements()) == .values(["m20", "20", "m21", "20.5"].map(bytes)))
    }

    @Test func aScanLeavesOtherCollectionsInTheCache() throws {
        let table = try open(requests: Self.collections) { $0.rowCacheBytesMax = 40_000 }
        #expect(!isAnsweredAtOnce("HGETALL hash", by: table))
        #expect(!isAnsweredAtOnce("ZRANGE ranking 0 -1", by: table))
        for score in stride(from: 0, to: 2000, by: 10) { _ = isAnsweredAtOnce("ZRANGEBYSCORE ranking \(score) \(score + 10)", by: table) }
        #expect(isAnsweredAtOnce("HGETALL hash", by: table))
        #expect(!isAnsweredAtOnce("ZRANGEBYSCORE ranking 100 110", by: table))
    }

    @Test(arguments: ["GET short", "EXISTS short", "HGETALL hash"])
    func readOfAKeyWithUnloggedExpiryIsNotAnsweredInline(line: String) throws {
        let table = try open(requests: ["SET short 1 PXAT 5000", "HSET hash a 1 b 2", "HPEXPIREAT hash 5000 FIELDS 1 a"])
        #expect(!isAnsweredAtOnce(line, by: table))
        #expect(
            table.answerInline(
                .request(line),
                at: InlineReadRequirements(readTime: ReadTime(groupClockMilliseconds: 4999, failsOnUnloggedExpiry: true)))
                == recorder.lastAnswer
        )
        #expect(
            table.answerInline(
                .request(line),
                at: InlineReadRequirements(readTime: ReadTime(groupClockMilliseconds: 5000, failsOnUnloggedExpiry: true))) == nil)
    }

    @Test func tableBehindTheRequiredSlotAnswersNoInlineRead() throws {
        let table = try open()
        #expect(!isReadAtOnce("key2", "value2", from: table))
        for (slot, isAnswered) in [(Slot(100), true), (Slot(101), false)] {
            #expect(
                (table.answerInline(.get(key: bytes("key2")), at: InlineReadRequirements(requiredAppliedSlot: slot)) != nil) == isAnswered)
            #expect(table.withStringValue(of: bytes("key2"), at: InlineReadRequirements(requiredAppliedSlot: slot)) { _ in } == isAnswered)
        }
    }

    @Test func zeroCopyStringReadReturnsLatestValue() throws {
        let table = try open(requests: ["SET short 1 PXAT 5000", "HSET hash a 1"])
        func lent(_ key: String, at time: UInt64 = 0) -> [UInt8]?? {
            var found: [UInt8]??
            _ = table.withStringValue(of: bytes(key), at: InlineReadRequirements(readTime: ReadTime(groupClockMilliseconds: time))) {
                found = .some($0.map { Array($0) })
            }
            return found
        }
        for line in ["GET short", "HLEN hash", "GET missing"] { _ = isAnsweredAtOnce(line, by: table) }
        #expect(lent("short", at: 4999) == bytes("1") && lent("short", at: 5000) == nil)
        #expect(lent("hash") == nil && lent("key2") == nil && lent("missing") == .some(nil))
        for (index, count) in [0, 5, 5, 1024, 1025, 2000, 0, 1025, 3].enumerated() {
            let value = String(repeating: "\(index)", count: count)
            table.apply([set(103 + UInt64(index), "key2", value)])
            thread.run()
            #expect(lent("key2") == (count <= InlineReadRequirements.borrowedValueBytesMax ? .some(bytes(value)) : nil))
            #expect(isReadAtOnce("key2", value, from: table))
        }
    }

    @Test func fullBatchIsWrittenOnTheTableThread() throws {
        let table = try open { $0.entriesPerBatchMax = 1 }
        #expect(!isReadAtOnce("key2", "value2", from: table))
        table.apply((101...103).map { set($0, "key2", "at \($0)") })
        #expect(recorder.seen.appliedUpTo.last == Slot(101))
        #expect(try shell(replicas.tablePath(), "SELECT applied_up_to FROM state") == "100")
        thread.run()
        #expect(isReadAtOnce("key2", "at 103", from: table))
    }

    /// Whether memory holds all keys after they have been read.
    private func holdsAll(_ table: TableStore) -> Bool {
        // Each round gives the row cache more of the memory that the element cache leaves unused.
        let counts = (0..<6).map { _ in
            thread.runDelayed()
            return (2...100).count { isReadAtOnce("key\($0)", "value\($0)", from: table) }
        }
        return counts.last == 99
    }

    /// A thousand new shards would each open a connection for their first writes.
    @Test func newTableOpensNoExtraConnectionForItsFirstWrites() throws {
        let replica = try replicas.open(recorder)
        defer { replica.close() }
        let holders = { try FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd").count(where: isOfTable) }
        func isOfTable(_ descriptor: String) -> Bool {
            (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/fd/" + descriptor)) == replicas.tablePath()
        }
        let before = try holders()
        replica.table.findExpiredKeys(at: 1, includingReported: true)
        replica.table.apply(log(through: 3))
        replica.table.read([.get(key: bytes("key2")), .get(key: bytes("missing"))])
        #expect(recorder.seen.answers == [.value(bytes("value2")), .value(nil)])
        #expect(before == 1)
        #expect(try holders() == 1)
    }

    @Test(arguments: [true, false]) func cacheBudgetIsSharedOnlyAmongActiveTables(otherCloses: Bool) throws {
        let (budget, neighbour) = (CacheBudget(byteCount: 4 * 11_000), Self())
        let (table, other) = (try open(budget: budget), try neighbour.open(budget: budget))
        #expect(holdsAll(table))
        #expect(!neighbour.holdsAll(other))
        #expect(!holdsAll(table))
        if otherCloses { other.close() } else { for _ in 0..<125 { neighbour.thread.runDelayed() } }
        #expect(holdsAll(table))
    }

    @Test func aScanLeavesTheHotRowsInTheCache() throws {
        let table = try open(requests: (101...1500).map { "SET key\($0) value\($0)" }) { $0.rowCacheBytesMax = 20_000 }
        func cached(_ numbers: ClosedRange<Int>) -> Int { numbers.count { isReadAtOnce("key\($0)", "value\($0)", from: table) } }
        #expect(cached(2...51) == 0)
        #expect(cached(101...1500) == 0)
        #expect(cached(2...51) == 50)
        // Keys that are read repeatedly do enter the cache.
        for number in 52...61 { for _ in 0..<8 { _ = cached(number...number) + cached(62...70) } }
        #expect(cached(62...70) > 4)
    }

    @Test func idleTableKeepsItsUnwrittenBatchInMemory() throws {
        let table = try open(budget: CacheBudget(byteCount: 1 << 30))
        let long = String(repeating: "x", count: 1_100_000)
        try replicas.executor.hold {
            table.apply([set(101, "key2", long)])
            for _ in 0..<10 { thread.runDelayed() }
            table.read([.get(key: bytes("key2"))])
            thread.run()
            #expect(recorder.lastAnswer == .value(bytes(long)))
        }
    }

    @Test func anInlineReadDuringABatchDoesNotHoldUpItsCheckpoint() throws {
        let table = try open {
            $0.pagesPerEventLoopReadMax = 16
            $0.tableFramesPerCheckpoint = 1
            $0.entriesPerBatchMax = 2
        }
        // An inline read does not open the file.
        #expect(!isReadAtOnce("key2", "value2", from: table))
        try replicas.executor.hold {
            table.apply([set(101, "key2", "new")])
            thread.run()
            #expect(isReadAtOnce("key4", "value4", from: table))
        }
        #expect(recorder.seen.durableUpTo.last == Slot(101))
    }

    @Test func staleRowIDHintHidesNoRow() throws {
        let table = try open { $0.rowCacheBytesMax = 4000 }
        for number in 2...100 { _ = isReadAtOnce("key\(number)", "value\(number)", from: table) }
        // The new rows are too long for the cache, so their ids leave no hints.
        let long = String(repeating: "x", count: 1_100_000)
        table.apply((50...52).flatMap { [entry(1 + 2 * $0, .request("DEL key\($0)")), set(2 + 2 * $0, "key\($0)", long)] })
        for slot: UInt64 in 107...109 {
            table.apply([set(slot, "other", "new")])
            for _ in 0..<60 { thread.runDelayed() }
        }
        for number in 50...52 { #expect(!isReadAtOnce("key\(number)", long, from: table)) }
    }

    /// Whether the kernel evicts the pages depends on the file system. The answers don't.
    @Test func readsSucceedAfterPageCacheEviction() throws {
        let value = String(repeating: "x", count: 2000)
        let table = try open(requests: (101...600).map { "SET key\($0) \(value)" }) { $0.pagesPerEventLoopReadMax = 16 }
        let file = try #require(FileHandle(forReadingAtPath: replicas.tablePath()))
        for number in stride(from: 600, to: 100, by: -20) {
            #expect(posix_fadvise(file.fileDescriptor, 0, 0, POSIX_FADV_DONTNEED) == 0)
            let count = recorder.seen.answers.count
            table.read([.get(key: bytes("key\(number)"))])
            for _ in 0..<10_000 where recorder.seen.answers.count == count { thread.runDelayed() }
            #expect(recorder.seen.answers[count...] == [.value(bytes(value))])
        }
    }

    @Test func fullCacheDoesNotEvictHotKey() throws {
        let table = try open { $0.rowCacheBytesMax = 1450 }
        #expect(!isReadAtOnce("key2", "value2", from: table))
        for number in 3...100 {
            #expect(isReadAtOnce("key2", "value2", from: table))
            #expect(!isReadAtOnce("key\(number)", "value\(number)", from: table))
        }
        #expect((3...100).count { isReadAtOnce("key\($0)", "value\($0)", from: table) } < 10)
    }
}
