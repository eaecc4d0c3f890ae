import DecreePaxos
import DecreeVirtualWorld

/// A job queue in a list, sorted set, set or stream. Workers take jobs with plain pops, with blocking ones, and with scripts that read and
/// then remove. Each job is taken once, and a worker finds one if the queue is certainly not empty.
final class JobWorkload: NodeWorkload {
    private enum Kind: CaseIterable { case list, sortedSet, set, stream }

    private var kind: Kind { Kind.allCases[variant % Kind.allCases.count] }
    private var key: String { space.key("queue") }
    /// The fate of each job's push. Nil while the push is in flight.
    private var pushes: [String: Response.Fate?] = [:]
    private var acknowledged: [String] = []
    private var taken: Set<String> = []
    /// How many jobs may have been taken by requests with no answer, or an indeterminate one.
    private var unseenMax = 0
    private var isReady = false

    private static let takenByScript = 3

    override func start() {
        space.repeating { [self] program, connection in
            if kind == .stream, !isReady { try connection.insist(Request(.plain, keys: [key], [createGroup]).expecting("BUSYGROUP")) }
            isReady = true
            // Pushes pause, so that the queue is sometimes long and sometimes empty.
            guard program.now.nanoseconds / 1_500_000_000 % 3 != 2, pushes.count < 250 else { return }
            try push(program, connection)
        }
        space.repeating(count: 2) { [self] program, connection in
            guard isReady else { return }
            switch program.random.below(3) {
            case 0: try take(Request(space.run.way(program), keys: [key], [pop(count: 1)]), atMost: 1, program, connection)
            case 1: try take(blockingPop(milliseconds: program.random.pick([1, 1, 10, 300])), atMost: 1, program, connection)
            default: try take(scriptedPop, atMost: Self.takenByScript, program, connection)
            }
        }
    }

    private var createGroup: [String] { ["XGROUP", "CREATE", key, "workers", "0", "MKSTREAM"] }

    private func push(_ program: Program, _ connection: ClientConnection) throws {
        let jobs = (0...program.random.below(5)).map { _ in space.run.newTag("job") }
        let requests = jobs.map { job in
            switch kind {
            case .list: Request(["RPUSH", key, job])
            case .sortedSet: Request(["ZADD", key, "\(program.random.below(100))", job])
            case .set: Request(["SADD", key, job])
            case .stream: Request(["XADD", key, "*", "name", job])
            }
        }
        for (job, request) in zip(jobs, requests) {
            pushes[job] = .some(nil)
            let fate = try connection.send(request).fate
            pushes[job] = fate
            if fate == .done { acknowledged.append(job) }
        }
    }

    private func pop(count: Int, options: [String] = []) -> [String] {
        switch kind {
        case .list: ["LPOP", key, "\(count)"]
        case .sortedSet: ["ZPOPMIN", key, "\(count)"]
        case .set: ["SPOP", key, "\(count)"]
        case .stream: ["XREADGROUP", "GROUP", "workers", "worker", "COUNT", "\(count)"] + options + ["STREAMS", key, ">"]
        }
    }

    private func blockingPop(milliseconds: Int) -> Request {
        let command =
            switch kind {
            case .list: ["BLPOP", key, "\(Double(milliseconds) / 1000)"]
            case .sortedSet: ["BZPOPMIN", key, "\(Double(milliseconds) / 1000)"]
            case .set, .stream: pop(count: 1, options: ["BLOCK", "\(milliseconds)"])
            }
        return Request(.plain, keys: [key], [command])
    }

    private var scriptedPop: Request {
        let count = Self.takenByScript
        let (read, remove) =
            switch kind {
            case .list: ("'LRANGE', KEYS[1], 0, \(count - 1)", "'LTRIM', KEYS[1], #jobs, -1")
            case .sortedSet: ("'ZRANGEBYSCORE', KEYS[1], '-inf', '+inf', 'LIMIT', 0, \(count)", "'ZREM', KEYS[1], unpack(jobs)")
            case .set: ("'SRANDMEMBER', KEYS[1], \(count)", "'SREM', KEYS[1], unpack(jobs)")
            case .stream:
                (
                    "'XREADGROUP', 'GROUP', 'workers', 'worker', 'COUNT', \(count), 'STREAMS', KEYS[1], '>'",
                    "'XACK', KEYS[1], 'workers', jobs[1][2][1][1]"
                )
            }
        let source = "local jobs = redis.call(\(read)) or {}\nif #jobs > 0 then redis.call(\(remove)) end\nreturn jobs"
        return Request(script: source, keys: [key], features: Feature.of(pop(count: 1)))
    }

    private func take(_ request: Request, atMost count: Int, _ program: Program, _ connection: ClientConnection) throws {
        let pushedBefore = acknowledged.count
        unseenMax += count
        let response = try connection.send(request)
        if response.fate != .unknown { unseenMax -= count }
        guard response.isDone, try !note(response, program) else { return }
        let left = pushedBefore - taken.count - unseenMax
        try program.expect(
            left <= 0, "jobs: \(request.commands[0][0]) finds nothing in \(key), which had at least \(left) jobs all the time")
    }

    /// Records the jobs in the response, and returns whether there were any.
    private func note(_ response: Response, _ program: Program) throws -> Bool {
        let jobs = response.value.words.filter { $0.hasPrefix("job") }
        for job in jobs {
            try program.expect(pushes[job] != nil, "jobs: no client has pushed \(job) to \(key)")
            try program.expect(taken.insert(job).inserted, "exactly once: \(job) is taken from \(key) twice")
        }
        return !jobs.isEmpty
    }

    override func audit(_ program: Program, at node: SimulatedNode) throws {
        guard isReady else { return }
        let connection = space.connection(program, at: node)
        while try note(connection.insist(Request(.plain, keys: [key], [pop(count: 100)])), program) {}
        let lost = acknowledged.filter { !taken.contains($0) }
        try program.expect(lost.count <= unseenMax, "jobs: \(lost) are gone from \(key), and only \(unseenMax) may have been taken unseen")
        if let job = taken.sorted().first(where: { pushes[$0] == .refused }) {
            try program.fail("exactly once: \(job) was refused, and taken")
        }
    }
}
