import DecreePaxos

/// A cache writes 4,000 new keys a second, each with a short TTL. The shard must not store more than one second's worth of keys.
struct ExpiryLoad {
    let program: Program

    private static let keysOfRequest: Int = 200
    private static let intervalMilliseconds: Int = 50
    private static let storedMax: Int = keysOfRequest * 1000 / intervalMilliseconds

    func run(milliseconds: Int) throws {
        try program.sleep { program.simulation.leader(ofShard: 0) != nil }
        let leader = program.simulation.leader(ofShard: 0)
        for round in 0..<milliseconds / Self.intervalMilliseconds {
            program.run.startClient("writer") { writer in
                let keys = (0..<Self.keysOfRequest).map { "a:\(round):\($0)" }
                let command = ["MSETEX", "\(keys.count)"] + keys.flatMap { [$0, "v"] } + ["PX", "100"]
                try ClientConnection(writer, at: leader).insist(Request(.plain, keys: keys, [command]))
            }
            try program.sleep(.milliseconds(Int64(Self.intervalMilliseconds)))
        }
        let count = try ClientConnection(program, at: leader).insist(Request(keyless: ["DBSIZE"])).value.number ?? .max
        try program.expect(count <= Self.storedMax, "expiry: it falls behind, and \(count) keys are stored")
    }
}
