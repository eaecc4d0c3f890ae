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
        /// Rises with each accepted answer. Each request carries the counter in its token, which the answer echoes. If an answer echoes the
        /// present value, its query was sent after the last accepted answer, so it can't show older data than that one.
        var acceptedAnswerCount: UInt16 = 0
        /// How many of this pipeline's queries are still waiting for locked keys. `pausedQueries` are sent once this is 0.
        var queriesAwaitingLocks = 0
        var pausedQueries: [PendingQuery] = []

        init(connection: ConnectionID) { self.connection = connection }
    }

    /// A request token matches an answer to its query. This many low bits of the token hold the query's number, and the bits above them
    /// hold the pipeline's `acceptedAnswerCount`.
    static let queryNumberBitsInToken: UInt64 = 48

    let query: Query
    let pipeline: ConnectionPipeline
    let arrivedAt: Instant
    let completion: ShardClient.Completion
    /// The number under which `PendingQueries` stores the query. After waiting for locked keys, a query gets a new number and a new
    /// deadline, since the stored queries have to ascend in both.
    var queryNumber: UInt64 = 0
    var deadline: Instant = .distantFuture
    /// Whether the query goes to this node's replica, which holds a read lease, instead of to the leader.
    var usesReadLease = false
    /// The pipeline's `acceptedAnswerCount` when this query was queued. Resends to the replica that answered last put this value into the
    /// request token. The token then stays the same, so a replica that is still executing the query does not start over.
    var answerCountWhenQueued: UInt16 = 0
    /// To which replica, with which request token and when the query was last sent. Nil if it has yet to be sent, or if the answer was
    /// discarded as out of order.
    var lastSend: (replica: NodeID, token: UInt64, sentAt: Instant)?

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

    func matchesLastSend(_ token: UInt64, to replica: NodeID) -> Bool { lastSend?.token == token && lastSend?.replica == replica }

    /// Whether an answer with this request token can be accepted: the query is the oldest in its pipeline, and the answer can't show older
    /// data than the previous answer did.
    func isAnswerInOrder(_ token: UInt64, from replica: NodeID) -> Bool {
        pipeline.queries.first === self
            && (replica == pipeline.lastAnsweringReplica || token >> Self.queryNumberBitsInToken == pipeline.acceptedAnswerCount)
    }
}
