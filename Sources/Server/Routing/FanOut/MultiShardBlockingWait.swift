import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState

/// The wait of a blocking command, such as `BLPOP`, whose keys lie in several shards. It queues at the leader of each of those shards, and
/// ends when the first one answers.
struct MultiShardBlockingWait {
    /// How long to wait for the other shards' leaders after the first one has answered, when all must answer (on a client's first wait). It
    /// is short, because the client is no longer in any leader's queue during this time.
    private static let remainingRepliesTimeout: TimeSpan = .milliseconds(500)

    /// For each shard, the request that starts the wait and the one that cancels it. `wait` is nil if the command only cancels a wait.
    private var requestsPerShard: [(ordinal: Int, wait: AwaitElements?, stop: StopAwaiting)] = []

    /// Returns nil unless the command starts or cancels a blocking wait. `ordinals` has the index of each key's shard.
    init?(_ command: Command, ordinals: [Int]) {
        let whole = command.operation as? AwaitElements
        guard let arrival = whole?.arrival ?? (command.operation as? StopAwaiting)?.arrival else { return nil }
        let keys = command.keys.all
        for (ordinal, positions) in Dictionary(grouping: ordinals.indices, by: { ordinals[$0] }).sorted(by: { $0.key < $1.key }) {
            var wait = whole
            wait?.keys = positions.map { keys[$0] }
            if case .entries(let ids)? = whole?.awaited { wait?.awaited = .entries(positions.map { ids[$0] }) }
            requestsPerShard.append((ordinal, wait, StopAwaiting(keys: positions.map { keys[$0] }, arrival: arrival)))
        }
    }

    /// Sends each shard its request, and passes on the reply that ends the wait. Each request's `ordinal` is an index into `shards`.
    func execute(at shards: [any CommandExecutor], clock: RouterClock, completion: @escaping (ServiceReply) -> Void) {
        var answerCount = 0
        var isOver = false
        for part in requestsPerShard where !isOver || part.wait == nil {
            shards[part.ordinal].execute(.query(.read(part.wait ?? part.stop)), isLocal: false) { reply in
                guard !isOver else { return }
                answerCount += 1
                // The reply 0 means that the shard's keys have valid types, but no elements yet. Once a client has got 0, a key of the
                // wrong type no longer fails its command. So on its first wait, pass 0 on only after every shard has replied 0. Pass any
                // other reply on immediately.
                let isLast = reply != .outcome(.integer(0)) || part.wait?.hasWaited != false || answerCount == requestsPerShard.count
                isOver = isLast
                if answerCount == 1 { cancelWaitAtOtherShards(at: shards, besides: part.ordinal) }
                guard !isLast else { return completion(reply) }
                clock.runAfter(Self.remainingRepliesTimeout) { if !exchange(&isOver, with: true) { completion(.outcome(.integer(-1))) } }
            }
        }
    }

    /// Cancels the wait at the leaders of all other shards, which then answer it immediately. Otherwise they would reserve newly pushed
    /// elements for a client that no longer waits for them.
    private func cancelWaitAtOtherShards(at shards: [any CommandExecutor], besides ordinal: Int) {
        for other in requestsPerShard where other.wait != nil && other.ordinal != ordinal {
            shards[other.ordinal].execute(.query(.read(other.stop)), isLocal: false) { _ in }
        }
    }
}
