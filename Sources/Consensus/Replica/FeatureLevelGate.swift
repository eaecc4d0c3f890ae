import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// Holds commands that the group can't carry out yet, since its feature level is too low. The first leader of a new group raises the level a moment
/// after its election, and so does the first one after an upgrade. So these commands wait a little before they are refused.
final class FeatureLevelGate {
    typealias Waiting = (command: Command, connection: ConnectionID, completion: (ServiceReply) -> Void)

    /// How long a leader may take to raise the level.
    private static let raisingTime = TimeSpan.milliseconds(1000)

    /// Release 0.2.0 takes commands of 8 MiB, by an estimate that leaves out some fields.
    private static let earlierCommandBytesMax: Int = 9 << 20

    private let timing: any TimingPort
    private let waitingMax: Int
    private let timeMax: TimeSpan
    private var waiting: [(level: UInt16, until: Instant, waiting: Waiting)] = []
    private var firstLedAt: Instant?
    /// The log does not have the group's first level yet. That lasts only under a leader of an earlier release, which waits for all members.
    private var isBeginning: Bool = false

    init(timing: any TimingPort, waitingMax: Int, timeMax: TimeSpan) {
        self.timing = timing
        self.waitingMax = waitingMax
        self.timeMax = timeMax
    }

    private var raisedAt: Instant { firstLedAt.map { $0 + Self.raisingTime } ?? .distantFuture }

    var count: Int { waiting.count }

    /// The next moment at which `ready` has something to do.
    var deadline: Instant { waiting.first.map { min($0.until, raisedAt) } ?? .distantFuture }

    /// Whether a command has to wait. All commands behind a waiting one wait too, since commands take effect in their order.
    func holds(_ command: @autoclosure () -> Command, _ status: GroupStatus) -> Bool {
        !waiting.isEmpty || status.level < .newest && Self.neededLevel(command()) > status.level.rawValue
    }

    /// Tables of the first release do not count the keys of other databases. The second release lists an escaped key with its escape, and
    /// can't read an entry with a long first key.
    static func neededLevel(_ command: Command) -> UInt16 {
        let keys = command.keys.all
        if keys.contains(where: Database.isEscaped) { return 3 }
        if case .mutation(let mutation) = command, mutation.hasLongFirstKey { return 3 }
        if command.byteCount > Self.earlierCommandBytesMax { return 3 }
        return max(keys.contains { Database(of: $0) != .first } ? 2 : 1, command.neededLevel)
    }

    func take(_ command: Command, of connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        let level = Self.neededLevel(command)
        guard !waiting.isEmpty || timing.now < raisedAt else { return completion(refusal(level)) }
        guard waiting.count < waitingMax else { return completion(.failed(.busy("too many commands are waiting; try again"))) }
        waiting.append((level, timing.now + timeMax, (command, connection, completion)))
    }

    /// Once the level is settled, returns the commands that it allows and refuses the others. Also refuses those that have timed out.
    func ready(_ status: GroupStatus) -> [Waiting] {
        isBeginning = status.level < status.firstLevel
        if firstLedAt == nil, status.leader != nil { firstLedAt = timing.now }
        while let first = waiting.first, timing.now >= first.until {
            waiting.removeFirst().waiting.completion(.failed(.unavailable("no leader was reached in time: nothing happened")))
        }
        let isDecided = timing.now >= raisedAt || waiting.allSatisfy { $0.level <= status.level.rawValue }
        guard isDecided, !waiting.isEmpty else { return [] }
        let all = waiting
        waiting = []
        for command in all where command.level > status.level.rawValue { command.waiting.completion(refusal(command.level)) }
        return all.filter { $0.level <= status.level.rawValue }.map(\.waiting)
    }

    func removeFirst() -> Waiting? { waiting.isEmpty ? nil : waiting.removeFirst().waiting }

    /// A router takes `below(.v3)` to mean that older nodes are in the cluster, and gives up atomicity across shards.
    private func refusal(_ level: UInt16) -> ServiceReply { .failed(isBeginning ? .beginning : .below(FeatureLevel(rawValue: level))) }
}
