import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeReplica
import DecreeShardState

/// The executor for a range of keys that a split or a merge is moving to a destination shard (docs/internals/moving-keys.md). Another shard
/// serves the keys until they arrive. This node is not told when that happens, so commands go through a `MovingKeysRoute`, which asks the
/// shards which one has the keys.
final class MovingKeysExecutor: CommandExecutor {
    private let destinationExecutor: () -> any CommandExecutor
    /// The names of the shards through which the keys move, in reverse order: the destination, the shard that sends the keys to it, and so
    /// on.
    private let ownerNamesNewestFirst: [String]
    private let routeViaLeaders: MovingKeysRoute
    /// The route for reads from this node's own replicas. It locates the keys by asking those replicas, which can lag behind the leaders.
    /// If it asked the leaders instead, a local read could return older data than the previous read did.
    private let localReadRoute: MovingKeysRoute

    /// `holders` has one closure for each shard in `ownerNamesNewestFirst`, which returns that shard's executor. `earlier` are the
    /// executors for these keys under the previous cluster map. No new command is sent until their commands in flight have finished.
    init(
        firstKey: [UInt8], ownerNamesNewestFirst: [String], holders: [() -> any CommandExecutor], earlier: [MovingKeysExecutor],
        timeMax: TimeSpan,
        clock: RouterClock
    ) {
        invariant(
            !holders.isEmpty && ownerNamesNewestFirst.count == holders.count, "every shard on the keys' way has a name and an executor")
        func makeRoute(isLocal: Bool) -> MovingKeysRoute {
            MovingKeysRoute(
                destinationShardName: ownerNamesNewestFirst[0], firstKey: firstKey, isForLocalReads: isLocal,
                keyHandOverTimeout: timeMax, clock: clock, candidateShards: holders)
        }
        destinationExecutor = holders[0]
        self.ownerNamesNewestFirst = ownerNamesNewestFirst
        routeViaLeaders = makeRoute(isLocal: false)
        localReadRoute = makeRoute(isLocal: true)
        for other in earlier { routeViaLeaders.waitForEarlierRoute(other.routeViaLeaders) }
    }

    var haveKeysArrived: Bool { routeViaLeaders.haveKeysArrived }
    var isIdle: Bool { routeViaLeaders.isIdle }

    func canBypassRoute(forLocalRead isLocal: Bool) -> Bool { (isLocal ? localReadRoute : routeViaLeaders).canBeBypassed }

    /// The name of the shard that was last known to serve the keys.
    var servingShardName: String { ownerNamesNewestFirst[routeViaLeaders.candidateExecutors.count - 1] }

    func findServingShard(forLocalRead isLocal: Bool = false, completion: @escaping (ServiceReply) -> Void) {
        (isLocal ? localReadRoute : routeViaLeaders).findServingShard(completion: completion)
    }

    var hasLocalTable: Bool { destinationExecutor().hasLocalTable && routeViaLeaders.servingShardExecutor.hasLocalTable }
    // Empty, since each underlying shard lists its own waiting commands for `DECREE WAITS`.
    var waitingCommands: [WaitingCommand] { [] }

    func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        switch command {
        // Commands on the whole keyspace go straight to the destination shard. They can't see a key twice: the destination hides the moving
        // keys until it serves them, and the source hides them once it has handed them over. But this node's replicas of the two shards can
        // briefly both hide them. So a local read first waits until one of the replicas serves the keys.
        case .query(.count), .query(.scan), .query(.randomKey):
            guard isLocal, !localReadRoute.haveKeysArrived else {
                return destinationExecutor().execute(command, isLocal: isLocal, connection: connection, completion: completion)
            }
            localReadRoute.findServingShard { [owner = destinationExecutor] reply in
                if case .failed = reply { completion(reply) } else { owner().execute(command, isLocal: true, completion: completion) }
            }
        case .query(.databaseSizes), .query(.keyCounts), .query(.libraries), .query(.transfers):
            destinationExecutor().execute(command, isLocal: isLocal, connection: connection, completion: completion)
        case .query(.read(is StopAwaiting)):
            for former in routeViaLeaders.candidateExecutors.dropFirst() { former.execute(command, isLocal: isLocal) { _ in } }
            destinationExecutor().execute(command, isLocal: isLocal, completion: completion)
        // The long poll of a blocking command can take seconds, and would hold up other commands on the route. So use the route only to
        // find the keys' shard, and send the poll there directly.
        case .query(.read(is AwaitElements)) where !routeViaLeaders.haveKeysArrived:
            routeViaLeaders.findServingShard { [routeViaLeaders] reply in
                if case .failed = reply {
                    completion(reply)
                } else {
                    routeViaLeaders.servingShardExecutor.execute(command, isLocal: isLocal, completion: completion)
                }
            }
        default: (isLocal ? localReadRoute : routeViaLeaders).execute(command, of: connection, completion: completion)
        }
    }

    func tableForInlineReads() -> PermittedTable? { routeViaLeaders.canBeBypassed ? destinationExecutor().tableForInlineReads() : nil }
    func answerInline(_ procedure: Procedure) -> InlineAnswer? {
        routeViaLeaders.canBeBypassed ? destinationExecutor().answerInline(procedure) : nil
    }

    func setKeyChangeReporting(_ isWanted: Bool) { destinationExecutor().setKeyChangeReporting(isWanted) }

    func administer(_ task: ShardOperatorTask, completion: @escaping (AdministrationReply) -> Void) {
        destinationExecutor().administer(task, completion: completion)
    }
}
