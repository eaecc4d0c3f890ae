import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DecreeSharding

/// Holds back commands that need a higher feature level than the shard is known to have, and asks the leader for the current level. A
/// leader that runs the previous release would mishandle such commands. Later commands of the same connections wait too. While the level is
/// below `FeatureLevel.floor`, writes wait for the leader to raise it.
final class FeatureLevelGate {
    private typealias HeldCommand = (command: Command, connection: ConnectionID, completion: ShardClient.Completion, until: Instant)

    /// The delay before the leader is asked for the feature level again. It is short, since a new leader raises the level to
    /// `FeatureLevel.floor` immediately.
    private static let retryDelay = TimeSpan.milliseconds(50)

    private unowned let clients: ShardClients
    private let timing: any TimingPort
    private let settings: ShardServer.Settings
    private var heldCommands: [HeldCommand] = []
    private var connectionsWithHeldCommands: Set<ConnectionID> = []
    /// When the leader may next be asked for the feature level. It is `distantFuture` while such a query is in flight.
    private var nextLevelQueryAt = Instant.zero
    private var lastLevelQueryFailure: ServiceFailure?

    init(_ clients: ShardClients, _ settings: ShardServer.Settings, _ timing: any TimingPort) {
        self.clients = clients
        self.settings = settings
        self.timing = timing
    }

    var heldCommandCount: Int { heldCommands.count }

    /// The next moment at which `tick` has something to do.
    var nextTickAt: Instant { heldCommands.first.map { min($0.until, nextLevelQueryAt) } ?? .distantFuture }

    func execute(_ command: Command, of connection: ConnectionID, completion: @escaping ShardClient.Completion) {
        if clients.featureLevel.allows(command), !connectionsWithHeldCommands.contains(connection) {
            return clients.dispatchWithoutLevelCheck(command, of: connection, completion: completion)
        }
        guard heldCommandCount < settings.limits.unansweredClientWritesMax else {
            return completion(.failed(.busy("too many commands are waiting; try again")))
        }
        heldCommands.append((command, connection, completion, timing.now + settings.cluster.requestTimeout))
        connectionsWithHeldCommands.insert(connection)
        if heldCommandCount == 1 { tick() }
    }

    func failHeldCommands(with failure: ServiceFailure) {
        connectionsWithHeldCommands = []
        for held in exchange(&heldCommands, with: []) { held.completion(.failed(failure)) }
    }

    func tick() {
        guard !heldCommands.isEmpty else { return }
        let overdue = heldCommands.prefix { timing.now >= $0.until }
        heldCommands.removeFirst(overdue.count)
        if heldCommands.allSatisfy({ clients.featureLevel.allows($0.command) }) {
            releaseHeldCommands()
        } else if timing.now >= nextLevelQueryAt {
            nextLevelQueryAt = .distantFuture
            clients.dispatchWithoutLevelCheck(.query(.featureLevel), of: .nodeInternal) { [weak self] in self?.handleLevelReply($0) }
        }
        for held in overdue {
            held.completion(.failed(lastLevelQueryFailure ?? .unavailable("no leader was reached in time: nothing happened")))
        }
    }

    private func handleLevelReply(_ reply: ServiceReply) {
        nextLevelQueryAt = timing.now + Self.retryDelay
        switch reply {
        case .failed(let failure): lastLevelQueryFailure = failure
        case .outcome(.integer(let level)) where level >= FeatureLevel.floor.rawValue:
            lastLevelQueryFailure = nil
            clients.raiseFeatureLevel(to: FeatureLevel(rawValue: UInt16(clamping: level)))
            releaseHeldCommands()
        case .outcome(.integer(let level)) where level > FeatureLevel.v1.rawValue:
            lastLevelQueryFailure = .heldBelowFloor
            releaseHeldReads()
        case .outcome: lastLevelQueryFailure = .featureLevelNotReached(.floor)
        }
    }

    /// A leader of the last release stays below the floor while a member runs an older one. It can still answer every read of its own
    /// release, and this node must see changes to the users in the map. Reads behind a held command of their connection keep waiting.
    private func releaseHeldReads() {
        var reads: [HeldCommand] = []
        connectionsWithHeldCommands = []
        for held in exchange(&heldCommands, with: []) {
            if case .query = held.command, FeatureLevel.floor.allows(held.command), !connectionsWithHeldCommands.contains(held.connection) {
                reads.append(held)
            } else {
                heldCommands.append(held)
                connectionsWithHeldCommands.insert(held.connection)
            }
        }
        for held in reads { clients.dispatchWithoutLevelCheck(held.command, of: held.connection, completion: held.completion) }
    }

    /// Sends the held commands that the feature level allows, and fails the others. It sends first, since a failed command's completion may
    /// submit its connection's next command, which must not overtake the held ones.
    private func releaseHeldCommands() {
        let all = exchange(&heldCommands, with: [])
        let level = clients.featureLevel
        connectionsWithHeldCommands = []
        for held in all where level.allows(held.command) {
            clients.dispatchWithoutLevelCheck(held.command, of: held.connection, completion: held.completion)
        }
        for held in all where !level.allows(held.command) {
            held.completion(.failed(.featureLevelNotReached(FeatureLevel(neededFor: held.command))))
        }
    }
}
