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
        case localReplica(holdCommandsUntil: Instant, isGroupStarting: Bool)
        /// This node has no replica, and has to ask the leader for the level. A leader below level 4 does not say which level it has.
        case remoteLeader(isQueryInFlight: Bool)
    }

    private static let postElectionGracePeriod = TimeSpan.milliseconds(1000)

    private unowned let clients: ShardClients
    private let timing: any TimingPort
    private let settings: ShardServer.Settings
    private var levelSource = LevelSource.localReplica(holdCommandsUntil: .distantFuture, isGroupStarting: false)
    private var heldCommands: [(command: Command, connection: ConnectionID, completion: ShardClient.Completion, until: Instant)] = []
    private var connectionsWithHeldCommands: Set<ConnectionID> = []

    init(_ clients: ShardClients, _ settings: ShardServer.Settings, _ timing: any TimingPort) {
        self.clients = clients
        self.settings = settings
        self.timing = timing
    }

    var heldCommandCount: Int { heldCommands.count }

    /// The next moment at which `tick` has something to do.
    var nextTickAt: Instant { heldCommands.first.map { min($0.until, holdCommandsUntil) } ?? .distantFuture }

    private var holdCommandsUntil: Instant { if case .localReplica(let moment, _) = levelSource { moment } else { .distantFuture } }

    func execute(_ command: Command, of connection: ConnectionID, completion: @escaping ShardClient.Completion) {
        if allows(command), !connectionsWithHeldCommands.contains(connection) {
            return clients.dispatchWithoutLevelCheck(command, of: connection, completion: completion)
        }
        guard heldCommandCount < settings.limits.unansweredClientWritesMax else {
            return completion(.failed(.busy("too many commands are waiting; try again")))
        }
        heldCommands.append((command, connection, completion, timing.now + settings.cluster.requestTimeout))
        connectionsWithHeldCommands.insert(connection)
        if heldCommandCount == 1 { tick() }
    }

    /// Records the new status of this node's replica, which is nil if there is none. Then releases the held commands that need not wait any
    /// longer.
    func updateGroupStatus(_ status: GroupStatus?) {
        let isFirstLeader = holdCommandsUntil == .distantFuture && status?.leader != nil
        let moment = isFirstLeader ? timing.now + Self.postElectionGracePeriod : holdCommandsUntil
        levelSource =
            status.map { .localReplica(holdCommandsUntil: moment, isGroupStarting: $0.level < $0.firstLevel) }
            ?? .remoteLeader(isQueryInFlight: false)
        tick()
    }

    func failHeldCommands(with failure: ServiceFailure) {
        connectionsWithHeldCommands = []
        for held in exchange(&heldCommands, with: []) { held.completion(.failed(failure)) }
    }

    func tick() {
        guard !heldCommands.isEmpty else { return }
        while let first = heldCommands.first, timing.now >= first.until {
            heldCommands.removeFirst().completion(.failed(.unavailable("no leader was reached in time: nothing happened")))
        }
        if timing.now >= holdCommandsUntil || heldCommands.allSatisfy({ allows($0.command) }) { return releaseHeldCommands(failure: nil) }
        guard case .remoteLeader(isQueryInFlight: false) = levelSource else { return }
        levelSource = .remoteLeader(isQueryInFlight: true)
        clients.dispatchWithoutLevelCheck(.query(.featureLevel), of: .nodeInternal) { [weak self] in self?.handleLeaderLevelReply($0) }
    }

    private func handleLeaderLevelReply(_ reply: ServiceReply) {
        guard case .remoteLeader = levelSource else { return }
        levelSource = .remoteLeader(isQueryInFlight: false)
        if case .outcome(.integer(let level)) = reply { clients.raiseFeatureLevel(to: FeatureLevel(rawValue: UInt16(clamping: level))) }
        if case .failed(let failure) = reply { releaseHeldCommands(failure: failure) } else { releaseHeldCommands(failure: nil) }
    }

    private func allows(_ command: Command) -> Bool {
        switch levelSource {
        case .localReplica: clients.featureLevel.allows(command)
        case .remoteLeader: clients.featureLevel >= .v4 || !command.mustWaitForLevel4
        }
    }

    /// Sends the held commands that the feature level allows, and fails the others. It sends first, since a failed command's completion may
    /// submit its connection's next command, which must not overtake the held ones.
    private func releaseHeldCommands(failure: ServiceFailure?) {
        let all = exchange(&heldCommands, with: [])
        let refused = all.filter { !allows($0.command) }
        connectionsWithHeldCommands = []
        for held in all where allows(held.command) {
            clients.dispatchWithoutLevelCheck(held.command, of: held.connection, completion: held.completion)
        }
        for held in refused { held.completion(.failed(failure ?? refusal(of: held.command))) }
    }

    /// Returns the error for a command that the feature level does not allow. While a new group is starting, that is `shardIsStarting`. The
    /// router would take `featureLevelNotReached` to mean that the cluster has older nodes, and give up atomicity across shards.
    private func refusal(of command: Command) -> ServiceFailure {
        if case .localReplica(_, isGroupStarting: true) = levelSource {
            .shardIsStarting
        } else {
            .featureLevelNotReached(FeatureLevel(neededFor: command))
        }
    }
}
