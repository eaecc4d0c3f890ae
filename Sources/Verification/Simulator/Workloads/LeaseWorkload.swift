import DecreePaxos
import DecreeSharding
import DecreeVirtualWorld

/// Clients renew the TTL of a key, or of fields, in time. What they renew must not expire, and no node may announce it as expired. The
/// check at the end of the run finds leases that do not expire.
final class LeaseWorkload: NodeWorkload {
    /// When each key expires, if all clocks are exact. A client abandons a key once that time has passed.
    private var livesUntil: [String: Instant] = [:]

    /// An allowance for a new leader that learnt the group's time late.
    private static let delay: TimeSpan = .milliseconds(200)

    override func start() {
        space.repeating(count: 3) { [self] program, connection in try hold(program, connection) }
        guard !space.run.simulation.cluster.settings.keyspaceEvents.isEmpty else { return }
        for node in space.run.simulation.nodes { space.run.startClient("subscriber") { [self] in try listen($0, at: node) } }
    }

    private func isAlive(_ key: String, _ program: Program) -> Bool {
        let clockError = Self.delay + max(space.run.wallClocks?.spread() ?? .zero, .milliseconds(100))
        return program.now + clockError < livesUntil[key] ?? .zero && program.now < program.simulation.clocksAreRightUntil
    }

    private func hold(_ program: Program, _ connection: ClientConnection) throws {
        let key = space.newKey("lease")
        let lifetime = program.random.pick([600, 900, 1_500] as [Int64])
        let fields = (0..<program.random.pick([1, 6, 20])).map { "f\($0)" }
        let twin = key + ":twin"
        let (create, renew) =
            switch program.random.below(4) {
            case 0: (["SET", key, "held"], ["PEXPIRE", key, "\(lifetime)"])
            case 1: (["SADD", key] + fields, ["PEXPIRE", key, "\(lifetime)"])
            case 2: (["MSET", twin, "held", key, "held"], ["MSETEX", "2", twin, "held", key, "held", "XX", "PX", "\(lifetime)"])
            default:
                (["HSET", key] + fields.flatMap { [$0, "held"] }, ["HPEXPIRE", key, "\(lifetime)", "FIELDS", "\(fields.count)"] + fields)
            }
        var response = try connection.send(Request(space.run.way(program, commandCount: 2), keys: [key], [create, renew]))
        guard response.isDone else { return }
        repeat {
            if response.isDone { livesUntil[key] = response.sentAt + .milliseconds(lifetime * 97 / 100) }
            try program.sleep(.milliseconds(lifetime / 6))
            response = try connection.send(Request(space.run.way(program), keys: [key], [renew]))
            guard isAlive(key, program) else { return }
            try program.expect(
                response.value.words.allSatisfy { $0 == "1" },
                "expiry: \(key) was renewed in time, and \(renew[0]) gives \(response.value.words)")
        } while program.simulation.isUnderLoad
    }

    private func listen(_ program: Program, at node: SimulatedNode) throws {
        let connection = ClientConnection(program, at: node)
        while try program.think() {
            guard try connection.send(Request(keyless: ["SUBSCRIBE", "__keyevent@\(space.database)__:expired"])).isDone else { continue }
            while connection.isConnected, program.simulation.isUnderLoad {
                guard let key = try connection.message(within: .milliseconds(300))?.words.last else { continue }
                try program.expect(!isAlive(key, program), "expiry: \(node.id) announces \(key) as expired, and it was renewed in time")
            }
        }
    }
}
