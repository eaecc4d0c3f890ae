import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState

/// Sends a coordinator's requests to shards by name, and tracks which shards are *silent*: they have had requests in flight for a while,
/// and have answered none. It never follows moved keys to another shard, since a recovery has to ask the very shard that got the prepare.
final class ShardLinks {
    private struct Link {
        var supportsTransactions: Bool = false
        var inFlightCount: Int = 0
        /// Since when requests have been in flight without any outcome. Nil after the last one in flight has had its outcome.
        var silentSince: Instant?
        var lastReadDuration: TimeSpan = .zero
        var renewalsInFlight: Int = 0
    }

    /// After this time without an outcome, a shard counts as silent, and has to answer a read before it gets a prepare. A prepare for a
    /// shard that is down would keep the other shards' keys locked until it is back.
    static let silenceMax: TimeSpan = .milliseconds(500)

    let clock: RouterClock
    private let executor: (String) -> (any CommandExecutor)?
    private var links: [String: Link] = [:]

    init(clock: RouterClock, executor: @escaping (String) -> (any CommandExecutor)?) {
        self.clock = clock
        self.executor = executor
    }

    /// Returns how long the last read of this shard took, or zero before the first.
    func lastReadDuration(of shard: String) -> TimeSpan { links[shard]?.lastReadDuration ?? .zero }

    func isSilent(_ shard: String) -> Bool { links[shard]?.silentSince.map { clock.now() - $0 > Self.silenceMax } ?? false }

    func supportsRenewals(_ shard: String) -> Bool { executor(shard)?.featureLevel ?? 0 >= FeatureLevel.v4.rawValue }

    /// Renews the transaction's locks or prepare in this shard, by an empty read that names it. The answer also keeps the shard from
    /// counting as silent while another request waits there.
    func renew(_ id: TransactionID, at shard: String) {
        guard !isSilent(shard) || links[shard]?.renewalsInFlight == 0 else { return }
        var renewal = PartRead()
        renewal.holder = id
        links[shard, default: Link()].renewalsInFlight += 1
        read(renewal, at: shard) { [self] _ in links[shard]?.renewalsInFlight -= 1 }
    }

    func write(_ command: TwoPhaseCommand, to shard: String, completion: @escaping (ServiceReply) -> Void) {
        send(.mutation(.twoPhase(command)), to: shard, completion: completion)
    }

    func read(_ read: PartRead, at shard: String, completion: @escaping (ServiceReply) -> Void) {
        let sentAt: Instant = clock.now()
        send(.query(.part(read)), to: shard) { [self] reply in
            links[shard]?.lastReadDuration = clock.now() - sentAt
            if case .outcome(.integer) = reply { return completion(.belowTransactionLevel) }
            if case .outcome = reply { links[shard]?.supportsTransactions = true }
            completion(reply)
        }
    }

    /// Checks that the shards support transactions and answer. `completion` gets nil, or the first failure. Only shards that are in doubt
    /// are sent a test read, unless `asksAll` is set.
    func checkAvailability(_ shards: [String], asksAll: Bool = false, completion: @escaping (ServiceReply?) -> Void) {
        let doubted: [String] = shards.filter { shard in
            let takesPart: Bool =
                links[shard]?.supportsTransactions == true || executor(shard)?.featureLevel ?? 0 >= FeatureLevel.v3.rawValue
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
        link.inFlightCount = link.inFlightCount + 1
        link.silentSince = link.silentSince ?? clock.now()
        links[shard] = link
        executor.execute(command, isLocal: false) { [self] reply in
            links[shard]?.inFlightCount -= 1
            if case .outcome = reply {
                let since: Instant? = links[shard]?.inFlightCount == 0 ? nil : clock.now()
                links[shard]?.silentSince = since
            }
            completion(reply)
        }
    }
}
