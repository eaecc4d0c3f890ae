import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeReplica
import DecreeShardState

/// The executor for a range of keys that is moving to its owner, by a split or a merge (docs/internals/moving-keys.md). Other shards serve
/// the keys until then. This node is not told when they arrive, so commands go through a `KeyRoute`, which asks the shards.
final class ArrivingShard: CommandExecutor {
    private let own: () -> any CommandExecutor
    /// The names of the shards on the keys' way, backwards: the owner, its source, that shard's source, and so on.
    private let lineage: [String]
    private let route: KeyRoute
    /// A separate route for local reads, which asks this node's own replicas where the keys are. Those may be behind: if one local read
    /// went by the leader's answer, a later one could return older data.
    private let localRoute: KeyRoute

    /// `holders` return the executors of the shards in `lineage`. `earlier` are the executors that these keys had under the previous map.
    /// Their commands in flight finish first.
    init(
        firstKey: [UInt8], lineage: [String], holders: [() -> any CommandExecutor], earlier: [ArrivingShard], timeMax: TimeSpan,
        clock: RouterClock
    ) {
        invariant(!holders.isEmpty && lineage.count == holders.count, "every shard on the keys' way has a name and an executor")
        func makeRoute(isLocal: Bool) -> KeyRoute {
            KeyRoute(name: lineage[0], firstKey: firstKey, isLocal: isLocal, timeMax: timeMax, clock: clock, holders: holders)
        }
        own = holders[0]
        self.lineage = lineage
        route = makeRoute(isLocal: false)
        localRoute = makeRoute(isLocal: true)
        for other in earlier { route.follow(other.route) }
    }

    var hasArrived: Bool { route.hasArrived }
    var isIdle: Bool { route.isIdle }

    func isDirect(isLocal: Bool) -> Bool { (isLocal ? localRoute : route).isDirect }

    /// The name of the shard that was last known to serve the keys.
    var holder: String { lineage[route.candidates.count - 1] }

    func locate(isLocal: Bool = false, completion: @escaping (ServiceReply) -> Void) {
        (isLocal ? localRoute : route).locate(completion: completion)
    }

    var featureLevel: UInt16 { min(own().featureLevel, route.server.featureLevel) }
    var hasTable: Bool { own().hasTable && route.server.hasTable }
    // Empty, since each shard on the route reports its own waits.
    var waits: [Wait] { [] }

    func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        switch command {
        // Commands on all keys go to the owner: it shows no keys before it serves them, and the former shard leaves out those that it has
        // handed over. This node's replicas may both leave the keys out for a moment, so a local read first waits until one of them serves
        // the keys.
        case .query(.count), .query(.scan), .query(.randomKey):
            guard isLocal, !localRoute.hasArrived else {
                return own().execute(command, isLocal: isLocal, connection: connection, completion: completion)
            }
            localRoute.locate { [owner = own] reply in
                if case .failed = reply { completion(reply) } else { owner().execute(command, isLocal: true, completion: completion) }
            }
        case .query(.databaseSizes), .query(.keyCounts), .query(.libraries), .query(.transfers):
            own().execute(command, isLocal: isLocal, connection: connection, completion: completion)
        case .query(.read(is StopAwaiting)):
            for former in route.candidates.dropFirst() { former.execute(command, isLocal: isLocal) { _ in } }
            own().execute(command, isLocal: isLocal, completion: completion)
        // A long poll may take seconds. So it only locates the keys and then bypasses the route, where other commands would wait for it.
        case .query(.read(is AwaitElements)) where !route.hasArrived:
            route.locate { [route] reply in
                if case .failed = reply {
                    completion(reply)
                } else {
                    route.server.execute(command, isLocal: isLocal, completion: completion)
                }
            }
        default: (isLocal ? localRoute : route).execute(command, of: connection, completion: completion)
        }
    }

    func leasedTable() -> LeasedTable? { route.isDirect ? own().leasedTable() : nil }
    func answerInline(_ procedure: Procedure) -> Outcome? { route.isDirect ? own().answerInline(procedure) : nil }

    func reportChanges(_ isWanted: Bool) { own().reportChanges(isWanted) }

    func administer(_ task: ShardTask, completion: @escaping (AdministrationReply) -> Void) {
        own().administer(task, completion: completion)
    }
}
