import DecreeCommands
package import DecreePaxos
package import DecreeShardState
import DecreeSharding

/// A transaction across shards that is prepared in this shard, and has waited for its commit or abort for longer than a live coordinator
/// should need.
package struct OverdueTransaction: Hashable, Sendable {
    package let transaction: OpenTransaction
    /// How long this replica has known of the transaction.
    package let age: TimeSpan
    /// The participating shards that have not answered this shard's latest request to recover the transaction.
    package let awaitedShards: [String]
}

/// Tracks the transactions across shards that this shard takes part in, each with its locks and its state in the two-phase commit. A live
/// coordinator keeps signalling that it still works on its transaction. If it falls silent, this shard's leader ends the transaction
/// itself, by asking the other participants for their votes (docs/internals/transactions.md, "Transactions across shards").
final class TransactionRecovery {
    private struct Part {
        var transaction: OpenTransaction
        let since: Instant
        /// When the leader next tries to end the transaction without its coordinator. The distant future while such an attempt awaits its
        /// replies.
        var recoveryDueAt: Instant
        var awaitedShards: Set<String> = []
    }

    /// How long a coordinator may be silent before this shard's leader ends the transaction itself. A live coordinator signals more often.
    /// Recovery is safe at any time, and at worst makes the coordinator retry.
    private static let recoveryDelay: TimeSpan = .milliseconds(1000)
    private static let checkInterval: TimeSpan = .milliseconds(100)
    private static let retryDelay: TimeSpan = .milliseconds(250)

    private let shard: String
    private let timing: any TimingPort
    /// A transaction that stays prepared for this long is marked as stalled. Commands on its keys then fail, instead of waiting for its
    /// commit or abort.
    private let decisionWaitMax: TimeSpan
    /// Returns the connection for sending commands to a participating shard, which may be this one.
    var executor: (ShardID) -> (any CommandExecutor)? = { _ in nil }
    private var parts: [TransactionID: Part] = [:]
    private var stallsInFlight: Set<TransactionID> = []
    /// When `tick` next has something to do.
    private(set) var deadline: Instant = .distantFuture

    init(shard: String, timing: any TimingPort, requestTimeout: TimeSpan) {
        self.shard = shard
        self.timing = timing
        decisionWaitMax = max(requestTimeout / 2, Self.recoveryDelay * 2)
    }

    var hasOpenTransactions: Bool { !parts.isEmpty }

    /// Whether a transaction has locked keys in `range`. A stalled one, which is overdue to commit or abort, does not count: waiting for
    /// its locks might never end.
    func hasLocks(in range: KeyBounds) -> Bool {
        parts.values.contains { $0.transaction.state != .stalled && $0.transaction.locks.uses(range) }
    }

    func state(of id: TransactionID) -> OpenTransaction.State? { parts[id]?.transaction.state }

    /// The transactions that are prepared here and await their commit or abort. Their clients may have been told of a commit already,
    /// although the table does not show the writes yet.
    var undecidedIDs: [TransactionID] { parts.values.filter(\.transaction.isUndecided).map(\.transaction.id) }

    /// The transactions that have awaited their commit or abort for at least `silenceBeforeRecovery`, oldest first.
    var overdueTransactions: [OverdueTransaction] {
        let now: Instant = timing.now
        return parts.values.filter { $0.transaction.isUndecided && now - $0.since >= Self.recoveryDelay }
            .sorted { ($0.since, $0.transaction.id) < ($1.since, $1.transaction.id) }
            .map { OverdueTransaction(transaction: $0.transaction, age: now - $0.since, awaitedShards: $0.awaitedShards.sorted()) }
    }

    /// Postpones recovery, since the transaction's coordinator has shown that it is alive. For a prepared transaction there is a limit: its
    /// recovery starts before `undecidedTimeBeforeStall` is over, when commands on its keys begin to fail.
    func renew(_ id: TransactionID) {
        guard let part = parts[id], part.transaction.state == .locked || part.transaction.state == .prepared else { return }
        let end: Instant = part.transaction.state == .locked ? .distantFuture : part.since + decisionWaitMax - Self.recoveryDelay
        parts[id]?.recoveryDueAt = max(part.recoveryDueAt, min(timing.now + Self.recoveryDelay, end))
    }

    func applyChanges(_ changes: TransactionRecordChanges) {
        if changes.isComplete { parts = parts.filter { changes.records[$0.key] != nil } }
        let now: Instant = timing.now
        for (id, open) in changes.records {
            guard let open else {
                parts[id] = nil
                continue
            }
            if parts[id]?.transaction.isUndecided == true, open.isUndecided {
                parts[id]?.transaction = open
            } else {
                let wait: TimeSpan = open.state == .locked ? .milliseconds(Int64(open.milliseconds)) : Self.recoveryDelay
                parts[id] = Part(transaction: open, since: now, recoveryDueAt: now + wait)
            }
        }
    }

    func tick(isLeader: Bool) {
        guard isLeader, !parts.isEmpty else { return deadline = .distantFuture }
        let now: Instant = timing.now
        guard deadline == .distantFuture || now >= deadline else { return }
        deadline = now + Self.checkInterval
        let due: [Part] = parts.values.filter {
            $0.recoveryDueAt <= now || $0.transaction.state == .prepared && now - $0.since >= decisionWaitMax
        }
        for part in due.sorted(by: { $0.transaction.id < $1.transaction.id }) {
            if part.transaction.state == .prepared, now - part.since >= decisionWaitMax { markAsStalled(part.transaction.id) }
            if part.recoveryDueAt <= now { recover(part.transaction) }
        }
    }

    private func markAsStalled(_ id: TransactionID) {
        guard stallsInFlight.insert(id).inserted else { return }
        send(.stall(id), to: shard) { [weak self] _ in self?.stallsInFlight.remove(id) }
    }

    private func recover(_ open: OpenTransaction) {
        parts[open.id]?.recoveryDueAt = .distantFuture
        let others: [String] = open.participants.map(\.shard).filter { $0 != shard }
        switch open.state {
        // Release the locks by asking this shard for its own vote, which makes it give up a transaction that it has not prepared. An abort
        // instead might undo a prepare that has come meanwhile.
        case .locked: sendRound(.ask(open.id), for: open, at: [shard]) { _ in }
        case .prepared, .stalled: collectVotes(others, about: open)
        case .committed:
            sendRound(.commit(open.id, open.participants), for: open, at: others) { [weak self] outcomes in
                guard let self, outcomes.count == others.count else { return }
                send(.forget([open.id]), to: shard) { _ in }
            }
        }
    }

    private func collectVotes(_ others: [String], about open: OpenTransaction) {
        var votes = Votes(on: open.id, of: open.participants.map(\.shard))
        votes.add(.prepared(slot: open.slot, outcomes: nil), of: shard)
        sendRound(.ask(open.id), for: open, at: others) { [weak self] outcomes in
            for (name, outcome) in outcomes { votes.add(Vote(outcome), of: name) }
            guard let decision = votes.decision else { return }
            for participant in open.participants { self?.send(decision, to: participant.shard) { _ in } }
        }
    }

    /// Sends `command` to `shards`, and calls `then` with the outcomes of those that have applied it. Unless the transaction's state here
    /// changes, recovery tries again after `recoveryRetryDelay`.
    private func sendRound(
        _ command: TwoPhaseCommand, for open: OpenTransaction, at shards: [String], then: @escaping ([String: Outcome]) -> Void
    ) {
        var outcomes: [String: Outcome] = [:]
        var missingCount: Int = shards.count
        let finish: () -> Void = { [weak self] in
            guard let self else { return }
            if parts[open.id]?.recoveryDueAt == .distantFuture { parts[open.id]?.recoveryDueAt = timing.now + Self.retryDelay }
            then(outcomes)
        }
        parts[open.id]?.awaitedShards = Set(shards)
        for name in shards {
            send(command, to: name) { [weak self] reply in
                if case .outcome(let outcome) = reply {
                    outcomes[name] = outcome
                    self?.parts[open.id]?.awaitedShards.remove(name)
                }
                missingCount -= 1
                if missingCount == 0 { finish() }
            }
        }
        if shards.isEmpty { finish() }
    }

    private func send(_ command: TwoPhaseCommand, to name: String, completion: @escaping (ServiceReply) -> Void) {
        // The shard may be unknown here, since this node's shard map may be older than the coordinator's.
        guard let executor = executor(ShardID(name: name)) else { return completion(.failed(.unavailable("there is no such shard"))) }
        executor.execute(.mutation(.twoPhase(command)), isLocal: false, completion: completion)
    }

    /// Commits or aborts a transaction that is stuck after its prepare, in this shard alone. An operator asks for that when another
    /// participant is lost for good.
    func decide(_ id: TransactionID, commits: Bool, completion: @escaping (AdministrationReply) -> Void) {
        guard let open = parts[id]?.transaction, open.state == .stalled else {
            return completion(.error("no transaction \(id) is waiting in \(shard): decree status names those that are"))
        }
        send(commits ? .commit(id, open.participants) : .abort(id), to: shard) { reply in
            if case .failed(let failure) = reply { completion(.refused(failure.errorText)) } else { completion(.done) }
        }
    }
}
