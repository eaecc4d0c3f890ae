import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState

/// A write of a `ShardClient` that has no answer yet. It is a class, because it is changed in place many times.
final class PendingWrite {
    let mutation: Mutation
    let connection: ConnectionID
    let deadline: Instant
    /// The number of times that a leader was sent this write and has not refused it. Above 0 the write may have been applied.
    var openAttempts: Int = 0
    var sentCount: Int = 0
    /// The size of the encoded command when it was last sent.
    var byteCount: Int = 0
    var sentAt: Instant = .zero
    /// The sequence number of the connection's earlier write that this one has to follow, or 0 for none. Nil if it follows the session's
    /// previous write instead, as below feature level 4.
    var predecessor: UInt64?
    /// Whether the leader has reported, during the present `SessionRun`, that the write is in its queue.
    var isWaitingAtLeader: Bool = false
    /// Whether an attempt of this write has found its session expired.
    var hasLostSession: Bool = false
    let completion: ShardClient.Completion?

    init(mutation: Mutation, connection: ConnectionID = .node, deadline: Instant, completion: ShardClient.Completion?) {
        self.mutation = mutation
        self.connection = connection
        self.deadline = deadline
        self.completion = completion
    }

    /// Whether the outcome says that another command has changed a row that the procedure had read. Then nothing has happened.
    func wasOvertaken(_ outcome: Outcome) -> Bool {
        if case .procedure = mutation { outcome == .transaction(nil) } else { false }
    }

    /// Returns the mutation to send to a leader at this feature level. A procedure's first attempt has only its scripts' hashes, and later
    /// attempts have their texts too.
    func mutationForNextAttempt(at level: FeatureLevel) -> Mutation {
        guard case .procedure(var procedure) = mutation else { return mutation }
        if sentCount == 0 { procedure.dropTexts() }
        if level < .v6 { procedure.notes = [] }
        return .procedure(procedure)
    }

    var procedure: Procedure? { if case .procedure(let procedure) = mutation { procedure } else { nil } }
    var isLockRequest: Bool { if case .twoPhase(let step) = mutation { step.isLock } else { false } }

    var opensSession: Bool { if case .openSession = mutation { true } else { false } }
}
