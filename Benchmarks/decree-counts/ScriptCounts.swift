import DecreeCommands
import DecreeGateway
import DecreePaxos
import DecreeRESP
import DecreeReplica
import DecreeRows
import DecreeScripting
import DecreeShardState
import DecreeSharding
import DecreeStorage
import NIOCore
import NIOEmbedded
import Synchronization

/// Measures a script's path through the leader's table: it runs on the rows, and its entry is encoded, decoded and applied.
func measureScripts(_ results: inout Results) throws {
    let limiter = "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('EXPIRE', KEYS[1], 600) end return n"
    let queue = """
        local id = redis.call('INCR', KEYS[1]) redis.call('HSET', KEYS[3], id, ARGV[1])
        if redis.call('LPUSH', KEYS[2], id) > 100 then redis.call('HDEL', KEYS[3], redis.call('RPOP', KEYS[2])) end return id
        """
    try measure("script-limiter-1", limiter, writeCount: 2, &results) { [Bytes("limit:\($0)".utf8)] }
    try measure("script-queue-1", queue, writeCount: 5, &results) { _ in ["q:id", "q:waiting", "q:jobs"].map { Bytes($0.utf8) } }
    try measure("script-read-1", "return redis.call('GET', KEYS[1])", writeCount: 0, &results) { [Sample.key($0)] }
}

private func measure(_ name: String, _ text: String, writeCount: Int, _ results: inout Results, keys: (UInt64) -> [Key]) throws {
    let source = Procedure.Source(hash: Bytes(name.utf8), text: Bytes(text.utf8))
    let warmUpCount = 128
    try results.measure(name, [.allocations]) {
        let replica = try MeasuredReplica()
        replica.fill()
        let engine = ScriptEngine(cluster: Sample.cluster, wallClockMicroseconds: { 0 })
        let port = engine.port(for: Sample.cluster.shards.map(\.keys), on: EmbeddedEventLoop()).tableThreadEngine
        let jobs: [ScriptJob] = (0..<4096).map(keys).map { keys in
            let request = CopiedArguments([Bytes("EVALSHA".utf8), source.hash, Bytes("\(keys.count)".utf8)] + keys + [Sample.value])
            return ScriptJob(Procedure(requests: [request], sources: [source], keys: keys), port)
        }
        func run(_ job: ScriptJob) -> Int? {
            replica.table.run(job)
            guard let result = job.result.withLock({ $0.take() }) else { return nil }
            if !result.writesAndReply.isReadOnly {
                replica.table.apply(replica.entries(1) { _ in .transaction(result.transactionWithReadChecks) })
            }
            return result.writesAndReply.commands.count
        }
        // The first runs compile the script, and fill the queue.
        for job in jobs.prefix(warmUpCount) { _ = run(job) }
        let counts = Counts.of {
            for job in jobs.dropFirst(warmUpCount) { precondition(run(job) == writeCount, "each script makes all its writes") }
        }
        return (counts, jobs.count - warmUpCount)
    }
}

private final class ScriptJob: TableJob {
    let result = Mutex<ProcedureResult?>(nil)
    private let procedure: Procedure
    private let port: (any BudgetedProcedurePort)?

    init(_ procedure: Procedure, _ port: (any BudgetedProcedurePort)?) {
        self.procedure = procedure
        self.port = port
    }

    var keysToPrefetch: [Key] { procedure.keys }

    func run(on rows: any ReadableRows, _ machine: StateMachine) {
        let found: ProcedureResult? = port?.run(
            procedure, rows: BudgetedRows(over: rows, machine, at: 1, level: .newest, stepsMax: .max / 2))
        result.withLock { $0 = found }
    }
}
