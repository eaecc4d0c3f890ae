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
    package let unansweredShardNames: [String]
}

/// Tracks the transactions across shards that this shard takes part in, each with its locks and its state in the two-phase commit. A live
/// coordinator keeps signalling that it still works on its transaction. If it falls silent, this shard's leader ends the transaction
/// itself, by asking the other participants for their votes (docs/internals/transactions.md, "Transactions across shards").
final class TransactionRecovery {
    private struct ParticipantRecord {
        var transaction: OpenTransaction
        let enteredStateAt: Instant
        /// When the leader next tries to end the transaction without its coordinator. `distantFuture` while such an attempt is in progress.
        var recoveryDueAt: Instant
        var unansweredShardNames: Set<String> = []
    }

    /// How long a coordinator may be silent before this shard's leader ends the transaction itself. A live coordinator signals more often.
    /// Recovery is safe at any time, and at worst makes the coordinator retry.
    private static let coordinatorSilenceTimeout: TimeSpan = .milliseconds(1000)
    private static let overdueCheckInterval: TimeSpan = .milliseconds(100)
    private static let recoveryRetryDelay: TimeSpan = .milliseconds(250)

    private let ownShardName: String
    private let timing: any TimingPort
    /// A transaction that stays prepared for this long is marked as stalled. Commands on its keys then fail, instead of waiting for its
    /// commit or abort.
    private let commitDecisionTimeout: TimeSpan
    /// Returns the connection for sending commands to a participating shard, which may be this one.
    var executorOfShard: (ShardID) -> (any CommandExecutor)? = { _ in nil }
    private var participantRecords: [TransactionID: ParticipantRecord] = [:]
    private var transactionsBeingMarkedStalled: Set<TransactionID> = []
    private(set) var deadline: Instant = .distantFuture

    init(ownShardName: String, timing: any TimingPort, procedureTimeout: TimeSpan) {
        self.ownShardName = ownShardName
        self.timing = timing
        commitDecisionTimeout = max(procedureTimeout / 2, Self.coordinatorSilenceTimeout * 2)
    }

    var hasOpenTransactions: Bool { !participantRecords.isEmpty }

    /// Whether a transaction has locked keys in `range`. A stalled one, which is overdue to commit or abort, does not count: waiting for
    /// its locks might never end.
    func hasLocks(in range: KeyBounds) -> Bool {
        participantRecords.values.contains { $0.transaction.state != .stalled && $0.transaction.locks.uses(range) }
    }

    func state(of id: TransactionID) -> OpenTransaction.State? { participantRecords[id]?.transaction.state }

    /// The transactions that are prepared here and await their commit or abort. Their clients may have been told of a commit already,
    /// although the table does not show the writes yet.
    var undecidedTransactionIDs: [TransactionID] { participantRecords.values.filter(\.transaction.isUndecided).map(\.transaction.id) }

    /// The transactions that have awaited their commit or abort for at least `coordinatorSilenceTimeout`, oldest first.
    var overdueTransactions: [OverdueTransaction] {
        let now = timing.now
        return participantRecords.values.filter { $0.transaction.isUndecided && now - $0.enteredStateAt >= Self.coordinatorSilenceTimeout }
            .sorted { ($0.enteredStateAt, $0.transaction.id) < ($1.enteredStateAt, $1.transaction.id) }
            .map {
                OverdueTransaction(
                    transaction: $0.transaction, age: now - $0.enteredStateAt, unansweredShardNames: $0.unansweredShardNames.sorted())
            }
    }

    /// Postpones recovery, since the transaction's coordinator has shown that it is alive. A prepared transaction is postponed only so far
    /// that its recovery still starts before `commitDecisionTimeout`, after which commands on its keys fail.
    func postponeRecovery(_ id: TransactionID) {
        guard let part = participantRecords[id], part.transaction.state == .locked || part.transaction.state == .prepared else { return }
        let end: Instant =
            part.transaction.state == .locked
            ? .distantFuture : part.enteredStateAt + commitDecisionTimeout - Self.coordinatorSilenceTimeout
        participantRecords[id]?.recoveryDueAt = max(part.recoveryDueAt, min(timing.now + Self.coordinatorSilenceTimeout, end))
    }

    func applyChanges(_ changes: TransactionRecordChanges) {
        if changes.listsAllOpenTransactions { participantRecords = participantRecords.filter { changes.records[$0.key] != nil } }
        let now = timing.now
        for (id, open) in changes.records {
            guard let open else {
                participantRecords[id] = nil
                continue
            }
            if participantRecords[id]?.transaction.isUndecided == true, open.isUndecided {
                participantRecords[id]?.transaction = open
            } else {
                let wait = open.state == .locked ? .milliseconds(Int64(open.milliseconds)) : Self.coordinatorSilenceTimeout
                participantRecords[id] = ParticipantRecord(transaction: open, enteredStateAt: now, recoveryDueAt: now + wait)
            }
        }
    }

    func tick(isLeader: Bool) {
        guard isLeader, !participantRecords.isEmpty else { return deadline = .distantFuture }
        let now = timing.now
        guard deadline == .distantFuture || now >= deadline else { return }
        deadline = now + Self.overdueCheckInterval
        let due: [ParticipantRecord] = participantRecords.values.filter {
            $0.recoveryDueAt <= now || $0.transaction.state == .prepared && now - $0.enteredStateAt >= commitDecisionTimeout
        }
        for part in due.sorted(by: { $0.transaction.id < $1.transaction.id }) {
            if part.transaction.state == .prepared, now - part.enteredStateAt >= commitDecisionTimeout {
                markAsStalled(part.transaction.id)
            }
            if part.recoveryDueAt <= now { recoverTransaction(part.transaction) }
        }
    }

    private func markAsStalled(_ id: TransactionID) {
        guard transactionsBeingMarkedStalled.insert(id).inserted else { return }
        send(.stall(id), to: ownShardName) { [weak self] _ in self?.transactionsBeingMarkedStalled.remove(id) }
    }

    private func recoverTransaction(_ open: OpenTransaction) {
        participantRecords[open.id]?.recoveryDueAt = .distantFuture
        let others = open.participants.map(\.shard).filter { $0 != ownShardName }
        switch open.state {
        // To release the locks, ask this shard for its vote: a shard that has not prepared the transaction then gives it up. Sending an
        // abort instead could undo a prepare that has arrived meanwhile.
        case .locked: sendAndCollectOutcomes(.ask(open.id), for: open, at: [ownShardName]) { _ in }
        case .prepared, .stalled: collectVotes(others, about: open)
        case .committed:
            sendAndCollectOutcomes(.commit(open.id, open.participants), for: open, at: others) { [weak self] outcomes in
                guard let self, outcomes.count == others.count else { return }
                send(.forget([open.id]), to: ownShardName) { _ in }
            }
        }
    }

    private func collectVotes(_ others: [String], about open: OpenTransaction) {
        var votes = VoteTally(on: open.id, of: open.participants.map(\.shard))
        votes.add(.prepared(slot: open.slot, outcomes: nil), of: ownShardName)
        sendAndCollectOutcomes(.ask(open.id), for: open, at: others) { [weak self] outcomes in
            for (name, outcome) in outcomes { votes.add(Vote(outcome), of: name) }
            guard let decision = votes.decision else { return }
            for participant in open.participants { self?.send(decision, to: participant.shard) { _ in } }
        }
    }

    /// Sends `command` to `shards`, and calls `then` with the outcomes of those that have applied it. Unless the transaction's state here
    /// changes, recovery tries again after `recoveryRetryDelay`.
    private func sendAndCollectOutcomes(
        _ command: TwoPhaseCommand, for open: OpenTransaction, at shards: [String], then: @escaping ([String: Outcome]) -> Void
    ) {
        var outcomes: [String: Outcome] = [:]
        var missingCount = shards.count
        let finish: () -> Void = { [weak self] in
            guard let self else { return }
            if participantRecords[open.id]?.recoveryDueAt == .distantFuture {
                participantRecords[open.id]?.recoveryDueAt = timing.now + Self.recoveryRetryDelay
            }
            then(outcomes)
        }
        participantRecords[open.id]?.unansweredShardNames = Set(shards)
        for name in shards {
            send(command, to: name) { [weak self] reply in
                if case .outcome(let outcome) = reply {
                    outcomes[name] = outcome
                    self?.participantRecords[open.id]?.unansweredShardNames.remove(name)
                }
                missingCount -= 1
                if missingCount == 0 { finish() }
            }
        }
        if shards.isEmpty { finish() }
    }

    private func send(_ command: TwoPhaseCommand, to name: String, completion: @escaping (ServiceReply) -> Void) {
        // The shard may be unknown here, since this node's shard map may be older than the coordinator's.
        guard let executor = executorOfShard(ShardID(name: name)) else {
            return completion(.failed(.unavailable("there is no such shard")))
        }
        executor.execute(.mutation(.twoPhase(command)), isLocal: false, completion: completion)
    }

    /// Commits or aborts a transaction that is stuck after its prepare, in this shard alone. An operator asks for that when another
    /// participant is lost for good.
    func forceCommitOrAbort(_ id: TransactionID, commits: Bool, completion: @escaping (AdministrationReply) -> Void) {
        guard let open = participantRecords[id]?.transaction, open.state == .stalled else {
            return completion(.error("no transaction \(id) is waiting in \(ownShardName): decree status names those that are"))
        }
        send(commits ? .commit(id, open.participants) : .abort(id), to: ownShardName) { reply in
            if case .failed(let failure) = reply { completion(.refused(failure.errorText)) } else { completion(.done) }
        }
    }
}
