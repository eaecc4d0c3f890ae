package import Commands
package import NIOCore
import Paxos
package import Replica
import ShardState
package import Sharding
package import Synchronization

/// Runs the scripts of a node, one after the other, on a thread of their own. The event loop goes on meanwhile.
package final class ScriptEngine: Sendable {
    let parser: CommandParser
    let keysReplyMax: Int
    package let shardCount: Atomic<Int>
    /// A script that runs for longer is ended. The client's node waits for twice as long.
    let timeMax: TimeSpan
    /// Memory for the variables of a script, in bytes. A script that needs more is ended.
    let memoryMax: Int = 64 << 20
    let log: @Sendable (String) -> Void
    let thread: any ScriptThread
    private let machine: Mutex<ScriptMachine>
    private let commandPort: Mutex<any CommandPort>
    private let running = Atomic(0)
    /// Counts the requests to end what is running.
    let killCount = Atomic(0)

    package init(
        cluster: ClusterDescription, parser: CommandParser, commands: any CommandPort, keysReplyMax: Int,
        log: @escaping @Sendable (String) -> Void, thread: (any ScriptThread)?
    ) {
        (self.parser, self.keysReplyMax, self.log) = (parser, keysReplyMax, log)
        commandPort = Mutex(commands)
        self.thread = thread ?? DispatchScriptThread()
        shardCount = Atomic(cluster.shards.count)
        timeMax = TimeSpan(nanoseconds: cluster.settings.requestTimeout.nanoseconds / 2)
        machine = Mutex(ScriptMachine(memoryMax: memoryMax))
    }

    /// Whether a script is running, or is queued.
    package var isBusy: Bool { running.load(ordering: .relaxed) > 0 }

    var commands: any CommandPort { commandPort.withLock { $0 } }

    /// A running script sees the new ACL rules with its next call.
    package func use(_ commands: any CommandPort) { commandPort.withLock { $0 = commands } }

    package func kill() { killCount.add(1, ordering: .relaxed) }

    /// Answers with an error if the source can't be compiled.
    package func compile(_ source: [UInt8], hash: [UInt8], on eventLoop: any EventLoop) -> EventLoopFuture<[UInt8]?> {
        thread.submit(for: eventLoop) { [self] in machine.withLock { $0.compile(Script(source).body, hash: hash) } }
    }

    /// The library that the source defines, or an error in RESP.
    package func library(_ source: [UInt8], on eventLoop: any EventLoop) -> EventLoopFuture<LoadedLibrary> {
        thread.submit(for: eventLoop) { [self] in machine.withLock { LoadedLibrary(source, engine: self, machine: $0) } }
    }

    fileprivate func run(_ procedure: Procedure, at time: UInt64, _ keys: [KeyRange], _ rows: WaitedRows) -> EventLoopFuture<
        ProcedureResult?
    > {
        running.add(1, ordering: .relaxed)
        return thread.submit(for: rows.eventLoop) { [self] in
            let result = machine.withLock { machine in
                ProcedureRun(procedure, at: time, keys: keys, rows: rows, engine: self, machine: machine).result()
            }
            running.subtract(1, ordering: .relaxed)
            return result
        }
    }

    /// Carries out the procedures of one shard: the first one, which may still have the keys of the others.
    package func port(for shards: [ShardDescription], on eventLoop: any EventLoop) -> any ProcedurePort {
        ShardScripts(engine: self, keys: shards.map(\.keys), eventLoop: eventLoop)
    }
}

private final class ShardScripts: ProcedurePort {
    private let engine: ScriptEngine
    private let keys: [KeyRange]
    private let eventLoop: any EventLoop

    init(engine: ScriptEngine, keys: [KeyRange], eventLoop: any EventLoop) {
        self.engine = engine
        self.keys = keys
        self.eventLoop = eventLoop
    }

    func run(_ procedure: Procedure, at time: UInt64, rows: any ProcedureRows, completion: @escaping (ProcedureResult?) -> Void) {
        let rows = WaitedRows(
            thread: engine.thread, eventLoop: eventLoop, rows: NIOLoopBound(rows, eventLoop: eventLoop), featureLevel: rows.featureLevel)
        engine.run(procedure, at: time, keys, rows).assumeIsolated().whenSuccess(completion)
    }
}

/// The rows of the event loop, for a thread that waits for them.
struct WaitedRows: Sendable {
    let thread: any ScriptThread
    let eventLoop: any EventLoop
    let rows: NIOLoopBound<any ProcedureRows>
    let featureLevel: UInt16

    func find(_ keys: [[UInt8]]) throws(RowsUnavailable) -> [FoundRow?] {
        try wait { (rows, completion: @escaping ([FoundRow?]?) -> Void) in rows.find(keys, completion: completion) }
    }

    func answer(_ query: Query) throws(RowsUnavailable) -> Outcome {
        try wait { (rows, completion: @escaping (Outcome?) -> Void) in rows.answer(query, completion: completion) }
    }

    private func wait<Value: Sendable>(
        _ ask: @escaping @Sendable (any ProcedureRows, @escaping (Value?) -> Void) -> Void
    ) throws(RowsUnavailable) -> Value {
        guard let value: Value = thread.wait(on: eventLoop, { ask(rows.value, $0) }) else { throw RowsUnavailable() }
        return value
    }
}

/// The leader can't read its table now, or does not lead any more. Nothing has happened.
struct RowsUnavailable: Error {}
