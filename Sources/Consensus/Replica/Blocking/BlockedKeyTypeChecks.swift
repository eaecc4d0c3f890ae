import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeShardState
import DequeModule

/// Checks whether a client that has just blocked names a key of the wrong type. As in Redis, that is an error when the command arrives. If
/// a key changes its type later, the waiting client ignores it.
///
/// Only a linearizable read rules the error out, since the table may lack a write that has been acknowledged.
final class BlockedKeyTypeChecks {
    private enum ReadKind: Equatable {
        case linearizable
        /// A read that does not wait for locked keys, since they may stay locked for long. It can find a key of the wrong type, but can't
        /// prove that there is none. If `retries` is set, a linearizable read follows later.
        case ignoringLocks(retries: Bool)
    }

    private static let readsInFlightMax: Int = 256

    private unowned let replica: Replica
    private let onWrongType: (BlockedRequest) -> Void
    private var queuedChecks: Deque<(waiter: BlockedRequest, read: ReadKind)> = []
    /// The type checks whose reads are in flight, by the ID of the blocked client's request.
    private var readsInFlight: [QueryID: (waiter: BlockedRequest, read: ReadKind)] = [:]
    /// The waiters whose check is repeated at `retryAt`, because their keys were locked or their reads were refused.
    private var waitersToRetry: Deque<BlockedRequest> = []
    private var retryAt: Instant = .distantFuture

    init(_ replica: Replica, onWrongType: @escaping (BlockedRequest) -> Void) {
        self.replica = replica
        self.onWrongType = onWrongType
    }

    func add(_ waiter: BlockedRequest) {
        queuedChecks.append((waiter, .linearizable))
        startReads()
    }

    var deadline: Instant { !queuedChecks.isEmpty && readsInFlight.count < Self.readsInFlightMax ? replica.timing.now : retryAt }

    func tick() {
        if replica.timing.now >= retryAt {
            while queuedChecks.count < Self.readsInFlightMax, let waiter = waitersToRetry.popFirst() {
                if !waiter.isRemovedFromQueues { queuedChecks.append((waiter, .linearizable)) }
            }
            retryAt = waitersToRetry.isEmpty ? .distantFuture : replica.timing.now + BlockedClients.failedCheckRetryDelay
        }
        startReads()
    }

    private func startReads() {
        invariant(readsInFlight.count <= Self.readsInFlightMax, "the type checks in flight are bounded")
        while let (waiter, read) = queuedChecks.first, waiter.isRemovedFromQueues || readsInFlight.count < Self.readsInFlightMax {
            queuedChecks.removeFirst()
            guard !waiter.isRemovedFromQueues else { continue }
            // A node resends a request if the answer is overdue. If a read for the same request is in flight already, let it serve both.
            let earlier = readsInFlight[waiter.id]?.read
            readsInFlight[waiter.id] = (waiter, earlier ?? read)
            guard earlier == nil else { continue }
            let questions: [Command] = waiter.wakeConditions.map {
                .query(
                    .read(
                        AwaitElements(
                            keys: $0.keys, arrival: read == .linearizable ? waiter.client.blockedAtMicroseconds : 0, awaited: $0.awaited)))
            }
            replica.reads.start(.transaction(Transaction(conditions: [], commands: questions)), for: waiter.id)
        }
    }

    func handleAnswerIfOwn(_ answer: ReplicaAnswer) -> Bool {
        switch answer {
        case .readAnswered(let id, let outcome): handleOutcomeIfOwn(outcome, of: id)
        case .readRefused(let id, _): handleOutcomeIfOwn(nil, of: id)
        default: false
        }
    }

    private func handleOutcomeIfOwn(_ outcome: Outcome?, of id: QueryID) -> Bool {
        guard let (waiter, read) = readsInFlight.removeValue(forKey: id) else { return false }
        switch (read, outcome) {
        case (_, .transaction(let outcomes?)?) where outcomes.contains(.integers([nil])): onWrongType(waiter)
        case (.linearizable, .transaction?): waiter.needsKeyTypeCheck = false
        case (.linearizable, .failed(.locked)?): queuedChecks.append((waiter, .ignoringLocks(retries: true)))
        // The keys are locked by a transaction that is overdue to commit or abort, which may last for hours. So do not poll with
        // linearizable reads: the client's next request will cause another check.
        case (.linearizable, .failed(.undecided)?): queuedChecks.append((waiter, .ignoringLocks(retries: false)))
        case (.ignoringLocks(retries: false), _): break
        default:
            waitersToRetry.append(waiter)
            retryAt = min(retryAt, replica.timing.now + BlockedClients.failedCheckRetryDelay)
        }
        replica.timing.scheduleEndOfIteration()
        return true
    }
}
