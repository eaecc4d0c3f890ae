import DecreePaxos
import DecreeSharding

/// The third shard loses its quorum, and one transaction keeps a key of the first shard locked. Clients that need the third shard keep
/// trying. Commands that need neither it nor that key have to be served promptly, also if they share other keys with those clients, and
/// while keys expire together with the locked one.
struct LostShard {
    private static let copy: String = "return redis.call('INCRBY', KEYS[1], redis.call('GET', ARGV[1]))"
    /// All keys that this script checks exist. A dry run treats some as absent, and so asks for the locked key and for the lost shard.
    private static let lookUp: String = """
        for i = 1, 5 do
            if not redis.call('GET', 'b:present:' .. i) then return redis.call('MGET', 'a:locked', 'c') end
        end
        return 1
        """

    private let check: ProgressCheck

    init(_ check: ProgressCheck) { self.check = check }

    func run(milliseconds: Int) throws {
        let director = check.director
        let simulation = director.simulation
        let connection = ClientConnection(director, at: check.nodes[0])
        let windows = (0..<6).map { "a:window:\($0)" }
        let words = (["a:locked"] + windows).flatMap { [$0, "0"] }
        try connection.demand(Request(keyless: ["MSETEX", "\(words.count / 2)"] + words + ["PX", "9000"]), by: director)
        try connection.demand(Request(keyless: ["MSET"] + (1...5).flatMap { ["b:present:\($0)", "1"] }), by: director)
        simulation.transport.lostShard = simulation.cluster.shards[2].id
        // Each node finds out that the shard is silent.
        for node in check.nodes {
            let key = node === check.nodes[0] ? "a:locked" : "a:locked:\(node.id)"
            director.run.startClient("victim") { _ = try ClientConnection($0, at: node).send(Self.increments(of: key, "c")) }
        }
        try director.sleep(simulation.cluster.settings.requestTimeout + .milliseconds(1000))
        let end = director.now + .milliseconds(Int64(milliseconds))
        for node in check.nodes { startClients(at: node, until: end) }
        check.repeating("cache", at: check.nodes[2], until: end) { program, connection, _ in
            try connection.demand(Request(script: Self.lookUp, keys: ["a"]), by: program)
        }
        for key in windows {
            check.repeating("counter", at: check.nodes[1], until: end) { [check] program, connection, _ in
                try connection.demand(Self.increments(of: key, "b:\(key)"), within: check.promptly * 2, by: program)
            }
        }
        try director.sleep { director.now >= end + check.promptly * 4 }
        simulation.transport.lostShard = nil
        try connection.insist(Request(["GET", "a:locked"]))
    }

    private static func increments(of first: String, _ second: String) -> Request {
        Request(.transaction, keys: [first, second], [["INCR", first], ["INCR", second]])
    }

    private func startClients(at node: SimulatedNode, until end: Instant) {
        let total = "a:total:\(node.id)"
        check.repeating("unlucky transaction", at: node, until: end) { _, connection, _ in
            _ = try connection.send(Self.increments(of: total, "c:user"))
        }
        check.repeating("unlucky script", count: 40, at: node, until: end) { program, connection, _ in
            _ = try connection.send(Request(script: Self.copy, keys: ["b:\(program.name)"], ["c"]))
        }
        check.repeating("transaction", at: node, until: end) { [check] program, connection, _ in
            try connection.demand(Self.increments(of: total, "b:user:\(node.id)"), within: check.promptly * 2, by: program)
        }
        check.repeating("script", at: node, until: end) { [check] program, connection, _ in
            try connection.demand(Request(script: Self.copy, keys: ["a:sum:\(node.id)"], ["b"]), within: check.promptly * 3, by: program)
        }
    }
}
