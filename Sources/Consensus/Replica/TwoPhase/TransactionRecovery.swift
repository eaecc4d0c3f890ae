import DecreeCommands
package import DecreePaxos
package import DecreeShardState
import DecreeSharding

/// A transaction across shards that has been undecided in a shard for longer than its coordinator should need.
package struct OverdueTransaction: Hashable, Sendable {
    package let open: OpenTransaction
    /// How long this replica has known of the transaction.
    package let age: TimeSpan
    /// The participants that have not answered the leader.
    package let awaited: [String]
}

/// Tracks the transactions across shards that this shard takes part in. A part is the shard's record of one, with its locks and its state
/// in the two-phase commit. If a coordinator stops renewing a part, the leader ends the transaction itself, by asking the other
/// participants for their votes (docs/internals/transactions.md, "Transactions across shards").
final class TransactionRecovery {
    private struct Part {
        var open: OpenTransaction
        let since: Instant
        /// When the leader next tries to recover the transaction. The distant future while a round of requests is in flight.
        var dueAt: Instant
        var awaited: Set<String> = []
    }

    /// How long a part may go without renewal before it is recovered. A live coordinator renews more often. Recovery is safe at any time,
    /// and at worst costs the coordinator another attempt.
    private static let recoveryDelay: TimeSpan = .milliseconds(1000)
    private static let interval: TimeSpan = .milliseconds(100)
    private static let retryDelay: TimeSpan = .milliseconds(250)

    private let shard: String
    private let timing: any TimingPort
    /// Commands wait for a decision at most about this long.
    private let waitMax: TimeSpan
    /// Finds the participants of a transaction, this shard among them.
    var executor: (ShardID) -> (any CommandExecutor)? = { _ in nil }
    private var parts: [TransactionID: Part] = [:]
    private var stalling: Set<TransactionID> = []
    /// When `tick` next has something to do.
    private(set) var deadline: Instant = .distantFuture

    init(shard: String, timing: any TimingPort, requestTimeout: TimeSpan) {
        self.shard = shard
        self.timing = timing
        waitMax = max(requestTimeout / 2, Self.recoveryDelay * 2)
    }

    var hasParts: Bool { !parts.isEmpty }

    /// Whether a transaction that is expected to end has locked keys in `range`. A stalled one does not count, since it may stay for good.
    func hasLocks(in range: KeyBounds) -> Bool { parts.values.contains { $0.open.state != .stalled && $0.open.locks.uses(range) } }

    func state(of id: TransactionID) -> OpenTransaction.State? { parts[id]?.open.state }

    /// The transactions that may have been committed, and whose writes the table does not show yet.
    var undecided: [TransactionID] { parts.values.filter(\.open.isUndecided).map(\.open.id) }

    /// The transactions that have been undecided for at least `recoveryDelay`, oldest first.
    var overdue: [OverdueTransaction] {
        let now: Instant = timing.now
        return parts.values.filter { $0.open.isUndecided && now - $0.since >= Self.recoveryDelay }
            .sorted { ($0.since, $0.open.id) < ($1.since, $1.open.id) }
            .map { OverdueTransaction(open: $0.open, age: now - $0.since, awaited: $0.awaited.sorted()) }
    }

    /// Postpones recovery, since the transaction's coordinator is alive and still works on it. A prepared part is recovered in any case
    /// before it would be marked as stalled.
    func renew(_ id: TransactionID) {
        guard let part = parts[id], part.open.state == .locked || part.open.state == .prepared else { return }
        let end: Instant = part.open.state == .locked ? .distantFuture : part.since + waitMax - Self.recoveryDelay
        parts[id]?.dueAt = max(part.dueAt, min(timing.now + Self.recoveryDelay, end))
    }

    func changed(_ changes: PartChanges) {
        if changes.isComplete { parts = parts.filter { changes.parts[$0.key] != nil } }
        let now: Instant = timing.now
        for (id, open) in changes.parts {
            guard let open else {
                parts[id] = nil
                continue
            }
            if parts[id]?.open.isUndecided == true, open.isUndecided {
                parts[id]?.open = open
            } else {
                let wait: TimeSpan = open.state == .locked ? .milliseconds(Int64(open.milliseconds)) : Self.recoveryDelay
                parts[id] = Part(open: open, since: now, dueAt: now + wait)
            }
        }
    }

    func tick(isLeader: Bool) {
        guard isLeader, !parts.isEmpty else { return deadline = .distantFuture }
        let now: Instant = timing.now
        guard deadline == .distantFuture || now >= deadline else { return }
        deadline = now + Self.interval
        let due: [Part] = parts.values.filter { $0.dueAt <= now || $0.open.state == .prepared && now - $0.since >= waitMax }
        for part in due.sorted(by: { $0.open.id < $1.open.id }) {
            if part.open.state == .prepared, now - part.since >= waitMax { stall(part.open.id) }
            if part.dueAt <= now { recover(part.open) }
        }
    }

    private func stall(_ id: TransactionID) {
        guard stalling.insert(id).inserted else { return }
        send(.stall(id), to: shard) { [weak self] _ in self?.stalling.remove(id) }
    }

    private func recover(_ open: OpenTransaction) {
        parts[open.id]?.dueAt = .distantFuture
        let others: [String] = open.participants.map(\.shard).filter { $0 != shard }
        switch open.state {
        // Release the locks with `ask`, and not with an abort, which might undo a prepare that has come meanwhile.
        case .locked: round(.ask(open.id), for: open, at: [shard]) { _ in }
        case .prepared, .stalled: ask(others, about: open)
        case .committed:
            round(.commit(open.id, open.participants), for: open, at: others) { [weak self] outcomes in
                guard let self, outcomes.count == others.count else { return }
                send(.forget([open.id]), to: shard) { _ in }
            }
        }
    }

    private func ask(_ others: [String], about open: OpenTransaction) {
        var votes = Votes(on: open.id, of: open.participants.map(\.shard))
        votes.add(.prepared(slot: open.slot, outcomes: nil), of: shard)
        round(.ask(open.id), for: open, at: others) { [weak self] outcomes in
            for (name, outcome) in outcomes { votes.add(Vote(outcome), of: name) }
            guard let decision = votes.decision else { return }
            for participant in open.participants { self?.send(decision, to: participant.shard) { _ in } }
        }
    }

    /// Sends `command` to `shards`, and calls `then` with the outcomes of those that have applied it. If the part stays as it is, another
    /// round follows after `retryDelay`.
    private func round(
        _ command: TwoPhaseCommand, for open: OpenTransaction, at shards: [String], then: @escaping ([String: Outcome]) -> Void
    ) {
        var outcomes: [String: Outcome] = [:]
        var missingCount: Int = shards.count
        let finish: () -> Void = { [weak self] in
            guard let self else { return }
            if parts[open.id]?.dueAt == .distantFuture { parts[open.id]?.dueAt = timing.now + Self.retryDelay }
            then(outcomes)
        }
        parts[open.id]?.awaited = Set(shards)
        for name in shards {
            send(command, to: name) { [weak self] reply in
                if case .outcome(let outcome) = reply {
                    outcomes[name] = outcome
                    self?.parts[open.id]?.awaited.remove(name)
                }
                missingCount -= 1
                if missingCount == 0 { finish() }
            }
        }
        if shards.isEmpty { finish() }
    }

    private func send(_ command: TwoPhaseCommand, to name: String, completion: @escaping (ServiceReply) -> Void) {
        // The shard may be unknown here, since this node's map may be older than the coordinator's.
        guard let executor = executor(ShardID(name: name)) else { return completion(.failed(.unavailable("there is no such shard"))) }
        executor.execute(.mutation(.twoPhase(command)), isLocal: false, completion: completion)
    }

    /// Commits or aborts a stalled transaction in this shard alone. An operator asks for that when another participant is lost for good.
    func decide(_ id: TransactionID, commits: Bool, completion: @escaping (AdministrationReply) -> Void) {
        guard let open = parts[id]?.open, open.state == .stalled else {
            return completion(.error("no transaction \(id) is waiting in \(shard): decree status names those that are"))
        }
        send(commits ? .commit(id, open.participants) : .abort(id), to: shard) { reply in
            if case .failed(let failure) = reply { completion(.refused(failure.errorText)) } else { completion(.done) }
        }
    }
}
