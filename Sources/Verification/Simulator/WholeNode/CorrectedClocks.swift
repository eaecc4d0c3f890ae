import DecreePaxos
import DecreeVirtualWorld

/// All clocks are set back by hours, and an operator sends `DECREE RESETCLOCK` while clients write and a leader fails. No expired key comes
/// back, all others keep their TTLs, and absolute times are right again, also after a restart of all nodes.
struct CorrectedClocks {
    let program: Program

    private static let errorMilliseconds: Int64 = 8 * 3_600_000
    private static let lifetime: Int = 600_000
    /// The tolerance in milliseconds, for a request's duration and the differences between correct clocks.
    private static let margin: Int = 1_500

    private var simulation: Simulation { program.simulation }

    func run(milliseconds: Int) throws {
        let connection = ClientConnection(program)
        let keys = (0..<40).map { "\(ClusterPlan.letter($0 % program.run.plan.familyCount)):\($0)" }
        var written: [Response] = []
        for key in keys { written.append(try connection.insist(Request(["SET", key, "v", "PX", "\(Self.lifetime)"]))) }
        for node in simulation.nodes { node.stampSkew -= Self.errorMilliseconds }
        try program.expect(!storesAbsoluteTime(connection), "clocks: the shard's time has gone back by itself")
        program.run.startClient("writer", count: 4) { writer in while try writer.think() { try Self.checkNewKeys(writer) } }
        try program.sleep(.milliseconds(500))
        simulation.after(program.random.milliseconds(0...600)) { restart(simulation.leader(ofShard: 0).map { [$0] } ?? [], after: 800) }
        // A leader may still have readings from before the correction.
        while try !connection.insist(Request(keyless: ["DECREE", "RESETCLOCK"]).expecting("the clocks of")).isDone {}
        try program.sleep(.milliseconds(Int64(milliseconds)))
        for restartsAll in [false, true] {
            if restartsAll { restart(simulation.nodes, after: 4_000) }
            try program.expect(storesAbsoluteTime(connection), "clocks: a key with PXAT is gone after the reset")
            for (key, write) in zip(keys, written).suffix(8) { try Self.checkTTL(of: key, write, connection, program) }
        }
        for key in keys + ["a:token"] { try connection.insist(Request(["DEL", key])) }
    }

    private func restart(_ nodes: [SimulatedNode], after milliseconds: Int64) {
        for node in nodes {
            simulation.after(.zero) { node.stop(power: false) }
            simulation.after(.milliseconds(milliseconds)) { node.start() }
        }
    }

    private func storesAbsoluteTime(_ connection: ClientConnection) throws -> Bool {
        let time = Int(simulation.nodes[0].wallClockMicroseconds / 1000) + Self.lifetime
        try connection.insist(Request(["SET", "a:token", "v", "PXAT", "\(time)"]))
        return try connection.insist(Request(["PEXPIRETIME", "a:token"])).value.number == time
    }

    private static func checkNewKeys(_ program: Program) throws {
        let connection = ClientConnection(program)
        let long = program.run.newTag("a:long")
        let short = program.run.newTag("a:short")
        // A command that may still happen later must not leave a key behind.
        try connection.insist(Request(["SET", long, "v"]))
        let commands = [["PEXPIRE", long, "\(lifetime)"], ["SET", short, "v", "PX", "50"]]
        let write = try connection.send(Request(program.run.way(program, commandCount: 2), keys: [long, short], commands))
        var isGone = false
        for _ in 0..<3 where write.isDone {
            try program.sleep(milliseconds: 0...100)
            let exists = try connection.insist(Request(["EXISTS", short], program.run.way(program))).value.number == 1
            try program.expect(!isGone || !exists, "clocks: \(short) had expired, and is back")
            isGone = !exists
            try checkTTL(of: long, write, connection, program)
        }
        try connection.insist(Request(["DEL", long]))
    }

    private static func checkTTL(of key: String, _ write: Response, _ connection: ClientConnection, _ program: Program) throws {
        let read = try connection.insist(Request(["PTTL", key], program.run.way(program)))
        let age = lifetime - (read.value.number ?? 0)
        let least = Int((read.sentAt - write.answeredAt).milliseconds) - margin
        let most = Int((read.answeredAt - write.sentAt).milliseconds) + margin
        try program.expect(least <= age && age <= most, "clocks: \(key) has used \(age) ms of its TTL, not \(least) to \(most)")
    }
}
