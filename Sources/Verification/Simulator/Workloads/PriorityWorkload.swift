import DecreeVirtualWorld

/// Workers of one node take jobs from two queues in different shards. Each job must be taken once, and a job of the second queue only while
/// the first may be empty.
final class PriorityWorkload: NodeWorkload {
    private var keys: [String] {
        let families = [0, space.run.plan.familyCount - 1]
        return (variant < 6 ? families : families.reversed()).map { space.key("queue", family: $0) }
    }

    private var isList: Bool { variant.isMultiple(of: 2) }
    /// The jobs whose pushes were acknowledged, for each queue.
    private var acknowledged: [Set<String>] = [[], []]
    private var taken: Set<String> = []
    /// How many jobs may have been taken by requests with no answer, or an indeterminate one.
    private var unseenMax: Int = 0

    override func start() {
        space.repeating { [self] program, connection in
            let queue = program.random.below(2)
            guard acknowledged[queue].subtracting(taken).count <= 8 + unseenMax else { return }
            let jobs = (0...program.random.below(12)).map { _ in space.run.newTag("job") }
            let push = isList ? ["RPUSH", keys[queue]] + jobs : ["ZADD", keys[queue]] + jobs.flatMap { ["0", $0] }
            if try connection.send(Request(push)).isDone { acknowledged[queue].formUnion(jobs) }
            try program.sleep(milliseconds: 100...1_000)
        }
        space.repeating { [self] in try take($0, $1) }
        // Only the pops of one node share a transaction.
        space.repeating(count: 3) { [self] program, _ in
            try take(program, space.connection(program, at: program.simulation.nodes[variant % program.simulation.nodes.count]))
        }
    }

    private func take(_ program: Program, _ connection: ClientConnection) throws {
        let name = program.random.pick(isList ? ["BLPOP", "BRPOP"] : ["BZPOPMIN", "BZPOPMAX"])
        let before = acknowledged
        unseenMax += 1
        let response = try connection.send(Request(.plain, keys: keys, [[name] + keys + [program.random.pick(["0.01", "1"])]]))
        if response.fate != .unknown { unseenMax -= 1 }
        guard response.isDone else { return }
        try note(response, program)
        for (key, jobs) in zip(keys, before).prefix(while: { $0.0 != response.value.words.first }) {
            try program.expect(jobs.subtracting(taken).count <= unseenMax, "priorities: \(name) passes over \(key), which was never empty")
        }
    }

    private func note(_ response: Response, _ program: Program) throws {
        for job in response.value.words where job.hasPrefix("job") {
            try program.expect(taken.insert(job).inserted, "exactly once: \(job) is taken from \(keys) twice")
        }
    }

    override func audit(_ program: Program, at node: SimulatedNode) throws {
        guard acknowledged != [[], []] else { return }
        let connection = space.connection(program, at: node)
        let left = try keys.flatMap { try connection.insist(Request([isList ? "LRANGE" : "ZRANGE", $0, "0", "-1"])).value.words }
        try program.expect(taken.isDisjoint(with: left), "exactly once: \(keys) still have jobs that were taken")
        let lost = Set(acknowledged.joined()).subtracting(taken).subtracting(left).sorted()
        try program.expect(lost.count <= unseenMax, "priorities: \(lost) are gone, and only \(unseenMax) may have been taken unseen")
    }
}
