import DecreeRESP
import DecreeVirtualWorld

/// Rate limits: short-lived counters in strings, hashes and fields. Each is written together with its TTL, so none is ever found without
/// one. No time passes for keys within a script or a transaction.
final class WindowWorkload: NodeWorkload {
    /// The commands that ask for the TTL of everything that was written.
    private var questions: [[String]] = []

    override func start() {
        space.repeating(count: 2) { [self] program, connection in
            let key = space.key("\(program.random.below(3))")
            let lifetime = "\(program.random.pick([1, 2, 5, 20, 200]))"
            switch program.random.below(5) {
            case 0: try count([["SET", key + "s", "100", "PX", lifetime], ["INCR", key + "s"]], isNew: true, program, connection)
            case 1: try count([["SET", key + "n", "100", "NX", "PX", lifetime], ["INCR", key + "n"]], isNew: false, program, connection)
            case 2:
                let commands = [["HSET", key, "f", "100"], ["HPEXPIRE", key, lifetime, "FIELDS", "1", "f"], ["HINCRBY", key, "f", "1"]]
                try count(commands, isNew: true, program, connection)
            default: try makeHashes(program, connection)
            }
        }
        space.repeating { [self] program, connection in try thinOutFields(program, connection) }
    }

    private func count(_ commands: [[String]], isNew: Bool, _ program: Program, _ connection: ClientConnection) throws {
        let key = commands[0][1]
        let question = commands[0][0] == "HSET" ? ["HPTTL", key, "FIELDS", "1", "f"] : ["PTTL", key]
        if !questions.contains(question) { questions.append(question) }
        let responses = try connection.send([Request(space.run.way(program, commandCount: 2), keys: [key], commands), Request(question)])
        if let count = responses[0].values.last?.number {
            try program.expect(isNew ? count == 101 : count > 100, "expiry: \(key) was set to 100 and incremented at once, and is \(count)")
        }
        try check(responses[1], question, program)
    }

    private func check(_ response: Response, _ question: [String], _ program: Program) throws {
        try program.expect(response.value.words != ["-1"], "expiry: \(question[1]) was only written with a TTL, and has none")
    }

    /// Creates hashes with short TTLs. The check at the end of the run finds those that do not expire.
    private func makeHashes(_ program: Program, _ connection: ClientConnection) throws {
        let requests = (0..<3).map { _ in
            let key = space.newKey("h")
            return Request(
                .transaction, keys: [key], [["HINCRBY", key, "calls", "1"], ["PEXPIRE", key, "\(1 + program.random.below(300))"]])
        }
        _ = try connection.send(requests)
    }

    /// Deletes most fields of a hash before they expire. A copy that missed the deletion must not expire them.
    private func thinOutFields(_ program: Program, _ connection: ClientConnection) throws {
        let key = space.newKey("many")
        let fields = (0..<20).map { "f\($0)" }
        let lifetime = 200 + program.random.below(600)
        let commands = [
            ["HSET", key] + fields.flatMap { [$0, "1"] }, ["HPEXPIRE", key, "\(lifetime)", "FIELDS", "\(fields.count)"] + fields,
        ]
        _ = try connection.send(Request(.transaction, keys: [key], commands))
        try program.sleep(milliseconds: 0...Int64(lifetime))
        _ = try connection.send(Request(["HDEL", key] + fields.dropLast(2)))
        let response = try connection.send(
            Request(space.run.way(program, commandCount: 2), keys: [key], [["HLEN", key], ["HKEYS", key]]))
        guard response.isDone else { return }
        try program.expect(
            response.value.number == response.values[1].items.count, "expiry: HLEN and HKEYS of \(key) give \(response.values)")
    }

    override func audit(_ program: Program, at node: SimulatedNode) throws {
        let connection = space.connection(program, at: node)
        for question in questions { try check(connection.insist(Request(question)), question, program) }
    }
}
