import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeShardState
import DequeModule

/// Checks whether a client that has just blocked names a key of the wrong type. As in Redis, that is an error when the command arrives. If
/// a key changes its type later, the waiting client ignores it.
///
/// Only a linearizable read rules the error out, since the table may lack a write that has been acknowledged.
final class TypeChecks {
    private enum ReadKind: Equatable {
        case exact
        /// A read that does not wait for locked keys, since they may stay locked for long. It can find a wrong type, but not rule one out.
        /// With `retries`, a linearizable read follows later.
        case hint(retries: Bool)
    }

    private static let readsMax: Int = 256

    private unowned let replica: Replica
    private let onWrongType: (Waiter) -> Void
    private var queuedChecks: Deque<(waiter: Waiter, read: ReadKind)> = []
    /// The reads in flight. Each uses the ID of its waiter's request.
    private var readsInFlight: [QueryID: (waiter: Waiter, read: ReadKind)] = [:]
    /// The waiters whose check is repeated at `retryAt`, because their keys were locked or their reads were refused.
    private var waitersToRetry: Deque<Waiter> = []
    private var retryAt: Instant = .distantFuture

    init(_ replica: Replica, onWrongType: @escaping (Waiter) -> Void) {
        self.replica = replica
        self.onWrongType = onWrongType
    }

    func add(_ waiter: Waiter) {
        queuedChecks.append((waiter, .exact))
        startReads()
    }

    var deadline: Instant { !queuedChecks.isEmpty && readsInFlight.count < Self.readsMax ? replica.timing.now : retryAt }

    func tick() {
        if replica.timing.now >= retryAt {
            while queuedChecks.count < Self.readsMax, let waiter = waitersToRetry.popFirst() {
                if !waiter.isRemoved { queuedChecks.append((waiter, .exact)) }
            }
            retryAt = waitersToRetry.isEmpty ? .distantFuture : replica.timing.now + BlockedClients.retryDelay
        }
        startReads()
    }

    private func startReads() {
        invariant(readsInFlight.count <= Self.readsMax, "the type checks in flight are bounded")
        while let (waiter, read) = queuedChecks.first, waiter.isRemoved || readsInFlight.count < Self.readsMax {
            queuedChecks.removeFirst()
            guard !waiter.isRemoved else { continue }
            // A node sends a request again if the answer is overdue. If a read for the same request is in flight already, let it serve
            // both.
            let earlier: ReadKind? = readsInFlight[waiter.id]?.read
            readsInFlight[waiter.id] = (waiter, earlier ?? read)
            guard earlier == nil else { continue }
            let questions: [Command] = waiter.questions.map {
                .query(.read(AwaitElements(keys: $0.keys, arrival: read == .exact ? waiter.client.arrival : 0, awaited: $0.awaited)))
            }
            replica.read(.transaction(Transaction(conditions: [], commands: questions)), for: waiter.id)
        }
    }

    /// Handles the answer if it belongs to a type check. Returns whether it does.
    func consumeAnswer(_ answer: ReplicaAnswer) -> Bool {
        switch answer {
        case .read(let id, let outcome): consumeOutcome(outcome, of: id)
        case .readRefused(let id, _): consumeOutcome(nil, of: id)
        default: false
        }
    }

    private func consumeOutcome(_ outcome: Outcome?, of id: QueryID) -> Bool {
        guard let (waiter, read) = readsInFlight.removeValue(forKey: id) else { return false }
        switch (read, outcome) {
        case (_, .transaction(let outcomes?)?) where outcomes.contains(.integers([nil])): onWrongType(waiter)
        case (.exact, .transaction?): waiter.needsTypeCheck = false
        case (.exact, .failed(.locked)?): queuedChecks.append((waiter, .hint(retries: true)))
        // The keys are locked by a transaction that is overdue to commit or abort, which may last for hours. So do not poll with
        // linearizable reads: the client's next request will cause another check.
        case (.exact, .failed(.undecided)?): queuedChecks.append((waiter, .hint(retries: false)))
        case (.hint(retries: false), _): break
        default:
            waitersToRetry.append(waiter)
            retryAt = min(retryAt, replica.timing.now + BlockedClients.retryDelay)
        }
        replica.timing.requestIteration()
        return true
    }
}
