import DecreeVirtualWorld

/// No command of a pipeline may overtake an earlier one that waits for a cross-shard transaction.
///
/// A pipeline stores a new version, points at it, and then deletes the former one, all in one shard. Scripts that also use another shard
/// lock the pointer, and only then learn which version to read. They have to find it.
final class PointerWorkload: NodeWorkload {
    private static let follow = """
        redis.call('GET', KEYS[2])
        local number = redis.call('GET', KEYS[1])
        return number and {number, redis.call('EXISTS', ARGV[1] .. number)} or {}
        """

    /// By version: whether all commands of its pipeline have succeeded.
    private var isPublished: [Bool] = []
    /// The versions that a script has found missing.
    private var missing: Set<Int> = []

    override func start() {
        space.repeating { [self] program, connection in
            for _ in 0..<6 { try publish(program, connection) }
        }
        space.repeating(count: 2) { [self] program, connection in
            let other = space.key("other", family: (space.family + 1) % space.run.plan.familyCount)
            let request = Request(script: Self.follow, keys: [space.key("current"), other], [space.key("version")], features: [.script])
            let found = try connection.send(request).value.words.compactMap { Int($0) }
            if found.count == 2, found[1] == 0 { missing.insert(found[0]) }
            try check(program)
        }
    }

    private func publish(_ program: Program, _ connection: ClientConnection) throws {
        let number = isPublished.count
        let commands = [
            ["SET", space.key("version\(number)"), "text"], ["SET", space.key("current"), "\(number)"], ["INCR", space.key("count")],
            ["DEL", space.key("version\(number - 1)")],
        ]
        let requests = commands.map { Request($0, program.random.pick([.plain, .plain, .plain, .transaction, .script])) }
        // With pauses, the node knows that a write waits before it sends the next one.
        let spacing = program.random.isTrue(perMille: 300) ? program.random.milliseconds(1...60) : nil
        isPublished.append(try connection.send(requests, spacing: spacing).allSatisfy(\.isDone))
    }

    /// Checks the missing versions. One may be missing only if its own write failed, or that of the next pointer.
    private func check(_ program: Program) throws {
        for number in missing.sorted() where number + 1 < isPublished.count && isPublished[number] && isPublished[number + 1] {
            try program.fail("order: a script finds that \(space.key("current")) names the deleted version \(number)")
        }
    }

    override func audit(_ program: Program, at node: SimulatedNode) throws { try check(program) }
}
