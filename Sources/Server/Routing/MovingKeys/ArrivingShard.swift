import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeReplica
import DecreeShardState

/// The executor for a range of keys that is moving to its owner, by a split or a merge (docs/internals/moving-keys.md). Other shards serve
/// the keys until then. This node is not told when they arrive, so commands go through a `KeyRoute`, which asks the shards.
final class ArrivingShard: CommandExecutor {
    private let ownerExecutor: () -> any CommandExecutor
    /// The names of the shards on the keys' way, backwards: the owner, its source, that shard's source, and so on.
    private let shardNames: [String]
    private let route: KeyRoute
    /// A separate route for local reads, which asks this node's own replicas where the keys are. Those may be behind: if one local read
    /// went by the leader's answer, a later one could return older data.
    private let localRoute: KeyRoute

    /// `holders` return the executors of the shards in `lineage`. `earlier` are the executors that these keys had under the previous map.
    /// Their commands in flight finish first.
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
    // Empty, since each shard on the route reports its own waits.
    var waits: [Wait] { [] }

    func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        switch command {
        // Commands on all keys go to the owner: it shows no keys before it serves them, and the former shard leaves out those that it has
        // handed over. This node's replicas may both leave the keys out for a moment, so a local read first waits until one of them serves
        // the keys.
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
        // A long poll may take seconds. So it only locates the keys and then bypasses the route, where other commands would wait for it.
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
