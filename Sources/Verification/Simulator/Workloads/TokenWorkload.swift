import DecreeVirtualWorld

/// Clients move a token between keys of several families, by commands that read in one shard what they write in another. Every atomic read
/// finds it exactly once, although all other keys are absent.
final class TokenWorkload: NodeWorkload {
    private var keys: [String] { (0..<space.run.plan.familyCount).map { space.key("token", family: $0) } }
    private var isThere: Bool = false
    private var isList: Bool { variant % 3 == 0 }

    override func start() {
        space.run.startClient(space.name) { [self] program in
            guard program.simulation.isUnderLoad else { return }
            let first: [String] =
                isList ? ["RPUSH", keys[0], "token"] : variant % 3 == 1 ? ["SET", keys[0], "token"] : ["ZADD", keys[0], "1", "token"]
            // Send it only once: the first attempt could take effect after a second one.
            isThere = try space.connection(program).send(Request(first)).isDone
        }
        space.repeating(count: 3) { [self] program, connection in
            guard isThere else { return }
            let pair = Array(keys.shuffled(using: &program.random).prefix(2))
            switch program.random.below(4) {
            case 0: try check(connection.send(count), program)
            case 1 where isList: _ = try connection.send(Request(.plain, keys: pair, [["LMOVE"] + pair + ["LEFT", "RIGHT"]]))
            default: _ = try connection.send(Request(.plain, keys: pair, [["RENAME"] + pair]).expecting("no such key"))
            }
        }
    }

    private var count: Request { Request(.plain, keys: keys, [["EXISTS"] + keys]) }

    private func check(_ response: Response, _ program: Program) throws {
        try program.expect(!response.isDone || response.value.number == 1, "atomicity: \(response.value.words) of \(keys) have the token")
    }

    override func audit(_ program: Program, at node: SimulatedNode) throws {
        if isThere { try check(space.connection(program, at: node).insist(count), program) }
    }
}
