import DecreeRESP
import DecreeCommands
import DecreeGateway
import DecreeHashing
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeScripting
import DecreeShardState
import DecreeSharding
import NIOCore
import NIOPosix
import Synchronization
import Testing

private let mathLibrary = """
    #!lua name=math
    local function double(keys, arguments) return 2 * redis.call('GET', keys[1]) end
    redis.register_function{function_name = 'Double', callback = double, flags = {'no-writes'}}
    redis.register_function('Change', function(keys, arguments) return redis.call('SET', keys[1], arguments[1]) end)
    """

/// In-memory rows for procedures. Every key that begins with `job` also exists, but is not listed.
private final class RowsInMemory: RowsView {
    let table: [[UInt8]: FoundRow]

    init(_ table: [[UInt8]: FoundRow]) { self.table = table }

    func row(of key: Key) -> FoundRow? { key.starts(with: "job".utf8) ? FoundRow(content: .string([1]), expiresAt: nil) : table[key] }
    func element(at subkey: Bytes, of collection: UInt64) -> Bytes? { nil }
    func elements(in range: ElementRange, of collection: UInt64, limit: Int) -> [Element] { [] }
    func withRows<Value>(_ body: (any ReadableRows) throws -> Value) throws -> Value { try body(MemoryRows()) }

    func answer(_ query: Query, _ machine: StateMachine) -> Outcome {
        switch query {
        case .databaseSizes: return .integers([Int64(table.count)] + Array(repeating: 0, count: Database.count - 1))
        case .scan(_, _, let pattern, _, _):
            let keys = table.keys.filter { key in pattern.map { Glob($0).matches(key) } ?? true }
            return .page(next: 0, keys: keys.sorted { $0.lexicographicallyPrecedes($1) })
        case .randomKey: return .value(Array("a".utf8))
        case .libraries:
            let functions = ["Double", "Change"].map {
                FunctionLibrary.Function(name: Array($0.utf8), isReadOnly: $0 == "Double", description: nil)
            }
            return .values([FunctionLibrary(name: Array("math".utf8), source: Array(mathLibrary.utf8), functions: functions).bytes])
        case .modifiedSlots(let keys): return .integers(keys.map { table[$0] == nil ? 0 : 7 })
        default: return .done
        }
    }
}

/// A script thread whose clock advances by `tick` at each read. Work runs inline, and gets only answers that arrive synchronously.
private final class TickingThread: ScriptThread {
    private let tick: Int64
    private let time = Atomic<Int64>(0)

    let clockReadTime: TimeAmount

    init(tick: TimeAmount, clockReadTime: TimeAmount = .zero) {
        self.tick = tick.nanoseconds
        self.clockReadTime = clockReadTime
    }

    var now: NIODeadline { .uptimeNanoseconds(UInt64(time.add(tick, ordering: .relaxed).newValue)) }

    func submit<Value: Sendable>(for eventLoop: any EventLoop, _ work: @escaping @Sendable () -> Value) -> EventLoopFuture<Value> {
        eventLoop.makeSucceededFuture(work())
    }

    func wait<Value: Sendable>(on eventLoop: any EventLoop, _ ask: @escaping @Sendable (@escaping (Value?) -> Void) -> Void) -> Value? {
        var answer: Value?
        ask { answer = $0 }
        return answer
    }
}

/// A shard with the keys `a` = 5 and `text` = words, at 1,000 ms since 1970.
struct ScriptShard {
    let engine: ScriptEngine
    let shard: ShardDescription
    let eventLoop = MultiThreadedEventLoopGroup.singleton.next()
    let timeLimit: TimeSpan
    var level = FeatureLevel.newest

    init(requestTimeout: TimeSpanInMilliseconds = 5000, thread: (any ScriptThread)? = nil) throws {
        shard = ShardDescription(id: ShardID(name: "s"), name: "s", keys: try KeyRange(text: "a..z"), preferredLeader: nil)
        var settings = ClusterSettings()
        settings.requestTimeout = .milliseconds(requestTimeout)
        timeLimit = settings.requestTimeout / 2
        engine = ScriptEngine(
            cluster: ClusterDescription(name: "c", nodes: [], shards: [shard], settings: settings), wallClockMicroseconds: { 1_000_000 },
            thread: thread)
    }

    typealias TimeSpanInMilliseconds = Int64

    func run(_ procedure: Procedure) throws -> ProcedureResult {
        let (engine, shard, eventLoop) = (engine, shard, eventLoop)
        let promise = eventLoop.makePromise(of: ProcedureResult?.self)
        eventLoop.execute { [timeLimit, level] in
            let table = [
                Array("a".utf8): FoundRow(content: .string(Array("5".utf8)), expiresAt: nil),
                Array("text".utf8): FoundRow(content: .string(Array("words".utf8)), expiresAt: 3_000),
            ]
            let limit = ScriptTimeLimit(baseLimit: timeLimit, extraTimeMax: .milliseconds(350))
            let view = ScriptTableView(RowsInMemory(table), StateMachine(), at: 1_000, level: level, timeLimit: limit)
            engine.port(for: [shard.keys], on: eventLoop).run(procedure, on: view, killCalls: 0) { promise.succeed($0) }
        }
        return try #require(try promise.futureResult.wait())
    }

    func evaluate(_ script: String, _ words: String...) throws -> (reply: String, result: ProcedureResult) {
        let result = try run(
            Procedure(requests: [CopiedArguments((["EVAL", script] + (words.isEmpty ? ["0"] : words)).map { Array($0.utf8) })], keys: []))
        return (try reply(result), result)
    }

    func reply(_ result: ProcedureResult) throws -> String {
        // Skip the first byte, which is all that precedes the reply if there are no messages.
        String(decoding: try #require(result.transactionWithReadChecks.reply).dropFirst(), as: UTF8.self)
    }
}

@Suite struct ScriptTests {
    @Test func killStopsScriptThatHasNotStartedYet() throws {
        let runner = try ScriptShard()
        runner.engine.kill()
        #expect(try runner.evaluate("while true do end").reply.contains("killed"))
    }

    /// Each call takes a tenth of a millisecond.
    @Test(arguments: [
        ("'job' .. i", 2000, ":1"), ("'job'", 2000, "-ERR the script has run for 50 ms, its limit by request-timeout: nothing"),
        ("'none' .. i", 2000, "-ERR the script has run for 50 ms, its limit by request-timeout: nothing"),
        ("'job' .. i", 9000, "-ERR the script has run for 50 ms, its limit by request-timeout, and 350 ms more for its data: nothing"),
    ])
    func scriptTimeLimitGrowsWithEachStoredKeyRead(key: String, count: Int, expected: String) throws {
        let shard = try ScriptShard(requestTimeout: 100, thread: TickingThread(tick: .microseconds(100)))
        let reply = try shard.evaluate("for i = 1, \(count) do redis.call('GET', \(key)) end return 1").reply
        #expect(reply.hasPrefix(expected), "\(reply)")
    }

    @Test func scriptLogsDeleteOnlyForKeysThatExisted() throws {
        let shard = try ScriptShard()
        let (reply, result) = try shard.evaluate("redis.call('GET', 'job') return redis.call('DEL', 'logs', 'job', 'job')")
        #expect(reply == ":1\r\n")
        #expect(Set(result.writesAndReply.commands.flatMap(\.keys.all)) == [Array("job".utf8)])
        #expect(result.transactionWithReadChecks.expected.map(\.key) == [Array("job".utf8), Array("logs".utf8)])
    }

    /// The expected replies are Redis 7's.
    @Test(arguments: [
        ("return {1, 2.9, 'x', {true, false}, nil, 3}", "*4\r\n:1\r\n:2\r\n$1\r\nx\r\n*2\r\n:1\r\n$-1\r\n"),
        ("return redis.call('GET', 'a') + 1", ":6\r\n"),
        ("return redis.call('INCRBY', 'a', 2.0)", ":7\r\n"),
        ("redis.call('SET', 'b', 10/4) return redis.call('GET', 'b')", "$3\r\n2.5\r\n"),
        ("return redis.call('GET', 'none')", "$-1\r\n"),
        ("return {redis.call('TTL', 'text'), redis.call('TTL', 'a')}", "*2\r\n:2\r\n:-1\r\n"),
        ("redis.call('DEL', 'a') return {redis.call('EXISTS', 'a'), redis.call('DBSIZE')}", "*2\r\n:0\r\n:1\r\n"),
        ("return redis.call('KEYS', '*')", "*2\r\n$1\r\na\r\n$4\r\ntext\r\n"),
        ("return redis.pcall('INCR', 'text')", "-ERR value is not an integer or out of range\r\n"),
        ("return select(2, pcall(redis.call, 'INCR', 'text'))", "$43\r\nERR value is not an integer or out of range\r\n"),
        ("return redis.pcall('NOTHING')", "-ERR Unknown Redis command called from script\r\n"),
        ("return redis.pcall('GET')", "-ERR Wrong number of args calling Redis command from script\r\n"),
        ("return redis.pcall('MULTI')", "-ERR This Redis command is not allowed from script\r\n"),
        ("return redis.pcall('GET', 'zebra')", String(decoding: Procedure.needsOtherShardReply, as: UTF8.self)),
        ("return redis.error_reply('Mine')", "-ERR Mine\r\n"), ("return redis.status_reply('Fine')", "+Fine\r\n"),
        ("return redis.sha1hex('')", "$40\r\nda39a3ee5e6b4b0d3255bfef95601890afd80709\r\n"),
        ("return cjson.encode(cjson.decode('{\"a\":[1,2]}'))", "$11\r\n{\"a\":[1,2]}\r\n"),
        ("return {struct.unpack('>HBs', struct.pack('>HBs', 258, 3, 'x'))}", "*4\r\n:258\r\n:3\r\n$1\r\nx\r\n:6\r\n"),
        ("return {cmsgpack.unpack(cmsgpack.pack(1, -300, 'x', {1, 2}))}", "*4\r\n:1\r\n:-300\r\n$1\r\nx\r\n*2\r\n:1\r\n:2\r\n"),
        ("return bit.bor(1, 6)", ":7\r\n"),
        ("#!lua flags=no-writes\nreturn redis.pcall('SET', 'a', 1)", "-ERR Write commands are not allowed from read-only scripts.\r\n"),
        ("#!python\nreturn 1", "-ERR Unexpected engine in script shebang: #!python\r\n"),
        ("return 1 +", "-ERR Error compiling script (new function): user_script:1: unexpected symbol near '<eof>'\r\n"),
    ])
    func scriptsAnswerAsInRedis(script: String, reply: String) throws {
        #expect(try ScriptShard().evaluate(script).reply == reply)
    }

    @Test func aScriptUsesTheDatabaseOfItsClient() throws {
        let other = try #require(Database(2))
        let script = "redis.call('SET', KEYS[1], 'x') redis.call('SELECT', 0) return {KEYS[1], redis.call('GET', 'a')}"
        let result = try ScriptShard().run(
            Procedure(
                requests: [CopiedArguments(["EVAL", script, "1", "a"].map { Array($0.utf8) })], database: other,
                keys: [other.stored(Array("a".utf8))]))
        #expect(try ScriptShard().reply(result) == "*2\r\n$1\r\na\r\n$1\r\n5\r\n")
        #expect(result.writtenRows.map(\.key) == [other.stored(Array("a".utf8))])
    }

    /// docs/commands.md, "Errors of scripts".
    @Test(arguments: [
        ("redis.call('LPUSH', 'text', 'x')", "-WRONGTYPE", true), ("redis.call('SET', 'b')", "-ERR Wrong number", true),
        ("redis.call('GET', string.rep('k', 5000))", "-ERR", true), ("return nothing", "-ERR user_script", true),
        ("error('mine')", "mine", true), ("return redis.error_reply('MINE no')", "-MINE no", true),
        ("while true do end", "nothing was written", false), ("return string.rep('x', 2^27)", "nothing was written", false),
        ("return (", "-ERR Error compiling", false),
    ])
    func failedScriptKeepsEarlierWritesUnlessItExceededALimit(ending: String, error: String, keepsWrite: Bool) throws {
        let shard = try ScriptShard(thread: TickingThread(tick: .milliseconds(1)))
        let (reply, result) = try shard.evaluate("redis.call('INCR', 'a') " + ending)
        #expect(reply.contains(error))
        #expect(result.writesAndReply.commands.count == (keepsWrite ? 1 : 0))
    }

    @Test(arguments: [("", "-UNAVAILABLE"), ("redis.call('INCR', 'a')", "-ERR"), ("redis.call('PUBLISH', 'c', 'm')", "-ERR")])
    func unsupportedCommandInScriptIsRetryableOnlyBeforeSideEffects(beginning: String, code: String) throws {
        var shard = try ScriptShard()
        shard.level = FeatureLevel(rawValue: 2)
        #expect(
            try shard.evaluate(beginning + " redis.call('MSETEX', 1, 'b', 'x', 'EX', 9)").reply.contains(
                code + " this command can be used once"))
    }

    @Test func anErrorNamesTheScriptAndTheLine() throws {
        let text = "return 1\n  + nothing"
        let hash = String(decoding: SHA1.hexDigest(Array(text.utf8)), as: UTF8.self)
        let error =
            "-ERR user_script:2: Script attempted to access nonexistent global variable 'nothing' script: \(hash), on @user_script:2.\r\n"
        #expect(try ScriptShard().evaluate(text).reply == error)
    }

    @Test func scriptReceivesKeysAndArgv() throws {
        #expect(
            try ScriptShard().evaluate("return {KEYS[1], ARGV[1], #ARGV}", "1", "a", "b", "c").reply == "*3\r\n$1\r\na\r\n$1\r\nb\r\n:2\r\n"
        )
    }

    @Test(arguments: [
        "x = 1", "string.x = 1", "redis.call = nil", "rawset(_G, 'x', 1)", "setmetatable(_G, {})", "getmetatable('').__index = nil",
        "getmetatable(_G).__newindex = nil", "loadstring('x = 1')()", "cjson.encode = nil",
    ])
    func scriptCannotModifyGlobalsOrLibraries(script: String) throws {
        let shard = try ScriptShard()
        #expect(try shard.evaluate(script).reply.contains("Attempt to modify a readonly table"))
        let next = "return {pcall(function() return x end), type(redis.call), ('x'):upper(), cjson.encode({1})}"
        #expect(try shard.evaluate(next).reply == "*4\r\n$-1\r\n$8\r\nfunction\r\n$1\r\nX\r\n$3\r\n[1]\r\n")
    }

    /// Lua does not check compiled code, which could do anything to the process.
    @Test func luaBytecodeIsRefused() throws {
        let load = "return tostring(loadstring(string.dump(function() end)))"
        #expect(try ScriptShard().evaluate(load).reply == "$3\r\nnil\r\n")
        #expect(
            try ScriptShard().evaluate("\u{1B}Lua").reply == "-ERR Error compiling script (new function): compiled code can't be loaded\r\n"
        )
    }

    /// Each of these crashes a process whose Lua, or whose Lua libraries, are unpatched.
    @Test(arguments: [
        ("return bit.tohex(65535, -2147483648)", "$8\r\n0000FFFF\r\n"),
        ("return select(2, pcall(unpack, {}, -2147483648, 2147483647))", "$26\r\ntoo many results to unpack\r\n"),
        ("cjson.decode_max_depth(1e9) return (pcall(cjson.decode, ('['):rep(1e6)))", "$-1\r\n"),
        ("local a = {} a[1] = a return #cmsgpack.pack(a)", ":17\r\n"),
        ("return (pcall(struct.unpack, 'c2147483647', 'x'))", "$-1\r\n"),
        ("return cjson.encode({1, 'x/', {a = cjson.null}, 0.5})", "$24\r\n[1,\"x\\/\",{\"a\":null},0.5]\r\n"),
    ])
    func knownLuaExploitsDoNotCrashProcess(script: String, reply: String) throws {
        #expect(try ScriptShard().evaluate(script).reply == reply)
    }

    @Test func scriptLogEntryHasItsReadsAndWrites() throws {
        let result = try ScriptShard().evaluate("redis.call('SET', 'b', redis.call('GET', 'a'), 'EX', 10) redis.pcall('INCR', 'text')")
            .result
        let row = { (key: String, value: String?, expiry: UInt64?) in
            ExpectedRow(key: Array(key.utf8), content: value.map { .string(Array($0.utf8)) }, expiresAt: expiry)
        }
        #expect(result.transactionWithReadChecks.expected == [row("a", "5", nil), row("b", nil, nil), row("text", "words", 3_000)])
        #expect(
            result.transactionWithReadChecks.commands == [
                .mutation(
                    .write(
                        SetString(
                            key: Array("b".utf8), value: Array("5".utf8), timeToLive: .until(11_000))))
            ])
        #expect(result.writtenRows.map(\.row) == [FoundRow(content: .string(Array("5".utf8)), expiresAt: 11_000)])
    }

    @Test(arguments: [
        ("while true do end", 100, "the script has run for 50 ms"),
        ("while true do pcall(function() while true do end end) end", 100, "the script has run for 50 ms"),
        ("local s = 'x' while true do s = s .. s end", 60_000, "the script needs more than 64 MiB of memory"),
    ])
    func scriptOverTimeOrMemoryLimitIsStoppedAndWritesNothing(script: String, timeout: Int64, reason: String) throws {
        let shard = try ScriptShard(requestTimeout: timeout)
        let (reply, result) = try shard.evaluate("redis.call('SET', 'a', 1) " + script)
        #expect(reply.hasPrefix("-ERR \(reason)") && reply.hasSuffix("nothing was written\r\n"), "\(reply)")
        #expect(result.transactionWithReadChecks.commands.isEmpty && result.writtenRows.isEmpty)
        #expect(try shard.evaluate("return 1").reply == ":1\r\n")
    }

    @Test(arguments: [
        (["FCALL", "double", "1", "a"], ":10\r\n"), (["FCALL_RO", "Double", "1", "a"], ":10\r\n"),
        (["FCALL", "Change", "1", "a", "7"], "+OK\r\n"),
        (["FCALL_RO", "Change", "1", "a", "7"], "-ERR Can not execute a script with write flag using *_ro command.\r\n"),
        (["FCALL", "nothing", "0"], "-ERR Function not found\r\n"),
    ])
    func functionsOfALibraryAreCalledByName(words: [String], reply: String) throws {
        let shard = try ScriptShard()
        #expect(try shard.reply(try shard.run(Procedure(requests: [CopiedArguments(words.map { Array($0.utf8) })], keys: []))) == reply)
    }

    /// The clock is frozen, so only the step budget can stop these scripts.
    @Test(arguments: [
        ("return redis.call('INCR', 'a')", true), ("for i = 1, 20000 do end", false),
        ("for i = 1, 50 do redis.pcall('INCR', 'a') end", false), ("return #string.rep('x', 1000000)", false),
        ("return redis.pcall('DBSIZE')", false),
    ])
    func scriptOnTableThreadStopsAtItsStepBudget(script: String, isDone: Bool) throws {
        let shard = try ScriptShard(thread: TickingThread(tick: .zero))
        let port = try #require(shard.engine.port(for: [shard.shard.keys], on: shard.eventLoop).tableThreadEngine)
        let procedure = Procedure(requests: [CopiedArguments(["EVAL", script, "0"].map { Array($0.utf8) })], keys: [])
        let result = port.run(
            procedure, rows: BudgetedRows(over: MemoryRows(), StateMachine(), at: 1_000, level: .newest, stepsMax: 10_000))
        #expect((result?.wasInterrupted == false) == isDone)
    }

    @Test func elapsedTimeCountsAgainstScriptBudget() throws {
        let shard = try ScriptShard(thread: TickingThread(tick: .milliseconds(1)))
        let port = try #require(shard.engine.port(for: [shard.shard.keys], on: shard.eventLoop).tableThreadEngine)
        func isDone(_ script: String, stepsMax: Int) -> Bool {
            let procedure = Procedure(requests: [CopiedArguments(["EVAL", script, "0"].map { Array($0.utf8) })], keys: [])
            return port.run(
                procedure, rows: BudgetedRows(over: MemoryRows(), StateMachine(), at: 1_000, level: .newest, stepsMax: stepsMax))
                != nil
        }
        let calling = "return redis.call('PING')"
        #expect(!isDone(calling, stepsMax: 10_000) && isDone(calling, stepsMax: 1_000_000))
        #expect(isDone("return 1", stepsMax: 10_000), "a read that has finished keeps its result")
    }

    @Test(arguments: [(25, false), (1000, true)]) func scriptGetsMoreTimeIfClockReadsAreSlow(nanoseconds: Int64, isDone: Bool) throws {
        let shard = try ScriptShard(thread: TickingThread(tick: .milliseconds(1), clockReadTime: .nanoseconds(nanoseconds)))
        let port = try #require(shard.engine.port(for: [shard.shard.keys], on: shard.eventLoop).tableThreadEngine)
        let request = CopiedArguments(["EVAL", "return redis.call('PING')", "0"].map { Array($0.utf8) })
        let result = port.run(
            Procedure(requests: [request], keys: []),
            rows: BudgetedRows(over: MemoryRows(), StateMachine(), at: 1_000, level: .newest, stepsMax: 10_000)
        )
        #expect((result != nil) == isDone)
    }

    @Test func scriptSourceSentWithRequestIsCachedButNotMarkedLoaded() throws {
        let shard = try ScriptShard()
        let port = shard.engine.port(for: [shard.shard.keys], on: shard.eventLoop)
        let text = Array("return 1".utf8)
        let hash = SHA1.hexDigest(text)
        #expect(port.scriptText(of: Procedure.Source(hash: hash, text: text)) == text)
        #expect(port.scriptText(of: Procedure.Source(hash: hash, text: nil)) == text)
        #expect(shard.engine.cache.insert(text).isNew)
    }

    @Test func scriptIsLimitedToItsUsersPermissions() throws {
        let shard = try ScriptShard()
        let denied = Mutex<[String]>([])
        shard.engine.setACLUsers(try Users(text: "user a on nopass ~a +@all -del")) { _, user in denied.withLock { $0.append(user) } }
        func reply(_ script: String, by user: String) throws -> String {
            let requests = [["EVAL", "return redis.pcall(\(script))", "0"].map { Array($0.utf8) }]
            return try shard.reply(try shard.run(Procedure(requests: requests.map(CopiedArguments.init), keys: [], user: Array(user.utf8))))
        }
        #expect(try reply("'GET', 'a'", by: "a") == "$1\r\n5\r\n")
        #expect(try reply("'GET', 'text'", by: "a") == "-NOPERM No permissions to access a key\r\n")
        #expect(try reply("'DEL', 'a'", by: "a") == "-NOPERM User a has no permissions to run the 'del' command\r\n")
        #expect(denied.withLock { $0 } == ["a", "a"])
        #expect(try reply("'GET', 'a'", by: "b") == "-NOPERM User b has no permissions to run the 'get' command\r\n")
    }

    @Test func scriptObeysFirstArgumentACLRules() throws {
        let shard = try ScriptShard()
        shard.engine.setACLUsers(try Users(text: "user a on nopass ~* +eval +select|1 +get|a")) { _, _ in }
        for (call, expected) in [("'SELECT', 1", "+OK"), ("'SELECT', 2", "-NOPERM"), ("'GET', 'a'", "$1"), ("'GET', 'text'", "-NOPERM")] {
            let requests = [["EVAL", "return redis.pcall(\(call))", "0"].map { Array($0.utf8) }]
            #expect(
                try shard.reply(try shard.run(Procedure(requests: requests.map(CopiedArguments.init), keys: [], user: Array("a".utf8))))
                    .hasPrefix(expected))
        }
    }

    @Test func transactionWithScriptsRunsAsOneProcedure() throws {
        let shard = try ScriptShard()
        let requests = [
            ["SET", "b", "1"], ["EVAL", "return redis.call('INCR', KEYS[1])", "1", "b"], ["EVALSHA", "x", "0"], ["GET", "b"], ["PING"],
        ]
        func result(watched: UInt64) throws -> ProcedureResult {
            try shard.run(
                Procedure(
                    watched: [WatchedKey(key: Array("a".utf8), modifiedSlot: watched)],
                    requests: requests.map { $0.map { Array($0.utf8) } }.map(CopiedArguments.init), isTransaction: true,
                    keys: [Array("b".utf8)]))
        }
        let done = try result(watched: 7)
        #expect(try shard.reply(done) == "*5\r\n+OK\r\n:2\r\n-NOSCRIPT No matching script. Please use EVAL.\r\n$1\r\n2\r\n+PONG\r\n")
        #expect(done.transactionWithReadChecks.commands.count == 2)
        #expect(try shard.reply(try result(watched: 6)) == "*-1\r\n")
    }
}

/// What a client's node does for scripts.
@Suite struct ScriptCommandTests {
    private let hash = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"

    private func procedure(_ client: TestClient) throws -> Procedure {
        if case .command(.query(.script(let read)))? = client.service.requests.last { return read.procedure }
        guard case .command(.mutation(.procedure(let procedure)))? = client.service.requests.last else {
            throw RequestIsNoProcedure()
        }
        return procedure
    }

    private struct RequestIsNoProcedure: Error {}

    /// The outcome of a script that published no messages and replied with `text`.
    private func outcome(_ text: String) -> ServiceReply { .outcome(.value([0] + Array(text.utf8))) }

    private func run(_ pipeline: String, _ client: TestClient) throws -> String {
        client.service.answersAtOnce = false
        try client.send(pipeline.split(separator: ";").flatMap { request($0.split(separator: " ").map(String.init)) })
        _ = try client.received()
        client.service.replies = [.outcome(.value(try ScriptShard().run(try procedure(client)).transactionWithReadChecks.reply))]
        client.service.answer()
        return try client.received()
    }

    @Test func transactionReceivesMessagesPublishedAfterItsSubscribe() throws {
        let publish = "EVAL redis.call('PUBLISH','c',ARGV[1]) 0"
        let replies = try run("MULTI;\(publish) x;SUBSCRIBE c;\(publish) y;PUBLISH c z;EXEC", try TestClient())
        let messages = ["y", "z"].map { lines("*3;$7;message;$1;c;$1;\($0)") }.joined()
        #expect(replies == lines("*4;$-1;*3;$9;subscribe;$1;c;:1;$-1;:1") + messages)
    }

    @Test func aMonitorSeesTheCommandsOfAScript() throws {
        let monitor = try TestClient()
        _ = try monitor.ask("MONITOR")
        _ = try run("EVAL redis.call('GET','a\\n') 0", try TestClient(beside: monitor))
        #expect(try monitor.received().hasSuffix(#" [0 lua] "GET" "a\n""# + "\r\n"))
    }

    @Test func aScriptIsFoundByItsHashOnceItHasBeenSent() throws {
        let client = try TestClient()
        #expect(try client.ask("EVALSHA", hash, "1", "a") == "-NOSCRIPT No matching script. Please use EVAL.\r\n")
        client.service.replies = [outcome(":1\r\n"), outcome(":2\r\n")]
        #expect(try client.ask("EVAL", "return 1", "1", "a", "b") == ":1\r\n")
        let first = try procedure(client)
        #expect(try client.ask("EVALSHA", hash.uppercased(), "1", "a", "b") == ":2\r\n")
        #expect(try procedure(client) == first)
        #expect(first.keys == [Array("a".utf8)])
        #expect(try client.ask("SCRIPT", "EXISTS", hash, "x") == "*2\r\n:1\r\n:0\r\n")
        #expect(try client.ask("SCRIPT", "SHOW", hash) == "$8\r\nreturn 1\r\n")
        #expect(try client.ask("SCRIPT", "FLUSH") == "+OK\r\n")
        #expect(try client.ask("SCRIPT", "EXISTS", hash) == "*1\r\n:0\r\n")
    }

    @Test func scriptLoadAndFlushFromOtherNodesApplyLocally() throws {
        let client = try TestClient()
        client.gateway.handleBroadcast(.script(Array("return 1".utf8)))
        #expect(try client.ask("SCRIPT", "EXISTS", hash) == "*1\r\n:1\r\n")
        client.gateway.handleBroadcast(.scriptsFlushed)
        #expect(try client.ask("SCRIPT", "EXISTS", hash) == "*1\r\n:0\r\n")
    }

    @Test func aTransactionWithAScriptGoesToTheLeaderAsAWhole() throws {
        let client = try TestClient()
        _ = try client.ask("WATCH", "a")
        _ = try client.ask("MULTI")
        #expect(try client.ask("SET", "a", "1") == "+QUEUED\r\n")
        #expect(try client.ask("EVAL", "return 1", "0") == "+QUEUED\r\n")
        client.service.replies = [outcome("*2\r\n+OK\r\n:1\r\n")]
        #expect(try client.ask("EXEC") == "*2\r\n+OK\r\n:1\r\n")
        let sent = try procedure(client)
        #expect(sent.isTransaction && sent.requests.count == 2 && sent.watched == [WatchedKey(key: Array("a".utf8), modifiedSlot: 0)])
    }

    @Test func transactionCarriesRepeatedScriptSourceOnce() throws {
        let client = try TestClient()
        let source = "return 1 -- " + String(repeating: "x", count: 100_000)
        client.gateway.handleBroadcast(.script(Array(source.utf8)))
        let call = request("EVALSHA", String(decoding: SHA1.hexDigest(Array(source.utf8)), as: UTF8.self), "1", "a")
        try client.send(request("MULTI") + (0..<500).flatMap { _ in call })
        #expect(try client.received() == "+OK\r\n" + String(repeating: "+QUEUED\r\n", count: 500))
        try client.send(request("EXEC"))
        let sent = try procedure(client)
        #expect(sent.requests.count == 500 && sent.sources.map(\.text) == [Array(source.utf8)])
    }
}
