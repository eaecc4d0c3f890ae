import DecreePaxos

/// Four nodes, so that each shard lacks a replica at one. First a pipeline of scripts, writes and reads has to take a few round trips at every node.
/// Then clients at all nodes send deep pipelines of scripts, while transactions across shards use the same key. None may be refused.
struct DeepPipelines {
    private static let script = Request(script: "return redis.call('INCR', KEYS[1])", keys: ["a:hot"])
    private static let depth: Int = 96

    let check: ProgressCheck

    func run(milliseconds: Int) throws {
        for node in check.nodes { try sendMixed(at: node) }
        let end: Instant = check.director.now + .milliseconds(Int64(milliseconds))
        for node in check.nodes {
            check.repeating("transaction", at: node, until: end) { program, connection, _ in
                try connection.demand(
                    Request(.transaction, keys: ["a:hot", "c:hot"], [["INCR", "a:hot"], ["INCR", "c:hot"]]), by: program)
            }
            check.repeating("scripts", count: 3, at: node, until: end) { [check] program, connection, _ in
                try program.sleep(.milliseconds(1000))
                // A script waits for at most one transaction of each node.
                let counts = try connection.demand(
                    Array(repeating: Self.script, count: Self.depth), within: check.promptly * Int64(check.nodes.count), by: program)
                try program.expect(zip(counts, counts.dropFirst()).allSatisfy { $0 ?? 0 < $1 ?? 0 }, "order: scripts count \(counts)")
            }
        }
        try check.director.sleep { check.director.now >= end + .milliseconds(1100) && check.director.run.requestsUnderWay == 0 }
    }

    private func sendMixed(at node: SimulatedNode) throws {
        let connection = ClientConnection(check.director, at: node)
        for write in [Self.script, Request(["INCR", "a:hot"])] {
            let first: Int = try connection.demand(write, by: check.director)[0] ?? 0
            let requests: [Request] = (0..<30).flatMap { _ in [write, Request(["GET", "a:hot"])] }
            // A new connection sends this in two parts, and each takes two round trips from a node without a table.
            let counts: [Int?] = try connection.demand(requests, within: check.promptly * 2, by: check.director)
            try check.director.expect(counts == requests.indices.map { first + 1 + $0 / 2 }, "order: a pipeline counts \(counts)")
        }
    }
}
