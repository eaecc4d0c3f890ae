import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState

/// A coordinator's way to the shards, by their names. It never follows keys to another shard: a recovery has to ask where the prepare went.
final class ShardLinks {
    private struct Link {
        var takesPart: Bool = false
        var openCount: Int = 0
        /// Since then requests have been open, and none has had an outcome.
        var silentSince: Instant?
        var readTime: TimeSpan = .zero
        var openRenewalCount: Int = 0
    }

    /// A prepare for a shard that is down keeps the other shards' keys locked until it is back. So a silent shard has to answer a read first.
    static let silenceMax: TimeSpan = .milliseconds(500)

    let clock: RouterClock
    private let executor: (String) -> (any CommandExecutor)?
    private var links: [String: Link] = [:]

    init(clock: RouterClock, executor: @escaping (String) -> (any CommandExecutor)?) {
        self.clock = clock
        self.executor = executor
    }

    /// How long its last read has taken.
    func readTime(of shard: String) -> TimeSpan { links[shard]?.readTime ?? .zero }

    func isSilent(_ shard: String) -> Bool { links[shard]?.silentSince.map { clock.now() - $0 > Self.silenceMax } ?? false }

    func takesRenewals(_ shard: String) -> Bool { executor(shard)?.featureLevel ?? 0 >= FeatureLevel.v4.rawValue }

    /// Any read that names a transaction renews it. The answer also shows that the shard is not silent, while a request waits there.
    func renew(_ id: TransactionID, at shard: String) {
        guard !isSilent(shard) || links[shard]?.openRenewalCount == 0 else { return }
        var renewal = PartRead()
        renewal.holder = id
        links[shard, default: Link()].openRenewalCount += 1
        read(renewal, at: shard) { [self] _ in links[shard]?.openRenewalCount -= 1 }
    }

    func write(_ command: TwoPhaseCommand, to shard: String, completion: @escaping (ServiceReply) -> Void) {
        send(.mutation(.twoPhase(command)), to: shard, completion: completion)
    }

    func read(_ read: PartRead, at shard: String, completion: @escaping (ServiceReply) -> Void) {
        let sentAt: Instant = clock.now()
        send(.query(.part(read)), to: shard) { [self] reply in
            links[shard]?.readTime = clock.now() - sentAt
            if case .outcome(.integer) = reply { return completion(.belowLevel) }
            if case .outcome = reply { links[shard]?.takesPart = true }
            completion(reply)
        }
    }

    /// Calls `completion` with nil once the shards are known to take part in transactions, and to answer. With `asksAll`, each has to answer now.
    func check(_ shards: [String], asksAll: Bool = false, completion: @escaping (ServiceReply?) -> Void) {
        let doubted: [String] = shards.filter { shard in
            let takesPart: Bool = links[shard]?.takesPart == true || executor(shard)?.featureLevel ?? 0 >= FeatureLevel.v3.rawValue
            return asksAll || !takesPart || isSilent(shard)
        }
        gather(doubted.count) { index, done in
            read(PartRead(), at: doubted[index], completion: done)
        } then: { replies in
            completion(replies.first { if case .failed = $0 { true } else { false } })
        }
    }

    private func send(_ command: Command, to shard: String, completion: @escaping (ServiceReply) -> Void) {
        guard let executor = executor(shard) else { return completion(.failed(.unavailable("this node is stopping: nothing happened"))) }
        var link: Link = links[shard] ?? Link()
        link.openCount = link.openCount + 1
        link.silentSince = link.silentSince ?? clock.now()
        links[shard] = link
        executor.execute(command, isLocal: false) { [self] reply in
            links[shard]?.openCount -= 1
            if case .outcome = reply {
                let since: Instant? = links[shard]?.openCount == 0 ? nil : clock.now()
                links[shard]?.silentSince = since
            }
            completion(reply)
        }
    }
}
