import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DecreeSharding

/// Carries out a flush, or a change of the function libraries, in every shard that serves keys. It is atomic within each shard.
///
/// During a split, the old shard gets the change first. If it had already handed its keys over, the change is then sent to the new shard
/// too. Otherwise the new shard gets the change with the copied data. During a merge, the target shard gets the change last. If it were
/// flushed first, it could still receive keys from a shard that has not been flushed yet.
final class ClusterWideChange {
    private let mutation: Mutation
    private let cluster: ClusterDescription
    private let executorForShard: (ShardID) -> any CommandExecutor
    private let clock: RouterClock
    private let deadline: Instant
    private let completion: (ServiceReply) -> Void
    private var replies: [ServiceReply] = []
    private var unfinishedShardCount: Int = 0
    /// The targets of merges in progress, which get the change after all other shards. Maps each one's index in `cluster.shards` to whether
    /// it may already have received the change with data copied from another shard.
    private var postponedMergeTargets: [Int: Bool] = [:]

    /// `timeMax` limits how long the change is retried while keys are being handed over between shards.
    init(
        _ mutation: Mutation, cluster: ClusterDescription, timeMax: TimeSpan, clock: RouterClock,
        executorForShard: @escaping (ShardID) -> any CommandExecutor, completion: @escaping (ServiceReply) -> Void
    ) {
        self.mutation = mutation
        self.cluster = cluster
        self.executorForShard = executorForShard
        self.clock = clock
        self.completion = completion
        deadline = clock.now() + timeMax
    }

    func begin() {
        unfinishedShardCount += 1
        applyOrPostpone(
            in: cluster.shards.filter { $0.source.flatMap { cluster.history[$0] }?.isRemoved ?? true }, mayAlreadyBeApplied: false)
        recordShardFinished(nil)
    }

    /// Applies the change in these shards, but postpones it until the end for the target of a merge. `mayAlreadyBeApplied` is true if the
    /// shards were split off a shard that has applied the change, so that their copied data may already include it.
    private func applyOrPostpone(in shards: [ShardDescription], mayAlreadyBeApplied mayBeApplied: Bool) {
        for shard in shards {
            if cluster.history.isMergeTarget(shard), let ordinal = cluster.shards.firstIndex(of: shard) {
                postponedMergeTargets[ordinal] = mayBeApplied
            } else {
                unfinishedShardCount += 1
                apply(in: shard, mayAlreadyBeApplied: mayBeApplied)
            }
        }
    }

    private func apply(in shard: ShardDescription, mayAlreadyBeApplied mayBeApplied: Bool) {
        executorForShard(shard.id).execute(.mutation(mayBeApplied ? mutation.idempotentForm : mutation), isLocal: false) { [self] reply in
            switch reply {
            case .keysElsewhere:
                retryUntilDeadline(orFailWith: .keyMoveTimedOut(to: shard.name)) { [self] in
                    apply(in: shard, mayAlreadyBeApplied: mayBeApplied)
                }
            case .outcome(.failed(.noLibrary)) where mayBeApplied: forwardToSplitOffShards(of: shard, after: .outcome(.done))
            // Forward the change to the shards that were split off `shard`, even if `shard` has refused it. The client may be retrying a
            // change whose first attempt reached only `shard`.
            case .outcome: forwardToSplitOffShards(of: shard, after: reply)
            case .failed: recordShardFinished(reply)
            }
        }
    }

    private func forwardToSplitOffShards(of shard: ShardDescription, after own: ServiceReply) {
        let isDone = own == .outcome(.done)
        executorForShard(shard.id).execute(.query(.transfers), isLocal: false) { [self] reply in
            guard let transfers = reply.decodedKeyTransfers else {
                return recordShardFinished(isDone ? .failed(.partiallyAppliedError) : own)
            }
            if transfers.rangeAlreadyHandedOver(of: shard) != nil {
                return recordShardFinished(.failed(.outdatedClusterMap(shard, hasWritten: isDone)))
            }
            let receivers = cluster.shards.filter { $0.source == shard.id }
            if isDone, receivers.contains(where: { transfers[.split(to: $0.id.rawValue)]?.stage == .handingOver }) {
                return retryUntilDeadline(orFailWith: .partiallyAppliedError) { [self] in forwardToSplitOffShards(of: shard, after: own) }
            }
            for receiver in receivers {
                if transfers[.split(to: receiver.id.rawValue)]?.stage ?? .copying >= .handedOver {
                    applyOrPostpone(in: [receiver], mayAlreadyBeApplied: isDone)
                } else if isDone, case .changeLibraries = mutation {
                    sendLibraryChangeBestEffort(to: receiver)
                }
            }
            recordShardFinished(own)
        }
    }

    /// Sends a change of the function libraries to a new shard that is still waiting for its keys, and ignores a failure. The split would
    /// normally copy the change to that shard, but the split can be cancelled.
    private func sendLibraryChangeBestEffort(to receiver: ShardDescription) {
        unfinishedShardCount += 1
        executorForShard(receiver.id).execute(.mutation(mutation.idempotentForm), isLocal: false) { [self] _ in
            recordShardFinished(.outcome(.done))
        }
    }

    private func retryUntilDeadline(orFailWith failure: ServiceFailure, _ body: @escaping () -> Void) {
        if clock.now() < deadline { clock.runAfter(RouterClock.keyHandOverRetryDelay, body) } else { recordShardFinished(.failed(failure)) }
    }

    private func recordShardFinished(_ reply: ServiceReply?) {
        if let reply { replies.append(reply) }
        unfinishedShardCount -= 1
        guard unfinishedShardCount == 0 else { return }
        if let ordinal = postponedMergeTargets.keys.min(), let mayBeApplied = postponedMergeTargets.removeValue(forKey: ordinal) {
            unfinishedShardCount += 1
            return apply(in: cluster.shards[ordinal], mayAlreadyBeApplied: mayBeApplied)
        }
        guard let failure = replies.first(where: { $0 != .outcome(.done) }) else { return completion(.outcome(.done)) }
        let isExact = !failure.isDefiniteFailure || replies.allSatisfy(\.isDefiniteFailure)
        completion(isExact ? failure : .failed(.partiallyAppliedError))
    }
}

extension Mutation {
    /// Whether every shard has to apply this mutation: it is a flush, or a change of the function libraries.
    package var isClusterWide: Bool {
        if case .write(let write) = self { write.isFlush } else if case .changeLibraries = self { true } else { false }
    }

    /// A form of this mutation that is safe to apply twice. A new shard may already have received the change with the data of its split.
    fileprivate var idempotentForm: Mutation {
        if case .changeLibraries(.load(let libraries, .append)) = self { .changeLibraries(.load(libraries, .replace)) } else { self }
    }
}

extension KeyTransfers {
    /// Whether the shard is sure to keep these keys: it serves them, no split or merge is moving them away, and it is not in the middle of
    /// handing over other keys.
    func willKeysStayInShard(_ keys: [[UInt8]]) -> Bool {
        keys.allSatisfy(serves)
            && all.allSatisfy { $0.receiver == nil || $0.stage != .handingOver && !keys.contains(where: $0.keys.contains) }
    }
}

extension ServiceFailure {
    static func outdatedClusterMap(_ shard: ShardDescription, hasWritten: Bool) -> ServiceFailure {
        let cause = "keys of shard \(shard.name) have moved to a shard that this node does not know yet"
        return hasWritten
            ? .indeterminate("\(cause), so the command has reached only the others: try again")
            : .unavailable("\(cause): try again")
    }
}
