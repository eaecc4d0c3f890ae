import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState

/// A blocked client's wait for keys of several shards. It waits in the queue of each shard's leader, until one of them answers.
struct FanOutWait {
    /// How long a new client waits for the other leaders' answers. It is in no queue meanwhile.
    private static let answerTimeMax: TimeSpan = .milliseconds(500)

    /// `wait` is nil if the client has stopped waiting.
    private var parts: [(ordinal: Int, wait: AwaitElements?, stop: StopAwaiting)] = []

    /// Nil for any other command. `ordinals` names the owning shard of each key.
    init?(_ command: Command, ordinals: [Int]) {
        let whole: AwaitElements? = command.operation as? AwaitElements
        guard let arrival = whole?.arrival ?? (command.operation as? StopAwaiting)?.arrival else { return nil }
        let keys: [Key] = command.keys.all
        for (ordinal, positions) in Dictionary(grouping: ordinals.indices, by: { ordinals[$0] }).sorted(by: { $0.key < $1.key }) {
            var wait: AwaitElements? = whole
            wait?.keys = positions.map { keys[$0] }
            if case .entries(let ids)? = whole?.awaited { wait?.awaited = .entries(positions.map { ids[$0] }) }
            parts.append((ordinal, wait, StopAwaiting(keys: positions.map { keys[$0] }, arrival: arrival)))
        }
    }

    /// `shards` are by ordinal.
    func execute(at shards: [any CommandExecutor], clock: RouterClock, completion: @escaping (ServiceReply) -> Void) {
        var answerCount: Int = 0
        var isOver: Bool = false
        for part in parts where !isOver || part.wait == nil {
            shards[part.ordinal].execute(.query(.read(part.wait ?? part.stop)), isLocal: false) { reply in
                guard !isOver else { return }
                answerCount += 1
                // After 0 a new client ignores keys of another type. So each leader has to say it of its own keys.
                let isLast: Bool = reply != .outcome(.integer(0)) || part.wait?.hasWaited != false || answerCount == parts.count
                isOver = isLast
                if answerCount == 1 { stop(at: shards, besides: part.ordinal) }
                guard !isLast else { return completion(reply) }
                clock.later(Self.answerTimeMax) { if !exchange(&isOver, with: true) { completion(.outcome(.integer(-1))) } }
            }
        }
    }

    /// The other leaders would keep elements for a client that does not hear of them. They answer its wait now.
    private func stop(at shards: [any CommandExecutor], besides ordinal: Int) {
        for other in parts where other.wait != nil && other.ordinal != ordinal {
            shards[other.ordinal].execute(.query(.read(other.stop)), isLocal: false) { _ in }
        }
    }
}
