import DecreeVirtualWorld

/// Commands look up many members of a set in another shard, or the keys that they name. Other members move between the two sets meanwhile.
final class JoinWorkload: NodeWorkload {
    private var keys: [String] { [0, space.run.plan.familyCount - 1].map { space.key("set", family: $0) } }
    private var isFilled: Bool = false

    /// The members. Each set has too many to be read with its row, or with the first page of read-ahead. The last member is a shared one.
    private static let members: Range<Int> = 0..<300
    private static let shared: [String] = members.filter { $0.isMultiple(of: 11) }.map { "\($0)" }

    private func weight(_ member: String) -> String { space.key("weight:" + member, family: space.run.plan.familyCount - 1) }

    override func start() {
        space.run.startClient(space.name) { [self] program in
            guard program.simulation.isUnderLoad else { return }
            let sets: [[String]] = keys.enumerated().map { index, key in
                ["SADD", key] + Self.shared + Self.members.filter { $0 % 2 == index }.map { "\($0)" }
            }
            let weights = ["MSET"] + Self.shared.flatMap { [weight($0), "-1" + $0] }
            isFilled = try space.connection(program).send((sets + [weights]).map { Request($0) }).allSatisfy(\.isDone)
        }
        space.repeating(count: 2) { [self] program, connection in
            guard isFilled else { return }
            let pair = keys.shuffled(using: &program.random)
            let member = "\(program.random.below(Self.members.count))"
            switch program.random.below(4) {
            case 0: try check(connection.send(sorting), program)
            case 1 where !Self.shared.contains(member): _ = try connection.send(Request(.plain, keys: pair, [["SMOVE"] + pair + [member]]))
            case 2: try checkCount(connection.send(Request(.plain, keys: pair, [["SINTERCARD", "2"] + pair])), program)
            default: try check(connection.send(Request(.plain, keys: pair, [["SINTER"] + pair])), program)
            }
            try program.sleep(milliseconds: 100...500)
        }
    }

    /// Only the shared members have weights, and those are negative.
    private var sorting: Request {
        Request(.plain, keys: keys, [["SORT", keys[0], "BY", weight("*"), "LIMIT", "0", "\(Self.shared.count)"]])
    }

    private func check(_ response: Response, _ program: Program) throws {
        let found = response.value.words
        try program.expect(!response.isDone || found.sorted() == Self.shared.sorted(), "joins: \(keys) seem to share \(found)")
    }

    private func checkCount(_ response: Response, _ program: Program) throws {
        let count = response.value.number
        try program.expect(!response.isDone || count == Self.shared.count, "joins: \(keys) seem to share \(count ?? 0) members")
    }

    override func audit(_ program: Program, at node: SimulatedNode) throws {
        if isFilled { try check(space.connection(program, at: node).insist(Request(.plain, keys: keys, [["SINTER"] + keys])), program) }
    }
}
