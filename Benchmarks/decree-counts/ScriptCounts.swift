import DecreeCommands
import DecreeGateway
import DecreeReplica
import DecreeRows
import DecreeScripting
import DecreeShardState
import DecreeSharding
import NIOCore
import NIOEmbedded

/// A rate limiter's script, from its request to the transaction for the log. Each run finds no counter, so it calls INCR and EXPIRE.
func measureScripts(_ results: inout Results) throws {
    let text: String = "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('EXPIRE', KEYS[1], 600) end return n"
    let source: Procedure.Source = Procedure.Source(hash: Array("limiter".utf8), text: Array(text.utf8))
    try results.measure("script-write-1", [.allocations]) {
        let procedures: [Procedure] = (0..<4096).map { number in
            let key: [UInt8] = Sample.key(UInt64(number))
            return Procedure(requests: [[Array("EVALSHA".utf8), source.hash, Array("1".utf8), key]], sources: [source], keys: [key])
        }
        let engine: ScriptEngine = ScriptEngine(cluster: Sample.cluster, wallClockMicroseconds: { 0 })
        let port: (any QuickProcedurePort)? = engine.port(for: Sample.cluster.shards.map(\.keys), on: EmbeddedEventLoop()).quick
        let rows: QuickRows = QuickRows(over: MemoryRows(), at: 1, stepsMax: .max / 2)
        var writes: Int = 0
        func run(_ procedure: Procedure) { writes += port?.run(procedure, rows: rows)?.transaction.commands.count ?? 0 }
        // The first run compiles the script.
        run(procedures[0])
        let counts: Counts = Counts.of { procedures.forEach(run) }
        precondition(writes == 2 * (procedures.count + 1), "each script has made both writes")
        return (counts, procedures.count)
    }
}
