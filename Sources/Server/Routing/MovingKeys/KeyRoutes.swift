import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding

/// Tells the router which executor to use for each key, even while keys move between shards and the cluster map changes. A *route* is a
/// range of keys, with the shards that have held it or will hold it.
///
/// `keyRangeExecutors` begins with one executor for each shard, at that shard's index in the cluster map (its *ordinal*). The target of a
/// merge has an extra executor for each range that is merged into it, since those keys may still be in their old shard. An extra executor
/// is used until its keys are known to have arrived.
final class KeyRoutes {
    struct Route {
        let keys: KeyRange
        /// The shards through which splits and merges move these keys, in order. The last one is their owner in the cluster map.
        let ownersOldestFirst: [ShardID]
        /// The executor that finds out which shard serves the keys while they move. Nil if `ownersOldestFirst` has only one shard, so that
        /// commands can go straight to it.
        let movingKeysExecutor: MovingKeysExecutor?
        fileprivate var executorIndex: Int = 0
    }

    /// A range of keys that moved in from a shard which has since been removed from the cluster. That shard is recorded here, since the
    /// range's route now names only the present owner.
    struct InheritedKeyRange: Hashable {
        let firstKey: Key
        let removedSourceShard: ShardID
        let owningShard: ShardID
    }

    /// The key ranges that came from since removed shards, and that no test read has found readable yet. The test is needed because a
    /// range's new shard may have lost all its replicas after the keys arrived.
    var unprobedInheritedRanges: [InheritedKeyRange] = []
    /// The routes of all key ranges, sorted by key.
    private(set) var routes: [Route] = []
    private(set) var keyRangeExecutors: [any CommandExecutor] = []
    /// The routes of each shard that has several because of merges, indexed like the shards of the cluster map. Other shards have an empty
    /// slice. A shard's last route uses the executor at the shard's own index in `keyRangeExecutors`.
    private var routesByMergeTarget: [ArraySlice<Route>] = []
    /// Whether merges have given any shard several routes. If not, commands can skip the look-up in `routesByMergeTarget`.
    private var anyShardHasSeveralRoutes: Bool = false
    /// Each shard's own executor. It always sends to that shard, even while a split or a merge has its keys served by another one.
    private(set) var executorByShardID: [ShardID: any CommandExecutor] = [:]
    private let clock: RouterClock

    init(clock: RouterClock) { self.clock = clock }

    /// Rebuilds the routes for a new cluster map. Commands in flight keep their order. A command waits at most `keyHandOverTimeout` while
    /// its keys are being handed over between shards.
    func switchClusterMap(_ cluster: ClusterDescription, executors: [any CommandExecutor], keyHandOverTimeout timeMax: TimeSpan) {
        for (shard, executor) in zip(cluster.shards, executors) where executorByShardID[shard.id] == nil {
            executorByShardID[shard.id] = executor
        }
        for shard in cluster.removedShards { executorByShardID[shard.id] = RemovedShardExecutor() }
        var earlier = routes[...]
        routes = cluster.history.routes.map { stretch in
            earlier = earlier.drop { $0.keys.ends(before: stretch.keys.lower) }
            return makeRoute(stretch, after: earlier.prefix { $0.keys.overlaps(stretch.keys) }, cluster, timeMax)
        }
        unprobedInheritedRanges = cluster.removedShards.isEmpty ? [] : Self.inheritedKeyRanges(in: cluster.history)
        keyRangeExecutors = cluster.shards.map { shardExecutor($0.id) }
        routesByMergeTarget = keyRangeExecutors.map { _ in [] }
        let byOwner = Dictionary(grouping: routes.indices) { routes[$0].ownersOldestFirst.last }
        for (ordinal, shard) in cluster.shards.enumerated() {
            guard let own = byOwner[shard.id], let last = own.last else { continue }
            routes[last].executorIndex = ordinal
            if let arriving = routes[last].movingKeysExecutor { keyRangeExecutors[ordinal] = arriving }
            for index in own.dropLast() {
                routes[index].executorIndex = keyRangeExecutors.count
                keyRangeExecutors.append(routes[index].movingKeysExecutor ?? shardExecutor(shard.id))
            }
            if own.count > 1 { routesByMergeTarget[ordinal] = routes[own[0]...last] }
        }
        anyShardHasSeveralRoutes = keyRangeExecutors.count > cluster.shards.count
    }

    private static func inheritedKeyRanges(in history: ShardHistory) -> [InheritedKeyRange] {
        history.stretches.compactMap { stretch in
            guard let owner = stretch.holders.last, let source = stretch.holders.dropLast().last, history[source]?.isRemoved == true
            else { return nil }
            return InheritedKeyRange(firstKey: stretch.keys.lower, removedSourceShard: source, owningShard: owner)
        }
    }

    private func makeRoute(
        _ stretch: ShardHistory.RangeRoute, after earlier: ArraySlice<Route>, _ cluster: ClusterDescription, _ timeMax: TimeSpan
    )
        -> Route
    {
        if earlier.count == 1, let same = earlier.first, same.ownersOldestFirst == stretch.holders, same.keys.lower == stretch.keys.lower {
            return Route(keys: stretch.keys, ownersOldestFirst: same.ownersOldestFirst, movingKeysExecutor: same.movingKeysExecutor)
        }
        let busy = earlier.compactMap(\.movingKeysExecutor).filter { !$0.isIdle }
        guard stretch.holders.count > 1 || !busy.isEmpty else {
            return Route(keys: stretch.keys, ownersOldestFirst: stretch.holders, movingKeysExecutor: nil)
        }
        let lineage: [ShardID] = stretch.holders.reversed()
        let arriving = MovingKeysExecutor(
            firstKey: stretch.keys.lower, ownerNamesNewestFirst: lineage.map { cluster.history[$0]?.name ?? "" },
            holders: lineage.map { id in { [unowned self] in shardExecutor(id) } }, earlier: busy, timeMax: timeMax, clock: clock)
        return Route(keys: stretch.keys, ownersOldestFirst: stretch.holders, movingKeysExecutor: arriving)
    }

    func shardExecutor(_ id: ShardID) -> any CommandExecutor {
        guard let executor = executorByShardID[id] else { fatalError("invariant violated: a router keeps its shards") }
        return executor
    }

    /// Returns the index in `keyRangeExecutors` of the executor for this key. `ownerOrdinal` is the index of the key's shard in the cluster
    /// map.
    func executorIndex(of key: Key, ownerOrdinal ordinal: Int, isLocal: Bool = false) -> Int {
        guard anyShardHasSeveralRoutes, let last = routesByMergeTarget[ordinal].last,
            let route = routesByMergeTarget[ordinal].first(where: { $0.keys.contains(key) })
        else {
            return ordinal
        }
        let haveJoined: Bool =
            route.movingKeysExecutor?.canBypassRoute(forLocalRead: isLocal) != false
            && last.movingKeysExecutor?.canBypassRoute(forLocalRead: isLocal) != false
        return haveJoined ? ordinal : route.executorIndex
    }

    /// Groups the indexes of all shards into stages, so that keys which are still moving go only from an earlier stage to a later one. It
    /// also starts to locate the moving keys, so that the next call knows which moves have finished.
    func shardOrdinalsInKeyMoveOrder(of cluster: ClusterDescription, isLocal: Bool) -> [[Int]] {
        var sources: [ShardID: [ShardID]] = [:]
        for route in routes {
            guard let arriving = route.movingKeysExecutor, !arriving.canBypassRoute(forLocalRead: isLocal) else { continue }
            for (source, receiver) in zip(route.ownersOldestFirst, route.ownersOldestFirst.dropFirst()) {
                sources[receiver, default: []].append(source)
            }
            if arriving.isIdle, !isLocal { arriving.findServingShard { _ in } }
        }
        var stages: [[Int]] = []
        var indices: [ShardID: Int] = [:]
        for (ordinal, shard) in cluster.shards.enumerated() {
            let index = (sources[shard.id]?.compactMap { indices[$0] }.max() ?? -1) + 1
            indices[shard.id] = index
            if index < stages.count { stages[index].append(ordinal) } else { stages.append([ordinal]) }
        }
        return stages
    }

    /// Tells `then` whether, for every moving key range, this node's replica of the destination shard already serves the keys.
    func checkAllKeysHaveArrivedLocally(then: @escaping (Bool) -> Void) {
        let moving = routes.compactMap(\.movingKeysExecutor).filter { !$0.canBypassRoute(forLocalRead: true) }
        gatherReplies(moving.count) {
            moving[$0].findServingShard(forLocalRead: true, completion: $1)
        } then: { _ in
            then(moving.allSatisfy { $0.canBypassRoute(forLocalRead: true) })
        }
    }

    /// Waits until this node's own replicas serve all keys that are being merged into the shard at index `ordinal`. `completion` gets nil
    /// on success, and otherwise the failure.
    func locateKeysForLocalRead(mergingInto ordinal: Int, completion: @escaping (ServiceReply?) -> Void) {
        let moving: [MovingKeysExecutor] = routesByMergeTarget[ordinal].dropLast().compactMap(\.movingKeysExecutor).filter {
            !$0.canBypassRoute(forLocalRead: true)
        }
        gatherReplies(moving.count) { index, done in
            moving[index].findServingShard(forLocalRead: true, completion: done)
        } then: { replies in
            completion(replies.first { if case .failed = $0 { true } else { false } })
        }
    }
}

/// Stands in for a shard that has been removed from the cluster. A shard is removed only when it has no keys and no open transactions. So
/// this acknowledges late commits and aborts, and refuses everything else.
private final class RemovedShardExecutor: CommandExecutor {
    var hasLocalTable: Bool { false }
    var waitingCommands: [WaitingCommand] { [] }

    func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        switch command {
        case .mutation(.twoPhase(let step)) where !step.takesLocks: completion(.outcome(.done))
        case .query(.transfers): completion(.failed(.unavailable("the shard has been removed: nothing happened")))
        default: completion(.keysElsewhere)
        }
    }

    func setKeyChangeReporting(_ isWanted: Bool) {}
    func administer(_ task: ShardOperatorTask, completion: @escaping (AdministrationReply) -> Void) {
        completion(.error("the shard has been removed"))
    }
}
