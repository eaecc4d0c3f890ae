import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeReplica
import DecreeShardState

/// The executor for a range of keys that a split or a merge is moving to a destination shard (docs/internals/moving-keys.md). Another shard
/// serves the keys until they arrive. This node is not told when that happens, so commands go through a `MovingKeysRoute`, which asks the
/// shards which one has the keys.
final class ArrivingShard: CommandExecutor {
    private let ownerExecutor: () -> any CommandExecutor
    /// The names of the shards through which the keys move, in reverse order: the destination, the shard that sends the keys to it, and so
    /// on.
    private let shardNames: [String]
    private let route: KeyRoute
    /// The route for reads from this node's own replicas. It asks those replicas where the keys are, since they can lag behind the leaders.
    /// If it went by the leaders' answers, a local read could return older data than the one before it.
    private let localRoute: KeyRoute

    /// `holders` has one closure for each shard name, which returns that shard's executor. `earlier` are the executors that served these
    /// keys under the previous cluster map. Their commands in flight finish before any new one is sent.
    init(
        firstKey: [UInt8], shardNames: [String], holders: [() -> any CommandExecutor], earlier: [ArrivingShard], timeMax: TimeSpan,
        clock: RouterClock
    ) {
        invariant(!holders.isEmpty && shardNames.count == holders.count, "every shard on the keys' way has a name and an executor")
        func makeRoute(isLocal: Bool) -> KeyRoute {
            KeyRoute(name: shardNames[0], firstKey: firstKey, isLocal: isLocal, timeMax: timeMax, clock: clock, candidateShards: holders)
        }
        ownerExecutor = holders[0]
        self.shardNames = shardNames
        route = makeRoute(isLocal: false)
        localRoute = makeRoute(isLocal: true)
        for other in earlier { route.queueBehind(other.route) }
    }

    var hasArrived: Bool { route.hasArrived }
    var isIdle: Bool { route.isIdle }

    func isDirect(isLocal: Bool) -> Bool { (isLocal ? localRoute : route).isDirect }

    /// The name of the shard that was last known to serve the keys.
    var servingShardName: String { shardNames[route.candidateExecutors.count - 1] }

    func locate(isLocal: Bool = false, completion: @escaping (ServiceReply) -> Void) {
        (isLocal ? localRoute : route).locate(completion: completion)
    }

    var featureLevel: UInt16 { min(ownerExecutor().featureLevel, route.servingExecutor.featureLevel) }
    var hasTable: Bool { ownerExecutor().hasTable && route.servingExecutor.hasTable }
    // Empty, since each underlying shard lists its own waiting commands for `DECREE WAITS`.
    var waits: [Wait] { [] }

    func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        switch command {
        // Commands on all keys go straight to the destination shard. No key appears twice: the destination hides the moving keys until it
        // serves them, and the old shard hides them once it has handed them over. For a moment both local replicas can hide them, so a
        // local read first waits until one of the two serves them.
        case .query(.count), .query(.scan), .query(.randomKey):
            guard isLocal, !localRoute.hasArrived else {
                return ownerExecutor().execute(command, isLocal: isLocal, connection: connection, completion: completion)
            }
            localRoute.locate { [owner = ownerExecutor] reply in
                if case .failed = reply { completion(reply) } else { owner().execute(command, isLocal: true, completion: completion) }
            }
        case .query(.databaseSizes), .query(.keyCounts), .query(.libraries), .query(.transfers):
            ownerExecutor().execute(command, isLocal: isLocal, connection: connection, completion: completion)
        case .query(.read(is StopAwaiting)):
            for former in route.candidateExecutors.dropFirst() { former.execute(command, isLocal: isLocal) { _ in } }
            ownerExecutor().execute(command, isLocal: isLocal, completion: completion)
        // The long poll of a blocking command can take seconds, and would hold up other commands on the route. So use the route only to
        // find the keys' shard, and send the poll there directly.
        case .query(.read(is AwaitElements)) where !route.hasArrived:
            route.locate { [route] reply in
                if case .failed = reply {
                    completion(reply)
                } else {
                    route.servingExecutor.execute(command, isLocal: isLocal, completion: completion)
                }
            }
        default: (isLocal ? localRoute : route).execute(command, of: connection, completion: completion)
        }
    }

    func leasedTable() -> LeasedTable? { route.isDirect ? ownerExecutor().leasedTable() : nil }
    func answerInline(_ procedure: Procedure) -> Outcome? { route.isDirect ? ownerExecutor().answerInline(procedure) : nil }

    func reportChanges(_ isWanted: Bool) { ownerExecutor().reportChanges(isWanted) }

    func administer(_ task: ShardTask, completion: @escaping (AdministrationReply) -> Void) {
        ownerExecutor().administer(task, completion: completion)
    }
}
