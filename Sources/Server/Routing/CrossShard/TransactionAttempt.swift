import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeReplica
import DecreeShardState

/// Why an attempt at a command across shards did not succeed. In every case but `finalReply`, nothing has happened, and it can be retried.
enum TransactionAttemptFailure {
    /// Another command has changed or locked a key.
    case conflict
    /// A shard has refused for a temporary reason: the keys have moved, the shard currently grants no locks, or the transaction's number is
    /// too low. The command is retried after a delay. The associated reply is returned only if the deadline passes.
    case retryLater(ServiceReply)
    /// The named shards do not answer. The command waits for them, and meanwhile gives up its thread, its locks and its position in the
    /// write queues.
    case unresponsiveShards([String])
    /// The command ends with this reply.
    case finalReply(ServiceReply)

    init(_ reply: ServiceReply) {
        switch reply {
        case .outcome(.failed(.conflict)): self = .conflict
        case .keysElsewhere, .failed(.busy): self = .retryLater(reply)
        default: self = .finalReply(reply)
        }
    }
}

/// One attempt at a two-phase commit, under a transaction id of its own. It may lock keys first, and ends with `prepareAndCommit` or
/// `releaseLocks`.
final class TransactionAttempt {
    typealias ShardTransaction = (transaction: Transaction, ranges: [KeyBounds])

    let id: TransactionID
    let shardLayout: ShardLayout
    private let coordinator: Coordinator
    /// The shards that were asked for locks. Unlike a prepare, a lock can be released at any time, since it is no promise to commit.
    private var lockedShards: [String] = []
    private(set) var hasSentPrepares: Bool = false
    /// The shards that were sent a prepare. It is emptied once their votes have decided the transaction, or once a vote has been lost.
    private var undecidedParticipants: [String] = []

    /// How long locks last unless they are renewed. It is short, since they keep other commands waiting if this node fails.
    private static let lockTimeToLive: TimeSpan = .milliseconds(1000)

    init(_ coordinator: Coordinator) {
        self.coordinator = coordinator
        id = coordinator.nextTransactionID()
        shardLayout = coordinator.currentShardLayout()
    }

    private var shardLinks: CoordinatorShardLinks { coordinator.shardLinks }

    var hasLocks: Bool { !lockedShards.isEmpty }

    /// The shards that may hold this attempt's locks or undecided prepares.
    var shardsWithLocksOrPrepares: [String] { hasSentPrepares ? undecidedParticipants : lockedShards }

    /// Tells the shards' leaders that this attempt is still alive. Otherwise they would release its locks, or decide the prepared
    /// transaction without the coordinator.
    func renewLocksAndPrepares() { for shard in shardsWithLocksOrPrepares { shardLinks.keepTransactionAlive(id, at: shard) } }

    /// Takes the locks shard by shard, in the order of the shards' names, so that transactions can't deadlock.
    func acquireLocks(_ locks: [String: ReadWriteSet], completion: @escaping (TransactionAttemptFailure?) -> Void) {
        guard let shard = locks.keys.min(), let readWriteSet = locks[shard] else { return completion(nil) }
        invariant(!hasSentPrepares && lockedShards.last ?? "" < shard, "locks come before the prepares, in the order of the shards")
        lockedShards.append(shard)
        shardLinks.sendTwoPhaseCommand(
            .lock(id, readWriteSet, milliseconds: UInt32(clamping: Int64(Self.lockTimeToLive.milliseconds))), to: shard
        ) {
            [self] reply in
            guard reply == .outcome(.done) else { return completion(failureAfterRefusal(reply.withIndeterminateAsUnavailable)) }
            acquireLocks(locks.filter { $0.key != shard }, completion: completion)
        }
    }

    func releaseLocks() {
        invariant(!hasSentPrepares, "after a prepare only the votes decide")
        abort(in: exchange(&lockedShards, with: []))
    }

    private func abort(in shards: [String]) { for shard in shards { shardLinks.sendTwoPhaseCommand(.abort(id), to: shard) { _ in } } }

    private func failureAfterRefusal(_ reply: ServiceReply) -> TransactionAttemptFailure {
        guard case .outcome(let outcome) = reply, case .outdated(let floor) = Vote(outcome) else { return TransactionAttemptFailure(reply) }
        coordinator.skipTransactionNumbers(through: floor)
        return .retryLater(.outcome(.failed(.conflict)))
    }

    /// Sends all prepares at the same time, and commits if every shard votes yes. `committed` gets each shard's outcomes. With `mayWait`,
    /// the last shard in name order waits for locked keys instead of voting no. Only that shard can wait without risking a deadlock.
    func prepareAndCommit(
        _ parts: [String: ShardTransaction], mayWait: Bool, committed: @escaping ([String: [Outcome]]) -> Void,
        failed: @escaping (TransactionAttemptFailure) -> Void
    ) {
        invariant(!hasSentPrepares, "an identity is prepared once")
        hasSentPrepares = true
        let participants = parts.keys.sorted()
        undecidedParticipants = participants
        let waiting = mayWait && lockedShards.allSatisfy { $0 < participants.last ?? "" } ? participants.last : nil
        abort(in: lockedShards.filter { parts[$0] == nil })
        var votes = VoteTally(on: id, of: participants)
        var outcomes: [String: [Outcome]] = [:]
        var answered: [String] = []
        var doubt: ServiceReply?
        for case (let shard, let part?) in participants.map({ ($0, parts[$0]) }) {
            let prepare = PrepareRequest(
                id: id, participants: participants, mayWait: shard == waiting, ranges: part.ranges, transaction: part.transaction)
            shardLinks.sendTwoPhaseCommand(.prepare(prepare), to: shard) { [self] reply in
                let vote = Self.vote(in: reply)
                let wasDecided = votes.decision != nil
                if let vote { votes.add(vote, of: shard) } else { doubt = reply }
                if case .prepared(_, let own)? = vote { outcomes[shard] = own }
                // An abort must not overtake its prepare, so each shard is sent the abort only after it has answered the prepare.
                let mayHaveLocks: Bool = if case .prepared? = vote { true } else { vote == nil || lockedShards.contains(shard) }
                answered.append(mayHaveLocks ? shard : "")
                if votes.decision != nil || doubt != nil { undecidedParticipants = [] }
                switch votes.decision {
                case .commit(_, let slots)?: sendCommits(parts, slots, outcomes, committed: committed, failed: failed)
                case _?:
                    abort(in: (wasDecided ? answered.suffix(1) : answered[...]).filter { !$0.isEmpty })
                    if !wasDecided { failed(failureAfterRefusal(reply)) }
                case nil: if answered.count == participants.count, let doubt { failed(.finalReply(doubt)) }
                }
            }
        }
    }

    /// Returns the vote in a shard's reply to a prepare. Returns nil if the vote is unknown: the prepare may or may not have been applied.
    private static func vote(in reply: ServiceReply) -> Vote? {
        switch reply {
        case .outcome(let outcome): Vote(outcome)
        case .failed(let failure): failure.isDefinitelyNotApplied ? .conflict : nil
        }
    }

    /// Sends the commits, and calls `committed` once every shard's outcomes are known. `known` has the outcomes that came with the votes.
    /// Normally that is all of them, so the client need not wait for the commits. The exception is a long command that a shard applies in
    /// several steps: its outcomes come with the reply to the commit.
    private func sendCommits(
        _ parts: [String: ShardTransaction], _ slots: [PreparedSlot], _ known: [String: [Outcome]],
        committed: @escaping ([String: [Outcome]]) -> Void,
        failed: @escaping (TransactionAttemptFailure) -> Void
    ) {
        invariant(slots.map(\.shard) == parts.keys.sorted(), "a commit has the vote of every participant")
        var outcomes = known
        var isLost = false
        coordinator.commitSender.sendCommit(id, slots, lockedKeys: parts.mapValues { Command.query(.transaction($0.transaction)).keys.all })
        {
            shard, reply in
            guard known[shard] == nil, !isLost else { return }
            guard case .outcome(.transaction(let own?)) = reply else {
                isLost = true
                return failed(.finalReply(.failed(.indeterminate("the command has happened, and the reply of shard \(shard) is lost"))))
            }
            outcomes[shard] = own
            if outcomes.count == parts.count { committed(outcomes) }
        }
        if known.count == parts.count { committed(known) }
    }
}
