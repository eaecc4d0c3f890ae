import DecreeRESP
import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding
import Testing

/// Scripts without Lua. Each returns what it found at its key: a string, the length of a collection, or "-".
struct Scripts: BudgetedProcedurePort {
    func run(_ procedure: Procedure, rows: BudgetedRows) -> ProcedureResult? {
        let name = String(decoding: procedure.requests[0].all[0], as: UTF8.self)
        let key = procedure.keys[0] == bytes("alias of k") ? bytes("k") : procedure.keys[0]
        if name == "costly" { try? rows.chargeLuaSteps(900_000) }
        if name == "constant" {
            return ProcedureResult(transaction: Transaction(conditions: [], commands: [], reply: key))
        }
        guard name != "slow", let found = try? [rows.row(of: key)] else { return nil }
        let row = hasExpiryPassed(found[0]?.expiresAt, at: rows.expiryClockMilliseconds) ? nil : found[0]
        let reply = (try? row?.string().bytes) ?? (try? row?.collection()).map { bytes("\($0.count)") } ?? bytes("-")
        let writes: [Mutation] =
            switch name {
            case "increment", "conflict": [.write(Increment(key: key, by: 1))]
            case "push": [.request("RPUSH ? job", [key])]
            case "take" where row != nil: [.write(DeleteKeys(keys: [key]))]
            default: []
            }
        let content = name == "conflict" ? .string(bytes("never")) : row?.content
        let expected = [ExpectedRow(key: key, content: content, expiresAt: row?.expiresAt)]
        let effects = Transaction(conditions: [], expected: expected, commands: writes.map { .mutation($0) }, reply: reply)
        return ProcedureResult(transaction: effects)
    }
}

func script(_ name: String, _ key: String, _ position: Procedure.PipelineContext? = .amongProcedures) -> Procedure {
    Procedure(requests: [CopiedArguments([bytes(name), bytes(name)])], keys: [bytes(key)], position: position)
}

/// A leader with both sessions of its own node open, and one of node 9, whose messages the test writes.
private final class Leader {
    let shard: LoneShard
    private(set) var replies: [String] = []
    private let remote = SessionID(node: 9, random: 1)

    init(limits: ShardLimits = ShardLimits(), reads: ReadMode = .lease) throws {
        shard = try LoneShard(limits: limits, reads: reads)
        shard.tableThreadEngine = Scripts()
        shard.run()
        _ = shard.ask(set("first", "1"))
        _ = shard.ask(.procedure(script("increment", "first")))
        hear(.openSession(timeToLive: 600_000), 1, after: 0)
    }

    func send(_ mutations: Mutation...) { send(mutations) }

    func send(_ mutations: [Mutation]) {
        for mutation in mutations {
            shard.server.execute(.mutation(mutation), isLocal: false) { [unowned self] in replies.append(Self.text($0)) }
        }
        shard.run(for: .milliseconds(0))
    }

    /// Returns the reply to a script that is sent as a query, unless that has to wait for a commit.
    func read(_ procedure: Procedure) -> String? {
        var text: String?
        shard.server.execute(.query(.script(ScriptRead(procedure))), isLocal: false) { text = Self.text($0) }
        shard.run(for: .milliseconds(0))
        return text
    }

    func hear(_ mutation: Mutation, _ sequence: UInt64, after previous: UInt64, answeredBelow: UInt64 = 2) {
        receive(mutation, sequence, after: previous, answeredBelow: answeredBelow)
        shard.run(for: .milliseconds(0))
    }

    /// Queues the command without running the event loop.
    func receive(_ mutation: Mutation, _ sequence: UInt64, after previous: UInt64, answeredBelow: UInt64 = 2) {
        let command = SessionCommand(
            session: remote, sequence: sequence, answeredBelow: answeredBelow, previous: previous, mutation: mutation)
        shard.server.received(
            .propose(session: remote, sequence: sequence, previous: previous, command: command.bytes), from: NodeID(rawValue: 9))
    }

    /// What node 9 was sent for this sequence.
    func outcomes(_ sequence: UInt64) -> [Outcome] {
        shard.sent.compactMap { if case .outcome(remote, sequence, let outcome) = $0.message { outcome } else { nil } }
    }

    private static func text(_ reply: ServiceReply) -> String {
        switch reply {
        case .outcome(.value(let value?)) where value.first == 0: String(decoding: value.dropFirst(2).prefix { $0 != 32 }, as: UTF8.self)
        case .outcome(.value(let value?)): String(decoding: value, as: UTF8.self)
        case .outcome(.integer(let number)): "\(number)"
        case .outcome(.set): "OK"
        case .outcome(ScriptRead.needsLogEntry): "entry"
        case .failed(let failure): "\(failure.codeAndText.code)"
        default: "\(reply)"
        }
    }
}

@Suite struct QuickProcedureTests {
    /// The list does not exist before, so the later scripts expect a collection that has no number yet.
    @Test func scriptsAndCommandsOnOneListShareACommit() throws {
        let leader = try Leader()
        let (entries, batches) = (leader.shard.commands.count, leader.shard.applied.count)
        leader.send((0..<600).map { $0 % 2 == 0 ? .request("RPUSH queue plain") : .procedure(script("push", "queue", .amongCommands)) })
        #expect(leader.replies == (0..<600).map { "\($0 % 2 == 0 ? $0 + 1 : $0)" })
        #expect(leader.shard.commands.count == entries + 600, "none was sent again")
        #expect(leader.shard.applied.count - batches <= 3)
    }

    @Test(arguments: [(100, 0), (5000, 1)]) func scriptAfterAWriteOfManyKeysRunsOnTheScriptThread(keyCount: Int, slowCount: Int) throws {
        let leader = try Leader()
        leader.shard.heldCommits = []
        let absent = (0..<keyCount).map { ExpectedRow(key: bytes("job\($0)"), content: nil, expiresAt: nil) }
        leader.send(.transaction(Transaction(conditions: [], expected: absent, commands: [.mutation(set("a", "1"))], reply: [1])))
        leader.send(.procedure(script("increment", "k")))
        leader.shard.releaseCommits()
        #expect(leader.shard.running.count == slowCount)
    }

    @Test func scriptSeesResultsOfUnappliedRenameAndLmove() throws {
        let leader = try Leader()
        let entries = leader.shard.commands.count
        leader.shard.heldCommits = []
        leader.send(.request("RPUSH a 1 2 3"), .request("RENAME a b"), .request("LMOVE b c LEFT LEFT"), .request("RPUSH b 4"))
        leader.send(.procedure(script("push", "c", .amongCommands)), .procedure(script("push", "b", .amongCommands)))
        leader.shard.releaseCommits()
        #expect(leader.replies.suffix(2) == ["1", "3"])
        #expect(leader.shard.commands.count == entries + 6 && leader.shard.running.isEmpty)
    }

    /// Commands are applied while later ones are staged, for long enough that staging begins again.
    @Test func scriptsSeePendingWritesWhileTableCatchesUp() throws {
        let leader = try Leader()
        let entries = leader.shard.commands.count
        leader.shard.heldCommits = []
        for _ in 0..<400 {
            leader.send(.request("INCR n"), .procedure(script("increment", "n", .amongCommands)))
            for write in leader.shard.heldCommits.take() ?? [] { leader.shard.commit(write) }
            leader.shard.heldCommits = []
        }
        leader.shard.releaseCommits()
        #expect(leader.replies == (0..<800).map { "\($0 | 1)" })
        #expect(leader.shard.commands.count == entries + 800 && leader.shard.running.isEmpty)
    }

    @Test(arguments: [ReadMode.lease, .quorum]) func onlyShortReadOnlyScriptsBypassTheLog(reads: ReadMode) throws {
        let leader = try Leader(reads: reads)
        let entries = leader.shard.commands.count
        let scripts = [script("take", "none"), script("take", "first"), script("slow", "first"), script("read", "first")]
        #expect(scripts.map(leader.read) == ["-", "entry", "entry", "2"])
        #expect(leader.shard.commands.count == entries)
        let inline = scripts.map(leader.shard.server.answerInline)
        #expect(inline.map { $0?.outcome } == [.value(bytes("-")), nil, nil, .value(bytes("2"))])
        #expect(inline.allSatisfy { $0?.confirmation == nil }, "the only voter needs no round")
    }

    @Test func readOnlyScriptDoesNotSeeUnappliedWrites() throws {
        let leader = try Leader()
        leader.shard.heldCommits = []
        leader.send(set("first", "new"))
        #expect(leader.read(script("read", "first")) == "2")
    }

    @Test func readOnlyScriptFallsBackToLogIfKeyIsLockedOrSourceIsMissing() throws {
        let leader = try Leader()
        let id = TransactionID(number: 1, coordinator: 7)
        leader.hear(.twoPhase(.lock(id, ReadWriteSet([bytes("k")], isExclusive: true), milliseconds: 60_000)), 2, after: 0)
        var unknown = script("read", "first")
        unknown.sources = [Procedure.Source(hash: [1], text: nil)]
        #expect([script("read", "alias of k"), unknown].map(leader.read) == ["entry", "entry"])
    }

    @Test func readsDoNotWaitBehindManyCostlyScripts() throws {
        let leader = try Leader()
        var readCount = 0
        for _ in 0..<96 {
            leader.shard.server.execute(.query(.script(ScriptRead(script("costly", "first")))), isLocal: false) {
                if $0 != .outcome(ScriptRead.needsLogEntry) { readCount += 1 }
            }
        }
        leader.shard.run(for: .milliseconds(0))
        #expect(readCount == 5)
        #expect(leader.read(script("costly", "first")) == "2")
    }

    @Test func aScriptThatReadsWaitsForTheWritesOfItsPipeline() throws {
        let leader = try Leader()
        leader.shard.heldCommits = []
        leader.send(set("a", "1"), .procedure(script("read", "a", .amongCommands)), .procedure(script("read", "first", .amongCommands)))
        #expect(leader.replies.isEmpty)
        leader.shard.releaseCommits()
        #expect(leader.replies == ["OK", "1", "2"])
    }

    /// Another leader's time may be slightly behind, so the key might not have expired there.
    @Test func readOnlyScriptFallsBackToLogIfKeyExpiryIsNotYetLogged() throws {
        let leader = try Leader()
        leader.send(.request("SET brief 1 PX 5"))
        leader.shard.now = leader.shard.now + .milliseconds(10)
        leader.shard.heldCommits = []
        #expect(leader.read(script("read", "brief")) == "entry")
        leader.send(.procedure(script("read", "brief")))
        #expect(leader.replies == ["OK"])
        leader.shard.releaseCommits()
        #expect(leader.replies == ["OK", "-"])
    }

    @Test func aScriptThatIsSentAgainGetsTheOutcomeOfItsFirstAttempt() throws {
        let leader = try Leader()
        let take = script("take", "first")
        for _ in 0..<2 { leader.hear(.procedure(take), 2, after: 0) }
        #expect(leader.outcomes(2) == [.value(bytes("2")), .value(bytes("2"))])
    }

    @Test func retriedReadDoesNotSeeALaterWriteOfItsSession() throws {
        let leader = try Leader()
        let read = script("read", "first")
        leader.hear(.procedure(read), 2, after: 0)
        leader.hear(set("first", "later"), 3, after: 2)
        leader.hear(.procedure(read), 2, after: 0)
        #expect(leader.outcomes(2) == [.value(bytes("2")), .value(bytes("2"))])
        #expect(leader.outcomes(3) == [.set(isApplied: true, previous: nil)])
    }

    @Test func retriedReadOnlyScriptGetsItsFirstOutcome() throws {
        let leader = try Leader()
        leader.hear(.procedure(script("take", "k")), 2, after: 0)
        leader.send(set("k", "1"))
        leader.hear(.procedure(script("take", "k")), 2, after: 0)
        #expect(leader.outcomes(2) == [.value(bytes("-")), .value(bytes("-"))])
    }

    @Test func pipelinedReadResultIsCachedForRetriesUnlessTooLarge() throws {
        let leader = try Leader()
        let large = String(repeating: "x", count: 300_000)
        leader.send(set("large", large))
        let reads = ["first", "large"].map { Mutation.transaction(Transaction(conditions: [], commands: [.query(.get(key: bytes($0)))])) }
        for _ in 0..<2 {
            leader.hear(reads[0], 2, after: 0)
            leader.hear(reads[1], 3, after: 2)
            leader.hear(.request("MSET first later large later"), 4, after: 3)
        }
        #expect(leader.outcomes(2) == Array(repeating: .transaction([.value(bytes("2"))]), count: 2))
        #expect(leader.outcomes(3) == [.transaction([.value(bytes(large))]), .failed(.alreadyAnswered)])
    }

    @Test func slowScriptDelaysOnlyCommandsThatDependOnIt() throws {
        let leader = try Leader()
        leader.send(.procedure(script("slow", "k", .amongCommands)), .request("APPEND k 2"), .procedure(script("increment", "first")))
        #expect(leader.replies == ["2"])
        leader.shard.finishProcedure(with: "1")
        #expect(leader.replies == ["2", "1", "2"])
    }

    @Test func commandOvertakesQueuedScriptsOfOtherSessionsOnly() throws {
        var limits = ShardLimits()
        limits.procedureInstructionsMax = 2000
        let leader = try Leader(limits: limits)
        let increment = Mutation.write(Increment(key: bytes("k"), by: 1))
        for sequence: UInt64 in 2..<200 {
            leader.receive(.procedure(script("increment", "k", .amongCommands)), sequence, after: sequence == 2 ? 0 : sequence - 1)
        }
        leader.receive(increment, 200, after: 199)
        leader.send(increment)
        #expect(try #require(leader.replies.first.flatMap { Int($0) }) < 150)
        #expect(leader.outcomes(200) == [.integer(200)])
    }

    /// The transaction already holds locks here, so its next lock overtakes the script's claim.
    @Test func commandStaysBehindEarlierScriptThatRerunsAfterALock() throws {
        let leader = try Leader()
        let id = TransactionID(number: 1, coordinator: 7)
        leader.hear(.twoPhase(.lock(id, ReadWriteSet([bytes("x")], isExclusive: true), milliseconds: 60_000)), 2, after: 0)
        leader.send(.procedure(script("slow", "k", .amongCommands)), .request("APPEND other b"))
        leader.hear(.twoPhase(.lock(id, ReadWriteSet([bytes("k")], isExclusive: true), milliseconds: 60_000)), 3, after: 0)
        leader.shard.finishProcedure(with: "lost")
        leader.hear(.twoPhase(.abort(id)), 4, after: 0)
        leader.shard.run(for: .milliseconds(50))
        #expect(leader.replies.isEmpty)
        leader.shard.finishProcedure(with: "a")
        #expect(leader.replies == ["a", "1"])
    }

    @Test func shortScriptsWaitForALockAndThenCommitTogether() throws {
        let leader = try Leader()
        let (first, second) = (TransactionID(number: 1, coordinator: 7), TransactionID(number: 2, coordinator: 7))
        let keys = ReadWriteSet([bytes("k")], isExclusive: true)
        leader.hear(.twoPhase(.lock(first, keys, milliseconds: 60_000)), 2, after: 0)
        leader.send(Array(repeating: .procedure(script("increment", "k")), count: 3))
        leader.hear(.twoPhase(.lock(second, keys, milliseconds: 60_000)), 3, after: 0)
        #expect(leader.replies.isEmpty && leader.outcomes(3).isEmpty)
        leader.hear(.twoPhase(.abort(first)), 4, after: 0)
        leader.shard.run(for: .milliseconds(60))
        #expect(leader.replies == ["-", "1", "2"] && leader.outcomes(3) == [.done] && leader.shard.running.isEmpty)
    }

    /// The scripts need many table jobs, and the second lock could overtake those that are left after one job.
    @Test(arguments: ["k", "alias of k"]) func newLockDoesNotOvertakeWaitingScripts(declared: String) throws {
        var limits = ShardLimits()
        limits.procedureInstructionsMax = 2000
        let leader = try Leader(limits: limits)
        let first = TransactionID(number: 1, coordinator: 7)
        let keys = ReadWriteSet([bytes("k")], isExclusive: true)
        leader.hear(.twoPhase(.lock(first, keys, milliseconds: 60_000)), 2, after: 0)
        leader.send(Array(repeating: .procedure(script("increment", declared)), count: 200))
        leader.hear(.twoPhase(.lock(TransactionID(number: 2, coordinator: 7), keys, milliseconds: 60_000)), 3, after: 0)
        leader.hear(.twoPhase(.abort(first)), 4, after: 0)
        leader.shard.run(for: .milliseconds(60))
        #expect(leader.replies.count == 200)
        #expect(leader.outcomes(3) == [.done])
    }

    @Test func writeReplySizeLimitDoesNotApplyToReadsInTheLog() throws {
        var limits = ShardLimits()
        limits.remoteWriteAnswerBytesMax = 1000
        let leader = try Leader(limits: limits)
        let large = String(repeating: "x", count: 2000)
        leader.send(set("large", large))
        leader.hear(.transaction(Transaction(conditions: [], commands: [.query(.get(key: bytes("large")))])), 2, after: 0)
        #expect(leader.outcomes(2) == [.transaction([.value(bytes(large))])])
    }

    /// The second script waits for the lock before the first one is sent again. Then both are in one job, which leaves out the second.
    @Test func lockBlockedScriptRunsAfterRetryOfPrecedingScript() throws {
        let leader = try Leader()
        let id = TransactionID(number: 1, coordinator: 7)
        leader.hear(.twoPhase(.lock(id, ReadWriteSet([bytes("k")], isExclusive: true), milliseconds: 60_000)), 2, after: 0)
        let first = Mutation.procedure(script("conflict", "other"))
        leader.receive(first, 3, after: 0)
        leader.receive(.procedure(script("increment", "k")), 4, after: 3)
        leader.shard.whileApplying = { leader.shard.soon { leader.receive(first, 3, after: 0) } }
        leader.shard.run(for: .milliseconds(0))
        leader.send(.request("INCR n"), .procedure(script("increment", "first")))
        leader.hear(.twoPhase(.abort(id)), 5, after: 0)
        try #require(leader.shard.running.count == 1)
        leader.shard.finishProcedure(with: "a")
        leader.shard.run(for: .milliseconds(60))
        #expect(leader.replies == ["1", "2"] && leader.outcomes(5) == [.done], "the shard goes on")
        #expect(leader.outcomes(3).last == .value(bytes("a")) && leader.outcomes(4) == [.value(bytes("-"))])
    }

    @Test func scriptAfterLargeUnappliedWriteRunsOnScriptThread() throws {
        var limits = ShardLimits()
        limits.procedureInstructionsMax = 2000
        let leader = try Leader(limits: limits)
        leader.shard.heldCommits = []
        leader.send(.request("RPUSH list" + String(repeating: " x", count: 100)), .procedure(script("push", "list")))
        #expect(leader.shard.server.waitingCommands.map(\.reason) == [.ownScriptIsRunning])
        leader.shard.releaseCommits()
        #expect(leader.shard.running.count == 1)
    }

    @Test func aFullDiskRefusesOnlyScriptsThatWrite() throws {
        let leader = try Leader()
        leader.shard.tell(.freeSpaceChanged(hasFreeSpace: false))
        leader.send(.procedure(script("increment", "first")))
        leader.shard.run(for: .milliseconds(50))
        leader.send(.procedure(script("read", "first")))
        #expect(leader.replies == ["DISKFULL", "2"])
    }

    /// Without a position, as from a node that does not know the feature level.
    @Test(arguments: [nil, Procedure.PipelineContext.amongCommands]) func fullDiskGivesEveryWritingScriptADefiniteError(
        position: Procedure.PipelineContext?
    )
        throws
    {
        let leader = try Leader()
        leader.shard.tell(.freeSpaceChanged(hasFreeSpace: false))
        leader.send(Array(repeating: .procedure(script("increment", "first", position)), count: 20))
        leader.shard.run(for: .milliseconds(position == nil ? 500 : 0))
        #expect(leader.replies == Array(repeating: "DISKFULL", count: 20))
    }

    @Test func scriptsContinueAfterOneIsRefusedForAFullDisk() throws {
        let leader = try Leader()
        leader.shard.tell(.freeSpaceChanged(hasFreeSpace: false))
        leader.receive(.procedure(script("increment", "first", nil)), 2, after: 0)
        leader.hear(.procedure(script("look", "first", nil)), 3, after: 2)
        leader.shard.run(for: .milliseconds(50))
        #expect(leader.outcomes(2) == [.value(Procedure.reply(error: ServiceFailure.diskFull(in: "shard1").errorText))])
        #expect(!leader.outcomes(3).isEmpty)
    }

    @Test func deleteOnFullDiskIsNotDelayedByEarlierRefusedWrites() throws {
        let leader = try Leader()
        leader.shard.tell(.freeSpaceChanged(hasFreeSpace: false))
        leader.send(Array(repeating: set("k", "1"), count: 200) + [.request("DEL first")])
        leader.shard.run(for: .milliseconds(50))
        #expect(leader.replies == Array(repeating: "DISKFULL", count: 200) + ["1"])
    }

    @Test(arguments: [true, false]) func scriptSourceIsResentIfLeaderLacksIt(hasScript: Bool) throws {
        let leader = try Leader()
        if hasScript { leader.shard.scripts[[1]] = [2] }
        var procedure = script("increment", "first")
        procedure.sources = [Procedure.Source(hash: [1], text: [2])]
        leader.send(.procedure(procedure))
        #expect(leader.replies == (hasScript ? ["2"] : []))
        leader.shard.run(for: .milliseconds(50))
        #expect(leader.replies == ["2"])
    }

    @Test func scriptsThatOnlyReadKeepTheirSessionAlive() throws {
        var limits = ShardLimits()
        limits.sessionTimeToLive = .milliseconds(3_000)
        let leader = try Leader(limits: limits)
        func openings() -> Int {
            leader.shard.commands.count { (try? SessionCommand(bytes: $0))?.mutation == .openSession(timeToLive: 3_000) }
        }
        let before = openings()
        for _ in 0..<20 {
            leader.send(.procedure(script("read", "first")))
            leader.shard.run(for: .milliseconds(500))
        }
        leader.send(.procedure(script("increment", "first")))
        #expect(leader.replies == Array(repeating: "2", count: 21) && openings() == before)
    }
}
