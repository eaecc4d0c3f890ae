import DecreeVirtualWorld

/// Transactions, scripts and plain commands append to lists of several families, and read them. `AppendHistory` checks the result.
final class CrossShardWorkload: NodeWorkload {
    private var history = AppendHistory()
    private var keys: [String] { (0..<space.run.plan.familyCount).map { space.key("log", family: $0) } }

    override func start() {
        space.repeating(count: 3) { [self] program, connection in
            // Each list has to stay below the smallest limits.
            guard history.count < 120 else { return }
            let tag = space.run.newTag("s")
            let chosen = keys.shuffled(using: &program.random)
            let appended = Array(chosen.prefix(program.random.pick([0, 0, 1, 1, 2, 2, 3])))
            let read = Array(chosen.suffix(appended.isEmpty ? program.random.pick([1, 2, 4]) : program.random.pick([0, 0, 1])))
            let commands = read.map { ["LRANGE", $0, "0", "-1"] } + appended.map { ["RPUSH", $0, tag] }
            let way: Request.Way = commands.count == 1 ? .plain : program.random.pick([.transaction, .transaction, .crossShardScript])
            // A script may name any of its keys, or none.
            let named = Array((read + appended).prefix(way == .crossShardScript ? program.random.below(3) : .max))
            let response = try connection.send(Request(way, keys: named, commands))
            let seen = Dictionary(uniqueKeysWithValues: zip(read, response.values.map(\.words)))
            history.add(AppendHistory.Transaction(tag: tag, appended: appended, read: seen, response: response))
        }
    }

    override func audit(_ program: Program, at node: SimulatedNode) throws {
        let connection = space.connection(program, at: node)
        let lists = try keys.map { try connection.insist(Request(["LRANGE", $0, "0", "-1"])).value.words }
        if let problem = history.problem(with: Dictionary(uniqueKeysWithValues: zip(keys, lists))) { try program.fail(problem) }
    }
}
