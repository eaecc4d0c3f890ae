import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState

/// A range of keys that other shards serve until it has moved to its owner (docs/internals/moving-keys.md). This node does not know when that happens.
final class ArrivingShard: CommandExecutor {
    private let own: () -> any CommandExecutor
    /// The names of the shard itself, its source, and so on.
    private let lineage: [String]
    private let route: KeyRoute
    /// For reads of this node's own replicas, which may be behind. If these asked the leader, a later local read could return older data.
    private let localRoute: KeyRoute

    /// `holders` are the shard itself, the one from which it gets the keys, and so on. Commands for these keys have gone to `earlier` so far.
    init(
        firstKey: [UInt8], lineage: [String], holders: [() -> any CommandExecutor], earlier: [ArrivingShard], timeMax: TimeSpan,
        clock: RouterClock
    ) {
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
    // The shards behind this route report their own.
    var waits: [Wait] { [] }

    func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        switch command {
        // The shard shows no keys before it serves them, and the former one leaves out those that it has handed over. The replicas here may disagree
        // on that for a moment, and both leave the keys out.
        case .query(.count), .query(.scan), .query(.randomKey):
            guard isLocal, !localRoute.hasArrived else {
                return own().execute(command, isLocal: isLocal, connection: connection, completion: completion)
            }
            localRoute.locate { [own] reply in
                if case .failed = reply { completion(reply) } else { own().execute(command, isLocal: true, completion: completion) }
            }
        case .query(.databaseSizes), .query(.keyCounts), .query(.libraries), .query(.transfers):
            own().execute(command, isLocal: isLocal, connection: connection, completion: completion)
        case .query(.read(is StopAwaiting)):
            for former in route.candidates.dropFirst() { former.execute(command, isLocal: isLocal) { _ in } }
            own().execute(command, isLocal: isLocal, completion: completion)
        // The answer may take seconds. No other command waits for it.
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
