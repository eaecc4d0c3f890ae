import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState

/// Sends the commit messages of two-phase commits to the participating shards, and later tells those shards to delete their records of the
/// transactions. Clients wait for neither step. If a message gets lost, the shards' leaders finish the transaction among themselves.
final class CommitSender {
    /// A commit that one shard has not confirmed yet.
    private final class PendingCommit {
        var completionCallbacks: [() -> Void] = []
    }

    /// How long the ids of finished transactions are collected before the shards are told to drop their records of them. One log entry then
    /// covers many transactions.
    private static let transactionCleanupDelay: TimeSpan = .milliseconds(50)

    private let shardLinks: CoordinatorShardLinks
    private let clock: RouterClock
    private var pendingCommitByKey: [Key: PendingCommit] = [:]
    private var finishedTransactionsByShard: [String: [TransactionID]] = [:]

    init(_ links: CoordinatorShardLinks, clock: RouterClock) {
        self.shardLinks = links
        self.clock = clock
    }

    /// Sends the commit to every participating shard. `lockedKeys` has the keys that the transaction has locked, by shard name. `then` is
    /// called once for each shard, with its name and reply.
    func sendCommit(
        _ id: TransactionID, _ slots: [PreparedSlot], lockedKeys keys: [String: [Key]], then: @escaping (String, ServiceReply) -> Void
    ) {
        gatherReplies(slots.count) { index, done in
            let shard = slots[index].shard
            let own = PendingCommit()
            for key in keys[shard] ?? [] { pendingCommitByKey[key] = own }
            shardLinks.sendTwoPhaseCommand(.commit(id, slots), to: shard) { [self] reply in
                for key in keys[shard] ?? [] where pendingCommitByKey[key] === own { pendingCommitByKey[key] = nil }
                then(shard, reply)
                done(reply)
                for waiter in own.completionCallbacks { waiter() }
            }
        } then: { [self] replies in
            // Let the shards delete their records of the transaction only once all of them have applied the commit. A shard that missed the
            // commit asks the others for the outcome. Without their records, they would answer that they never prepared the transaction.
            if replies.allSatisfy({ if case .outcome = $0 { true } else { false } }) {
                scheduleTransactionCleanup(id, in: slots.map(\.shard))
            }
        }
    }

    /// Calls `then` once all commits in flight that hold locks on these keys have been applied. Until then, the shards would refuse to read
    /// the keys.
    func waitForPendingCommits(of keys: [Key], then: @escaping () -> Void) {
        guard !pendingCommitByKey.isEmpty else { return then() }
        var seen: Set<ObjectIdentifier> = []
        let commits = keys.compactMap { pendingCommitByKey[$0] }.filter { seen.insert(ObjectIdentifier($0)).inserted }
        gatherReplies(commits.count) { index, done in
            commits[index].completionCallbacks.append { done(.outcome(.done)) }
        } then: { _ in
            then()
        }
    }

    private func scheduleTransactionCleanup(_ id: TransactionID, in shards: [String]) {
        let isFirst = finishedTransactionsByShard.isEmpty
        for shard in shards { finishedTransactionsByShard[shard, default: []].append(id) }
        guard isFirst else { return }
        clock.runAfter(Self.transactionCleanupDelay) { [weak self] in
            guard let self else { return }
            for (shard, ids) in exchange(&finishedTransactionsByShard, with: [:]).sorted(by: { $0.key < $1.key }) {
                shardLinks.sendTwoPhaseCommand(.forget(ids), to: shard) { _ in }
            }
        }
    }
}
