import DecreeCommands
package import DecreePaxos
package import DecreeShardState
import DecreeSharding

/// A transaction that has had a part in a shard for longer than its coordinator should need.
package struct OverdueTransaction: Hashable, Sendable {
    package let open: OpenTransaction
    /// Since this replica has known of it.
    package let age: TimeSpan
    /// The participants that have not answered the leader.
    package let awaited: [String]
}

/// Knows a replica's parts of transactions across shards. At the leader it ends those that their coordinators have left
/// (docs/internals/transactions.md, "Transactions across shards").
final class TransactionRecovery {
    private struct Part {
        var open: OpenTransaction
        let since: Instant
        /// The distant future while a round is under way.
        var dueAt: Instant
        var awaited: Set<String> = []
    }

    /// A coordinator that lives renews its parts more often. Recovery is safe at any time, and may only cost it another attempt.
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

    /// A stalled part does not count: it may stay for good.
    func hasLocks(in range: KeyBounds) -> Bool { parts.values.contains { $0.open.state != .stalled && $0.open.locks.uses(range) } }

    func state(of id: TransactionID) -> OpenTransaction.State? { parts[id]?.open.state }

    /// Those that may have been committed, and that the table does not show yet.
    var undecided: [TransactionID] { parts.values.filter(\.open.isUndecided).map(\.open.id) }

    /// Oldest first.
    var overdue: [OverdueTransaction] {
        let now: Instant = timing.now
        return parts.values.filter { $0.open.isUndecided && now - $0.since >= Self.recoveryDelay }
            .sorted { ($0.since, $0.open.id) < ($1.since, $1.open.id) }
            .map { OverdueTransaction(open: $0.open, age: now - $0.since, awaited: $0.awaited.sorted()) }
    }

    /// The transaction's coordinator lives, and still works on it. A prepared part is recovered in any case before it would stall.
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
        // An abort might meet a prepare that has come meanwhile.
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

    /// `then` gets the outcomes of the shards that have applied the command. If the part stays as it is, another round follows.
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
        // This node's map may be older than the coordinator's.
        guard let executor = executor(ShardID(name: name)) else { return completion(.failed(.unavailable("there is no such shard"))) }
        executor.execute(.mutation(.twoPhase(command)), isLocal: false, completion: completion)
    }

    /// An operator decides in this shard alone, since another participant is lost for good.
    func decide(_ id: TransactionID, commits: Bool, completion: @escaping (AdministrationReply) -> Void) {
        guard let open = parts[id]?.open, open.state == .stalled else {
            return completion(.error("no transaction \(id) is waiting in \(shard): decree status names those that are"))
        }
        send(commits ? .commit(id, open.participants) : .abort(id), to: shard) { reply in
            if case .failed(let failure) = reply { completion(.refused(failure.errorText)) } else { completion(.done) }
        }
    }
}
