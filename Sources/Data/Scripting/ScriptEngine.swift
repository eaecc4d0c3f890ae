package import DecreeCommands
import DecreePaxos
package import DecreeReplica
import DecreeRows
import DecreeShardState
package import DecreeSharding
package import NIOCore
package import Synchronization

/// Runs a node's scripts. Fast ones run on their shard's table thread, and slow ones on a dedicated thread per shard.
package final class ScriptEngine: Sendable {
    /// The number of idle Lua machines to keep. More are created on demand, and then discarded.
    private static let idleMachinesMax: Int = 8

    package let cache = ScriptCache()
    /// Function libraries, and scripts that arrived with a call. They are kept apart from `cache`, so that `EVALSHA` can't find them.
    fileprivate let internalSourceCache = ScriptCache()
    package let history = ScriptHistory()
    let parser: CommandParser
    let interpreter: Interpreter
    let keysCommandResultsMax: Int
    package let shardCount: Atomic<Int>
    /// The time limit of a script. `ScriptTimeLimit` extends it for a script that reads much data.
    let timeMax: TimeSpan
    /// The memory limit for a script's variables, in bytes. A script that needs more is aborted.
    let memoryBytesMax: Int = 64 << 20
    let log: @Sendable (String) -> Void
    /// The thread that compiles scripts and loads libraries.
    let thread: any ScriptThread
    let makeThread: @Sendable () -> any ScriptThread
    private let idleMachines = Mutex<[LockedScriptMachine]>([])
    private let commandLookup: Mutex<any ScriptCommandLookup>
    fileprivate let runningScriptCount = Atomic(0)
    let killCount = Atomic(0)

    package init(
        cluster: ClusterDescription, parser: CommandParser, commands: any ScriptCommandLookup, keysCommandResultsMax: Int,
        log: @escaping @Sendable (String) -> Void, thread: (any ScriptThread)?
    ) {
        self.parser = parser
        interpreter = Interpreter(valueBytesMax: parser.valueBytesMax)
        self.keysCommandResultsMax = keysCommandResultsMax
        self.log = log
        commandLookup = Mutex(commands)
        makeThread = { thread ?? DispatchScriptThread() }
        self.thread = makeThread()
        shardCount = Atomic(cluster.shards.count)
        timeMax = TimeSpan(nanoseconds: cluster.settings.procedureTimeout.nanoseconds / 2)
    }

    /// Whether a script is running, or is queued.
    package var isBusy: Bool { runningScriptCount.load(ordering: .relaxed) > 0 }

    var commands: any ScriptCommandLookup { commandLookup.withLock { $0 } }

    /// Replaces the command table and ACLs. A running script sees the new rules from its next call on.
    package func use(_ commands: any ScriptCommandLookup) { commandLookup.withLock { $0 = commands } }

    package func kill() { killCount.add(1, ordering: .relaxed) }

    /// Compiles a script. The future holds an error if that fails, and otherwise nil.
    package func compile(_ source: [UInt8], hash: [UInt8], on eventLoop: any EventLoop) -> EventLoopFuture<[UInt8]?> {
        thread.submit(for: eventLoop) { [self] in withMachine { $0.compile(Script(source).body, hash: hash, for: CompileTimeLimiter(self)) }
        }
    }

    /// Runs a function library's source, and returns the library that it defines, or an error.
    package func library(_ source: [UInt8], on eventLoop: any EventLoop) -> EventLoopFuture<LibraryLoadResult> {
        thread.submit(for: eventLoop) { [self] in withMachine { LibraryLoadResult(source, engine: self, machine: $0) } }
    }

    /// Returns the hash under which the Lua machines cache a compiled library.
    func hash(ofLibrary source: Bytes) -> Bytes { internalSourceCache.insert(source).hash }

    private func withMachine<Value: Sendable>(_ body: (ScriptMachine) -> Value) -> Value {
        let shared = idleMachines.withLock { $0.popLast() } ?? LockedScriptMachine(memoryBytesMax: memoryBytesMax)
        defer { idleMachines.withLock { if $0.count < Self.idleMachinesMax { $0.append(shared) } } }
        return shared.machine.withLock { body($0) }
    }

    fileprivate func run(_ procedure: Procedure, at time: UInt64, _ keys: [KeyRange], _ rows: RowSource, killCalls: Int) -> ProcedureResult?
    {
        withMachine { ProcedureRun(procedure, at: time, keys: keys, rows: rows, killCalls: killCalls, engine: self, machine: $0).result() }
    }

    func run(_ command: Command, _ rows: any CrossShardRowSource, killCalls: Int, on eventLoop: any EventLoop, _ thread: any ScriptThread)
        -> EventLoopFuture<CrossShardResult?>
    {
        thread.submit(over: rows, of: eventLoop) { [self] source in
            guard case .mutation(.procedure(let procedure)) = command else {
                var run = CrossShardRun(source, interpreter)
                return try? run.result(of: command)
            }
            runningScriptCount.add(1, ordering: .relaxed)
            defer { runningScriptCount.subtract(1, ordering: .relaxed) }
            return withMachine {
                ProcedureRun(procedure, at: 0, keys: nil, rows: .fetched(source), killCalls: killCalls, engine: self, machine: $0)
                    .crossShardResult()
            }
        }
    }

    /// Returns the runner for one event loop's cross-shard commands.
    package func crossShardPort(on eventLoop: any EventLoop) -> any CrossShardPort { CrossShardThreadPool(self, on: eventLoop) }

    /// Returns the runner for one shard's procedures.
    package func port(for keys: [KeyRange], on eventLoop: any EventLoop) -> any ProcedurePort {
        ShardScriptRunner(engine: self, keys: keys, thread: makeThread(), eventLoop: eventLoop)
    }
}

private final class LockedScriptMachine: Sendable {
    let machine: Mutex<ScriptMachine>

    init(memoryBytesMax: Int) { machine = Mutex(ScriptMachine(memoryBytesMax: memoryBytesMax)) }
}

private final class ShardScriptRunner: ProcedurePort, BudgetedProcedurePort {
    private let engine: ScriptEngine
    private let keys: Mutex<[KeyRange]>
    private let thread: any ScriptThread
    private let eventLoop: any EventLoop

    init(engine: ScriptEngine, keys: [KeyRange], thread: any ScriptThread, eventLoop: any EventLoop) {
        self.engine = engine
        self.thread = thread
        self.eventLoop = eventLoop
        self.keys = Mutex(keys)
    }

    var tableThreadEngine: (any BudgetedProcedurePort)? { self }
    var runHistory: ScriptHistory { engine.history }
    var scriptKillCallCount: Int { engine.killCount.load(ordering: .relaxed) }

    func setServedRanges(keys next: [KeyRange]) { keys.withLock { $0 = next } }

    func scriptText(of source: Procedure.Source) -> Bytes? {
        guard let text = source.text else {
            return engine.cache.source(of: source.hash) ?? engine.internalSourceCache.source(of: source.hash)
        }
        // Verify the hash, since the Lua machines cache compiled scripts by it.
        return engine.internalSourceCache.insert(text).hash == source.hash ? text : nil
    }

    func runOnScriptThread<Value: Sendable>(_ work: @escaping @Sendable () -> Value, completion: @escaping (Value) -> Void) {
        thread.submit(for: eventLoop, work).assumeIsolated().whenSuccess(completion)
    }

    func run(_ procedure: Procedure, rows: BudgetedRows) -> ProcedureResult? {
        engine.run(procedure, at: rows.expiryClockMilliseconds, keys.withLock { $0 }, .budgeted(rows), killCalls: scriptKillCallCount)
    }

    func run(_ procedure: Procedure, on view: ScriptTableView, killCalls: Int, completion: @escaping (ProcedureResult?) -> Void) {
        engine.runningScriptCount.add(1, ordering: .relaxed)
        let result = thread.submit(for: eventLoop) { [engine, keys = keys.withLock { $0 }] in
            defer {
                // Close the view on this thread. Closing frees its copy of the table's unwritten changes, which could stall the event loop.
                view.close()
                engine.runningScriptCount.subtract(1, ordering: .relaxed)
            }
            return engine.run(procedure, at: view.time, keys, .view(view), killCalls: killCalls)
        }
        result.assumeIsolated().whenSuccess(completion)
    }
}
