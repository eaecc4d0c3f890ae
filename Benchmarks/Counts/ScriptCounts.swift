import Benchmark
import Commands
import Gateway
import NIOCore
import NIOEmbedded
import Paxos
import Replica
import Scripting
import ShardState
import Sharding

/// A rate limiter's script, from its request to the transaction for the log. Each run finds no counter, so it calls INCR and EXPIRE.
func registerScripts() {
    let source: String = "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('EXPIRE', KEYS[1], 600) end return n"
    Benchmark.register("script-write-1", [.allocations]) {
        let procedures: [Procedure] = (0..<4096).map { number in
            let key: [UInt8] = Sample.key(UInt64(number))
            return Procedure(requests: [["EVAL", source, "1"].map { Array($0.utf8) } + [key]], keys: [key])
        }
        let engine: ScriptEngine = ScriptEngine(cluster: Sample.cluster, wallClockMicroseconds: { 0 }, thread: InlineScriptThread())
        let port: any ProcedurePort = engine.port(for: Sample.cluster.shards, on: EmbeddedEventLoop())
        let rows: NoRows = NoRows()
        var writes: Int = 0
        func run(_ procedure: Procedure) { port.run(procedure, at: 1, rows: rows) { writes += $0?.transaction.commands.count ?? 0 } }
        // The first run compiles the script.
        run(procedures[0])
        let counts: Counts = Counts.of { procedures.forEach(run) }
        precondition(writes == 2 * (procedures.count + 1), "each script has made both writes")
        return (counts, procedures.count)
    }
}

/// Runs scripts on the caller's thread, the only one that is counted. Its clock stands still, so no time limit ends a script.
private struct InlineScriptThread: ScriptThread {
    let now: NIODeadline = .uptimeNanoseconds(0)

    func submit<Value: Sendable>(for eventLoop: any EventLoop, _ work: @escaping @Sendable () -> Value) -> EventLoopFuture<Value> {
        eventLoop.makeSucceededFuture(work())
    }

    func wait<Value: Sendable>(on eventLoop: any EventLoop, _ ask: @escaping @Sendable (@escaping (Value?) -> Void) -> Void) -> Value? {
        var answer: Value?
        ask { answer = $0 }
        return answer
    }
}

private final class NoRows: ProcedureRows {
    let featureLevel: UInt16 = FeatureLevel.newest.rawValue

    func find(_ keys: [[UInt8]], completion: @escaping ([FoundRow?]?) -> Void) { completion(keys.map { _ in nil }) }
    func answer(_ query: Query, completion: @escaping (Outcome?) -> Void) { completion(nil) }
}
