import Commands
import Paxos
import Replica
import Rows
import ShardState
import Testing

private func bytes(_ text: String) -> [UInt8] { [UInt8](text.utf8) }

private func set(_ key: String, _ value: String) -> Mutation {
    .write(SetString(key: bytes(key), value: bytes(value)))
}

private func push(_ key: String) -> Mutation { .request("RPUSH ? ?", [bytes(key)], [[1]]) }

/// A leader whose scripts the test plays, one read at a time.
private final class Leader: ProcedurePort {
    final class Run {
        let name: String
        let time: UInt64
        let rows: any ProcedureRows
        let completion: (ProcedureResult?) -> Void
        var expected: [ExpectedRow] = []

        init(name: String, time: UInt64, rows: any ProcedureRows, completion: @escaping (ProcedureResult?) -> Void) {
            (self.name, self.time, self.rows, self.completion) = (name, time, rows, completion)
        }
    }

    let shard: LoneShard
    private(set) var current: Run?
    /// The names of the commands that have their outcomes, in that order.
    private(set) var answered: [String] = []

    init(supportedLevel: FeatureLevel = .newest) throws {
        shard = try LoneShard(supportedLevel: supportedLevel)
        shard.procedurePort = self
        shard.run()
    }

    let quick: (any QuickProcedurePort)? = nil

    func text(of source: Procedure.Source) -> Bytes? { source.text }

    func run(_ procedure: Procedure, at time: UInt64, rows: any ProcedureRows, completion: @escaping (ProcedureResult?) -> Void) {
        current = Run(name: String(decoding: procedure.requests[0][0], as: UTF8.self), time: time, rows: rows, completion: completion)
    }

    func settle() { shard.run(for: .milliseconds(20)) }

    func send(_ name: String, _ mutation: Mutation) {
        shard.server.execute(.mutation(mutation), isLocal: false) { [unowned self] in if case .outcome = $0 { answered.append(name) } }
        settle()
    }

    func sendScript(_ name: String, key: String) { send(name, .procedure(Procedure(requests: [[bytes(name)]], keys: [bytes(key)]))) }

    func ask(_ command: Command) -> Outcome? {
        var outcome: Outcome?
        shard.server.execute(command, isLocal: false) { if case .outcome(let found) = $0 { outcome = found } }
        settle()
        return outcome
    }

    /// Nil if the script gets no answer.
    @discardableResult func find(_ key: String) -> [FoundRow?]? {
        var found: [FoundRow?]?
        current?.rows.find([bytes(key)]) { found = $0 }
        settle()
        for row in found ?? [] { current?.expected.append(ExpectedRow(key: bytes(key), content: row?.content, expiresAt: row?.expiresAt)) }
        return found
    }

    func answer(_ query: Query) -> Outcome? {
        var outcome: Outcome?
        current?.rows.answer(query) { outcome = $0 }
        settle()
        return outcome
    }

    func finish(_ mutations: Mutation..., isStopped: Bool = false) {
        guard let run = current.take() else { return }
        let effects = Transaction(conditions: [], expected: run.expected, commands: mutations.map { .mutation($0) }, reply: [1])
        run.completion(ProcedureResult(transaction: effects, written: [], deletesAll: false, isStopped: isStopped))
        settle()
    }

    /// What the engine does once a read has got no answer.
    func giveUp() {
        current.take()?.completion(nil)
        settle()
    }

    /// Leaves the script `again`, for the key `k`, in its exclusive run.
    func provokeConflict() {
        sendScript("again", key: "k")
        find("k")
        send("first", set("k", "1"))
        finish(set("k", "lost"))
    }
}

@Suite struct ScriptIsolationTests {
    private func elements(of found: [FoundRow?]?) throws -> Query {
        var id: UInt64?
        if case .collection(let collection)? = found?.first??.content { id = collection.id }
        return .elements(of: try #require(id), ElementRange(from: [0], to: [255]), limit: 10)
    }

    @Test func aScriptGetsNoElementsThatDoNotFitTheRowWhichItHasRead() throws {
        let leader = try Leader()
        leader.send("push", push("list"))
        leader.sendScript("script", key: "list")
        let all = try elements(of: leader.find("list"))
        let before = try #require(leader.answer(all))
        leader.send("push", push("list"))
        #expect(leader.answer(all) == nil)
        leader.giveUp()
        #expect(leader.current?.name == "script")
        #expect(try #require(leader.answer(try elements(of: leader.find("list")))) != before)
    }

    /// Other clients' writes wait behind it.
    @Test func aScriptAmongCommandsWaitsForALockedKeyOnlyBriefly() throws {
        let leader = try Leader()
        var reply: ServiceReply?
        var script = Procedure(requests: [[bytes("script")]], keys: [bytes("k")])
        script.position = .amongCommands
        leader.shard.server.execute(.mutation(.procedure(script)), isLocal: false) { reply = $0 }
        leader.settle()
        leader.shard.holdsReads = true
        leader.find("k")
        leader.shard.server.completed(.pendingQueries(leader.shard.queries.suffix(1)))
        leader.shard.server.completed(.answers([.failed(.locked)]))
        leader.giveUp()
        leader.shard.run(for: .milliseconds(200))
        #expect(reply == nil && leader.current == nil)
        leader.shard.run(for: .milliseconds(100))
        if case .failed(.busy)? = reply {} else { Issue.record("the reply is \(String(describing: reply))") }
    }

    @Test func aScriptGetsNoRowsOfTwoStates() throws {
        let leader = try Leader()
        leader.sendScript("script", key: "a")
        leader.find("a")
        leader.send("other", set("c", "1"))
        #expect(leader.find("c") != nil)
        leader.send("both", .write(SetStrings(pairs: ["a", "b"].map { SetStrings.Pair(key: bytes($0), value: [1]) })))
        #expect(leader.find("b") == nil)
    }

    @Test(arguments: [FeatureLevel.v2, .v3])
    func afterAConflictOtherWritesWaitForTheScript(level: FeatureLevel) throws {
        let leader = try Leader(supportedLevel: level)
        leader.provokeConflict()
        leader.find("k")
        leader.send("second", .write(Append(key: bytes("k"), value: bytes("3"))))
        #expect(leader.answered == ["first"])
        #expect(leader.ask(.query(.get(key: bytes("k")))) == .value(bytes("1")), "reads go on")
        leader.finish(set("k", "2"))
        #expect(leader.answered == ["first", "again", "second"])
        #expect(leader.ask(.query(.get(key: bytes("k")))) == .value(bytes("23")))
    }

    @Test func writesDoNotWaitForAScriptThatHangs() throws {
        let leader = try Leader()
        leader.provokeConflict()
        leader.send("second", set("other", "1"))
        #expect(leader.answered == ["first"])
        leader.shard.run(for: .milliseconds(2_600))
        #expect(leader.answered == ["first", "second"])
    }

    @Test func writesGetThroughBetweenExclusiveScripts() throws {
        let leader = try Leader()
        leader.provokeConflict()
        leader.sendScript("next", key: "k")
        leader.send("second", set("other", "1"))
        leader.finish()
        #expect(leader.current?.name == "next")
        #expect(leader.answered == ["first", "again", "second"])
    }

    @Test func scriptsKeepTheirOrderAfterAConflict() throws {
        let leader = try Leader()
        leader.sendScript("one", key: "k")
        leader.sendScript("two", key: "unrelated")
        leader.find("k")
        leader.send("plain", set("k", "1"))
        for _ in 0..<10 {
            guard let name = leader.current?.name else { break }
            leader.finish(.write(Append(key: bytes("order"), value: bytes(name))))
        }
        #expect(leader.answered == ["plain", "one", "two"])
        #expect(leader.ask(.query(.get(key: bytes("order")))) == .value(bytes("onetwo")))
    }

    @Test func aScriptListsKeysOnlyWhileNoOtherCommandMakesOne() throws {
        let leader = try Leader()
        let scan = Query.scan(after: 0, count: 10, pattern: nil)
        leader.send("a", set("a", "1"))
        leader.sendScript("script", key: "k")
        #expect(leader.answer(scan) == nil)
        leader.giveUp()
        #expect(leader.answer(scan) == .page(next: 0, keys: [bytes("a")]))
        leader.send("b", set("b", "1"))
        #expect(leader.answer(.count) == .integer(1))
        leader.finish()
        #expect(leader.answered == ["a", "script", "b"])
    }

    @Test func keysThatAScriptHasListedAreCheckedWhenItIsApplied() throws {
        let leader = try Leader()
        leader.sendScript("script", key: "k")
        _ = leader.answer(.count)
        leader.giveUp()
        #expect(leader.answer(.count) == .integer(0))
        leader.send("late", set("b", "1"))
        leader.shard.run(for: .milliseconds(2_600))
        leader.finish(set("k", "first"))
        #expect(leader.answered == ["late"])
        #expect(leader.answer(.count) == .integer(1))
    }

    @Test func aScriptThatWasStoppedDoesNotRunAgainForTheKeysThatItHasListed() throws {
        let leader = try Leader()
        leader.sendScript("script", key: "k")
        _ = leader.answer(.count)
        leader.giveUp()
        #expect(leader.answer(.count) == .integer(0))
        leader.send("late", set("b", "1"))
        leader.shard.run(for: .milliseconds(2_600))
        leader.finish(isStopped: true)
        #expect(leader.answered == ["late", "script"])
    }

    @Test func aScriptThatWasStoppedWithoutTheWriteBeforeItRunsAgain() throws {
        let leader = try Leader()
        leader.send("first", set("k", "old"))
        leader.shard.heldCommits = []
        leader.send("write", set("k", "new"))
        leader.send("script", .procedure(Procedure(requests: [[bytes("script")]], keys: [bytes("k")], position: .amongCommands)))
        #expect(leader.find("k") == [FoundRow(content: .string(bytes("old")), expiresAt: nil)])
        leader.current?.expected = []
        leader.finish(isStopped: true)
        for write in leader.shard.heldCommits.take() ?? [] { leader.shard.commit(write) }
        leader.shard.run(for: .milliseconds(100))
        #expect(leader.answered == ["first", "write"])
        #expect(leader.find("k") == [FoundRow(content: .string(bytes("new")), expiresAt: nil)])
    }

    /// The effects will fail, so the second script may have been stopped by a state that never exists.
    @Test func aScriptThatWasStoppedOverUnappliedEffectsRunsAgain() throws {
        let leader = try Leader()
        leader.sendScript("one", key: "k")
        leader.sendScript("two", key: "k")
        leader.find("k")
        leader.send("plain", set("k", "1"))
        let one = try #require(leader.current)
        let effects = Transaction(conditions: [], expected: one.expected, commands: [.mutation(set("k", "lost"))], reply: [1])
        let row = FoundRow(content: .string(bytes("lost")), expiresAt: nil)
        one.completion(ProcedureResult(transaction: effects, written: [(bytes("k"), row)], deletesAll: false))
        let two = try #require(leader.current)
        two.rows.find([bytes("k")]) { #expect($0 == [row]) }
        let stopped = Transaction(conditions: [], commands: [], reply: [2])
        two.completion(ProcedureResult(transaction: stopped, written: [], deletesAll: false, isStopped: true))
        #expect(leader.shard.server.load.proposals == 1)
    }

    @Test func aScriptThatOutlastsItsHoldGetsNoRowsOfTwoStates() throws {
        let leader = try Leader()
        leader.provokeConflict()
        leader.find("k")
        leader.send("both", .write(SetStrings(pairs: ["k", "b"].map { SetStrings.Pair(key: bytes($0), value: [9]) })))
        leader.shard.run(for: .milliseconds(2_600))
        #expect(leader.find("b") == nil)
    }

    /// Otherwise each script that lists keys would take a commit of its own.
    @Test func scriptsBehindAnExclusiveOneShareItsHold() throws {
        let leader = try Leader()
        leader.provokeConflict()
        leader.sendScript("next", key: "unrelated")
        leader.finish()
        #expect(leader.current?.name == "next")
        #expect(leader.answer(.count) == .integer(1))
    }

    /// A node of release 0.2.0 sends the reads behind a `WATCH` along with it.
    @Test func watchReadsBeforeWhatComesBehindIt() throws {
        let leader = try Leader()
        leader.send("set", set("k", "1"))
        let before = leader.shard.server.load.reads
        leader.shard.server.received(.query(token: 1, .modifiedSlots(keys: [bytes("k")])), from: NodeID(rawValue: 9))
        #expect(leader.shard.server.load.reads == before + 1)
    }

    @Test func effectsAreAppliedAsOfTheScriptsTime() throws {
        let leader = try Leader()
        leader.sendScript("script", key: "stream")
        let time = try #require(leader.current?.time)
        leader.find("stream")
        leader.send("later", .write(Expire(key: bytes("other"), .milliseconds(1), condition: .always)))
        leader.finish(.request("XADD stream * a b"))
        #expect(leader.ask(.query(.read(StreamLastIDs(keys: [bytes("stream")])))) == .integers([Int64(time), 0]))
    }

    @Test func aScriptThatOutlivesItsReplicaGetsNoRows() throws {
        let leader = try Leader()
        leader.sendScript("script", key: "k")
        let run = try #require(leader.current)
        var refusedCount = 0
        run.rows.find([bytes("k")]) { if $0 == nil { refusedCount += 1 } }
        leader.shard.removeServer()
        #expect(refusedCount == 1, "the read that was under way")
        run.rows.find([bytes("k")]) { if $0 == nil { refusedCount += 1 } }
        #expect(refusedCount == 2)
        run.completion(nil)
    }

    @Test(arguments: [(FeatureLevel.v2, false), (FeatureLevel.v3, true)])
    func watchSeesThatAnAbsentKeyWasSetAndDeleted(level: FeatureLevel, isSeen: Bool) throws {
        let leader = try Leader(supportedLevel: level)
        var version: Int64?
        if case .integers(let versions)? = leader.ask(.query(.modifiedSlots(keys: [bytes("k")]))) { version = versions[0] }
        let watched = WatchedKey(key: bytes("k"), modifiedSlot: UInt64(try #require(version)))
        let exec = Command.mutation(
            .transaction(Transaction(conditions: [watched], commands: [.mutation(.write(DeleteKeys(keys: [[1]])))])))
        #expect(leader.ask(exec) == .transaction([.integer(0)]))
        leader.send("set", set("k", "5"))
        leader.send("delete", .write(DeleteKeys(keys: [bytes("k")])))
        #expect((leader.ask(exec) == .transaction(nil)) == isSeen)
    }
}
