import DecreePaxos
import DecreeRESP
import DecreeReplica
import DecreeSharding
import DecreeVirtualWorld

/// Clients work on new keys of several shards in bursts, so that they hit the short gaps between the steps of a transaction.
final class CrossingWorkload: NodeWorkload {
    /// Keys that one client sets one after the other.
    private var chain: [String] = []
    /// The keys of each `MSET`, and what its client knows.
    private var writes: [(keys: [String], fate: Response.Fate)] = []

    private static let burstCount: Int = 4
    private static let writesMax: Int = 400

    override func start() {
        space.repeating { [self] program, connection in try setChain(program, connection) }
        space.repeating(count: 2) { [self] program, connection in
            for _ in 0..<Self.burstCount where !chain.isEmpty { try readChain(program, connection) }
        }
        space.repeating(count: 2) { [self] program, connection in
            if writes.count < Self.writesMax { try setTogether(program, connection) }
        }
    }

    /// One key of each of two families.
    private func newKeys(_ program: Program) -> [String] {
        let tag = space.run.newTag("c")
        return (0..<space.run.plan.familyCount).shuffled(using: &program.random).prefix(2).map { space.key(tag, family: $0) }
    }

    private func setChain(_ program: Program, _ connection: ClientConnection) throws {
        for _ in 0..<Self.burstCount {
            chain = newKeys(program)
            try program.sleep(milliseconds: 0...3)
            for key in chain { guard try connection.send(Request(["SET", key, "1"])).isDone else { return } }
        }
    }

    private func readChain(_ program: Program, _ connection: ClientConnection) throws {
        let keys = chain
        let found = try connection.send(Request(.plain, keys: keys, [["MGET"] + keys])).value.items.map { $0.text != nil }
        try program.expect(found != [false, true], "instants: MGET finds \(keys[1]), and not \(keys[0]), which was set before it")
    }

    private static func setting(_ keys: [String]) -> Request { Request(.plain, keys: keys, [["MSET"] + keys.flatMap { [$0, "1"] }]) }

    private func setTogether(_ program: Program, _ connection: ClientConnection) throws {
        let keys = newKeys(program)
        let response = try connection.send(Self.setting(keys))
        writes.append((keys, response.fate))
        guard response.isDone, program.random.isTrue(perMille: 300) else { return }
        let listed = try connection.send(Request(keyless: ["KEYS", "?" + keys[0].dropFirst()]))
        try program.expect(!listed.isDone || Set(listed.value.words) == Set(keys), "listing: KEYS finds \(listed.value.words) of \(keys)")
    }

    override func audit(_ program: Program, at node: SimulatedNode) throws {
        let connection = space.connection(program, at: node)
        for start in stride(from: 0, to: writes.count, by: 20) {
            let some = writes.dropFirst(start).prefix(20)
            let values = try connection.insist(Request(["MGET"] + some.flatMap(\.keys))).value.items
            for (index, (keys, fate)) in some.enumerated() {
                let count = values.dropFirst(2 * index).prefix(2).count { $0.text != nil }
                let possible = fate == .done ? [2] : fate == .refused ? [0] : [0, 2]
                try program.expect(possible.contains(count), "atomicity: an MSET that is \(fate) has written \(count) of \(keys)")
            }
        }
        // Over a long distance a lock may outlast a script's wait.
        if program.simulation.options.profile != .wan, node.id.rawValue == 1 { try meetLock(program, at: node) }
    }

    /// Checks that a script among plain writes gets its lock. It waits for the lock, and the writes wait with it, so the transaction's
    /// decision must overtake them all. A lost message may delay the decision once, but not each time.
    private func meetLock(_ program: Program, at node: SimulatedNode) throws {
        let connection = space.connection(program, at: node)
        var refusedCount = 0
        for _ in 0..<8 {
            let keys = newKeys(program)
            space.run.startClient(space.name) { [self] in _ = try space.connection($0, at: node).send(Self.setting(keys)) }
            try program.sleep(program.random.span(0...3_000))
            let script = Request(.script, keys: [keys[0]], [["APPEND", keys[0], "2"]])
            let response = try connection.send([Request(["SET", keys[0] + ":", "1"]), script])[1]
            // The prepare and the write fill a queue of two. The script is then refused immediately, without waiting for a lock.
            let hasWaited = response.answeredAt - response.sentAt >= program.simulation.cluster.settings.requestTimeout / 20
            guard response.fate == .refused, hasWaited || program.simulation.limits.shard.queuedProposalsMax > 2 else { continue }
            refusedCount += 1
            try program.expect(refusedCount < 3, "locks: all is well, and scripts are refused while they wait for \(keys[0])")
            // After a refusal, scripts do not wait for locks for a while.
            try program.sleep(program.simulation.cluster.settings.requestTimeout)
        }
    }
}
