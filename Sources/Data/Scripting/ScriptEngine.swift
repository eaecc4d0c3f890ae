package import DecreeCommands
import DecreePaxos
package import DecreeReplica
import DecreeRows
import DecreeShardState
package import DecreeSharding
package import NIOCore
package import Synchronization

/// Runs the scripts of a node: on their shard's table thread, or if they are slow, on a thread that each shard has for that.
package final class ScriptEngine: Sendable {
    /// More machines are made when they are needed, and not kept.
    private static let idleMachinesMax: Int = 8

    package let cache = ScriptCache()
    /// Sources that clients can't name: libraries, and scripts that came with a call. The caller's node has decided that those exist.
    fileprivate let unlisted = ScriptCache()
    package let history = ScriptHistory()
    let parser: CommandParser
    let interpreter: Interpreter
    let keysReplyMax: Int
    package let shardCount: Atomic<Int>
    /// A script that runs for longer is ended, unless its data has raised the limit (`ScriptTimeLimit`).
    let timeMax: TimeSpan
    /// Memory for the variables of a script, in bytes. A script that needs more is ended.
    let memoryMax: Int = 64 << 20
    let log: @Sendable (String) -> Void
    /// Compiles scripts and loads libraries.
    let thread: any ScriptThread
    let makeThread: @Sendable () -> any ScriptThread
    private let idleMachines = Mutex<[SharedMachine]>([])
    private let commandPort: Mutex<any CommandPort>
    fileprivate let running = Atomic(0)
    /// Counts the requests to end what is running.
    let killCount = Atomic(0)

    package init(
        cluster: ClusterDescription, parser: CommandParser, commands: any CommandPort, keysReplyMax: Int,
        log: @escaping @Sendable (String) -> Void, thread: (any ScriptThread)?
    ) {
        self.parser = parser
        interpreter = Interpreter(valueBytesMax: parser.valueBytesMax)
        self.keysReplyMax = keysReplyMax
        self.log = log
        commandPort = Mutex(commands)
        makeThread = { thread ?? DispatchScriptThread() }
        self.thread = makeThread()
        shardCount = Atomic(cluster.shards.count)
        timeMax = TimeSpan(nanoseconds: cluster.settings.procedureTimeout.nanoseconds / 2)
    }

    /// Whether a script is running, or is queued.
    package var isBusy: Bool { running.load(ordering: .relaxed) > 0 }

    var commands: any CommandPort { commandPort.withLock { $0 } }

    /// A running script sees the new ACL rules with its next call.
    package func use(_ commands: any CommandPort) { commandPort.withLock { $0 = commands } }

    package func kill() { killCount.add(1, ordering: .relaxed) }

    /// Answers with an error if the source can't be compiled.
    package func compile(_ source: [UInt8], hash: [UInt8], on eventLoop: any EventLoop) -> EventLoopFuture<[UInt8]?> {
        thread.submit(for: eventLoop) { [self] in withMachine { $0.compile(Script(source).body, hash: hash, for: LoadingCaller(self)) } }
    }

    /// The library that the source defines, or an error in RESP.
    package func library(_ source: [UInt8], on eventLoop: any EventLoop) -> EventLoopFuture<LoadedLibrary> {
        thread.submit(for: eventLoop) { [self] in withMachine { LoadedLibrary(source, engine: self, machine: $0) } }
    }

    /// The machines keep a library's compiled source by this.
    func hash(ofLibrary source: Bytes) -> Bytes { unlisted.insert(source).hash }

    private func withMachine<Value: Sendable>(_ body: (ScriptMachine) -> Value) -> Value {
        let shared = idleMachines.withLock { $0.popLast() } ?? SharedMachine(memoryMax: memoryMax)
        defer { idleMachines.withLock { if $0.count < Self.idleMachinesMax { $0.append(shared) } } }
        return shared.machine.withLock { body($0) }
    }

    fileprivate func run(_ procedure: Procedure, at time: UInt64, _ keys: [KeyRange], _ rows: RowSource, killCalls: Int) -> ProcedureResult?
    {
        withMachine { ProcedureRun(procedure, at: time, keys: keys, rows: rows, killCalls: killCalls, engine: self, machine: $0).result() }
    }

    func run(_ command: Command, _ rows: any ProcedureRows, killCalls: Int, on eventLoop: any EventLoop, _ thread: any ScriptThread)
        -> EventLoopFuture<CrossShardResult?>
    {
        thread.submit(over: rows, of: eventLoop) { [self] source in
            guard case .mutation(.procedure(let procedure)) = command else {
                var run = CrossShardRun(source, interpreter)
                return try? run.result(of: command)
            }
            running.add(1, ordering: .relaxed)
            defer { running.subtract(1, ordering: .relaxed) }
            return withMachine {
                ProcedureRun(procedure, at: 0, keys: nil, rows: .fetched(source), killCalls: killCalls, engine: self, machine: $0)
                    .crossShardResult()
            }
        }
    }

    /// Runs the commands of one event loop whose keys lie in several shards.
    package func crossShardPort(on eventLoop: any EventLoop) -> any CrossShardPort { CrossShardThreads(self, on: eventLoop) }

    /// Carries out the procedures of one shard.
    package func port(for keys: [KeyRange], on eventLoop: any EventLoop) -> any ProcedurePort {
        ShardScripts(engine: self, keys: keys, thread: makeThread(), eventLoop: eventLoop)
    }
}

private final class SharedMachine: Sendable {
    let machine: Mutex<ScriptMachine>

    init(memoryMax: Int) { machine = Mutex(ScriptMachine(memoryMax: memoryMax)) }
}

private final class ShardScripts: ProcedurePort, BudgetedProcedurePort {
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
        guard let text = source.text else { return engine.cache.source(of: source.hash) ?? engine.unlisted.source(of: source.hash) }
        // The machines keep what they have compiled by its hash.
        return engine.unlisted.insert(text).hash == source.hash ? text : nil
    }

    func runOnScriptThread<Value: Sendable>(_ work: @escaping @Sendable () -> Value, completion: @escaping (Value) -> Void) {
        thread.submit(for: eventLoop, work).assumeIsolated().whenSuccess(completion)
    }

    func run(_ procedure: Procedure, rows: BudgetedRows) -> ProcedureResult? {
        engine.run(procedure, at: rows.expiryClockMilliseconds, keys.withLock { $0 }, .budgeted(rows), killCalls: scriptKillCallCount)
    }

    func run(_ procedure: Procedure, on view: ScriptTableView, killCalls: Int, completion: @escaping (ProcedureResult?) -> Void) {
        engine.running.add(1, ordering: .relaxed)
        let result = thread.submit(for: eventLoop) { [engine, keys = keys.withLock { $0 }] in
            defer {
                // Close the view on this thread. Freeing its copy of the table's unwritten changes could hold up the event loop.
                view.close()
                engine.running.subtract(1, ordering: .relaxed)
            }
            return engine.run(procedure, at: view.time, keys, .view(view), killCalls: killCalls)
        }
        result.assumeIsolated().whenSuccess(completion)
    }
}
