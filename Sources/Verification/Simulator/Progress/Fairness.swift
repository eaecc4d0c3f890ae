import DecreePaxos

/// At each node a greedy client sends deep pipelines of one costly kind of command: long reads, slow scripts, or transactions with a long
/// read. A second client, with other keys, sends each of these kinds once in a while, and plain commands. It must get no error, and must
/// wait only for one turn of each greedy client, not for their whole pipelines.
struct Fairness {
    private static let elements: [String] = (0..<150).map(String.init)
    private static let depth: Int = 90
    /// The simulator's slowest long read takes 150 ms, and its slowest script 20 ms.
    private static let turnsOfOthers: TimeSpan = .milliseconds(450)

    let check: ProgressCheck

    func run(milliseconds: Int) throws {
        let setup = ClientConnection(check.director, at: check.nodes[0])
        for key in ["a:greedy", "a:modest"] { try setup.demand(Request(["RPUSH", key] + Self.elements), by: check.director) }
        let end = check.director.now + .milliseconds(Int64(milliseconds))
        for (index, node) in check.nodes.enumerated() {
            let costly = Self.costlyRequests(of: "a:greedy", counting: "a:greedy:\(index)")[index % 3]
            check.repeating("greedy", at: node, until: end) { program, connection, _ in
                // The greedy client's own commands may time out. The counts show whether the others have kept their order.
                let counts = try connection.send(Array(repeating: costly, count: Self.depth)).compactMap(\.value.number)
                try program.expect(zip(counts, counts.dropFirst()).allSatisfy { $0 < $1 }, "order: a pipeline counts \(counts)")
            }
            check.repeating("modest", at: node, until: end) { program, connection, _ in
                let own = "a:modest:\(index)"
                for request in [Request(["INCR", own]), Request(["GET", own])] {
                    try connection.demand(request, within: check.promptly, by: program)
                }
                for request in Self.costlyRequests(of: "a:modest", counting: own) {
                    try connection.demand(request, within: check.promptly + Self.turnsOfOthers, by: program)
                }
            }
        }
        try check.director.sleep { check.director.now >= end + .milliseconds(100) && check.director.run.requestsInFlight == 0 }
    }

    private static func costlyRequests(of list: String, counting counter: String) -> [Request] {
        [
            Request(["LRANGE", list, "0", "-1"]),
            Request(script: "redis.call('LRANGE', KEYS[1], 0, -1) return redis.call('INCR', KEYS[2])", keys: [list, counter]),
            Request(.transaction, keys: [counter, list], [["INCR", counter], ["LRANGE", list, "0", "-1"]]),
        ]
    }
}
