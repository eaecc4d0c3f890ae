import DecreeProcesses
import DecreeRESP
import DecreeRandomness
import Synchronization
import Testing

/// Clients that add numbered jobs to collections of every kind, in transactions and scripts, and write keys and fields that expire. Between
/// jobs they send random commands, whose effects are checked by comparing the replicas' tables. Each client has its own keys.
final class CollectionLoad: Sendable {
    private struct Jobs {
        var acknowledged: [Int] = []
        var unknown: Set<Int> = []
    }

    private let prefixes: [String]
    /// Prefix of the keys that expire soon. They must not move: release 0.2.0 fails if they expire during a split.
    private let shortLivedPrefix: String
    private let jobs = Mutex<[String: Jobs]>([:])
    private let isStopping = Atomic(false)
    private let workers = Mutex<[Worker]>([])

    private static let expiryTime = "4102444800000"
    private static let script = """
        redis.call('RPUSH', KEYS[1], ARGV[1])
        redis.call('HSET', KEYS[2], ARGV[1], 'done')
        redis.call('SADD', KEYS[3], ARGV[1])
        redis.call('ZADD', KEYS[4], ARGV[1], ARGV[1])
        redis.call('XADD', KEYS[5], ARGV[1] .. '-1', 'job', ARGV[1])
        return redis.call('PEXPIREAT', KEYS[1], ARGV[2])
        """

    /// Starts one client for each prefix. Random commands go to keys with `randomPrefixes`.
    init(_ cluster: Cluster, prefixes: [String], randomPrefixes: [String], shortLivedPrefix: String, seed: UInt64) throws {
        self.prefixes = prefixes
        self.shortLivedPrefix = shortLivedPrefix
        let catalog = try CommandCatalog()
        let started = prefixes.enumerated().map { index, prefix in
            Worker(prefix) { [self] in
                var random = SplitMix64(seed: seed &+ UInt64(index))
                let randomPrefix = randomPrefixes[index % randomPrefixes.count] + "\(index):"
                run(prefix, cluster, &random) {
                    CommandGroup(drawnFrom: catalog, for: KeyFamily(prefix: randomPrefix), without: [.expires], &$0)
                }
            }
        }
        workers.withLock { $0 = started }
    }

    /// Waits until each client has added `count` more jobs.
    func waitForProgress(_ count: Int, seconds: Double) -> Bool {
        func counts() -> [Int] { jobs.withLock { jobs in prefixes.map { jobs[$0]?.acknowledged.count ?? 0 } } }
        let before = counts()
        return Deadline(seconds).wait { zip(counts(), before).allSatisfy { $0 >= $1 + count } }
    }

    func stop() {
        isStopping.store(true, ordering: .relaxed)
        let stopping = workers.withLock { workers in
            defer { workers = [] }
            return workers
        }
        for worker in stopping { worker.join() }
    }

    /// Expects each acknowledged job once in every collection, and a job with an unknown outcome in all or in none.
    func expectNothingLost(_ cluster: Cluster) throws {
        let connection = try RESPClient(cluster.nodes[0].client, seconds: 20)
        for prefix in prefixes {
            func numbers(_ words: String...) throws -> [Int] {
                try connection.ask(words).items.compactMap { ($0.text ?? $0.items.last?.items.last?.text).flatMap { Int($0) } }.sorted()
            }
            let sent = jobs.withLock { $0[prefix] ?? Jobs() }
            let list = try numbers("LRANGE", prefix + "list", "0", "-1")
            let certain = list.filter { !sent.unknown.contains($0) }
            cluster.expect(certain == sent.acknowledged, "\(prefix)list has \(certain), and \(sent.acknowledged) were acknowledged")
            cluster.expect(try numbers("HKEYS", prefix + "hash") == list, "\(prefix)hash has other jobs than the list")
            cluster.expect(try numbers("SMEMBERS", prefix + "set") == list, "\(prefix)set has other jobs than the list")
            cluster.expect(try numbers("ZRANGE", prefix + "zset", "0", "-1") == list, "\(prefix)zset has other jobs than the list")
            cluster.expect(try numbers("XRANGE", prefix + "stream", "-", "+") == list, "\(prefix)stream has other jobs than the list")
            let time = try connection.ask(["PEXPIRETIME", prefix + "list"]).shown
            cluster.expect(time == Self.expiryTime, "\(prefix)list expires at \(time)")
        }
        let areGone = Deadline(30).wait { (try? connection.ask(["KEYS", shortLivedPrefix + "*"])) == .array([]) }
        cluster.expect(areGone, "keys or fields have not expired")
    }

    private func run(_ prefix: String, _ cluster: Cluster, _ random: inout SplitMix64, draw: (inout SplitMix64) -> CommandGroup) {
        var job = 0
        while !isStopping.load(ordering: .relaxed) {
            guard let connection = try? RESPClient(cluster.nodes[random.number(below: cluster.nodes.count)].client, seconds: 8) else {
                pause(milliseconds: 20)
                continue
            }
            for _ in 0..<10 {
                job += 1
                let reply = (try? connection.lastReplies([requests(adding: job, prefix)]))?.first
                record(job, reply, prefix, cluster)
                guard reply?.isIndeterminate == false else { break }
                // One at a time, since release 0.2.0 fails if a script runs concurrently with another write to its collection.
                let others: [[[String]]] = [shortLived(job, prefix), draw(&random).requests, draw(&random).requests]
                guard others.allSatisfy({ (try? connection.lastReplies([$0]))?.first?.isIndeterminate == false }) else { break }
            }
        }
    }

    private func record(_ job: Int, _ reply: Reply?, _ prefix: String, _ cluster: Cluster) {
        guard let reply, !reply.isIndeterminate else { return jobs.withLock { _ = $0[prefix, default: Jobs()].unknown.insert(job) } }
        guard !reply.isRefusal else { return pause(milliseconds: 5) }
        cluster.expect(([reply] + reply.items).allSatisfy { $0.errorCode == nil }, "job \(job) of \(prefix) is answered \(reply.shown)")
        jobs.withLock { $0[prefix, default: Jobs()].acknowledged.append(job) }
    }

    private func requests(adding number: Int, _ prefix: String) -> [[String]] {
        let job = "\(number)"
        let keys = ["list", "hash", "set", "zset", "stream"].map { prefix + $0 }
        guard number.isMultiple(of: 2) else { return [["EVAL", Self.script, "5"] + keys + [job, Self.expiryTime]] }
        return [
            ["MULTI"], ["RPUSH", keys[0], job], ["HSET", keys[1], job, "done"], ["SADD", keys[2], job], ["ZADD", keys[3], job, job],
            ["XADD", keys[4], job + "-1", "job", job], ["PEXPIREAT", keys[0], Self.expiryTime], ["EXEC"],
        ]
    }

    private func shortLived(_ job: Int, _ prefix: String) -> [[String]] {
        let key = shortLivedPrefix + prefix
        return [["SET", key + "\(job)", "soon gone", "PX", "200"], ["HSETEX", key, "PX", "200", "FIELDS", "1", "\(job)", "soon gone"]]
    }
}
