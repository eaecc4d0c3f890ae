import DecreeRESP
import DecreeVirtualWorld

/// A read that waits for a write, or goes to the leader, must not be overtaken by the later reads of its pipeline.
///
/// Each read includes a counter that never decreases. Some also name a key that is written or locked all the time, or one that is about to
/// expire.
final class OvertakingWorkload: NodeWorkload {
    private var counter: String { space.key("counter") }
    private var busy: String { space.key("busy") }
    private var expiring: String { space.key("expiring") }
    /// Limits the rounds. The load lasts as long as the operator works, and these clients would slow a long run down.
    private var roundsLeft: Int = 500

    override func start() {
        space.repeating(count: 4) { [self] program, connection in
            for _ in 0..<3 where roundsLeft > 0 {
                let writes = [["INCR", counter], ["INCR", busy], ["INCR", busy], ["SET", expiring, "1", "NX", "PX", "100"]]
                _ = try connection.send(Request(program.random.pick(writes)))
            }
            // A transaction across shards locks the busy key.
            let keys = [busy, space.key("far", family: (space.family + 1) % space.run.plan.familyCount)]
            guard roundsLeft > 0, program.random.isTrue(perMille: 200) else { return }
            _ = try connection.send(Request(.transaction, keys: keys, keys.map { ["INCR", $0] }))
        }
        space.repeating(count: 3) { [self] program, connection in
            for _ in 0..<3 where roundsLeft > 0 { try read(program, connection) }
        }
    }

    private func read(_ program: Program, _ connection: ClientConnection) throws {
        roundsLeft -= 1
        let isPlain = program.random.isTrue(perMille: 600)
        let reads: [Request] = [[busy, expiring].filter { _ in program.random.isTrue(perMille: 600) }, [], []].map { others in
            let keys = [counter] + others
            if !isPlain, program.random.isTrue(perMille: 400) { return Request(script: Request.readingScript, keys: keys) }
            return Request(isPlain ? .plain : space.run.way(program), keys: keys, [[others.isEmpty ? "GET" : "MGET"] + keys])
        }
        let counts: [Int] = try connection.send(reads).filter(\.isDone).map { response in
            if case .array(let values) = response.value { values.first?.number ?? 0 } else { response.value.number ?? 0 }
        }
        try program.expect(
            counts == counts.sorted(),
            "order: a pipeline of \(reads.map { "\($0.way) \($0.commands[0][0])" }) reads the rising \(counter) as \(counts)")
        try program.sleep(milliseconds: 0...20)
    }
}
