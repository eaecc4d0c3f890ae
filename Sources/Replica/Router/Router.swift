package import KeyValue
package import Paxos
package import Sharding

/// One shard as a router sees it.
package protocol CommandExecutor: AnyObject {
    func execute(_ command: Command, isLocal: Bool, completion: @escaping (ServiceReply) -> Void)
    func reportChanges(_ isWanted: Bool)
    func administer(_ task: ShardTask, completion: @escaping (AdministrationReply) -> Void)
}

extension ShardServer: CommandExecutor {}

/// Time for commands that a router holds back.
package struct RouterClock {
    let now: () -> Instant
    /// Calls its argument once so much time has passed.
    let later: (TimeSpan, @escaping () -> Void) -> Void

    package init(now: @escaping () -> Instant, later: @escaping (TimeSpan, @escaping () -> Void) -> Void) {
        self.now = now
        self.later = later
    }
}

/// Describes the node for `DECREE STATUS` and `INFO`. The router itself knows only its shards.
package protocol NodeDescriber: AnyObject {
    func statusJSON(completion: @escaping (String) -> Void)
    func info(completion: @escaping ([(section: String, fields: [(String, String)])]) -> Void)
}

/// Routes every command of this node's clients to the shard that owns its keys. If the keys belong to several shards, the router splits the
/// command where each part may stand alone (MGET, EXISTS, DEL), and refuses it otherwise (MSET). Confined to one thread, which is that of
/// its executors.
package final class Router: CommandService {
    let cluster: ClusterDescription
    /// In the order of `cluster.shards`. Some get their keys from another one.
    private(set) var shards: [any CommandExecutor]
    /// The same, each by itself.
    package private(set) var plainShards: [any CommandExecutor]
    /// Nil where a node's replicas stay as they are.
    package weak var host: (any NodeHost)?
    private var reportsChanges = false
    let random: () -> UInt64
    private let describer: any NodeDescriber

    package init(
        cluster: ClusterDescription, shards: [any CommandExecutor], describer: any NodeDescriber, random: @escaping () -> UInt64,
        clock: RouterClock = RouterClock(now: { .zero }, later: { $1() })
    ) {
        invariant(cluster.shards.count == shards.count && !shards.isEmpty, "every shard of the cluster has an executor")
        self.cluster = cluster
        replicasOfEachWrite = (cluster.shards.map { cluster.nodes(of: $0).count }.min() ?? 1) / 2
        self.shards = shards
        plainShards = shards
        self.describer = describer
        self.random = random
        for (ordinal, shard) in cluster.shards.enumerated() {
            guard let source = cluster.shards.firstIndex(where: { $0.id == shard.source }) else { continue }
            self.shards[ordinal] = ArrivingShard(
                name: shard.name, firstKey: shard.keys.lower,
                timeMax: TimeSpan(nanoseconds: cluster.settings.requestTimeout.nanoseconds / 2),
                clock: clock, own: { [unowned self] in plainShards[ordinal] }, former: { [unowned self] in self.shards[source] })
        }
    }

    /// A shard by itself, also if another one still has its keys.
    package func plainShard(_ id: ShardID) -> (any CommandExecutor)? {
        cluster.shards.firstIndex { $0.id == id }.map { plainShards[$0] }
    }

    @discardableResult package func execute(_ request: ServiceRequest, completion: @escaping (ServiceReply) -> Void) -> Int? {
        switch request {
        case .command(let command): return route(command, isLocal: false, completion: completion)
        case .localQuery(let query): return route(.query(query), isLocal: true, completion: completion)
        case .scan(let cursor, let count, let pattern, let isLocal, let kind, let database):
            let page = Query.scan(after: ScanCursor(rawValue: cursor).after, count: count, pattern: pattern, kind: kind, in: database)
            scan(from: ScanCursor(rawValue: cursor), page, isLocal: isLocal, completion: completion)
        case .count(let isLocal, let database): count(isLocal: isLocal, in: database, completion: completion)
        case .databaseSizes: databaseSizes(completion: completion)
        case .randomKey(let isLocal, let database): randomKey(isLocal: isLocal, in: database, completion: completion)
        }
        return nil
    }

    package func refusal(ofTogether keys: [[UInt8]]) -> ServiceFailure? {
        var first: (key: [UInt8], ordinal: Int)?
        for key in keys {
            guard let ordinal = cluster.ordinal(owning: key) else { return noShard(key) }
            guard let first else {
                first = (key, ordinal)
                continue
            }
            if ordinal != first.ordinal { return crossShard(first.key, first.ordinal, key, ordinal) }
        }
        return nil
    }

    /// Commands from now on go to this executor. The earlier one still answers those that it has.
    package func use(_ executor: any CommandExecutor, forShard ordinal: Int) {
        if reportsChanges {
            plainShards[ordinal].reportChanges(false)
            executor.reportChanges(true)
        }
        plainShards[ordinal] = executor
        if cluster.shards[ordinal].source == nil { shards[ordinal] = executor }
    }

    package var shardCount: Int { shards.count }
    package let replicasOfEachWrite: Int

    package func statusJSON(completion: @escaping (String) -> Void) { describer.statusJSON(completion: completion) }

    package func reportChanges(_ isWanted: Bool) {
        guard isWanted != reportsChanges else { return }
        reportsChanges = isWanted
        for shard in shards { shard.reportChanges(isWanted) }
    }

    package func info(completion: @escaping ([(section: String, fields: [(String, String)])]) -> Void) {
        describer.info(completion: completion)
    }

    private func route(_ command: Command, isLocal: Bool, completion: @escaping (ServiceReply) -> Void) -> Int? {
        switch command.keys {
        case .one(let key):
            guard let ordinal = cluster.ordinal(owning: key) else {
                completion(.failed(noShard(key)))
                return nil
            }
            shards[ordinal].execute(command, isLocal: isLocal, completion: completion)
            return ordinal
        case .several(let keys): return route(command, keys: keys, isLocal: isLocal, completion: completion)
        case .none where command.isForAllShards:
            execute(SplitCommand(command, forShards: shards.count), isLocal: false, completion: completion)
        case .none:
            // Keyless commands have requests of their own. One that still comes this way goes to the first shard.
            shards[0].execute(command, isLocal: isLocal, completion: completion)
        }
        return nil
    }

    private func route(_ command: Command, keys: [[UInt8]], isLocal: Bool, completion: @escaping (ServiceReply) -> Void) -> Int? {
        var ordinals: [Int] = []
        ordinals.reserveCapacity(keys.count)
        for key in keys {
            guard let ordinal = cluster.ordinal(owning: key) else {
                completion(.failed(noShard(key)))
                return nil
            }
            ordinals.append(ordinal)
        }
        guard let other = ordinals.firstIndex(where: { $0 != ordinals[0] }) else {
            shards[ordinals.first ?? 0].execute(command, isLocal: isLocal, completion: completion)
            return ordinals.first
        }
        if let split = SplitCommand(command, keys: keys, ordinals: ordinals) {
            execute(split, isLocal: isLocal, completion: completion)
        } else {
            completion(.failed(crossShard(keys[0], ordinals[0], keys[other], ordinals[other])))
        }
        return nil
    }

    private func noShard(_ key: [UInt8]) -> ServiceFailure { .noShard(cluster.textForUnowned(Database.name(of: key))) }

    private func crossShard(_ one: [UInt8], _ oneOrdinal: Int, _ other: [UInt8], _ otherOrdinal: Int) -> ServiceFailure {
        let former = "\(KeyText.quoted(Database.name(of: one))) is in \(cluster.shards[oneOrdinal].name)"
        let latter = "\(KeyText.quoted(Database.name(of: other))) in \(cluster.shards[otherOrdinal].name)"
        return .crossShard("an atomic command must stay within one shard, but \(former) and \(latter): send one command for each shard")
    }
}

/// Requests that concern several shards.
extension Router {
    func execute(_ split: SplitCommand, isLocal: Bool, completion: @escaping (ServiceReply) -> Void) {
        let collector = ReplyCollector(count: split.parts.count) { completion(split.merged($0)) }
        for (place, part) in split.parts.enumerated() {
            shards[part.ordinal].execute(part.command, isLocal: isLocal) { collector.answer(place, $0) }
        }
    }

    func count(isLocal: Bool, in database: Database, completion: @escaping (ServiceReply) -> Void) {
        counts(isLocal: isLocal, in: database) { counts in
            switch counts {
            case .success(let numbers): completion(.outcome(.integer(numbers.reduce(0, &+))))
            case .failure(let failed): completion(failed.reply)
            }
        }
    }

    /// Of this datacenter's replicas.
    func databaseSizes(completion: @escaping (ServiceReply) -> Void) {
        let collector = ReplyCollector(count: shards.count) { replies in
            var sizes = [Int64](repeating: 0, count: Database.count)
            for reply in replies {
                guard case .outcome(.integers(let numbers)) = reply, numbers.count == sizes.count else { return completion(reply) }
                for (place, number) in numbers.enumerated() { sizes[place] &+= number ?? 0 }
            }
            completion(.outcome(.integers(sizes)))
        }
        for (place, shard) in shards.enumerated() {
            shard.execute(.query(.databaseSizes), isLocal: true) { collector.answer(place, $0) }
        }
    }

    /// Every key is equally likely, so the probability of a shard is proportional to its number of keys.
    func randomKey(isLocal: Bool, in database: Database, completion: @escaping (ServiceReply) -> Void) {
        counts(isLocal: isLocal, in: database) { [self] counts in
            switch counts {
            case .success(let numbers):
                guard let ordinal = Self.drawn(from: numbers, by: random()) else { return completion(.outcome(.value(nil))) }
                shards[ordinal].execute(.query(.randomKey(seed: random(), in: database)), isLocal: isLocal, completion: completion)
            case .failure(let failed): completion(failed.reply)
            }
        }
    }

    private struct Failed: Error { let reply: ServiceReply }

    private func counts(isLocal: Bool, in database: Database, completion: @escaping (Result<[Int64], Failed>) -> Void) {
        let collector = ReplyCollector(count: shards.count) { replies in
            var numbers: [Int64] = []
            for reply in replies {
                switch reply {
                case .outcome(.integer(let number)) where number >= 0: numbers.append(number)
                case .outcome(.integers(let sizes)) where sizes.count == Database.count:
                    numbers.append(max(0, sizes[Int(database.number)] ?? 0))
                case .failed: return completion(.failure(Failed(reply: reply)))
                case .outcome: return completion(.failure(Failed(reply: .failed(.unavailable("a shard's answer is no count")))))
                }
            }
            completion(.success(numbers))
        }
        // Every release knows the first question.
        let question = database == .first ? Query.count : .databaseSizes
        for (place, shard) in shards.enumerated() {
            shard.execute(.query(question), isLocal: isLocal) { collector.answer(place, $0) }
        }
    }

    private static func drawn(from counts: [Int64], by random: UInt64) -> Int? {
        let total = counts.reduce(0, &+)
        guard total > 0 else { return nil }
        var place = Int64(random % UInt64(total))
        return counts.firstIndex { count in
            place -= count
            return place < 0
        }
    }

    /// Reads one page from one shard. Shards follow each other in the order of their ranges. A cursor that no `SCAN` returned ends the
    /// scan, as in Redis.
    func scan(from cursor: ScanCursor, _ query: Query, isLocal: Bool, completion: @escaping (ServiceReply) -> Void) {
        let ordinal = cursor.ordinal
        guard ordinal < shards.count else { return completion(.outcome(.page(next: 0, keys: []))) }
        shards[ordinal].execute(.query(query), isLocal: isLocal) { [shardCount = shards.count] reply in
            guard case .outcome(.page(let next, let keys)) = reply else { return completion(reply) }
            let isLast = next == 0 && ordinal + 1 == shardCount
            let following = next == 0 ? ScanCursor(ordinal: ordinal + 1, after: 0) : ScanCursor(ordinal: ordinal, after: next)
            guard let following else { return completion(.failed(.unavailable("row ids above \(ScanCursor.rowMax) can't be scanned"))) }
            completion(.outcome(.page(next: isLast ? 0 : following.rawValue, keys: keys)))
        }
    }
}
