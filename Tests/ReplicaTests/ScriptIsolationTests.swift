import DecreeRESP
import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import Testing

private func push(_ key: String) -> Mutation { .request("RPUSH ? ?", [bytes(key)], [[1]]) }

private func transaction(_ number: UInt64) -> TransactionID { TransactionID(number: number, coordinator: 7) }

/// A leader whose scripts the test simulates, one read at a time.
private final class Leader: ProcedurePort {
    final class Run {
        let name: String
        let view: ScriptTableView
        let completion: (ProcedureResult?) -> Void
        var expected: [ExpectedRow] = []

        init(name: String, view: ScriptTableView, completion: @escaping (ProcedureResult?) -> Void) {
            (self.name, self.view, self.completion) = (name, view, completion)
        }
    }

    let shard: LoneShard
    private var lastConnection: UInt64 = 100
    private(set) var current: Run?
    /// The names of the answered commands, in the order of their answers.
    private(set) var answered: [String] = []
    private(set) var outcomes: [String: Outcome] = [:]
    var scriptKillCallCount = 0

    init(supportedLevel: FeatureLevel = .newest, limits: ShardLimits = ShardLimits()) throws {
        shard = try LoneShard(limits: limits, supportedLevel: supportedLevel)
        shard.procedurePort = self
        shard.run()
    }

    struct EngineForSlowScripts: BudgetedProcedurePort {
        func run(_ procedure: Procedure, rows: BudgetedRows) -> ProcedureResult? { nil }
    }

    let tableThreadEngine: (any BudgetedProcedurePort)? = nil

    func scriptText(of source: Procedure.Source) -> Bytes? { source.text }

    func run(_ procedure: Procedure, on view: ScriptTableView, killCalls: Int, completion: @escaping (ProcedureResult?) -> Void) {
        current = Run(name: String(decoding: procedure.requests[0].all[0], as: UTF8.self), view: view, completion: completion)
    }

    /// The work that is pending on the script thread.
    var encoding: (() -> Void)?

    func runOnScriptThread<Value: Sendable>(_ work: @escaping @Sendable () -> Value, completion: @escaping (Value) -> Void) {
        encoding = { completion(work()) }
    }

    func settle() { shard.run(for: .milliseconds(20)) }

    /// Without `connection`, each command comes from a connection of its own.
    func send(_ name: String, _ mutation: Mutation, connection: UInt64? = nil) {
        lastConnection += 1
        shard.server.execute(.mutation(mutation), isLocal: false, connection: ConnectionID(rawValue: connection ?? lastConnection)) {
            [unowned self] in
            guard case .outcome(let outcome) = $0 else { return }
            answered.append(name)
            outcomes[name] = outcome
        }
        settle()
    }

    func sendScript(_ name: String, key: String, at position: Procedure.PipelineContext? = nil, connection: UInt64? = nil) {
        send(
            name, .procedure(Procedure(requests: [CopiedArguments([bytes(name)])], keys: [bytes(key)], position: position)),
            connection: connection)
    }

    func lock(_ key: String, number: UInt64) {
        send("lock \(number)", .twoPhase(.lock(transaction(number), ReadWriteSet([bytes(key)], isExclusive: true), milliseconds: 60_000)))
    }

    func error(of name: String) -> String? {
        guard case .value(let reply?)? = outcomes[name] else { return nil }
        return String(decoding: reply.dropFirst(2), as: UTF8.self)
    }

    func ask(_ command: Command) -> Outcome? {
        var outcome: Outcome?
        shard.server.execute(command, isLocal: false) { if case .outcome(let found) = $0 { outcome = found } }
        settle()
        return outcome
    }

    /// Reads a key as the running script. Returns nil if the read fails.
    @discardableResult func find(_ key: String) -> [FoundRow?]? {
        guard let current else { return nil }
        do {
            let row = try current.view.row(of: bytes(key))
            current.expected.append(ExpectedRow(key: bytes(key), content: row?.content, expiresAt: row?.expiresAt))
            return [row]
        } catch { return nil }
    }

    func answer(_ query: Query) -> Outcome? { try? current?.view.answer(query) }

    func finish(_ mutations: Mutation..., written: [ProcedureResult.KeyAndRow] = [], isStopped: Bool = false) {
        guard let run = current.take() else { return }
        let effects = Transaction(conditions: [], expected: run.expected, commands: mutations.map { .mutation($0) }, reply: [1])
        run.completion(ProcedureResult(transaction: effects, writtenRows: written, wasInterrupted: isStopped))
        settle()
    }

    /// Ends the run without a result, as the engine does after a failed read.
    func abandon() { current.take()?.completion(nil) }

    func giveUp() {
        abandon()
        settle()
    }
}

@Suite struct ScriptIsolationTests {
    @Test func encodingLargeScriptEffectsBlocksOnlyWritesToTheSameKeys() throws {
        let leader = try Leader()
        leader.sendScript("script", key: "k")
        let effects = Transaction(conditions: [], commands: [.mutation(.request("INCR k"))], reply: [1])
        leader.current?.completion(ProcedureResult(transaction: effects, writtenRows: (0..<5000).map { (bytes("gone\($0)"), nil) }))
        leader.send("later", .request("INCR k"))
        leader.send("other", .request("INCR other"))
        #expect(leader.answered == ["other"])
        leader.encoding?()
        leader.shard.run()
        #expect(leader.outcomes["later"] == .integer(2))
    }

    private func row(_ text: String) -> FoundRow { FoundRow(content: .string(bytes(text)), expiresAt: nil) }

    @Test func writesToARunningScriptsKeysWaitForIt() throws {
        let leader = try Leader()
        leader.send("first", set("k", "1"))
        leader.sendScript("script", key: "k")
        leader.find("k")
        leader.send("other", set("other", "1"))
        leader.send("second", .write(Append(key: bytes("k"), value: bytes("3"))))
        #expect(leader.answered == ["first", "other"])
        #expect(leader.ask(.query(.get(key: bytes("k")))) == .value(bytes("1")), "reads go on")
        #expect(leader.shard.server.waitingCommands.map(\.reason).starts(with: [.ownScriptIsRunning, .scriptUsingSameKeys]))
        leader.finish(set("k", "2"))
        #expect(leader.answered.filter { $0 != "other" } == ["first", "script", "second"])
        #expect(leader.ask(.query(.get(key: bytes("k")))) == .value(bytes("23")))
    }

    @Test func pipelinedScriptDelaysOnlyItsOwnConnection() throws {
        let leader = try Leader()
        leader.sendScript("script", key: "k", at: .amongCommands, connection: 1)
        leader.send("behind", set("a", "1"), connection: 1)
        leader.send("neighbour", set("b", "1"), connection: 2)
        // The node neither sends the script again, nor slows down for it.
        leader.shard.run(for: .milliseconds(2_000))
        leader.send("later", set("c", "1"), connection: 2)
        #expect(leader.answered == ["neighbour", "later"])
        leader.finish()
        #expect(leader.answered == ["neighbour", "later", "script", "behind"])
    }

    @Test func readOnlyScriptReadsASnapshotAndDoesNotBlockOtherKeys() throws {
        let leader = try Leader()
        leader.send("first", set("other", "1"))
        leader.sendScript("script", key: "k")
        leader.send("later", set("other", "2"))
        #expect(leader.find("other") == [row("1")])
        leader.finish()
        #expect(leader.answered == ["first", "later", "script"])
    }

    @Test func readOnlyScriptSeesUnappliedScriptWritesOfItsConnection() throws {
        let leader = try Leader()
        leader.sendScript("one", key: "k", connection: 1)
        leader.sendScript("two", key: "k", connection: 1)
        leader.shard.heldCommits = []
        leader.current?.expected = [ExpectedRow(key: bytes("k"), content: .string([9]), expiresAt: nil)]
        leader.finish(set("k", "lost"), written: [(bytes("k"), row("lost"))])
        #expect(leader.find("k") == [row("lost")])
        leader.finish()
        leader.shard.releaseCommits()
        #expect(leader.answered.isEmpty)
    }

    @Test func scriptConflictsIfExpiredKeyItReadIsOverwritten() throws {
        let leader = try Leader()
        leader.send("set", .request("SET other 1 PX 100"))
        leader.shard.heldSearches = []
        leader.shard.run(for: .milliseconds(200))
        leader.sendScript("script", key: "k")
        #expect(leader.find("other") == [nil])
        leader.send("again", set("other", "2"))
        leader.finish()
        #expect(!leader.answered.contains("script"))
    }

    @Test func scriptCannotReadALockedKey() throws {
        let leader = try Leader()
        leader.lock("other", number: 1)
        leader.sendScript("script", key: "k")
        #expect(leader.find("other") == nil)
        leader.abandon()
        leader.lock("other", number: 2)
        leader.lock("third", number: 3)
        #expect(leader.answered == ["lock 1", "lock 3"])
    }

    @Test func aScriptWhoseViewFailsGetsADefiniteError() throws {
        let leader = try Leader()
        leader.shard.areViewsReadable = false
        leader.sendScript("script", key: "k")
        #expect(leader.find("k") == nil)
        leader.giveUp()
        #expect(leader.error(of: "script")?.hasPrefix("BUSY") == true)
    }

    @Test func scriptViewIsClosedWhenItBlocksTableWrites() throws {
        let leader = try Leader()
        leader.sendScript("script", key: "k")
        leader.shard.server.handleStorageEvent(.tableWriteBlockedByReader)
        #expect(leader.find("k") == nil)
        leader.giveUp()
        leader.send("write", set("other", "1"))
        leader.shard.server.handleStorageEvent(.tableWriteBlockedByReader)
        #expect(leader.find("k") == [nil], "the second run holds up all writes, and goes on")
        leader.finish()
        #expect(leader.answered == ["script", "write"])
    }

    @Test func connectionsTakeTurnsWithSlowScripts() throws {
        let leader = try Leader()
        for number in 1...3 { leader.sendScript("a\(number)", key: "a", at: .amongProcedures, connection: 1) }
        leader.sendScript("b", key: "b", at: .amongProcedures, connection: 2)
        for _ in 1...4 { leader.finish() }
        #expect(leader.answered == ["a1", "b", "a2", "a3"])
    }

    /// The last script has a session of its own, in which nothing is answered meanwhile.
    @Test(arguments: [nil, UInt64(1)]) func noScriptInALongBacklogFails(connection: UInt64?) throws {
        let leader = try Leader()
        for number in 0..<15 { leader.sendScript("\(number)", key: "k\(number)", at: .amongCommands, connection: connection) }
        leader.sendScript("last", key: "k", at: .amongProcedures)
        for _ in 0...15 {
            leader.shard.run(for: .milliseconds(1000))
            leader.finish()
        }
        #expect(Array(leader.outcomes.values) == Array(repeating: .value([1]), count: 16))
    }

    /// Starts a script on a list of `count` elements. It reads 24,000 elements, which can earn it 6 s.
    private func leaderWithLongScript(count: Int, listsKeys: Bool = false) throws -> Leader {
        let leader = try Leader()
        for _ in 0..<count / 100 { _ = leader.ask(.mutation(.request("RPUSH list ?", Array(repeating: [1], count: 100)))) }
        leader.sendScript("script", key: "list")
        if listsKeys {
            _ = leader.answer(.count)
            leader.current?.expected = [ExpectedRow(key: bytes("k"), content: .string([9]), expiresAt: nil)]
            leader.finish(set("k", "lost"))
        }
        let list = try #require(try leader.find("list")?.first??.collection())
        for _ in 0..<24_000 / count { _ = try leader.current?.view.elements(in: .all, of: list.id, limit: count) }
        return leader
    }

    @Test func commandsQueuedBehindDataHeavyScriptDoNotTimeOut() throws {
        let leader = try leaderWithLongScript(count: 24_000)
        leader.send("write", push("list"))
        leader.sendScript("next", key: "list")
        leader.shard.run(for: .milliseconds(8000))
        leader.finish()
        leader.finish()
        #expect(leader.answered == ["script", "write", "next"])
        #expect(leader.outcomes["script"] == .value([1]) && leader.outcomes["next"] == .value([1]))
    }

    @Test func nextScriptRunsAfterOneExceedsItsExtendedTimeLimit() throws {
        let leader = try leaderWithLongScript(count: 8000)
        leader.sendScript("next", key: "list")
        leader.shard.run(for: .milliseconds(4700))
        leader.finish(isStopped: true)
        #expect(leader.current?.name == "next")
    }

    @Test func scriptTimeLimitResetsAfterReplyOrTooManyKeyReads() throws {
        let answered = try leaderWithLongScript(count: 400)
        answered.shard.run(for: .milliseconds(3300))
        #expect(answered.current?.view.timeLimit.current == .milliseconds(2500))
        let leader = try leaderWithLongScript(count: 400)
        let view = try #require(leader.current?.view)
        for _ in 1..<250_000 { _ = try view.row(of: [1]) }
        #expect(view.timeLimit.current > .milliseconds(2500))
        _ = try view.row(of: [1])
        #expect(view.timeLimit.current == .milliseconds(2500))
    }

    @Test func shortRequestTimeoutLowersKeyCountThatExtendsScriptTimeLimit() throws {
        let limit = ScriptTimeLimit(baseLimit: .milliseconds(100), extraTimeMax: .milliseconds(700))
        let row = FoundRow(content: .string([1]), expiresAt: nil)
        for _ in 0..<10_000 { limit.recordKeyRead(row) }
        #expect(limit.current == .milliseconds(800))
        limit.recordKeyRead(row)
        #expect(limit.current == .milliseconds(100))
    }

    @Test(arguments: [(100, false, 3200), (4000, true, 3200), (4000, false, 4200)])
    func scriptTimeLimitGrowsOnlyByReadingStoredData(count: Int, listsKeys: Bool, milliseconds: Int64) throws {
        let leader = try leaderWithLongScript(count: count, listsKeys: listsKeys)
        leader.shard.run(for: .milliseconds(milliseconds))
        #expect(leader.error(of: "script")?.hasPrefix("ERR the script has run for") == true)
    }

    @Test func queuedScriptsAreAnsweredAfterTwoEndlessOnesAreStopped() throws {
        let leader = try Leader()
        for number in 0..<12 { leader.sendScript("\(number)", key: "k\(number)") }
        for _ in 0..<2 {
            leader.shard.run(for: .milliseconds(2500))
            leader.finish(isStopped: true)
        }
        #expect(leader.answered.count == 12)
    }

    @Test func rerunScriptBlocksWritesOnlyToKeysOfItsFirstRun() throws {
        let leader = try Leader()
        leader.sendScript("script", key: "k")
        for attempt in 1...2 {
            leader.find("list")
            leader.send("push \(attempt)", push("list"))
            leader.send("other \(attempt)", .request("SET other 1 PX 10000"))
            leader.finish(set("k", "1"))
        }
        #expect(leader.answered == ["push 1", "other 1", "other 2", "script", "push 2"])
    }

    @Test func scriptThatKeepsConflictingOnNewKeysSucceedsOnFourthRun() throws {
        let leader = try Leader()
        leader.sendScript("script", key: "k")
        for attempt in 1...4 {
            leader.find("list \(attempt)")
            leader.send("push \(attempt)", push("list \(attempt)"))
            leader.finish(set("k", "1"))
        }
        #expect(leader.answered == ["push 1", "push 2", "push 3", "script", "push 4"])
    }

    @Test func ttlOfADelayedWriteStartsAfterTheDelay() throws {
        let leader = try Leader()
        leader.sendScript("script", key: "k")
        leader.send("write", .request("SET k 1 PX 1000"))
        leader.shard.run(for: .milliseconds(1_500))
        leader.finish()
        leader.send("later", .request("SET other 1 PX 1000"))
        #expect(leader.ask(.query(.get(key: bytes("k")))) == .value(bytes("1")))
    }

    @Test func scriptRerunAfterKeyExpiryBlocksOtherTTLWrites() throws {
        let leader = try Leader()
        for attempt in 1...2 {
            leader.send("renewal", .request("SET k 1 PX 300"))
            if attempt == 1 { leader.sendScript("script", key: "k") }
            leader.find("k")
            leader.shard.run(for: .milliseconds(400))
            leader.send("other \(attempt)", .request("SET other 1 PX 300"))
            #expect(leader.answered.contains("other \(attempt)") == (attempt == 1))
            leader.finish(set("n", "1"))
        }
        #expect(leader.answered.contains("script"))
    }

    @Test(arguments: [("k", UInt64(2)), ("undeclared", 1)]) func scriptWaitsForEarlierWrites(key: String, connection: UInt64) throws {
        let leader = try Leader()
        leader.send("first", set(key, "old"))
        leader.shard.heldCommits = []
        leader.send("write", set(key, "new"), connection: connection)
        leader.sendScript("script", key: "k", at: .amongCommands, connection: 1)
        #expect(leader.current == nil)
        leader.shard.releaseCommits()
        #expect(leader.find(key) == [row("new")])
    }

    @Test func slowScriptsOnOneKeyShareACommit() throws {
        let leader = try Leader()
        leader.sendScript("one", key: "k")
        leader.sendScript("two", key: "k")
        leader.shard.heldCommits = []
        leader.find("k")
        leader.finish(set("k", "1"), written: [(bytes("k"), row("1"))])
        #expect(leader.find("k") == [row("1")])
        leader.finish(set("k", "2"))
        leader.shard.releaseCommits()
        #expect(leader.answered == ["one", "two"])
    }

    /// The first script's effects fail, so the second may have been stopped by a state that never exists.
    @Test func stoppedScriptRerunsIfItReadWritesThatWereDiscarded() throws {
        let leader = try Leader()
        leader.sendScript("one", key: "k")
        leader.sendScript("two", key: "k")
        leader.shard.heldCommits = []
        leader.current?.expected = [ExpectedRow(key: bytes("k"), content: .string([9]), expiresAt: nil)]
        leader.finish(set("k", "lost"), written: [(bytes("k"), row("lost"))])
        #expect(leader.find("k") == [row("lost")])
        leader.current?.expected = []
        leader.finish(isStopped: true)
        leader.shard.releaseCommits()
        #expect(leader.answered.isEmpty)
    }

    /// Each write with a TTL makes the leader log its time, and that entry waits too. The leader's record of sessions fills up several
    /// times meanwhile.
    @Test func ttlWritesOfManySessionsWaitForAnExclusiveScript() throws {
        let leader = try Leader()
        leader.sendScript("script", key: "k")
        leader.current?.expected = [ExpectedRow(key: bytes("k"), content: .string([9]), expiresAt: nil)]
        leader.finish(set("k", "lost"))
        try #require(leader.current != nil, "the conflict lets it run again")
        leader.shard.server.handleStorageEvent(
            .keyExpiryReported(KeyExpiryReport(newestAppliedEntryTime: 0, nextKeyExpiryTime: 1, expiredKeys: nil)))
        let expire = Mutation.write(Expire(key: bytes("other"), .milliseconds(1), condition: .always))
        for session in (1...13).map({ SessionID(node: 9, random: $0) }) {
            for sequence in 1...2 as ClosedRange<UInt64> {
                let command = SessionCommand(session: session, sequence: sequence, answeredBelow: 1, mutation: expire)
                leader.shard.server.received(
                    .propose(session: session, sequence: sequence, previous: 0, command: command.bytes), from: NodeID(rawValue: 9))
            }
        }
        func outcomeCount() -> Int { leader.shard.sent.count { if case .outcome = $0.message { true } else { false } } }
        leader.settle()
        #expect(outcomeCount() == 0)
        leader.finish(set("k", "1"))
        #expect(outcomeCount() == 26)
    }

    @Test func writesDoNotWaitForAScriptThatHangs() throws {
        let leader = try Leader()
        leader.sendScript("script", key: "k")
        leader.send("write", set("k", "1"))
        leader.shard.run(for: .milliseconds(3_100))
        #expect(leader.answered == ["script", "write"])
        #expect(leader.error(of: "script")?.hasPrefix("ERR the script has run for") == true)
        #expect(leader.find("b") == nil)
    }

    @Test func writesGetThroughBetweenSlowScripts() throws {
        let leader = try Leader()
        leader.sendScript("one", key: "k")
        leader.sendScript("two", key: "k")
        leader.send("write", set("k", "1"))
        leader.finish()
        #expect(leader.current?.name == "two")
        #expect(leader.answered == ["one", "write"])
    }

    @Test func scriptThatCountsKeysBlocksOtherWritesOnRerun() throws {
        let leader = try Leader()
        leader.sendScript("script", key: "k")
        for attempt: Int64 in 1...2 {
            #expect(leader.answer(.count) == .integer(attempt - 1))
            leader.send("key \(attempt)", set("key \(attempt)", "1"))
            leader.finish(set("k", "1"))
        }
        #expect(leader.answered == ["key 1", "script", "key 2"])
    }

    @Test(arguments: [nil, Procedure.PipelineContext.amongCommands]) func newLocksQueueBehindAScriptWaitingForALock(
        at: Procedure.PipelineContext?
    ) throws {
        let leader = try Leader()
        leader.lock("k", number: 1)
        leader.sendScript("script", key: "k", at: at, connection: 1)
        #expect(leader.find("k") == nil)
        leader.giveUp()
        leader.lock("k", number: 2)
        leader.lock("other", number: 3)
        leader.send("abort", .twoPhase(.abort(transaction(1))), connection: 1)
        leader.shard.run(for: .milliseconds(60))
        if leader.find("k") == nil { leader.giveUp() }
        leader.finish(set("k", "1"))
        #expect(leader.answered == ["lock 1", "lock 3", "abort", "script", "lock 2"])
    }

    @Test func scriptFailsWithBusyAfterWaitingTooLongForLocks() throws {
        let leader = try Leader()
        leader.lock("k", number: 1)
        leader.sendScript("script", key: "k")
        for _ in 0..<200 where leader.outcomes["script"] == nil {
            leader.find("k")
            leader.giveUp()
        }
        #expect(leader.error(of: "script") == "BUSY the script has waited too long for locked keys: nothing happened\r\n")
    }

    @Test func aLockLastsWhileItsCoordinatorRenewsIt() throws {
        let leader = try Leader()
        leader.send("lock", .twoPhase(.lock(transaction(1), ReadWriteSet([bytes("k")], isExclusive: true), milliseconds: 1_000)))
        leader.send("write", set("k", "1"))
        var renewal = ParticipantRead()
        renewal.lockOwner = transaction(1)
        for _ in 0..<6 {
            leader.shard.run(for: .milliseconds(400))
            _ = leader.ask(.query(.part(renewal)))
        }
        #expect(leader.shard.server.waitingCommands.map(\.location) == [.log])
        leader.shard.run(for: .milliseconds(2_000))
        #expect(leader.answered == ["lock", "write"])
    }

    @Test func aWriteThatWaitsForALockIsCancelledAfterTheTimeout() throws {
        let leader = try Leader()
        leader.lock("k", number: 1)
        leader.send("write", set("k", "1"))
        leader.shard.run(for: .milliseconds(4_500))
        #expect(leader.outcomes["write"] == nil)
        leader.shard.run(for: .milliseconds(3_000))
        #expect(leader.outcomes["write"] == .failed(.conflict))
        let sessions = Set(try leader.shard.commands.map { try SessionCommand(bytes: $0).session }).subtracting([.none])
        #expect(sessions.count == 3, "a session that is full of waiting writes or locks must not hold up what ends their wait")
    }

    @Test func aKilledScriptDoesNotRunAgain() throws {
        let leader = try Leader()
        leader.lock("k", number: 1)
        leader.sendScript("script", key: "declared")
        leader.find("k")
        leader.scriptKillCallCount += 1
        leader.giveUp()
        leader.shard.run(for: .milliseconds(100))
        #expect(leader.current == nil)
        #expect(leader.error(of: "script")?.contains("killed") == true)
    }

    @Test func scriptKillDoesNotStopScriptWaitingToRerun() throws {
        let leader = try Leader()
        leader.lock("k", number: 1)
        leader.sendScript("script", key: "declared")
        leader.find("k")
        leader.abandon()
        leader.scriptKillCallCount += 1
        leader.send("abort", .twoPhase(.abort(transaction(1))), connection: 1)
        leader.shard.run(for: .milliseconds(60))
        if leader.find("k") == nil { leader.giveUp() }
        leader.finish(set("k", "1"))
        #expect(leader.ask(.query(.get(key: bytes("k")))) == .value(bytes("1")))
    }

    /// The transaction's read is too long for an entry, and its answer could be large.
    @Test(arguments: [false, true]) func aLongTransactionRunsOnceAtTheLeaderAndKeepsItsOrder(isWatchedKeyChanged: Bool) throws {
        let leader = try Leader()
        for start in stride(from: 0, to: 30_000, by: 100) {
            _ = leader.ask(.mutation(.request("RPUSH list ?", (start..<start + 100).map { bytes("\($0)") })))
        }
        let parts: [Command] = [.mutation(push("list")), .query(.request("LRANGE list 0 -1")), .mutation(.request("INCR list"))]
        let watched = WatchedKey(key: bytes("watched"), modifiedSlot: 0)
        leader.shard.heldCommits = []
        leader.send("long", .transaction(Transaction(conditions: [watched], commands: parts)), connection: 1)
        if isWatchedKeyChanged { leader.send("watched", set("watched", "1")) }
        leader.send("behind", push("list"), connection: 1)
        leader.shard.releaseCommits()
        leader.send("other", set("other", "1"))
        #expect(leader.answered.filter { $0 != "watched" } == ["other"])
        leader.encoding?()
        leader.settle()
        let all = Outcome.values((0..<30_000).map { bytes("\($0)") } + [[1]])
        #expect(leader.outcomes["long"] == .transaction(isWatchedKeyChanged ? nil : [.integer(30_001), all, .failed(.wrongKind)]))
        #expect(leader.outcomes["behind"] == .integer(isWatchedKeyChanged ? 30_001 : 30_002))
    }

    @Test func shortTransactionAmongLongCommandsBypassesScriptThread() throws {
        let leader = try Leader()
        leader.shard.tableThreadEngine = Leader.EngineForSlowScripts()
        for (key, hundreds) in [("long0", 100), ("long1", 100), ("long2", 100), ("medium", 10)] {
            for _ in 0..<hundreds { _ = leader.ask(.mutation(.request("RPUSH \(key) ?", Array(repeating: [1], count: 100)))) }
        }
        leader.shard.heldCommits = []
        for number in 0..<3 { leader.send("long \(number)", .request("LREM long\(number) 0 none")) }
        let parts: [Command] = [.mutation(push("medium")), .query(.request("LRANGE medium 0 -1"))]
        leader.send("short", .transaction(Transaction(conditions: [], commands: parts)), connection: 1)
        leader.shard.releaseCommits()
        leader.shard.run(for: .milliseconds(100))
        #expect(leader.outcomes["short"] == .transaction([.integer(1001), .values(Array(repeating: [1], count: 1001))]))
        #expect(try leader.shard.commands.contains { try Command.mutation(SessionCommand(bytes: $0).mutation).asTransaction?.reply != nil })
    }

    @Test func writeOvertakesQueuedLongWholeDatabaseTransactions() throws {
        let leader = try Leader()
        for _ in 0..<300 { _ = leader.ask(.mutation(.request("RPUSH list ?", Array(repeating: [1], count: 100)))) }
        let parts: [Command] = [.mutation(push("list")), .query(.request("LPOS list none")), .query(.count)]
        leader.shard.heldCommits = []
        for number in 0..<5 { leader.send("long \(number)", .transaction(Transaction(conditions: [], commands: parts)), connection: 1) }
        leader.send("other", set("other", "1"))
        leader.shard.releaseCommits()
        for _ in 0..<20 {
            leader.shard.run(for: .milliseconds(50))
            leader.encoding.take()?()
        }
        #expect(leader.answered == ["other"] + (0..<5).map { "long \($0)" })
    }

    @Test func aLongTransactionsLargeOutcomeStaysOutOfTheLog() throws {
        var limits = ShardLimits()
        limits.loggedOutcomeBytesMax = 8192
        let shard = try LoneShard(limits: limits)
        shard.run()
        let elements = Array(repeating: Bytes(repeating: 1, count: 20), count: 100)
        for _ in 0..<300 { _ = shard.ask(.request("RPUSH list ?", elements)) }
        let parts: [Command] = [.query(.request("LRANGE list 0 -1")), .mutation(.request("DEL list"))]
        var reply: ServiceReply?
        let transaction = Mutation.transaction(Transaction(conditions: [], commands: parts))
        shard.server.execute(.mutation(transaction), isLocal: false, connection: ConnectionID(rawValue: 1)) { reply = $0 }
        shard.run()
        #expect(reply == .outcome(.transaction([.values(Array(repeating: elements[0], count: 30_000)), .integer(1)])))
        #expect(shard.commands.allSatisfy { $0.count < 10_000 })
    }

    @Test(arguments: [2000, 3000]) func aTransactionThatWouldMakeOthersTimeOutIsRefused(milliseconds: Int64) throws {
        var limits = ShardLimits()
        limits.loggedOutcomeBytesMax = 64
        let leader = try Leader(limits: limits)
        for _ in 0..<300 { _ = leader.ask(.mutation(.request("RPUSH list ?", Array(repeating: [1], count: 100)))) }
        let parts: [Command] = [.query(.request("LRANGE list 0 -1")), .mutation(.request("DEL list"))]
        leader.send("long", .transaction(Transaction(conditions: [], commands: parts)))
        leader.shard.run(for: .milliseconds(milliseconds))
        leader.encoding?()
        leader.settle()
        #expect((leader.outcomes["long"] == .failed(.tooMuchWork)) == (milliseconds > 2500))
        #expect(leader.ask(.query(.request("LLEN list"))) == .integer(milliseconds > 2500 ? 30_000 : 0))
    }

    private func leaderWithLongList() throws -> Leader {
        let leader = try Leader()
        for _ in 0..<300 { _ = leader.ask(.mutation(.request("RPUSH list ?", Array(repeating: [1], count: 100)))) }
        for line in ["RPUSH ids 1 2", "SET weight1 9", "SET weight2 3"] { _ = leader.ask(.mutation(.request(line))) }
        return leader
    }

    @Test func longWholeDatabaseTransactionIsTrialRunBeforeBeingLogged() throws {
        let leader = try leaderWithLongList()
        let scan: Command = .query(.scan(after: 0, count: 10, pattern: bytes("weight*"), kind: nil, in: .first))
        let parts: [Command] = [
            .mutation(push("new")), .query(.request("LPOS list none")), .query(.count), scan, .mutation(.request("FLUSHDB")),
            .mutation(push("after")), .query(.count),
        ]
        leader.send("long", .transaction(Transaction(conditions: [], commands: parts)))
        #expect(leader.answered.isEmpty && leader.ask(.query(.count)) == .integer(4))
        leader.encoding.take()?()
        leader.settle()
        guard case .transaction(let outcomes?)? = leader.outcomes["long"] else { return #expect(leader.outcomes["long"] == .done) }
        #expect(outcomes[2...3] == [.integer(5), .page(next: 0, keys: [bytes("weight1"), bytes("weight2")])])
        #expect(outcomes[6] == .integer(1) && leader.ask(.query(.count)) == .integer(1))
        #expect(
            try SessionCommand(bytes: #require(leader.shard.commands.last)).mutation
                == .transaction(Transaction(conditions: [], commands: parts)))
        #expect(try SessionCommand(bytes: #require(leader.shard.commands.last)).rules == .approvedLongTransaction)
    }

    @Test func keysThatASortPatternReadsStayOutOfTheLog() throws {
        let leader = try leaderWithLongList()
        let parts: [Command] = [.mutation(push("list")), .query(.request("LPOS list none")), .query(.request("SORT_RO ids BY weight*"))]
        leader.send("long", .transaction(Transaction(conditions: [], commands: parts)))
        leader.encoding.take()?()
        leader.settle()
        guard case .transaction(let outcomes?)? = leader.outcomes["long"] else { return #expect(leader.outcomes["long"] == .done) }
        #expect(outcomes.last == .values([bytes("2"), bytes("1")]))
        #expect(leader.shard.commands.count { $0.firstRange(of: bytes("weight2")) != nil } == 1)
    }

    @Test func slowWholeDatabaseTransactionIsAbortedBeforeOtherWritesTimeOut() throws {
        let leader = try leaderWithLongList()
        let parts: [Command] = [.mutation(push("list")), .query(.request("LPOS list none")), .query(.count)]
        leader.send("long", .transaction(Transaction(conditions: [], commands: parts)))
        leader.send("other", set("other", "1"))
        leader.shard.run(for: .milliseconds(3500))
        #expect(leader.outcomes["long"] == .failed(.tooMuchWork) && leader.answered.contains("other"))
        #expect(leader.ask(.query(.request("LLEN list"))) == .integer(30_000))
    }

    /// Without the correction that the leader adds to `KEEPTTL`, only a string would keep its TTL.
    @Test func keepTTLInLongTransactionPreservesCollectionsTTL() throws {
        var limits = ShardLimits()
        limits.workUnitsPerStepMax = 50
        let shard = try LoneShard(limits: limits)
        shard.run()
        for _ in 0..<300 { _ = shard.ask(push("list")) }
        _ = shard.ask(.request("EXPIRE list 1000"))
        let parts: [Command] = [.query(.request("LRANGE list 0 -1")), .mutation(.request("SET list 1 KEEPTTL"))]
        let transaction = Mutation.transaction(Transaction(conditions: [], commands: parts))
        shard.server.execute(.mutation(transaction), isLocal: false, connection: ConnectionID(rawValue: 1)) { _ in }
        shard.run()
        #expect(shard.ask(.request("PERSIST list")) == .outcome(.integer(1)))
    }

    /// The sender has no table, so its answers have a low limit. `XREADGROUP` stops at half of that.
    @Test func xreadgroupInLongTransactionKeepsItsReplySizeLimit() throws {
        var limits = ShardLimits()
        (limits.remoteWriteAnswerBytesMax, limits.workUnitsPerStepMax) = (20_000, 50)
        let (shard, node) = (try LoneShard(limits: limits), NodeID(rawValue: 9))
        shard.run()
        for _ in 0..<300 { _ = shard.ask(.request("XADD stream * field ?", [Bytes(repeating: 1, count: 100)])) }
        _ = shard.ask(.request("XGROUP CREATE stream group 0"))
        let read = Transaction(conditions: [], commands: [.mutation(.request("XREADGROUP GROUP group consumer STREAMS stream >"))])
        let session = SessionID(node: node.rawValue, random: 1)
        for (sequence, mutation): (UInt64, Mutation) in [
            (1, .openSession(timeToLive: 60_000)), (2, .transaction(read)), (2, .transaction(read)),
        ] {
            let command = SessionCommand(session: session, sequence: sequence, answeredBelow: 1, isOrdered: true, mutation: mutation)
            shard.hear(.propose(session: session, sequence: sequence, previous: 0, command: command.bytes), from: node.rawValue)
        }
        let entries = try shard.commands.map { try SessionCommand(bytes: $0) }.filter { $0.session == session && $0.sequence == 2 }
        #expect(entries.map(\.answerBytesMax) == [20_000, 20_000] && entries[0].mutation != entries[1].mutation)
    }

    /// A node of release 0.2.0 sends the reads behind a `WATCH` along with it.
    @Test func watchIsQueuedAtTheReplicaAheadOfLaterReads() throws {
        let leader = try Leader()
        leader.send("set", set("k", "1"))
        let before = leader.shard.server.queueLengths.readsWaitingAtReplica
        leader.shard.server.received(.query(token: 1, .modifiedSlots(keys: [bytes("k")])), from: NodeID(rawValue: 9))
        #expect(leader.shard.server.queueLengths.readsWaitingAtReplica == before + 1)
    }

    @Test func scriptWritesAreAppliedAtTheScriptsTimestamp() throws {
        let leader = try Leader()
        leader.sendScript("script", key: "stream")
        let time = try #require(leader.current?.view.time)
        leader.find("stream")
        leader.send("later", .write(Expire(key: bytes("other"), .milliseconds(1), condition: .always)))
        leader.finish(.request("XADD stream * a b"))
        #expect(leader.ask(.query(.read(StreamLastIDs(keys: [bytes("stream")])))) == .integers([Int64(time), 0]))
    }

    @Test func scriptReadsFailAfterReplicaIsRemoved() throws {
        let leader = try Leader()
        leader.sendScript("script", key: "k")
        let run = try #require(leader.current)
        leader.shard.removeServer()
        #expect(throws: (any Error).self) { try run.view.row(of: bytes("k")) }
        run.completion(nil)
    }

    @Test func watchSeesThatAnAbsentKeyWasSetAndDeleted() throws {
        let leader = try Leader()
        var version: Int64?
        if case .integers(let versions)? = leader.ask(.query(.modifiedSlots(keys: [bytes("k")]))) { version = versions[0] }
        let watched = WatchedKey(key: bytes("k"), modifiedSlot: UInt64(try #require(version)))
        let exec = Command.mutation(
            .transaction(Transaction(conditions: [watched], commands: [.mutation(.write(DeleteKeys(keys: [[1]])))])))
        #expect(leader.ask(exec) == .transaction([.integer(0)]))
        leader.send("set", set("k", "5"))
        leader.send("delete", .write(DeleteKeys(keys: [bytes("k")])))
        #expect(leader.ask(exec) == .transaction(nil))
    }
}
