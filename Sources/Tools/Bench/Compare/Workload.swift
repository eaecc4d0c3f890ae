/// A load that a comparison runs against each system, and the data that it needs.
package struct Workload: Sendable {
    /// The data that the servers are preloaded with. Workloads with equal data share their servers.
    package struct Dataset: Hashable, Sendable {
        var keys: Int
        var valueSize: Int = 256
        /// The command that loads the data, sent once for each key. Nil means SET.
        package var preloadCommand: CommandTemplate?
        /// The number of Decree's shards that the keys are spread over. One node leads them all.
        var shards: Int = 1
        /// Whether Decree runs with `reads: lease`, and not with its default.
        var usesLeases: Bool = false
    }

    package let name: String
    /// What a client sends, for reports.
    let summary: String
    var mix: Mix
    package var command: CommandTemplate?
    package var dataset = Dataset(keys: 100_000)
    var clients: [Int] = [64]
    /// The number of commands that a client sends per batch. If nil, the comparison's `--pipeline` applies.
    var batch: Int?

    var hasValues: Bool { dataset.preloadCommand?.words.contains(.value) ?? true }

    /// Whether the workload can run on this protocol. etcd's gateway has only single puts and gets, and loads a large table too slowly.
    func runs(on wireProtocol: LoadSettings.WireProtocol) -> Bool {
        wireProtocol == .redis || (command == nil && batch == nil && !name.hasPrefix("large"))
    }
}

extension Workload {
    /// SET and GET in a given proportion, for a rising number of clients.
    init(_ mix: Mix) {
        self.init(
            name: "\(mix)", summary: "SET and GET as in the mix", mix: mix, dataset: Dataset(keys: 10_000), clients: [1, 16, 64, 256])
    }

    /// Looks up workloads in the given order, each once. `all` stands for all of them.
    package static func named(_ names: [String]) throws(BenchFailure) -> [Workload] {
        try names.flatMap { $0 == "all" ? all.map(\.name) : [$0] }.distinct.map { name throws(BenchFailure) in
            if let workload = all.first(where: { $0.name == name }) { return workload }
            throw .usage("'\(name)' is not a workload: use all, or some of \(allNames)")
        }
    }

    static var allNames: String { all.map(\.name).joined(separator: ", ") }

    private static let all: [Workload] = [
        Workload(name: "set", summary: "SET of a random key", mix: .set),
        Workload(name: "set-pipelined", summary: "SET in batches of 16, with at most one wait for replicas each", mix: .set, batch: 16),
        Workload(
            name: "set-8-shards", summary: "SET of a random key, which Decree spreads over eight shards", mix: .set,
            dataset: Dataset(keys: 100_000, shards: 8)),
        Workload(
            name: "set-64-shards", summary: "SET of a random key, which Decree spreads over 64 shards", mix: .set,
            dataset: Dataset(keys: 100_000, shards: 64)),
        Workload(name: "get", summary: "GET of a random key", mix: .get),
        Workload(
            name: "get-lease", summary: "GET of a random key, for which Decree has reads: lease", mix: .get,
            dataset: Dataset(keys: 100_000, usesLeases: true)),
        Workload(name: "get-pipelined", summary: "GET in batches of 16", mix: .get, batch: 16),
        Workload(name: "mostly-reads", summary: "95 % GET and 5 % SET", mix: .mostlyReads),
        Workload(
            name: "script-limiter", summary: "A rate limiter in Lua: INCR, and EXPIRE for a new counter", mix: .set,
            command: CommandTemplate(["EVAL", limiterScript, "1", .key(":requests")], reply: .integer(atLeast: 1))),
        Workload(
            name: "script-queue", summary: "A job queue in Lua: all clients add to one queue, which keeps 100 jobs", mix: .set,
            command: CommandTemplate(
                ["EVAL", queueScript, "3", .sharedKey(":last-job"), .sharedKey(":queue"), .sharedKey(":jobs"), .value],
                reply: .integer(atLeast: 1))),
        Workload(
            name: "script-read", summary: "EVAL of a script with one GET", mix: .get,
            command: CommandTemplate(["EVAL", "return redis.call('GET', KEYS[1])", "1", .key("")], reply: .value)),
        Workload(
            name: "hgetall", summary: "HGETALL of a hash with ten fields", mix: .get,
            command: CommandTemplate(["HGETALL", .key("")], reply: .strings(20)), dataset: hashes),
        Workload(
            name: "zrange-by-score", summary: "ZRANGEBYSCORE of ten members, from one sorted set with a member for each key", mix: .get,
            command: CommandTemplate(["ZRANGEBYSCORE", rankingKey, .number(plus: 0), .number(plus: 9)], reply: .range(10)),
            dataset: sortedSet),
        Workload(name: "large-get", summary: "GET in a table that outgrows the caches", mix: .get, dataset: Dataset(keys: 2_000_000)),
        Workload(name: "large-set", summary: "SET in a table that outgrows the caches", mix: .set, dataset: Dataset(keys: 2_000_000)),
        Workload(
            name: "large-hgetall", summary: "HGETALL of ten fields, in a table that outgrows the caches", mix: .get,
            command: CommandTemplate(["HGETALL", .key("")], reply: .strings(20)),
            dataset: Dataset(keys: 1_000_000, valueSize: hashes.valueSize, preloadCommand: hashes.preloadCommand)),
    ]

    private static let limiterScript: CommandTemplate.Word = """
        local requests = redis.call('INCR', KEYS[1])
        if requests == 1 then redis.call('EXPIRE', KEYS[1], 600) end
        return requests
        """

    private static let queueScript: CommandTemplate.Word = """
        local job = redis.call('INCR', KEYS[1])
        redis.call('HSET', KEYS[3], job, ARGV[1])
        local length = redis.call('LPUSH', KEYS[2], job)
        if length > 100 then
            local oldest = redis.call('RPOP', KEYS[2])
            redis.call('HDEL', KEYS[3], oldest)
        end
        return job
        """

    private static let rankingKey: CommandTemplate.Word = .sharedKey(":ranking")
    private static let fields: [CommandTemplate.Word] = (0..<10).flatMap { [.text(Array("field\($0)".utf8)), .value] }

    // Accept a reply of 0, which preloading gets when it retries a write that had already succeeded.
    private static let hashes = Dataset(
        keys: 20_000, valueSize: 32, preloadCommand: CommandTemplate(["HSET", .key("")] + fields, reply: .integer(atLeast: 0)))
    private static let sortedSet = Dataset(
        keys: 200_000, preloadCommand: CommandTemplate(["ZADD", rankingKey, .number(plus: 0), .key("")], reply: .integer(atLeast: 0)))
}
