import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState

/// Sends a coordinator's requests to shards by name, and tracks which shards are unresponsive: they have had requests in flight for a
/// while, and have answered none. It never redirects a request after keys have moved, since the recovery of a transaction has to ask the
/// same shard that got the prepare.
final class CoordinatorShardLinks {
    private struct LinkState {
        var requestsInFlight: Int = 0
        /// The time since which the shard has had requests in flight without answering any. Nil once it has answered all of them.
        var unansweredSince: Instant?
        var lastReadDuration: TimeSpan = .zero
        var lockRenewalsInFlight: Int = 0
    }

    /// After this time without an answer, a shard counts as unresponsive, and gets no prepare until it has answered a test read. Preparing
    /// a transaction while one of its shards is down would lock its keys in the other shards until that shard is back.
    static let unresponsiveThreshold: TimeSpan = .milliseconds(500)

    let clock: RouterClock
    private let executorForShardName: (String) -> (any CommandExecutor)?
    private var stateByShardName: [String: LinkState] = [:]

    init(clock: RouterClock, executorForShardName: @escaping (String) -> (any CommandExecutor)?) {
        self.clock = clock
        self.executorForShardName = executorForShardName
    }

    /// Returns how long the last read of this shard took, or zero before the first. Returns nil if this node leads the shard without a
    /// lease: the time of such a read is that of its round, and not a distance. That check asks for the round, which a read needs anyway.
    func distance(to shard: String) -> TimeSpan? {
        guard executorForShardName(shard)?.tableForInlineReads()?.confirmation == nil else { return nil }
        return stateByShardName[shard]?.lastReadDuration ?? .zero
    }

    func isUnresponsive(_ shard: String) -> Bool {
        stateByShardName[shard]?.unansweredSince.map { clock.now() - $0 > Self.unresponsiveThreshold } ?? false
    }

    /// Renews the transaction's locks or prepare in this shard, by sending an empty read that carries the transaction's id. The answer also
    /// shows that the shard is responsive while another request is still waiting there.
    func keepTransactionAlive(_ id: TransactionID, at shard: String) {
        guard !isUnresponsive(shard) || stateByShardName[shard]?.lockRenewalsInFlight == 0 else { return }
        var renewal = ParticipantRead()
        renewal.lockOwner = id
        stateByShardName[shard, default: LinkState()].lockRenewalsInFlight += 1
        read(renewal, at: shard) { [self] _ in stateByShardName[shard]?.lockRenewalsInFlight -= 1 }
    }

    func sendTwoPhaseCommand(_ command: TwoPhaseCommand, to shard: String, completion: @escaping (ServiceReply) -> Void) {
        send(.mutation(.twoPhase(command)), to: shard, completion: completion)
    }

    func read(_ read: ParticipantRead, at shard: String, completion: @escaping (ServiceReply) -> Void) {
        let sentAt = clock.now()
        send(.query(.part(read)), to: shard) { [self] reply in
            stateByShardName[shard]?.lastReadDuration = clock.now() - sentAt
            completion(reply)
        }
    }

    /// Checks that the shards are responsive, and calls `completion` with nil or with the first failure. Only shards that have stopped
    /// answering are sent a test read. With `alwaysProbes`, all of them are.
    func checkShardsRespond(_ shards: [String], alwaysProbes asksAll: Bool = false, completion: @escaping (ServiceReply?) -> Void) {
        let doubted = shards.filter { asksAll || isUnresponsive($0) }
        gatherReplies(doubted.count) { index, done in
            read(ParticipantRead(), at: doubted[index], completion: done)
        } then: { replies in
            completion(replies.first { if case .failed = $0 { true } else { false } })
        }
    }

    private func send(_ command: Command, to shard: String, completion: @escaping (ServiceReply) -> Void) {
        guard let executor = executorForShardName(shard) else {
            return completion(.failed(.unavailable("this node is stopping: nothing happened")))
        }
        var link = stateByShardName[shard] ?? LinkState()
        link.requestsInFlight = link.requestsInFlight + 1
        link.unansweredSince = link.unansweredSince ?? clock.now()
        stateByShardName[shard] = link
        executor.execute(command, isLocal: false) { [self] reply in
            stateByShardName[shard]?.requestsInFlight -= 1
            if case .outcome = reply {
                let since = stateByShardName[shard]?.requestsInFlight == 0 ? nil : clock.now()
                stateByShardName[shard]?.unansweredSince = since
            }
            completion(reply)
        }
    }
}
