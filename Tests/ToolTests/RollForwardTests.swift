import DecreeClusterFile
import DecreeBackup
import DecreeCommandFixtures
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

private func id(_ number: UInt64) -> TransactionID { TransactionID(number: number, coordinator: 7) }

private func prepare(_ number: UInt64, _ line: String, mayWait: Bool = false) -> Mutation {
    let part = Transaction(conditions: [], commands: [.mutation(.request(line))])
    return .twoPhase(.prepare(PrepareRequest(id: id(number), participants: ["a", "b"], mayWait: mayWait, transaction: part)))
}

private func commit(_ number: UInt64, a: UInt64, b: UInt64) -> Mutation {
    .twoPhase(.commit(id(number), [PreparedSlot(shard: "a", slot: a), PreparedSlot(shard: "b", slot: b)]))
}

private func forget(_ number: UInt64) -> Mutation { .twoPhase(.forget([id(number)])) }

/// One shard of a backup. Its first mutation has slot 2.
private struct Copied {
    private let replicas = Replicas()
    let shard: RollForward.Shard
    let logged: TableWithLog
    private let path: String

    init(
        _ name: String, snapshot: [Mutation] = [], log: [Mutation] = [], workMax: UInt16? = nil, clockAhead: UInt64 = 0
    ) throws {
        let entries =
            [opening]
            + (snapshot + log).enumerated().map { index, mutation in
                var row = entry(UInt64(index + 2), mutation)
                let command = SessionCommand(
                    session: session, sequence: row.slot.rawValue, answeredBelow: 1, mutation: mutation, answerBytesMax: 1 << 20,
                    workMax: workMax)
                row.entry = Entry(
                    ballot: row.entry.ballot, stamp: Stamp(rawValue: row.entry.stamp.rawValue + clockAhead),
                    content: .command(command.bytes))
                return row
            }
        let (start, end) = (Slot(UInt64(snapshot.count + 1)), Slot(UInt64(entries.count)))
        let replica = try replicas.open()
        replica.ledger.commit(
            LedgerWrite(number: 1, promise: ballot(1), entries: entries, chosenUpTo: end))
        replica.table.apply(entries.filter { $0.slot <= start })
        replica.snapshots.findOrMakeSnapshot(atLeast: start, mustBeNew: true)
        replica.close()
        path = replicas.path + "/snapshots/\(start).sqlite"
        let fetched = BackupLog(path: path + "-log", after: start, environment: .onRealFileSystem())
        for row in entries where row.slot > start {
            #expect(try fetched.append(logReadReply: LogPage([row], lastAvailableSlot: end).bytes) == end)
        }
        logged = try TableWithLog(name: name, table: BackupTable(path: path, environment: .onRealFileSystem()), log: fetched)
        shard = RollForward.Shard(name: name, table: logged.table, log: fetched, end: end)
    }

    func query(_ sql: String) throws -> String { try shell(path, sql) }

    func expectFinished() throws {
        #expect(try query("SELECT count(*) FROM transaction_parts") == "0")
        #expect(try query("SELECT count(*) FROM transaction_locks") == "0")
        #expect(try query("SELECT count(*) FROM deferred WHERE id % 4 != 2") == "0")
        #expect(try query("PRAGMA journal_mode") == "delete")
        #expect(SnapshotVerification.findings(inSnapshot: path).map(\.severity) == [.intact])
    }
}

/// Rolls both shards forward, and returns their keys.
private func keys(_ a: Copied, _ b: Copied) throws -> [String] {
    let rollForward = try RollForward([a.shard, b.shard])
    #expect(rollForward.cut.hasWholeTransactions)
    _ = try rollForward.run()
    return try [a, b].flatMap { file in
        try file.expectFinished()
        return try file.query("SELECT key || '=' || value FROM keys ORDER BY key").split(separator: "\n").map(String.init)
    }
}

private func shared(_ lines: String...) -> Mutation { .shared(SharedWrites(lines.compactMap { Command.mutation(.request($0)).write })) }

/// Rewinds both shards to before the named command. Returns their keys, their last slots, and the doubts that the rewind reports.
private func rewind(before name: String, _ a: Copied, _ b: Copied, nodeCount: Int = 1) throws -> (
    keys: [String], ends: [Slot?], doubts: [String]
) {
    let nodes = (1...nodeCount).map { "  n\($0): { datacenter: D\($0), peer: 127.0.0.1:\($0)1, client: 127.0.0.1:\($0)2 }\n" }.joined()
    let text =
        "cluster: c\nnodes:\n\(nodes)shards:\n  a: { keys: ..m }\n  b: { keys: m.. }\n"
    let rewind = try Rewind(
        [a.logged, b.logged], of: try ParsedFile(text: text, name: "test").cluster, to: .before(try #require(CommandName(name))))
    let keys = try [a, b].flatMap {
        try $0.query("SELECT key || '=' || value FROM keys ORDER BY key").split(separator: "\n").map(String.init)
    }
    return (keys, [rewind.ends["a"], rewind.ends["b"]], rewind.doubts.map(\.text))
}

@Suite struct RollForwardTests {
    @Test func rewindToBeforeCrossShardFlushCutsEachLogBeforeItsPrepare() throws {
        let copies = [
            try Copied("a", log: [prepare(2, "FLUSHALL")]), try Copied("b", log: [prepare(1, "FLUSHALL"), prepare(2, "FLUSHALL")]),
        ]
        #expect(try rewind(before: "a:2", copies[0], copies[1]).ends == [Slot(1), Slot(2)])
    }

    @Test func rewindExcludesFlushDespiteOverlappingTransaction() throws {
        let a = try Copied("a", log: [prepare(1, "SET a 1"), .request("FLUSHALL"), commit(1, a: 2, b: 3)])
        let b = try Copied("b", log: [.request("FLUSHALL"), prepare(1, "SET x 1"), commit(1, a: 2, b: 3)])
        #expect(try rewind(before: "a:3", a, b).ends == [Slot(2), Slot(1)])
    }

    @Test func rewindDropsRestOfPipelineInOtherShards() throws {
        let lone = try rewind(before: "a:2", try Copied("a", log: [.request("DEL a")]), try Copied("b", log: [.request("DEL x")]))
        #expect(lone.ends == [Slot(1), Slot(1)])
        func pipeline(before name: String) throws -> (keys: [String], ends: [Slot?], doubts: [String]) {
            let first = try Copied("a", snapshot: [.request("MSET a 1 b 1")], log: [shared("DEL a", "DEL b")])
            return try rewind(
                before: name, first, try Copied("b", snapshot: [.request("MSET x 1 y 1")], log: [shared("DEL x", "DEL y")], clockAhead: 1))
        }
        let earliest = try pipeline(before: "a:3.0")
        #expect(earliest.keys == ["a=1", "b=1", "x=1", "y=1"] && earliest.doubts.isEmpty)
        #expect(try pipeline(before: "b:3.0").doubts.first?.contains("the DEL at a:3.0 may be of the same pipeline") == true)
        #expect(try pipeline(before: "a:3.1").doubts.count == 1)
    }

    @Test(arguments: [(0, 1, true), (400, 1, false), (400, 3, true), (2000, 3, false)] as [(UInt64, Int, Bool)])
    func rewindWarnsOfNearlySimultaneousWriteInOtherShard(clockAhead: UInt64, nodeCount: Int, isInDoubt: Bool) throws {
        let other = try Copied("b", log: [.request("SET x 1")], clockAhead: clockAhead)
        #expect(
            try rewind(before: "a:2", try Copied("a", log: [.request("DEL a")]), other, nodeCount: nodeCount).doubts.isEmpty != isInDoubt)
    }

    @Test func rewindIntoBatchedEntryKeepsItsEarlierCommands() throws {
        let found = try rewind(before: "a:2.2", try Copied("a", log: [shared("SET a 1", "SET b 1", "SET a 2", "SET c 1")]), try Copied("b"))
        #expect(found.keys == ["a=1", "b=1"] && found.doubts.isEmpty)
    }

    @Test(arguments: [false, true]) func rewindKeepsEarlierTransactionsDespiteClockSkew(waits: Bool) throws {
        let rest: [Mutation] = [commit(1, a: 2, b: 2), .request("DEL a")]
        let a = try Copied("a", log: [prepare(1, "SET a 1")] + (waits ? rest.reversed() : rest))
        let b = try Copied("b", log: [prepare(1, "SET x 1"), commit(1, a: 2, b: 2), .request("SET y 1")], clockAhead: 400)
        let found = try rewind(before: waits ? "a:3" : "a:4", a, b)
        #expect(found.keys == ["a=1", "x=1"] && found.doubts.isEmpty)
    }

    @Test func rewindWarnsIfTargetCommandWasDeferred() throws {
        let a = try Copied("a", log: [prepare(1, "SET a 1"), .request("INCR a"), .request("DEL a"), commit(1, a: 2, b: 2)])
        let found = try rewind(before: "a:4", a, try Copied("b", log: [prepare(1, "SET x 1")]))
        #expect(found.doubts.first?.contains("it has waited") == true)
    }

    /// The hand-over at slot 5 is refused, since a transaction has locked a key. The one at slot 7 succeeds, if the log goes that far.
    @Test(arguments: [false, true], [0, 1_000] as [UInt64])
    func rewindActivatesReceivingShardOnlyIfHandoverSucceeded(hasHandOver: Bool, sourceSlotCount: UInt64) throws {
        let (low, high, moved) = (ShardID(name: "a"), ShardID(name: "b"), KeyBounds(lower: [109], upper: nil))
        let first = KeyTransfer(.first, keys: .all, attempt: 0, stage: .finished, sourceSlotCount: sourceSlotCount)
        let handOver: Mutation = .transfer(.handOver(receiver: high.rawValue, attempt: 3))
        let source = try Copied(
            "a", snapshot: [.transfer(.restoreRanges(KeyTransfers([first])))],
            log: [.transfer(.begin(receiver: high.rawValue, moved)), prepare(1, "INCR x"), handOver]
                + (hasHandOver ? [.twoPhase(.abort(id(1))), handOver] : []))
        let receiver = try Copied(
            "b", log: [.transfer(.prepare(attempt: 3, moved)), .transfer(.open(attempt: 3, time: 0, sourceSlotCount: sourceSlotCount + 7))])
        let shards = [
            ShardDescription(id: low, name: "a", keys: try KeyRange(text: "..m"), preferredLeader: nil),
            ShardDescription(id: high, name: "b", keys: try KeyRange(text: "m.."), preferredLeader: nil, source: low),
        ]
        let cluster = ClusterDescription(name: "demo", nodes: [], shards: shards, settings: ClusterSettings())
        let rewind = try Rewind([source.logged, receiver.logged], of: cluster, to: .until(1 << 50))
        #expect(rewind.cut == (hasHandOver ? ["a": 7, "b": 3] : ["a": 5, "b": 2]))
    }

    @Test func transactionPreparedByAllShardsIsCommitted() throws {
        let a = try Copied("a", snapshot: [prepare(1, "INCR a"), .twoPhase(.stall(id(1)))])
        #expect(try keys(a, Copied("b", log: [prepare(1, "INCR b")])) == ["a=1", "b=1"])
    }

    @Test func transactionRefusedOrMissingInOneShardIsDropped() throws {
        let a = try Copied("a", log: [prepare(1, "INCR a1"), prepare(2, "INCR a2"), prepare(3, "INCR a3")])
        let b = try Copied("b", log: [.twoPhase(.ask(id(1))), prepare(1, "INCR b1"), prepare(2, "INCR b2"), .twoPhase(.abort(id(2)))])
        #expect(try keys(a, b) == [])
    }

    @Test func logIsCutBeforeCommitWithMissingPrepare() throws {
        let a = try Copied("a", log: [.request("SET a0 0"), prepare(1, "INCR a"), commit(1, a: 3, b: 2), .request("INCR a")])
        #expect(try keys(a, Copied("b")) == ["a0=0"])
    }

    @Test func commitFoundOnlyInOneSnapshotIsAppliedOnAllShards() throws {
        let a = try Copied("a", snapshot: [prepare(1, "INCR a"), commit(1, a: 2, b: 2)], log: [forget(1)])
        #expect(try keys(a, Copied("b", log: [prepare(1, "INCR b")])) == ["a=1", "b=1"])
    }

    @Test func commitRecordBeyondCutPointStillDecidesItsTransaction() throws {
        let a = try Copied("a", snapshot: [prepare(1, "INCR a"), commit(1, a: 2, b: 2), forget(1)])
        let b = try Copied("b", log: [prepare(1, "INCR b"), prepare(2, "INCR b2"), commit(2, a: 9, b: 3), commit(1, a: 2, b: 2)])
        #expect(try keys(a, b) == ["a=1", "b=1"])
    }

    @Test func prepareWaitingForALockDoesNotCountAsCommitVote() throws {
        let a = try Copied("a", log: [prepare(1, "INCR a"), prepare(2, "INCRBY a 10", mayWait: true)])
        #expect(try keys(a, Copied("b", log: [prepare(1, "INCR b"), prepare(2, "INCR b2")])) == ["a=1", "b=1"])
    }

    /// The cluster may still answer that the write had no effect.
    @Test func rollForwardDropsWriteWaitingForLock() throws {
        let a = try Copied("a", log: [prepare(1, "INCR a"), .request("INCRBY a 100"), .request("INCR a2")])
        #expect(try keys(a, Copied("b", log: [prepare(1, "INCR b")])) == ["a=1", "a2=1", "b=1"])
    }

    @Test func rollForwardAppliesWriteQueuedBehindLongCommand() throws {
        let members = (0..<300).map { "m\($0)" }.joined(separator: " ")
        let a = try Copied("a", log: [.request("SADD a \(members)"), .request("SET a 1")], workMax: 50)
        #expect(try keys(a, Copied("b")) == ["a=1"])
    }

    @Test func lockWithoutPrepareIsReleasedAndItsTransactionDropped() throws {
        let lock = Mutation.twoPhase(.lock(id(1), ReadWriteSet([bytes("a")], isExclusive: true), milliseconds: 1000))
        #expect(
            try keys(Copied("a", snapshot: [.request("INCR a"), lock, .request("INCR a")]), Copied("b", log: [prepare(1, "INCR b")])) == [
                "a=1"
            ])
    }

    @Test func rollForwardFinishesLongCommand() throws {
        let members = (0..<300).map { "m\($0)" }.joined(separator: " ")
        let a = try Copied("a", log: [.request("SADD a \(members)")], workMax: 50)
        #expect(try RollForward([a.shard]).run()["a"]?.isEmpty == false)
        try a.expectFinished()
        #expect(try a.query("SELECT count(*) FROM elements") == "300")
    }

    @Test func damagedOrOutOfOrderLogPageIsRefused() throws {
        let directory = TemporaryDirectory()
        let fetched = BackupLog(path: directory.path + "/log", after: Slot(1), environment: .onRealFileSystem())
        let page = LogPage([set(2, "k", "v"), set(3, "k", "w")], lastAvailableSlot: Slot(9)).bytes
        for count in page.indices { #expect(try fetched.append(logReadReply: Array(page.prefix(count))) == nil) }
        for index in page.indices.dropFirst(8) {
            var damaged = page
            damaged[index] ^= 1
            #expect(try fetched.append(logReadReply: damaged) == nil)
        }
        #expect(try fetched.append(logReadReply: LogPage([set(2, "k", "v"), set(4, "k", "w")], lastAvailableSlot: Slot(9)).bytes) == nil)
        #expect(try fetched.append(logReadReply: page) == Slot(9) && fetched.lastSlot == Slot(3))
        #expect(try fetched.append(logReadReply: page) == nil)
    }
}
