import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState

// These are classes, because waiting elements are read and changed in place many times for each command.

final class PendingWrite {
    let mutation: Mutation
    let connection: ConnectionID
    let deadline: Instant
    /// The number of times that a leader was sent this write and has not refused it. Above 0 the write may have been applied.
    var openAttempts: Int = 0
    var sentCount: Int = 0
    /// As it was last sent.
    var byteCount: Int = 0
    var sentAt: Instant = .zero
    /// The write of the same connection that it has named as its predecessor, or 0. Nil if it has named the session's.
    var predecessor: UInt64?
    /// The leader has said during this run that the write waits there.
    var isWaiting: Bool = false
    /// One of its attempts has found its session expired.
    var hasLostSession: Bool = false
    /// The connection of the locked query that it stands for.
    var reader: ConnectionID?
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

    /// What a leader at this level is sent next.
    func nextAttempt(at level: FeatureLevel) -> Mutation {
        guard case .procedure(var procedure) = mutation else { return mutation }
        if sentCount == 0 { procedure.dropTexts() }
        if level < .v6 { procedure.notes = [] }
        return .procedure(procedure)
    }

    var procedure: Procedure? { if case .procedure(let procedure) = mutation { procedure } else { nil } }
    var isLock: Bool { if case .twoPhase(let step) = mutation { step.isLock } else { false } }

    var isOpening: Bool { if case .openSession = mutation { true } else { false } }
}

final class PendingQuery {
    enum Way {
        case leader
        /// This node's replica has it, under a read lease.
        case holder
        /// It goes there once the leader has answered the connection's earlier queries. A busy connection would never return otherwise.
        case holderLater
    }

    let query: Query
    let connection: ConnectionID
    var way: Way = .leader
    var attempts = QueryAttempts()
    /// The numbers of the connection's open queries before and after it.
    var previous: UInt64?
    var next: UInt64?
    let deadline: Instant
    /// That of its first attempt, if it has been locked before. Each attempt has a new `deadline`, since those have to ascend.
    var firstDeadline: Instant?
    /// Nil while it has to be sent, or sent again.
    var sentAt: Instant?
    let completion: ShardClient.Completion

    init(query: Query, connection: ConnectionID, deadline: Instant, completion: @escaping ShardClient.Completion) {
        self.query = query
        self.connection = connection
        self.deadline = deadline
        self.completion = completion
    }

    var isForHolder: Bool { way == .holder || way == .holderLater }
}
