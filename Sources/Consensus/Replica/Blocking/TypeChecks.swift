import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeShardState
import DequeModule

/// Checks whether a client that has just blocked names a key of the wrong type. That is an error for a new client, while one that has
/// already waited ignores such a key.
///
/// Only a linearizable read rules the error out, since the table may lack a write that has been acknowledged.
final class TypeChecks {
    private enum Read: Equatable {
        case exact
        /// A read that ignores locks, since those may never end. It can find a wrong type, but not rule one out. With `retries`, an exact
        /// read follows later.
        case hint(retries: Bool)
    }

    private static let readsMax: Int = 256

    private unowned let replica: Replica
    private let onWrongType: (Waiter) -> Void
    private var ready: Deque<(waiter: Waiter, read: Read)> = []
    /// The reads in flight. Each uses the ID of its waiter's request.
    private var reading: [QueryID: (waiter: Waiter, read: Read)] = [:]
    /// The waiters whose check is repeated at `retryAt`, because their keys were locked or their reads were refused.
    private var failed: Deque<Waiter> = []
    private var retryAt: Instant = .distantFuture

    init(_ replica: Replica, onWrongType: @escaping (Waiter) -> Void) {
        self.replica = replica
        self.onWrongType = onWrongType
    }

    func add(_ waiter: Waiter) {
        ready.append((waiter, .exact))
        startReads()
    }

    var deadline: Instant { !ready.isEmpty && reading.count < Self.readsMax ? replica.timing.now : retryAt }

    func tick() {
        if replica.timing.now >= retryAt {
            while ready.count < Self.readsMax, let waiter = failed.popFirst() { if !waiter.isGone { ready.append((waiter, .exact)) } }
            retryAt = failed.isEmpty ? .distantFuture : replica.timing.now + BlockedClients.retryDelay
        }
        startReads()
    }

    private func startReads() {
        invariant(reading.count <= Self.readsMax, "the type checks in flight are bounded")
        while let (waiter, read) = ready.first, waiter.isGone || reading.count < Self.readsMax {
            ready.removeFirst()
            guard !waiter.isGone else { continue }
            // A node repeats an overdue request. One read serves both copies.
            let earlier: Read? = reading[waiter.id]?.read
            reading[waiter.id] = (waiter, earlier ?? read)
            guard earlier == nil else { continue }
            let questions: [Command] = waiter.questions.map {
                .query(.read(AwaitElements(keys: $0.keys, arrival: read == .exact ? waiter.client.arrival : 0, awaited: $0.awaited)))
            }
            replica.read(.transaction(Transaction(conditions: [], commands: questions)), for: waiter.id)
        }
    }

    /// Handles the answer if it belongs to a type check. Returns whether it does.
    func takes(_ answer: ReplicaAnswer) -> Bool {
        switch answer {
        case .read(let id, let outcome): takes(outcome, of: id)
        case .readRefused(let id, _): takes(nil, of: id)
        default: false
        }
    }

    private func takes(_ outcome: Outcome?, of id: QueryID) -> Bool {
        guard let (waiter, read) = reading.removeValue(forKey: id) else { return false }
        switch (read, outcome) {
        case (_, .transaction(let outcomes?)?) where outcomes.contains(.integers([nil])): onWrongType(waiter)
        case (.exact, .transaction?): waiter.isNew = false
        case (.exact, .failed(.locked)?): ready.append((waiter, .hint(retries: true)))
        // Do not retry, since an overdue decision may take hours. The client's next request is soon enough for another read.
        case (.exact, .failed(.undecided)?): ready.append((waiter, .hint(retries: false)))
        case (.hint(retries: false), _): break
        default:
            failed.append(waiter)
            retryAt = min(retryAt, replica.timing.now + BlockedClients.retryDelay)
        }
        replica.timing.requestIteration()
        return true
    }
}
