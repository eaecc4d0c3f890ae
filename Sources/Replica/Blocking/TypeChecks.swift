import Commands
internal import DequeModule
import Paxos
import ShardState

/// Checks whether a client that has just blocked has a key of another type. That is an error for it, and not for one that has waited.
///
/// The reads are linearizable, unlike those that only wake clients: the table may lack a write that has been acknowledged.
final class TypeChecks {
    private static let readsMax: Int = 256

    private unowned let replica: Replica
    private let onWrongType: (Waiter) -> Void
    private var ready: Deque<Waiter> = []
    /// Each read has the ID of its waiter's request.
    private var reading: [QueryID: Waiter] = [:]
    /// Their keys were locked, or their reads were refused.
    private var failed: Deque<Waiter> = []
    private var retryAt: Instant = .distantFuture

    init(_ replica: Replica, onWrongType: @escaping (Waiter) -> Void) { (self.replica, self.onWrongType) = (replica, onWrongType) }

    func add(_ waiter: Waiter) {
        ready.append(waiter)
        startReads()
    }

    var deadline: Instant { !ready.isEmpty && reading.count < Self.readsMax ? replica.timing.now : retryAt }

    func tick() {
        if replica.timing.now >= retryAt {
            while ready.count < Self.readsMax, let waiter = failed.popFirst() { if !waiter.isGone { ready.append(waiter) } }
            retryAt = failed.isEmpty ? .distantFuture : replica.timing.now + BlockedClients.retryDelay
        }
        startReads()
    }

    private func startReads() {
        while let waiter = ready.first, waiter.isGone || reading.count < Self.readsMax {
            ready.removeFirst()
            // A node repeats an overdue request. One read serves both copies.
            guard !waiter.isGone, reading.updateValue(waiter, forKey: waiter.id) == nil else { continue }
            let questions: [Command] = waiter.questions.map {
                .query(.read(AwaitElements(keys: $0.keys, arrival: waiter.client.arrival, awaited: $0.awaited)))
            }
            replica.read(.transaction(Transaction(conditions: [], commands: questions)), for: waiter.id)
        }
    }

    /// Returns true if the answer is to one of these reads.
    func takes(_ answer: ReplicaAnswer) -> Bool {
        switch answer {
        case .read(let id, .transaction(let outcomes?)):
            guard let waiter = reading.removeValue(forKey: id) else { return false }
            if outcomes.contains(.integers([nil])) { onWrongType(waiter) } else { waiter.isNew = false }
        case .read(let id, _), .readRefused(let id, _):
            guard let waiter = reading.removeValue(forKey: id) else { return false }
            failed.append(waiter)
            retryAt = min(retryAt, replica.timing.now + BlockedClients.retryDelay)
        default: return false
        }
        replica.timing.requestIteration()
        return true
    }
}
