import DecreePaxos
import DecreeRESP
import DecreeSharding
import DecreeVirtualWorld

/// Checks what happens while cross-shard transactions hold their locks for long: keys that they have read expire, and local reads must
/// still see their writes.
final class AgeingWorkload: NodeWorkload {
    /// One transaction, which counts the keys that have not expired, and sets the key `mark`.
    private final class Round {
        let keys: [String]
        let mark: String
        /// At most this many keys were left when a reader still found no `mark`. The keys expire in order.
        var countBefore: Int = .max
        var count: Int?

        init(keys: [String], mark: String) {
            self.keys = keys
            self.mark = mark
        }
    }

    private var round: Round?

    private static let keyCount: Int = 8

    override func start() {
        space.repeating { [self] program, connection in try countAndMark(program, connection) }
        space.repeating(count: 4) { [self] program, connection in
            try program.sleep { round != nil || !program.simulation.isUnderLoad }
            if let round { try read(round, program, connection) }
        }
        space.repeating(count: 3) { [self] program, connection in try setTogether(program, connection) }
    }

    /// One key of each of two families.
    private func newKeys(_ program: Program) -> [String] {
        let tag = space.run.newTag("a")
        return (0..<space.run.plan.familyCount).shuffled(using: &program.random).prefix(2).map { space.key(tag, family: $0) }
    }

    /// Sometimes cuts some of the coordinator's links for only this kind of message. Other faults seldom leave a transaction half done
    /// while its shards serve.
    private func lose(_ traffic: VirtualNetwork.Traffic, _ program: Program, _ connection: ClientConnection) {
        let simulation = program.simulation
        guard let faults = simulation.faults, !faults.isOver, !faults.isCalm, let node = connection.node,
            program.random.isTrue(perMille: 250)
        else { return }
        let links = simulation.nodes.filter { _ in program.random.isTrue(perMille: 600) }.map { Link(from: node.id, to: $0.id) }
        simulation.network.cut(links, traffic)
        faults.later(300...1_800) { [unowned simulation] in simulation.network.join(links, traffic) }
    }

    private func countAndMark(_ program: Program, _ connection: ClientConnection) throws {
        let pair = newKeys(program)
        let spacing = 5 + program.random.below(8)
        let next = Round(keys: (1...Self.keyCount).map { "\(pair[0]):\($0)" }, mark: pair[1])
        let writes = next.keys.enumerated().map { Request(["SET", $1, "1", "PX", "\(spacing << $0)"]) }
        guard try connection.send(writes).allSatisfy(\.isDone) else { return }
        round = next
        lose(.prepares, program, connection)
        let commands = [["EXISTS"] + next.keys, ["SET", next.mark, "1"]]
        next.count = try connection.send(Request(.transaction, keys: next.keys + [next.mark], commands)).value.number
        round = nil
        try check(next, program)
    }

    /// Reads a key just as it expires, and then `mark`. A slightly later read would wait behind the key's removal.
    private func read(_ round: Round, _ program: Program, _ connection: ClientConnection) throws {
        let index = Self.keyCount - 1 - program.random.below(4)
        guard let left = try connection.send(Request(["PTTL", round.keys[index]])).value.number, left > 0 else { return }
        try program.sleep(.milliseconds(Int64(left)))
        for key in [round.keys[index], round.mark] where try connection.send(Request(["EXISTS", key])).value.number != 0 { return }
        round.countBefore = min(round.countBefore, Self.keyCount - 1 - index)
        try check(round, program)
    }

    private func check(_ round: Round, _ program: Program) throws {
        guard let count = round.count, count > round.countBefore else { return }
        try program.fail("expiry: the transaction that sets \(round.mark) finds \(count) keys, and an earlier read \(round.countBefore)")
    }

    private func setTogether(_ program: Program, _ connection: ClientConnection) throws {
        let keys = newKeys(program)
        lose(.commits, program, connection)
        guard try connection.send(Request(.plain, keys: keys, [["MSET"] + keys.flatMap { [$0, "1"] }])).isDone else { return }
        let simulation = program.simulation
        let answeredAt = program.now
        let bound = simulation.cluster.settings.stalenessMax
        try program.sleep { program.now > answeredAt + simulation.clockSlip + bound * 1000 / (1000 - simulation.clockErrorPerMille) }
        for node in simulation.nodes.shuffled(using: &program.random) {
            let local = ClientConnection(program, database: space.database, at: node, readsLocally: true)
            for (key, response) in zip(keys, try local.send(keys.map { Request(["GET", $0]) })) where response.isDone {
                try program.expect(response.value.text == "1", "staleness: a local read misses \(key), which an MSET has set long ago")
            }
        }
    }
}
