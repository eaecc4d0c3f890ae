import Paxos
import RESP
import Sharding

/// Time passes under the locks of transactions across shards: keys that they have read expire, and local reads must have their writes.
final class AgeingWorkload: NodeWorkload {
    /// A transaction counts the keys that have not expired, and sets the mark.
    private final class Round {
        let keys: [String]
        let mark: String
        /// The fewest keys that a reader has counted before it found no mark.
        var countBefore: Int = .max
        var count: Int?

        init(keys: [String], mark: String) { (self.keys, self.mark) = (keys, mark) }
    }

    private var round: Round?
    /// The keys that transactions have set, in the order of their replies.
    private var written: [(key: String, at: Instant)] = []

    private static let keyCount: Int = 8
    private static let localReadCount: Int = 4

    override func start() {
        space.repeating(needsNewestLevel: true) { [self] program, connection in try countAndMark(program, connection) }
        space.repeating(count: 2, needsNewestLevel: true) { [self] program, connection in
            try program.sleep { round != nil || !program.simulation.isUnderLoad }
            // A round is long if one of its prepares is late.
            let first: Round? = round
            while let round, round === first {
                try read(round, program, connection)
                try program.sleep(milliseconds: 1...40)
            }
        }
        space.repeating(needsNewestLevel: true) { [self] program, connection in try setTogether(program, connection) }
        space.run.startClient(space.name) { [self] program in
            while try program.think() { try readLocally(program) }
        }
    }

    /// One key of each of two families.
    private func newKeys(_ program: Program) -> [String] {
        let tag: String = space.run.newTag("a")
        return (0..<space.run.plan.familyCount).shuffled(using: &program.random).prefix(2).map { space.key(tag, family: $0) }
    }

    /// Other faults seldom leave a transaction half done while its shards serve. So a link of the coordinator sometimes loses only these messages.
    private func lose(_ traffic: SimulatedNetwork.Traffic, _ program: Program, _ connection: ClientConnection) {
        let simulation: Simulation = program.simulation
        guard let faults = simulation.faults, !faults.isOver, !faults.isCalm, let node = connection.node,
            program.random.isTrue(perMille: 250)
        else { return }
        let links: [Link] = [Link(from: node.id, to: program.random.pick(simulation.nodes).id)]
        simulation.network.cut(links, traffic)
        faults.later(300...1_800) { [unowned simulation] in simulation.network.join(links, traffic) }
    }

    private func countAndMark(_ program: Program, _ connection: ClientConnection) throws {
        let (pair, spacing): ([String], Int) = (newKeys(program), 5 + program.random.below(8))
        let next: Round = Round(keys: (1...Self.keyCount).map { "\(pair[0]):\($0)" }, mark: pair[1])
        let writes: [Request] = next.keys.enumerated().map { Request(["SET", $1, "1", "PX", "\(spacing << $0)"]) }
        guard try connection.send(writes).allSatisfy(\.isDone) else { return }
        round = next
        lose(.prepares, program, connection)
        let commands: [[String]] = [["EXISTS"] + next.keys, ["SET", next.mark, "1"]]
        next.count = try connection.send(Request(.transaction, keys: next.keys + [next.mark], commands)).value.number
        round = nil
        try check(next, program)
    }

    private func read(_ round: Round, _ program: Program, _ connection: ClientConnection) throws {
        guard let count = try connection.send(Request(.plain, keys: round.keys, [["EXISTS"] + round.keys])).value.number,
            try connection.send(Request(["EXISTS", round.mark])).value.number == 0
        else { return }
        round.countBefore = min(round.countBefore, count)
        try check(round, program)
    }

    private func check(_ round: Round, _ program: Program) throws {
        guard let count = round.count, count > round.countBefore else { return }
        try program.fail("expiry: the transaction that sets \(round.mark) finds \(count) keys, and an earlier read \(round.countBefore)")
    }

    private func setTogether(_ program: Program, _ connection: ClientConnection) throws {
        let keys: [String] = newKeys(program)
        lose(.commits, program, connection)
        guard try connection.send(Request(.plain, keys: keys, [["MSET"] + keys.flatMap { [$0, "1"] }])).isDone else { return }
        written += keys.map { ($0, program.now) }
    }

    private func readLocally(_ program: Program) throws {
        let bound: TimeSpan = program.simulation.cluster.settings.stalenessMax * 1000 / (1000 - program.simulation.clockErrorPerMille)
        let keys: [String] = written.prefix { $0.at + bound < program.now }.suffix(Self.localReadCount).map(\.key)
        guard !keys.isEmpty else { return }
        let connection: ClientConnection = ClientConnection(program, database: space.database, readsLocally: true)
        for (key, response) in zip(keys, try connection.send(keys.map { Request(["GET", $0]) })) where response.isDone {
            try program.expect(response.value.text == "1", "staleness: a local read misses \(key), which an MSET has set long ago")
        }
    }
}
