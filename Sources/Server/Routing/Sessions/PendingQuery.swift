import DecreePaxos
import DecreeReplica
import DecreeShardState
import DequeModule

/// A query of a `ShardClient` that has no answer yet.
final class PendingQuery {
    /// The unanswered queries of one client connection, in order. A query that the node issues itself gets a pipeline of its own.
    final class ConnectionPipeline {
        let connection: ConnectionID
        var queries: Deque<PendingQuery> = []
        /// How many queries, from the front of `queries`, are in flight.
        var queriesInFlight = 0
        /// The replica that gave the last accepted answer.
        var lastAnsweringReplica: NodeID?
        /// A counter of accepted answers, used to reject stale ones. Each request's token includes the counter, and the answer echoes the
        /// token. An answer with the current value belongs to a query that was sent after the last accepted answer, so its data can't be
        /// older.
        var acceptedAnswerCount: UInt16 = 0
        /// How many of this pipeline's queries are still waiting for locked keys. `pausedQueries` are sent once this is 0.
        var queriesAwaitingLocks = 0
        var pausedQueries: [PendingQuery] = []

        init(connection: ConnectionID) { self.connection = connection }
    }

    /// How many low bits of a request token hold the query's number. The higher bits hold the pipeline's `acceptedAnswerCount`. The token
    /// is sent with a query and echoed in its answer.
    static let queryNumberBitsInToken: UInt64 = 48

    let query: Query
    let pipeline: ConnectionPipeline
    let arrivedAt: Instant
    let completion: ShardClient.Completion
    /// The number under which `PendingQueries` stores the query. A query that is queued again after waiting for locked keys gets a new
    /// number and a new deadline, because that queue is sorted by both.
    var queryNumber: UInt64 = 0
    var deadline: Instant = .distantFuture
    /// Whether the query goes to this node's replica, which holds a read lease, instead of to the leader.
    var usesReadLease = false
    /// The pipeline's `acceptedAnswerCount` when this query was queued. It goes into the request token when the query is resent to the
    /// replica that answered last. That keeps the token unchanged, so a replica that is still executing the query does not start over.
    var answerCountWhenQueued: UInt16 = 0
    /// To which replica, with which request token and when the query was last sent. Nil if it has yet to be sent, or if the answer was
    /// discarded as out of order.
    var lastSendAttempt: (replica: NodeID, token: UInt64, sentAt: Instant)?

    init(_ query: Query, in pipeline: ConnectionPipeline, at now: Instant, completion: @escaping ShardClient.Completion) {
        self.query = query
        self.pipeline = pipeline
        arrivedAt = now
        self.completion = completion
    }

    func requestToken(for replica: NodeID) -> UInt64 {
        queryNumber | UInt64(replica == pipeline.lastAnsweringReplica ? answerCountWhenQueued : pipeline.acceptedAnswerCount)
            << Self.queryNumberBitsInToken
    }

    func matchesLastSend(_ token: UInt64, to replica: NodeID) -> Bool {
        lastSendAttempt?.token == token && lastSendAttempt?.replica == replica
    }

    /// Whether an answer with this request token can be accepted: the query is the oldest in its pipeline, and the answer can't show older
    /// data than the previous answer did.
    func isAnswerInOrder(_ token: UInt64, from replica: NodeID) -> Bool {
        pipeline.queries.first === self
            && (replica == pipeline.lastAnsweringReplica || token >> Self.queryNumberBitsInToken == pipeline.acceptedAnswerCount)
    }
}
