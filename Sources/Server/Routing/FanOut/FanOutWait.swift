import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState

/// The wait of a blocking command, such as `BLPOP`, for keys of several shards. It joins the queue at each shard's leader, until one of
/// them answers.
struct FanOutWait {
    /// How long a newly blocked client waits for the other leaders' answers after the first one. It is kept short, since the client is in
    /// no leader's queue meanwhile.
    private static let answerTimeMax: TimeSpan = .milliseconds(500)

    /// The requests for each shard. `wait` is nil if the command is a `StopAwaiting`, which only ends a wait.
    private var parts: [(ordinal: Int, wait: AwaitElements?, stop: StopAwaiting)] = []

    /// Fails unless the command is an `AwaitElements` or a `StopAwaiting`. `ordinals` names the owning shard of each key.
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

    /// Sends each shard its request, and passes on the reply that ends the wait. `shards` is indexed by ordinal.
    func execute(at shards: [any CommandExecutor], clock: RouterClock, completion: @escaping (ServiceReply) -> Void) {
        var answerCount: Int = 0
        var isOver: Bool = false
        for part in parts where !isOver || part.wait == nil {
            shards[part.ordinal].execute(.query(.read(part.wait ?? part.stop)), isLocal: false) { reply in
                guard !isOver else { return }
                answerCount += 1
                // Once a newly blocked client gets the reply 0, it ignores keys of a wrong type. So 0 is passed on only after every leader
                // has given it for its own keys. Any other reply is passed on immediately.
                let isLast: Bool = reply != .outcome(.integer(0)) || part.wait?.hasWaited != false || answerCount == parts.count
                isOver = isLast
                if answerCount == 1 { stopOtherWaits(at: shards, besides: part.ordinal) }
                guard !isLast else { return completion(reply) }
                clock.runAfter(Self.answerTimeMax) { if !exchange(&isOver, with: true) { completion(.outcome(.integer(-1))) } }
            }
        }
    }

    /// Ends the wait at all other leaders, which then answer it immediately. They would otherwise reserve elements for a client that no
    /// longer listens to them.
    private func stopOtherWaits(at shards: [any CommandExecutor], besides ordinal: Int) {
        for other in parts where other.wait != nil && other.ordinal != ordinal {
            shards[other.ordinal].execute(.query(.read(other.stop)), isLocal: false) { _ in }
        }
    }
}
