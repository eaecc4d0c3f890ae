import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState

/// A write of a `ShardClient` that has no answer yet. It is a class, because it is changed in place many times.
final class PendingWrite {
    let mutation: Mutation
    let connection: ConnectionID
    let deadline: Instant
    /// How many times this write was sent to a leader without being refused. If that is above 0, the write may have been applied.
    var possiblyAppliedSendCount: Int = 0
    var totalSendCount: Int = 0
    /// The size of the encoded command when it was last sent.
    var encodedByteCount: Int = 0
    var lastSentAt: Instant = .zero
    /// The sequence number of the write that has to be applied before this one: the previous write of the same connection, or 0 if there is
    /// none. Nil if this write instead has to follow the session's previous write, from whichever connection.
    var predecessorSequence: UInt64?
    /// Whether the leader has reported that the write is in its queue. It is reset whenever all unanswered writes are sent again.
    var isQueuedAtLeader: Bool = false
    /// Whether the shard has refused this write because its session had expired.
    var wasRefusedForExpiredSession: Bool = false
    var wasRefusedAsLongRunning: Bool = false
    let completion: ShardClient.Completion?

    init(mutation: Mutation, connection: ConnectionID = .nodeInternal, deadline: Instant, completion: ShardClient.Completion?) {
        self.mutation = mutation
        self.connection = connection
        self.deadline = deadline
        self.completion = completion
    }

    /// Whether this write is a script or transaction that failed because another command changed a row that it had read. It had no effect
    /// then, and can be retried.
    func isProcedureReadConflict(_ outcome: Outcome) -> Bool {
        if case .procedure = mutation { outcome == .transaction(nil) } else { false }
    }

    /// The mutation to send. The first attempt identifies scripts only by their hashes, and later attempts carry their source too.
    var mutationForNextAttempt: Mutation {
        guard case .procedure(var procedure) = mutation else { return mutation }
        if totalSendCount == 0 { procedure.dropScriptTexts() }
        return .procedure(procedure)
    }

    /// Converts the outcome of the log entry into the outcome that the client expects. They differ for a long transaction, which the leader
    /// runs like a script: the transaction's outcome is then encoded inside the script's reply.
    func outcomeForClient(from logged: Outcome) -> Outcome {
        guard case .value(let reply?) = logged, isPlainTransaction else { return logged }
        return Procedure.outcome(inReply: reply) ?? .failed(.alreadyAnswered)
    }

    var isPlainTransaction: Bool { if case .transaction(let transaction) = mutation { transaction.reply == nil } else { false } }
    var isSessionKeepAlive: Bool { if case .keepSession = mutation { true } else { false } }
    var procedure: Procedure? { if case .procedure(let procedure) = mutation { procedure } else { nil } }
    var isLockRequest: Bool { if case .twoPhase(let step) = mutation { step.isLock } else { false } }

    var isOpenSessionCommand: Bool { if case .openSession = mutation { true } else { false } }
}
