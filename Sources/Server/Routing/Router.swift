import DecreeCommands
import DecreeInvariants
package import DecreePaxos
package import DecreeReplica
package import DecreeRows
package import DecreeShardState
package import DecreeSharding

/// The clocks and the timer with which a router delays, retries and times out commands.
package struct RouterClock {
    /// While keys are being handed over from one shard to another, the delay before a refused request is sent again.
    static let keyHandOverRetryDelay: TimeSpan = .milliseconds(5)

    let now: () -> Instant
    let runAfter: (TimeSpan, @escaping () -> Void) -> Void
    /// Returns the wall clock's time, in milliseconds since 1970.
    let wallMilliseconds: () -> UInt64

    package init(
        wallMilliseconds: @escaping () -> UInt64, now: @escaping () -> Instant,
        runAfter: @escaping (TimeSpan, @escaping () -> Void) -> Void
    ) {
        self.wallMilliseconds = wallMilliseconds
        self.now = now
        self.runAfter = runAfter
    }
}

/// Describes the whole node for `DECREE STATUS` and `INFO`. The router passes those requests on, since it knows only about shards.
package protocol NodeStatusProvider: AnyObject {
    func statusJSON(completion: @escaping (String) -> Void)
    func info(completion: @escaping ([(section: String, fields: [(String, String)])]) -> Void)
    func resetStatistics()
}

extension NodeStatusProvider {
    package func resetStatistics() {}
}

/// Routes every command of this node's clients to the shard that owns its keys. If the keys belong to several shards, the router's
/// `Coordinator` runs the command as a transaction. Confined to one thread, which it shares with the shards' executors.
///
/// A shard's *ordinal* is its index in `cluster.shards`. A *lane* is an index into `keyRangeExecutors`. A key's lane equals the ordinal of
/// its shard, unless the key is still being merged into that shard (see `KeyRoutes`).
///
/// The folders of this target:
/// - `Shard`: this node's access to one shard, with or without a replica of it.
/// - `Sessions`: sending commands to a shard's leader, and retrying them in order.
/// - `CrossShard`: atomic commands across shards, by two-phase commit.
/// - `FanOut`: commands that go to several shards without a transaction.
/// - `MovingKeys`: finding keys during a split or a merge.
/// - `Scan`: `SCAN` over all shards.
/// - `Administration`: the requests of operators.
package final class Router: CommandService {
    private(set) var cluster: ClusterDescription
    private var keyToShardMap: KeyToShardIndex
    private let keyRoutes: KeyRoutes
    /// The executor for the Paxos group that stores the cluster map, which lists the nodes and shards. That group owns no keys, so only
    /// operators' requests reach it.
    package var clusterMapGroupExecutor: (any CommandExecutor)?
    private let clock: RouterClock
    /// Carries out the operators' requests that change this node, such as adding a replica. Nil if the node does not support them.
    package weak var nodeAdministrator: (any NodeAdministrator)?
    private var reportsKeyChanges = false
    private let random: () -> UInt64
    private let nodeStatusProvider: any NodeStatusProvider
    private let crossShardPort: any CrossShardPort
    /// Runs the commands whose keys lie in several shards.
    private lazy var coordinator = Coordinator(self, crossShardRunner: crossShardPort, clock: clock, coordinatorID: random())

    /// The most shards that `FLUSHALL` or `FLUSHDB` empties in one transaction, which has to lock the shards one after the other. In a
    /// larger cluster, a flush is atomic only within each shard.
    private static let atomicFlushShardsMax: Int = 64

    package init(
        cluster: ClusterDescription, shards: [any CommandExecutor], nodeStatusProvider: any NodeStatusProvider,
        random: @escaping () -> UInt64,
        clock: RouterClock, crossShardPort: any CrossShardPort
    ) {
        self.cluster = cluster
        keyToShardMap = cluster.keyOwners
        self.nodeStatusProvider = nodeStatusProvider
        self.random = random
        self.clock = clock
        self.crossShardPort = crossShardPort
        keyRoutes = KeyRoutes(clock: clock)
        switchClusterMap(cluster, shards: shards)
    }

    /// Switches to a new cluster map. `executors` has one executor for each shard in `next.shards`. Commands in flight keep their order.
    package func switchClusterMap(_ next: ClusterDescription, shards executors: [any CommandExecutor]) {
        invariant(next.shards.count == executors.count && !executors.isEmpty, "every shard of the cluster has an executor")
        if reportsKeyChanges {
            for (shard, executor) in zip(next.shards, executors) where keyRoutes.executorByShardID[shard.id] == nil {
                executor.setKeyChangeReporting(true)
            }
            for shard in next.removedShards { keyRoutes.executorByShardID[shard.id]?.setKeyChangeReporting(false) }
        }
        cluster = next
        keyToShardMap = next.keyOwners
        keyRoutes.switchClusterMap(next, executors: executors, keyHandOverTimeout: keyHandOverTimeout)
        guaranteedFollowerAckCount = (next.shards.map { next.nodes(of: $0).count }.min() ?? 1) / 2
    }

    /// The executors to which commands are sent. First comes one for each shard, in the order of `cluster.shards`, and then one for each
    /// key range that a merge adds to a shard.
    private var keyRangeExecutors: [any CommandExecutor] { keyRoutes.keyRangeExecutors }

    private func executorIndex(of key: Key, isLocal: Bool = false) -> Int? {
        keyToShardMap.ordinal(of: key).map { keyRoutes.executorIndex(of: key, ownerOrdinal: $0, isLocal: isLocal) }
    }

    package var transactionCounts: CrossShardTransactionCounts { coordinator.transactionCounts }

    package var waitingCommands: [WaitingCommand] {
        let inShards: [WaitingCommand] = cluster.shards.flatMap { shard in
            (keyRoutes.executorByShardID[shard.id]?.waitingCommands ?? []).map { wait in
                var named = wait
                named.shardName = shard.name
                return named
            }
        }
        return coordinator.waitingCommands + inShards
    }

    func currentShardLayout() -> ShardLayout { ShardLayout(cluster, routes: keyRoutes.routes) }

    /// The longest time that a command waits while a split or a merge hands its keys over to another shard.
    var keyHandOverTimeout: TimeSpan { cluster.settings.requestTimeout / 2 }

    /// Sends test reads to the named shards. `completion` gets the names of those whose keys could not be read within `timeout`.
    package func findUnreadableShards(shards names: Set<String>, within timeout: TimeSpan, completion: @escaping ([String]) -> Void) {
        let shards = cluster.shards.filter { names.contains($0.name) }
        keyRoutes.findUnreadableShards(Set(shards.map(\.id)), within: timeout, clock) { ids in
            completion(shards.filter { ids.contains($0.id) }.map(\.name))
        }
    }

    /// The source shard of each key move that may be unfinished, by the move's destination shard. Both are shard names. A destination can
    /// have a leader and yet serve no keys, so only `findUnreadableShards` shows whether it is available.
    package var keyMoveSourceByDestination: [String: String] {
        keyRoutes.keyMoveSourceByDestination.reduce(into: [:]) { names, pair in
            if let owner = cluster.history[pair.key] { names[owner.name] = cluster.history[pair.value]?.name }
        }
    }

    /// Returns the executor that always sends to this very shard, even while a split or a merge has its keys served by another one.
    package func directShardExecutor(_ id: ShardID) -> (any CommandExecutor)? { keyRoutes.executorByShardID[id] }

    /// Returns the Paxos group at this index. Indexes below `shardCount` are the shards, and `shardCount` is the group that stores the
    /// cluster map.
    package func paxosGroupDescription(_ ordinal: Int) -> ShardDescription { ordinal < shardCount ? cluster.shards[ordinal] : cluster.map }

    func ordinal(ofGroup name: String) -> Int? {
        clusterMapGroupExecutor != nil && name == ClusterDescription.mapName ? shardCount : cluster.shards.firstIndex { $0.name == name }
    }

    func executor(ofGroup ordinal: Int) -> any CommandExecutor {
        (ordinal == shardCount ? clusterMapGroupExecutor : nil) ?? keyRangeExecutors[ordinal]
    }

    @discardableResult package func execute(
        _ request: ServiceRequest, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void
    ) -> Int? {
        switch request {
        case .command(let command): return route(command, isLocal: false, connection, completion: completion)
        case .crossShardProcedure(let procedure):
            coordinator.execute(.mutation(.procedure(procedure)), of: connection, completion: completion)
        case .localReplicaQuery(let query): return route(.query(query), isLocal: true, connection, completion: completion)
        case .scan(let cursor, let count, let pattern, let isLocal, let kind, let database):
            func read(_ step: ScanPosition, count: Int, completion: @escaping (ServiceReply) -> Void) {
                let query: Query = .scan(after: step.afterRowID, count: count, pattern: pattern, kind: kind, in: database)
                executeInShard(.query(query), at: step.shardOrdinal, isLocal: isLocal, connection: connection, completion: completion)
            }
            ScanPageReader(
                from: cursor, keyCount: count, now: clock.now, cluster: { self.cluster },
                mayReadAhead: { !isLocal && self.keyRoutes.shardOrdinalsInKeyMoveOrder(of: self.cluster, isLocal: false).count == 1 },
                scanShard: read, completion: completion
            )
            .begin()
        case .totalKeyCount(let isLocal, let database):
            countKeysPerShard(isLocal: isLocal, in: database, isExact: true, connection, failure: completion) {
                completion(.outcome(.integer($0.reduce(0, &+))))
            }
        case .keyspaceStatistics: sumKeyspaceStatistics(completion: completion)
        case .randomKey(let isLocal, let database): drawRandomKey(isLocal: isLocal, in: database, completion: completion)
        }
        return nil
    }

    package func execute(inOrder commands: [PipelinedCommand], connection: ConnectionID) {
        guard commands.count > 1 else { return executeWithoutBatching(commands, connection: connection) }
        CrossShardPipeline(commands, of: connection, self, coordinator).startReadyCommands()
    }

    package func shardPlacement(of keys: [Key]) -> KeyPlacement {
        var first: Int? = nil
        var placement: KeyPlacement = .oneShard
        for key in keys {
            guard let lane = executorIndex(of: key) else { return .keyWithoutShard(noShardFailure(key)) }
            if lane != first ?? lane { placement = .severalShards }
            first = lane
        }
        // A `SORT` pattern appears in `keys` as the lowest and the highest key that it can match, so also check the shards between those
        // two. Ordinary keys can be mistaken for such a pair, but a needless `severalShards` only costs time.
        let isDivided: Bool =
            keys.count > 2 && KeyPattern.bounds(shardBoundaryKeys, beyond: keys).contains { executorIndex(of: $0) != first }
        return isDivided ? .severalShards : placement
    }

    private var shardBoundaryKeys: [Key] { cluster.shards.map(\.keys.lower) + cluster.shards.compactMap(\.keys.upper) }

    package func hasLocalTable(for key: [UInt8]) -> Bool { executorIndex(of: key).map { keyRangeExecutors[$0].hasLocalTable } ?? false }

    package func updateCachedPermitCheck(of key: Key, _ checked: inout CachedPermitCheck?) {
        guard let ordinal = keyToShardMap.ordinal(of: key) else { return checked = nil }
        let lane = keyRoutes.executorIndex(of: key, ownerOrdinal: ordinal)
        if checked?.routerExecutorIndex != lane {
            checked = CachedPermitCheck(
                routerExecutorIndex: lane, shardOrdinal: ordinal, localTable: keyRangeExecutors[lane].tableForInlineReads())
        }
    }

    package func answerInline(_ procedure: Procedure) -> (answer: InlineAnswer, shard: Int)? {
        guard let key = procedure.keys.first, procedure.keys.count == 1 || shardPlacement(of: procedure.keys) == .oneShard,
            let ordinal = keyToShardMap.ordinal(of: key)
        else { return nil }
        return keyRangeExecutors[keyRoutes.executorIndex(of: key, ownerOrdinal: ordinal)].answerInline(procedure).map { ($0, ordinal) }
    }

    package var shardCount: Int { cluster.shards.count }
    package private(set) var guaranteedFollowerAckCount = 0

    package func statusJSON(completion: @escaping (String) -> Void) { nodeStatusProvider.statusJSON(completion: completion) }

    package func setKeyChangeReporting(_ isWanted: Bool) {
        guard isWanted != reportsKeyChanges else { return }
        reportsKeyChanges = isWanted
        for shard in keyRangeExecutors.prefix(shardCount) { shard.setKeyChangeReporting(isWanted) }
    }

    package func info(completion: @escaping ([(section: String, fields: [(String, String)])]) -> Void) {
        nodeStatusProvider.info(completion: completion)
    }

    package func resetStatistics() { nodeStatusProvider.resetStatistics() }

    private func route(_ command: Command, isLocal: Bool, _ connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) -> Int?
    {
        switch command.keys {
        case .one(let key):
            guard let ordinal = keyToShardMap.ordinal(of: key) else {
                completion(.failed(noShardFailure(key)))
                return nil
            }
            keyRangeExecutors[keyRoutes.executorIndex(of: key, ownerOrdinal: ordinal, isLocal: isLocal)].execute(
                command, isLocal: isLocal, connection: connection, completion: completion)
            return ordinal
        case .several(var keys):
            for key in command.patternKeys(among: shardBoundaryKeys) { keys.append(key) }
            return route(command, keys: keys, isLocal: isLocal, connection, completion: completion)
        case .none:
            if case .mutation(let mutation) = command, mutation.isClusterWide {
                executeClusterWide(mutation, connection, completion: completion)
            } else if shardCount > 1, command.isTransactionOnAllKeys {
                coordinator.execute(command, of: connection, completion: completion)
            } else {
                // Other commands without keys, such as `SCAN`, normally have their own `ServiceRequest` case. If one still gets here, send
                // it to the first shard.
                executeInShard(command, at: 0, isLocal: isLocal, connection: connection, completion: completion)
            }
        }
        return nil
    }

    private func executeClusterWide(_ mutation: Mutation, _ connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        let inEachShard: (@escaping (ServiceReply) -> Void) -> Void = { [self] done in
            ClusterWideChange(
                mutation, cluster: cluster, timeMax: keyHandOverTimeout, clock: clock, executorForShard: keyRoutes.shardExecutor,
                completion: done
            )
            .begin()
        }
        guard shardCount > 1 else { return inEachShard(completion) }
        if case .changeLibraries(let change) = mutation {
            return coordinator.changeLibraries(change, of: connection, by: inEachShard, completion: completion)
        }
        guard shardCount <= Self.atomicFlushShardsMax else { return inEachShard(completion) }
        coordinator.execute(.mutation(mutation), of: connection, completion: completion)
    }

    private func route(
        _ command: Command, keys: [[UInt8]], isLocal: Bool, _ connection: ConnectionID, completion: @escaping (ServiceReply) -> Void
    ) -> Int? {
        var ordinals: [Int] = []
        ordinals.reserveCapacity(keys.count)
        for key in keys {
            guard let lane = executorIndex(of: key, isLocal: isLocal) else {
                completion(.failed(noShardFailure(key)))
                return nil
            }
            ordinals.append(lane)
        }
        if shardCount > 1, command.isTransactionOnAllKeys {
            coordinator.execute(command, of: connection, completion: completion)
        } else if ordinals.contains(where: { $0 != ordinals[0] }) {
            executeAcrossShards(command, keys, ordinals, isLocal: isLocal, connection, completion: completion)
        } else {
            executeInShard(command, at: ordinals.first ?? 0, isLocal: isLocal, connection: connection, completion: completion)
            return ordinals.first.flatMap { $0 < shardCount ? $0 : nil }
        }
        return nil
    }

    private func executeAcrossShards(
        _ command: Command, _ keys: [Key], _ ordinals: [Int], isLocal: Bool, _ connection: ConnectionID,
        completion: @escaping (ServiceReply) -> Void
    ) {
        if case .query(.script) = command { return completion(.outcome(ScriptRead.needsLogEntry)) }
        let executors = keyRangeExecutors
        if let wait = MultiShardBlockingWait(command, ordinals: ordinals) {
            return wait.execute(at: executors, clock: clock, completion: completion)
        }
        // Two kinds of read are split by shard without a transaction. `WATCH` need not begin at the same instant for all keys, and a read
        // after `READONLY` promises no consistency across shards.
        let isWatch: Bool = if case .query(.modifiedSlots) = command { true } else { false }
        if isWatch || isLocal, let split = FanOutCommand(command, keys: keys, ordinals: ordinals) {
            return split.execute(at: executors, isLocal: isLocal, completion: completion)
        }
        coordinator.execute(command, of: connection, completion: completion)
    }

    private func executeInShard(
        _ command: Command, at ordinal: Int, isLocal: Bool, connection: ConnectionID = .nodeInternal,
        completion: @escaping (ServiceReply) -> Void
    ) {
        let executor = keyRangeExecutors[ordinal]
        if case .mutation(.procedure(let procedure)) = command {
            return executeProcedure(command, naming: procedure.keys, at: ordinal, connection, completion: completion)
        }
        guard command.concernsAllKeys else {
            return executor.execute(command, isLocal: isLocal, connection: connection, completion: completion)
        }
        guard isLocal else {
            return executeKeyspaceCommand(command, at: ordinal, isLocal: false, connection, completion: completion)
        }
        // During a merge, there is a moment when neither of this node's replicas of the two shards lists the moving keys. So a read from
        // the local replicas first waits until one of them serves those keys.
        let shard = cluster.shards[ordinal].id
        keyRoutes.locateKeysForLocalRead(mergingInto: ordinal) { [self] failure in
            guard failure == nil, let ordinal = cluster.shards.firstIndex(where: { $0.id == shard }) else {
                return completion(failure ?? .keysElsewhere)
            }
            executeKeyspaceCommand(command, at: ordinal, isLocal: true, connection, completion: completion)
        }
    }

    /// Executes a command that covers all keys of a shard, such as `SCAN` or `DBSIZE`. Afterwards it asks the shard whether it has handed
    /// keys over to a shard that is not in this node's cluster map yet. If so, the command has missed those keys, and fails.
    private func executeKeyspaceCommand(
        _ command: Command, at ordinal: Int, isLocal: Bool, _ connection: ConnectionID, completion: @escaping (ServiceReply) -> Void
    ) {
        let executor = keyRangeExecutors[ordinal]
        executor.execute(command, isLocal: isLocal, connection: connection) { [shard = cluster.shards[ordinal]] reply in
            if case .outcome(.page(next: 1..., _)) = reply { return completion(reply) }
            guard case .outcome = reply, !reply.isDefiniteFailure else { return completion(reply) }
            let hasWritten = if case .mutation = command { true } else { false }
            executor.execute(.query(.transfers), isLocal: isLocal) { answer in
                guard let transfers = answer.decodedKeyTransfers else {
                    return completion(hasWritten ? .failed(.partiallyAppliedError) : answer)
                }
                completion(
                    transfers.rangeAlreadyHandedOver(of: shard) != nil ? .failed(.outdatedClusterMap(shard, hasWritten: hasWritten)) : reply
                )
            }
        }
    }

    /// Executes a script or transaction in one shard. The shard refuses it if it uses a key that has moved away. If that may be one of its
    /// declared keys (`named`), the caller gets the refusal, since a retry will reach the key's new shard. Otherwise the caller gets
    /// `procedureNeedsOtherShard`, and runs the command again across shards.
    private func executeProcedure(
        _ script: Command, naming named: [Key], at ordinal: Int, _ connection: ConnectionID, completion: @escaping (ServiceReply) -> Void
    ) {
        let executor = keyRangeExecutors[ordinal]
        executor.execute(script, isLocal: false, connection: connection) {
            [hasMerges = cluster.history.hasMerges] reply in
            guard case .outcome(.failed(.keysElsewhere)) = reply else { return completion(reply) }
            // If the cluster has had a merge, rerun the command across shards, and let the coordinator locate its keys.
            guard !hasMerges else { return completion(.procedureNeedsOtherShard) }
            executor.execute(.query(.transfers), isLocal: false) { answer in
                guard answer.decodedKeyTransfers?.willKeysStayInShard(named) == true else { return completion(reply) }
                completion(.procedureNeedsOtherShard)
            }
        }
    }

    private func noShardFailure(_ key: [UInt8]) -> ServiceFailure { .noShardOwnsKey(key, in: cluster) }
}

extension Command {
    fileprivate var isTransactionOnAllKeys: Bool { if case .mutation(.transaction) = self { concernsAllKeys } else { false } }
}

extension ServiceFailure {
    static func noShardOwnsKey(_ key: Key, in cluster: ClusterDescription) -> ServiceFailure {
        .noShardForKey(cluster.unownedKeyMessage(Database.name(of: key)))
    }
}

/// Requests that count or sample the keys of all shards.
extension Router {
    private typealias Completion = (ServiceReply) -> Void

    /// Adds up the `INFO keyspace` statistics of all shards. It reads this node's own replicas where it has any.
    private func sumKeyspaceStatistics(completion: @escaping Completion) {
        checkKeyMovesAppliedLocally { [self] isLocal in
            makeKeyCounter(.keyCounts, isLocal: isLocal, isExact: true, .nodeInternal, failure: completion) { counts in
                completion(.outcome(counts.compactMap(\.self).reduce(into: KeyCounts()) { $0.add($1) }.outcome))
            }
            .count()
        }
    }

    /// Tells `then` whether every split and merge has finished in this node's replicas of both the source and the destination shard. The
    /// two replicas apply their logs independently, so until then a moving key may be counted twice, or not at all.
    private func checkKeyMovesAppliedLocally(then: @escaping (Bool) -> Void) {
        var receivers: [ShardID: Set<UInt32>] = [:]
        for shard in cluster.shards where !shard.isSplitCancelled {
            if let source = shard.source { receivers[source, default: []].insert(shard.id.rawValue) }
            if let target = shard.target { receivers[shard.id, default: []].insert(target.rawValue) }
        }
        guard !receivers.isEmpty else { return then(true) }
        let sources = cluster.shards.map(\.id).filter { receivers[$0] != nil }
        gatherReplies(sources.count) {
            keyRoutes.shardExecutor(sources[$0]).execute(.query(.transfers), isLocal: true, completion: $1)
        } then: { [self] replies in
            let departures = replies.map { $0.decodedKeyTransfers?.all.filter(\.hasLeft).compactMap(\.receiver) ?? [] }
            guard zip(sources, departures).allSatisfy({ receivers[$0, default: []].isSubset(of: $1) }) else { return then(false) }
            keyRoutes.checkAllKeysHaveArrivedLocally(then: then)
        }
    }

    /// Picks a shard at random, weighted by its number of keys so that every key is equally likely, and asks it for a random key. A shard
    /// can turn out empty because its keys have just moved away or expired. It is then added to `empty`, and another shard is picked.
    private func drawRandomKey(isLocal: Bool, in database: Database, empty: Set<ShardID> = [], completion: @escaping Completion) {
        countKeysPerShard(isLocal: isLocal, in: database, isExact: false, .nodeInternal, failure: completion) { [self] numbers in
            let weights = zip(cluster.shards, numbers).map { empty.contains($0.id) ? 0 : $1 }
            guard let ordinal = Self.weightedRandomIndex(from: weights, by: random()) else { return completion(.outcome(.value(nil))) }
            let tried = empty.union([cluster.shards[ordinal].id])
            keyRangeExecutors[ordinal].execute(.query(.randomKey(seed: random(), in: database)), isLocal: isLocal) { [self] reply in
                guard reply == .outcome(.value(nil)), tried.count < shardCount else { return completion(reply) }
                drawRandomKey(isLocal: isLocal, in: database, empty: tried, completion: completion)
            }
        }
    }

    /// Counts each shard's keys in `database`. Unless `isExact` is true, a shard that is handing keys over gets the placeholder count 1.
    private func countKeysPerShard(
        isLocal: Bool, in database: Database, isExact: Bool, _ connection: ConnectionID, failure: @escaping Completion,
        success: @escaping ([Int64]) -> Void
    ) {
        makeKeyCounter(database == .first ? .count : .databaseSizes, isLocal: isLocal, isExact: isExact, connection, failure: failure) {
            success($0.map { $0?.keyCount(in: database) ?? 1 })
        }
        .count()
    }

    private func makeKeyCounter(
        _ query: Query, isLocal: Bool, isExact: Bool, _ connection: ConnectionID, failure: @escaping Completion,
        success: @escaping ([KeyCounts?]) -> Void
    ) -> ClusterKeyCounter {
        ClusterKeyCounter(
            query: query, deadline: isExact ? clock.now() + keyHandOverTimeout : nil, clock: clock, shards: { self.cluster.shards },
            shardsInKeyMoveOrder: { self.keyRoutes.shardOrdinalsInKeyMoveOrder(of: self.cluster, isLocal: isLocal) },
            queryShard: { self.executeInShard(.query($0), at: $1, isLocal: isLocal, connection: connection, completion: $2) },
            failure: failure,
            success: success)
    }

    private static func weightedRandomIndex(from counts: [Int64], by random: UInt64) -> Int? {
        let total = counts.reduce(0, &+)
        guard total > 0 else { return nil }
        var rest = Int64(random % UInt64(total))
        return counts.firstIndex { count in
            rest -= count
            return rest < 0
        }
    }
}
