import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DecreeSharding

/// Holds back the commands that need a higher feature level than the shard is known to have, and the later commands of their connections.
/// An older leader would close the connection to this node at such a read, refuse such a write until it times out, or carry out only some
/// commands of such a transaction.
final class FeatureLevelGate {
    /// From where this node learns the shard's feature level.
    private enum LevelSource {
        /// This node's replica reports the level. The first leader raises the level shortly after its election, so commands wait until
        /// `settledAt` before they are refused. `isBeginning` is true while a new group is below its first level, which under a leader of
        /// an earlier release lasts until all members have answered.
        case replica(settledAt: Instant, isBeginning: Bool)
        /// This node has no replica, and has to ask the leader. The answer shows only whether the level is at least 4.
        case leader(isAsked: Bool)
    }

    private static let levelRaiseTimeMax = TimeSpan.milliseconds(1000)

    private unowned let clients: ShardClients
    private let timing: any TimingPort
    private let settings: ShardServer.Settings
    private var source = LevelSource.replica(settledAt: .distantFuture, isBeginning: false)
    private var heldCommands: [(command: Command, connection: ConnectionID, completion: ShardClient.Completion, until: Instant)] = []
    private var heldConnections: Set<ConnectionID> = []

    init(_ clients: ShardClients, _ settings: ShardServer.Settings, _ timing: any TimingPort) {
        self.clients = clients
        self.settings = settings
        self.timing = timing
    }

    var heldCount: Int { heldCommands.count }

    /// The next moment at which `tick` has something to do.
    var deadline: Instant { heldCommands.first.map { min($0.until, settledAt) } ?? .distantFuture }

    private var settledAt: Instant { if case .replica(let moment, _) = source { moment } else { .distantFuture } }

    func execute(_ command: Command, of connection: ConnectionID, completion: @escaping ShardClient.Completion) {
        if allows(command), !heldConnections.contains(connection) {
            return clients.dispatch(command, of: connection, completion: completion)
        }
        guard heldCount < settings.limits.writesMax else { return completion(.failed(.busy("too many commands are waiting; try again"))) }
        heldCommands.append((command, connection, completion, timing.now + settings.cluster.requestTimeout))
        heldConnections.insert(connection)
        if heldCount == 1 { tick() }
    }

    /// Takes the new status of this node's replica, or nil if there is no replica, and releases the commands that need not wait any longer.
    func updateGroupStatus(_ status: GroupStatus?) {
        let isFirstLeader = settledAt == .distantFuture && status?.leader != nil
        let moment = isFirstLeader ? timing.now + Self.levelRaiseTimeMax : settledAt
        source = status.map { .replica(settledAt: moment, isBeginning: $0.level < $0.firstLevel) } ?? .leader(isAsked: false)
        tick()
    }

    func tick() {
        guard !heldCommands.isEmpty else { return }
        while let first = heldCommands.first, timing.now >= first.until {
            heldCommands.removeFirst().completion(.failed(.unavailable("no leader was reached in time: nothing happened")))
        }
        if timing.now >= settledAt || heldCommands.allSatisfy({ allows($0.command) }) { return releaseHeldCommands(failure: nil) }
        guard case .leader(isAsked: false) = source else { return }
        source = .leader(isAsked: true)
        clients.dispatch(.query(.featureLevel), of: .node) { [weak self] in self?.leaderAnswered($0) }
    }

    private func leaderAnswered(_ reply: ServiceReply) {
        guard case .leader = source else { return }
        source = .leader(isAsked: false)
        if case .outcome(.integer(let level)) = reply { clients.raiseLevel(to: FeatureLevel(rawValue: UInt16(clamping: level))) }
        if case .failed(let failure) = reply { releaseHeldCommands(failure: failure) } else { releaseHeldCommands(failure: nil) }
    }

    private func allows(_ command: Command) -> Bool {
        switch source {
        case .replica: clients.featureLevel.allows(command)
        case .leader: clients.featureLevel >= .v4 || !command.awaitsFourthLevel
        }
    }

    /// Sends the held commands that the level allows, and fails the others. The failures come last, since a completion may submit its
    /// connection's next command, which must not overtake the held ones.
    private func releaseHeldCommands(failure: ServiceFailure?) {
        let all = exchange(&heldCommands, with: [])
        let refused = all.filter { !allows($0.command) }
        heldConnections = []
        for held in all where allows(held.command) { clients.dispatch(held.command, of: held.connection, completion: held.completion) }
        for held in refused { held.completion(.failed(failure ?? refusal(of: held.command))) }
    }

    /// Returns the error for a command that the level does not allow. A group that is still starting gets `beginning`, since a router takes
    /// `below(.v3)` to mean that the cluster has older nodes, and would give up atomicity across shards.
    private func refusal(of command: Command) -> ServiceFailure {
        if case .replica(_, isBeginning: true) = source {
            .shardIsStarting
        } else {
            .featureLevelNotReached(FeatureLevel(neededFor: command))
        }
    }
}
