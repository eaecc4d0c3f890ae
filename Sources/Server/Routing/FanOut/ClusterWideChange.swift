import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DecreeSharding

/// Carries out a flush, or a change of the function libraries, in every shard that serves keys. It is atomic within each shard.
///
/// A new shard needs the change only if its source had handed the keys over before it applied the change. Otherwise the copy includes it.
/// A shard into which others are merged gets it last. Otherwise keys could reach it between its own flush and that of their former shard.
final class ClusterWideChange {
    private let mutation: Mutation
    private let cluster: ClusterDescription
    private let executor: (ShardID) -> any CommandExecutor
    private let clock: RouterClock
    private let deadline: Instant
    private let completion: (ServiceReply) -> Void
    private var replies: [ServiceReply] = []
    private var unfinishedCount: Int = 0
    /// The ordinals of the merge targets, which get the change last, each with its `mayBeApplied`.
    private var postponedMergeTargets: [Int: Bool] = [:]

    /// The change waits at most `timeMax` for a hand-over.
    init(
        _ mutation: Mutation, cluster: ClusterDescription, timeMax: TimeSpan, clock: RouterClock,
        executor: @escaping (ShardID) -> any CommandExecutor, completion: @escaping (ServiceReply) -> Void
    ) {
        self.mutation = mutation
        self.cluster = cluster
        self.executor = executor
        self.clock = clock
        self.completion = completion
        deadline = clock.now() + timeMax
    }

    func begin() {
        unfinishedCount += 1
        begin(in: cluster.shards.filter { $0.source.flatMap { cluster.history[$0] }?.isRemoved ?? true }, mayBeApplied: false)
        finishShard(nil)
    }

    /// Applies the change in these shards, and postpones it in merge targets. `mayBeApplied` says that their source has applied the change,
    /// so the keys that they were sent may already include it.
    private func begin(in shards: [ShardDescription], mayBeApplied: Bool) {
        for shard in shards {
            if cluster.history.isTarget(shard), let ordinal = cluster.shards.firstIndex(of: shard) {
                postponedMergeTargets[ordinal] = mayBeApplied
            } else {
                unfinishedCount += 1
                apply(in: shard, mayBeApplied: mayBeApplied)
            }
        }
    }

    private func apply(in shard: ShardDescription, mayBeApplied: Bool) {
        executor(shard.id).execute(.mutation(mayBeApplied ? mutation.idempotentForm : mutation), isLocal: false) { [self] reply in
            switch reply {
            case .keysElsewhere: retry(or: .keysMoving(to: shard.name)) { [self] in apply(in: shard, mayBeApplied: mayBeApplied) }
            case .outcome(.failed(.noLibrary)) where mayBeApplied: forwardToReceivers(of: shard, after: .outcome(.done))
            // The receivers get the change even if this shard has refused it, since it may be the retry of a change that reached only this
            // shard.
            case .outcome: forwardToReceivers(of: shard, after: reply)
            case .failed: finishShard(reply)
            }
        }
    }

    private func forwardToReceivers(of shard: ShardDescription, after own: ServiceReply) {
        let isDone = own == .outcome(.done)
        executor(shard.id).execute(.query(.transfers), isLocal: false) { [self] reply in
            guard let transfers = reply.transfers else { return finishShard(isDone ? .failed(.partlyApplied) : own) }
            if transfers.handedOverPart(of: shard) != nil { return finishShard(.failed(.outdatedMap(shard, hasWritten: isDone))) }
            let receivers = cluster.shards.filter { $0.source == shard.id }
            if isDone, receivers.contains(where: { transfers[.split(to: $0.id.rawValue)]?.stage == .handingOver }) {
                return retry(or: .partlyApplied) { [self] in forwardToReceivers(of: shard, after: own) }
            }
            for receiver in receivers {
                if transfers[.split(to: receiver.id.rawValue)]?.stage ?? .copying >= .handedOver {
                    begin(in: [receiver], mayBeApplied: isDone)
                } else if isDone, case .changeLibraries = mutation {
                    offerLibraryChange(to: receiver)
                }
            }
            finishShard(own)
        }
    }

    /// Sends a change of libraries to a shard that is still waiting for its keys, and ignores a failure. The copy alone might not bring the
    /// change: a source of release 0.2.0 copies the libraries only at the start, and a split may be given up.
    private func offerLibraryChange(to receiver: ShardDescription) {
        unfinishedCount += 1
        executor(receiver.id).execute(.mutation(mutation.idempotentForm), isLocal: false) { [self] _ in finishShard(.outcome(.done)) }
    }

    private func retry(or failure: ServiceFailure, _ body: @escaping () -> Void) {
        if clock.now() < deadline { clock.runAfter(RouterClock.retryDelay, body) } else { finishShard(.failed(failure)) }
    }

    private func finishShard(_ reply: ServiceReply?) {
        if let reply { replies.append(reply) }
        unfinishedCount -= 1
        guard unfinishedCount == 0 else { return }
        if let ordinal = postponedMergeTargets.keys.min(), let mayBeApplied = postponedMergeTargets.removeValue(forKey: ordinal) {
            unfinishedCount += 1
            return apply(in: cluster.shards[ordinal], mayBeApplied: mayBeApplied)
        }
        guard let failure = replies.first(where: { $0 != .outcome(.done) }) else { return completion(.outcome(.done)) }
        let isExact = !failure.isDefiniteFailure || replies.allSatisfy(\.isDefiniteFailure)
        completion(isExact ? failure : .failed(.partlyApplied))
    }
}

extension Mutation {
    /// Whether every shard has to apply this mutation: it is a flush, or a change of the function libraries.
    package var isClusterWide: Bool {
        if case .write(let write) = self { write.isFlush } else if case .changeLibraries = self { true } else { false }
    }

    /// An idempotent form of this mutation, for a shard that may already have received the change with its keys.
    fileprivate var idempotentForm: Mutation {
        if case .changeLibraries(.load(let libraries, .append)) = self { .changeLibraries(.load(libraries, .replace)) } else { self }
    }
}

extension KeyTransfers {
    /// Whether these keys stay in the shard: it serves them, no transfer gives any of them away, and no hand-over of other keys is in
    /// progress.
    func leavesInPlace(_ keys: [[UInt8]]) -> Bool {
        keys.allSatisfy(serves)
            && all.allSatisfy { $0.receiver == nil || $0.stage != .handingOver && !keys.contains(where: $0.keys.contains) }
    }
}

extension ServiceFailure {
    static func outdatedMap(_ shard: ShardDescription, hasWritten: Bool) -> ServiceFailure {
        let cause = "keys of shard \(shard.name) have moved to a shard that this node does not know yet"
        return hasWritten
            ? .indeterminate("\(cause), so the command has reached only the others: try again")
            : .unavailable("\(cause): try again")
    }
}
