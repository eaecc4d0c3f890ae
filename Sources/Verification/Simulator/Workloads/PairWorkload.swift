import DecreeCheckers
import DecreeCommands
import DecreeShardState

/// A client writes one hot pair of keys in two shards, in pipelines. The writes keep their order, and share their prepares.
final class PairWorkload: NodeWorkload {
    private var keys: [String] { [0, space.run.plan.familyCount - 1].map { space.key("hot", family: $0) } }
    /// False after a write with an unknown outcome, since the keys may then get its value at any time.
    private var isCertain: Bool = true

    private static let depth: Int = 8

    override func start() {
        space.repeating { [self] program, connection in
            let values = (0..<Self.depth).map { _ in space.run.newTag("h") }
            let commands = values.map { ["MSET", keys[0], $0, keys[1], $0] } + [["MGET"] + keys]
            let responses = try connection.send(commands.map { Request(.plain, keys: keys, [$0]) })
            isCertain = isCertain && !responses.contains { $0.fate == .unknown }
            if let read = responses.last, read.isDone, let last = zip(values, responses).filter(\.1.isDone).last?.0 {
                let found = read.value.words
                let expected = isCertain ? last : found.first
                try program.expect(found == [expected, expected], "pairs: \(keys) are read as \(found) behind the write of \(last)")
            }
            try program.sleep(milliseconds: 100...500)
        }
    }

    override func audit(_ program: Program, at node: SimulatedNode) throws {
        let simulation = program.simulation
        var prepared: Set<[Command]> = []
        for ordinal in simulation.chosen.indices {
            for case .twoPhase(.prepare(let prepare)) in simulation.chosen[ordinal].effective().map(\.mutation)
            where prepare.transaction.writes.first?.firstKey.starts(with: keys[0].utf8) == true {
                prepared.insert(prepare.transaction.commands)
            }
        }
        try program.expect(
            prepared.count < 4 * Self.depth || prepared.contains { $0.count > 1 },
            "pairs: each of \(prepared.count) pipelined writes of \(keys) has a prepare of its own")
    }
}
