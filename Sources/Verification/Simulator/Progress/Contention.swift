import DecreePaxos

/// At each node, five clients increment one key: with a cross-shard transaction, a short script, a slow script, a script within a pipeline,
/// and `INCR`. Twelve read two shards by script, one writes a key of its own, and eight replace a library. Then a script uses 150
/// undeclared keys of another shard, and 30 workers poll a queue. No command may be refused, the count has to be exact, and the pipeline
/// has to keep its order.
final class Contention {
    private static let increment: String = "return redis.call('INCR', KEYS[1])"
    private static let slowIncrement: String = "for i = 1, 600000 do local x = i + 1 end " + increment
    private static let copy: String = "redis.call('INCR', KEYS[1]) return redis.call('GET', ARGV[1])"
    private static let sum: String = "return redis.call('GET', KEYS[1]) + redis.call('GET', KEYS[2])"
    private static let walk: String = "local n = 0 for i = 1, 150 do n = n + redis.call('INCR', 'c:job:' .. i) end return n"

    private static let take: String = "return redis.call('LPOP', KEYS[1]) and redis.call('INCR', KEYS[2]) or 0"

    private let check: ProgressCheck
    private var incrementCount: Int = 0

    init(_ check: ProgressCheck) { self.check = check }

    func run(milliseconds: Int) throws {
        let director = check.director
        let end = director.now + .milliseconds(Int64(milliseconds))
        for node in check.nodes { startClients(at: node, until: end) }
        try director.sleep { director.now >= end + .milliseconds(100) && director.run.requestsInFlight == 0 }
        let connection = ClientConnection(director)
        for round in 1...2 {
            let checksums = try connection.demand(Request(script: Self.walk, keys: ["b:queue"]), by: director)
            try director.expect(checksums == [150 * round], "progress: the script's sum is \(checksums) in round \(round)")
        }
        try pollAndProduce(connection)
        let counts = try connection.demand(Request(["GET", "a:hot"]), by: director)
        try director.expect(counts == [incrementCount], "progress: \(incrementCount) increments have made \(counts)")
        let versions: [Int?] = try ["a", "b", "c"].flatMap {
            try connection.demand(Request(keyless: ["FCALL", "version", "1", $0]), by: director)
        }
        try director.expect(Set(versions).count == 1, "libraries: after racing loads the shards run the versions \(versions)")
    }

    /// Workers poll an empty queue with a script, which therefore counts as read-only. When jobs come, the workers must not starve the
    /// producer.
    private func pollAndProduce(_ connection: ClientConnection) throws {
        let director = check.director
        check.repeating("worker", count: 30, at: check.nodes[0], until: director.now + check.promptly * 4) { program, connection, _ in
            try connection.demand(Request(script: Self.take, keys: ["a:jobs", "c:taken"]), by: program)
        }
        try director.sleep(check.promptly * 3)
        for _ in 0..<3 {
            try connection.demand(
                Request(["RPUSH", "a:jobs"] + Array(repeating: "job", count: 10)), within: check.promptly * 2, by: director)
            try director.sleep(check.promptly)
        }
    }

    private func startClients(at node: SimulatedNode, until end: Instant) {
        let increments: [String: Request] = [
            "transaction": Request(.transaction, keys: ["a:hot", "c:hot"], [["INCR", "a:hot"], ["INCR", "c:hot"]]),
            "script": Request(script: Self.increment, keys: ["a:hot"]),
            "slow script": Request(script: Self.slowIncrement, keys: ["a:hot"]),
            "INCR": Request(["INCR", "a:hot"]),
        ]
        for (name, request) in increments.sorted(by: { $0.key < $1.key }) {
            check.repeating(name, at: node, until: end) { [self] program, connection, _ in
                try connection.demand(request, by: program)
                incrementCount += 1
            }
        }
        check.repeating("pipeline", at: node, until: end) { [self] program, connection, number in
            let own = "a:own:\(node.id)"
            let script = Request(script: Self.copy, keys: ["a:hot"], [own])
            let values: [Int?] = try connection.demand(
                Request(["SET", own, "\(number)"]), script, Request(["SET", own, "0"]), by: program)
            try program.expect(values[1] == number, "order: a script between SET \(number) and SET 0 reads \(values[1] ?? -1)")
            incrementCount += 1
        }
        check.repeating("reader", count: 12, at: node, until: end) { [check] program, connection, number in
            // The first calls of a script show that it only reads. A simulated node has one thread for all scripts.
            let limit = check.promptly * (number == 1 ? 4 : 2)
            try connection.demand(Request(script: Self.sum, keys: ["b", "c"]), within: limit, by: program)
        }
        check.repeating("bystander", at: node, until: end) { [check] program, connection, _ in
            try connection.demand(Request(["SET", "a:other:\(node.id)", "1"]), within: check.promptly, by: program)
        }
        check.director.run.startClient("loader", count: 8) { program in
            let source = "#!lua name=raced\nredis.register_function('version', function() return \(node.id.rawValue) end)"
            try ClientConnection(program, at: node).demand(Request(keyless: ["FUNCTION", "LOAD", "REPLACE", source]), by: program)
        }
    }
}
