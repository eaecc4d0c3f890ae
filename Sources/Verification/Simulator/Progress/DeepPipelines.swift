import DecreePaxos

/// Four nodes, so that each shard lacks a replica at one. First a pipeline of scripts, writes and reads has to take a few round trips at
/// every node. Then clients at all nodes send deep pipelines of scripts, while transactions across shards use the same keys. None may be
/// refused.
struct DeepPipelines {
    private static let keys: [String] = ["a:hot", "a:warm"]
    private static let scripts: [Request] = keys.map { Request(script: "return redis.call('INCR', KEYS[1])", keys: [$0]) }
    private static let depth: Int = 96

    let check: ProgressCheck

    func run(milliseconds: Int) throws {
        for node in check.nodes { try sendMixed(at: node) }
        let end = check.director.now + .milliseconds(Int64(milliseconds))
        for (index, node) in check.nodes.enumerated() {
            let keys = [Self.keys[index % 2], "c:\(index % 2)"]
            check.repeating("transaction", at: node, until: end) { program, connection, _ in
                try connection.demand(Request(.transaction, keys: keys, keys.map { ["INCR", $0] }), by: program)
            }
            check.repeating("scripts", count: 3, at: node, until: end) { program, connection, _ in
                try program.sleep(.milliseconds(1000))
                let counts = try connection.demand((0..<Self.depth).map { Self.scripts[$0 % 2] }, within: nil, by: program)
                try program.expect(zip(counts, counts.dropFirst(2)).allSatisfy { $0 ?? 0 < $1 ?? 0 }, "order: scripts count \(counts)")
            }
        }
        try check.director.sleep { check.director.now >= end + .milliseconds(1100) && check.director.run.requestsInFlight == 0 }
    }

    private func sendMixed(at node: SimulatedNode) throws {
        let connection = ClientConnection(check.director, at: node)
        for write in [Self.scripts[0], Request(["INCR", "a:hot"])] {
            let first = try connection.demand(write, by: check.director)[0] ?? 0
            let requests = (0..<30).flatMap { _ in [write, Request(["GET", "a:hot"])] }
            // A node without a table sends this in three parts of two round trips, with a read between them.
            let counts = try connection.demand(requests, within: check.promptly * 3, by: check.director)
            try check.director.expect(counts == requests.indices.map { first + 1 + $0 / 2 }, "order: a pipeline counts \(counts)")
        }
    }
}
