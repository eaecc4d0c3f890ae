import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState

/// Carries out changes of the function libraries (`FUNCTION LOAD` and the like), so that concurrent changes reach all shards in the same
/// order. A lock on the cluster's lowest key serves as the cluster-wide mutex.
///
/// An application's clients often load their libraries at the same moment. So changes of different libraries run together while the lock is
/// held once, and identical changes are made only once.
final class LibraryChangeQueue: CoordinatorTask {
    typealias Completion = (ServiceReply) -> Void

    struct Request {
        let change: LibraryChange
        let connection: ConnectionID
        let arrivedAt: Instant
        let applyInAllShards: (@escaping Completion) -> Void
        let completion: Completion
    }

    private unowned let coordinator: Coordinator
    private var waitingRequests: [Request] = []
    /// The number under which this queue is registered for the coordinator's timer ticks. Nil while no change is waiting or running.
    private var coordinatorTaskID: UInt64?
    private var lockHoldingAttempt: TransactionAttempt?
    private(set) var startedAt: Instant = .zero

    init(_ coordinator: Coordinator) { self.coordinator = coordinator }

    var asWaitingCommand: WaitingCommand {
        let reason: WaitingCommand.Reason = lockHoldingAttempt?.hasSentPrepares == false ? .lockedKeys : .answersFromShards
        return WaitingCommand(
            .coordinator, for: reason, timeWaited: coordinator.clock.now() - startedAt, firstKey: nil,
            connection: waitingRequests.first?.connection)
    }

    func tick() { lockHoldingAttempt?.renewLocksAndPrepares() }

    func add(_ request: Request) {
        waitingRequests.append(request)
        guard coordinatorTaskID == nil else { return }
        coordinatorTaskID = coordinator.registerTask(self)
        lockForNextBatch()
    }

    private func lockForNextBatch() {
        guard let first = waitingRequests.first else {
            lockHoldingAttempt = nil
            return coordinatorTaskID.take().map(coordinator.unregister) ?? ()
        }
        startedAt = first.arrivedAt
        let attempt = TransactionAttempt(coordinator)
        self.lockHoldingAttempt = attempt
        let key = attempt.shardLayout.lowestOwnedKey
        attempt.shardLayout.locateMovingKeys([key]) { [self] failure in
            if let failure { return failWaitingRequests(failure) }
            let shard = attempt.shardLayout.servingShard(of: key) ?? ""
            coordinator.shardLinks.checkShardsRespond([shard]) { [self] failure in
                if let failure { return failWaitingRequests(failure) }
                attempt.acquireLocks([shard: ReadWriteSet([key], isExclusive: true)]) {
                    [self] attemptFailure in
                    guard let attemptFailure else { return applyNextBatch { Self.unlock(attempt, in: shard, then: $0) } }
                    attempt.releaseLocks()
                    retry(after: attemptFailure)
                }
            }
        }
    }

    private func retry(after attemptFailure: TransactionAttemptFailure) {
        if case .finalReply(let reply) = attemptFailure { return failWaitingRequests(reply) }
        guard coordinator.clock.now() - startedAt < coordinator.extendedRequestTimeout else {
            return failWaitingRequests(.outcome(.failed(.conflict)))
        }
        coordinator.clock.runAfter(RouterClock.keyHandOverRetryDelay * 4) { [self] in lockForNextBatch() }
    }

    private func failWaitingRequests(_ reply: ServiceReply) {
        for request in exchange(&waitingRequests, with: []) { request.completion(reply) }
        lockForNextBatch()
    }

    /// Applies the next batch of library changes, releases the lock by calling `unlock`, and answers the clients. If `unlock` reports that
    /// the lock had expired, another node may have changed the libraries meanwhile. A success is then reported as indeterminate.
    private func applyNextBatch(unlock: @escaping (@escaping (Bool) -> Void) -> Void) {
        let round = takeNextBatch()
        gatherReplies(round.count) { index, done in
            round[index][0].applyInAllShards(done)
        } then: { [self] replies in
            unlock { [self] hasLasted in
                for (equals, reply) in zip(round, replies) {
                    let isDone = reply == .outcome(.done)
                    for (index, request) in equals.enumerated() {
                        request.completion(
                            !isDone
                                ? reply
                                : !hasLasted ? .failed(.partiallyAppliedError) : index == 0 ? reply : request.change.replyIfAppliedTwice
                        )
                    }
                }
                lockForNextBatch()
            }
        }
    }

    /// Takes the waiting requests that can run together, and returns them in groups of identical changes. No two groups concern the same
    /// library.
    private func takeNextBatch() -> [[Request]] {
        var round: [[Request]] = []
        var taken: Set<Bytes> = []
        for request in exchange(&waitingRequests, with: []) {
            let names = request.change.libraryNames
            if let index = round.firstIndex(where: { $0[0].change == request.change }) {
                round[index].append(request)
            } else if round.isEmpty || names.map(taken.isDisjoint) == true && round[0][0].change.libraryNames != nil {
                round.append([request])
                taken.formUnion(names ?? [])
            } else {
                waitingRequests.append(request)
            }
        }
        return round
    }

    /// Releases the lock, and tells `then` whether it was still held. This is done by committing an empty transaction, which a shard
    /// refuses if the transaction's lock has expired.
    private static func unlock(_ attempt: TransactionAttempt, in shard: String, then: @escaping (Bool) -> Void) {
        let nothing: TransactionAttempt.ShardTransaction = (Transaction(conditions: [], commands: []), [])
        attempt.prepareAndCommit([shard: nothing], mayWait: false, committed: { _ in then(true) }, failed: { _ in then(false) })
    }
}

extension LibraryChange {
    /// The names of the libraries that the change affects. Nil if it affects all libraries.
    fileprivate var libraryNames: [Bytes]? {
        switch self {
        case .load(_, .flush): nil
        case .load(let libraries, _): libraries.map(\.name)
        case .delete(let name): [name]
        }
    }

    /// The reply that this change would get if it were repeated right after it has succeeded.
    fileprivate var replyIfAppliedTwice: ServiceReply {
        switch self {
        case .load(let libraries, .append) where !libraries.isEmpty: .outcome(.failed(.libraryExists))
        case .load: .outcome(.done)
        case .delete: .outcome(.failed(.noLibrary))
        }
    }
}
