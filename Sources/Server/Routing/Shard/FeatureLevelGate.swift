import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DecreeSharding

/// Holds back commands that need a higher feature level than the shard is known to have, and all later commands of their connections. A
/// leader of an older release would mishandle them: it closes the connection at an unknown read, refuses an unknown write until that times
/// out, and runs only part of a transaction with unknown commands.
final class FeatureLevelGate {
    /// From where this node learns the shard's feature level.
    private enum LevelSource {
        /// This node's replica reports the level. A leader raises the level shortly after its election, so commands that need more are held
        /// until `holdCommandsUntil` before they are refused. `isGroupStarting` is true while a new group has not reached the level that
        /// all its founding members support. Under a leader of an older release, that lasts until all members have answered it.
        case replica(settledAt: Instant, isBeginning: Bool)
        /// This node has no replica, and has to ask the leader for the level. A leader below level 4 does not say which level it has.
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

    /// Records the new status of this node's replica, which is nil if there is none. Then releases the held commands that need not wait any
    /// longer.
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

    /// Sends the held commands that the feature level allows, and fails the others. It sends first, since a failed command's completion may
    /// submit its connection's next command, which must not overtake the held ones.
    private func releaseHeldCommands(failure: ServiceFailure?) {
        let all = exchange(&heldCommands, with: [])
        let refused = all.filter { !allows($0.command) }
        heldConnections = []
        for held in all where allows(held.command) { clients.dispatch(held.command, of: held.connection, completion: held.completion) }
        for held in refused { held.completion(.failed(failure ?? refusal(of: held.command))) }
    }

    /// Returns the error for a command that the feature level does not allow. While a new group is starting, that is `shardIsStarting`. The
    /// router would take `featureLevelNotReached` to mean that the cluster has older nodes, and give up atomicity across shards.
    private func refusal(of command: Command) -> ServiceFailure {
        if case .replica(_, isBeginning: true) = source {
            .shardIsStarting
        } else {
            .featureLevelNotReached(FeatureLevel(neededFor: command))
        }
    }
}
