import DecreePaxos
import DecreeReplica
import DecreeShardState
import DequeModule

/// A query of a `ShardClient` that has no answer yet.
final class PendingQuery {
    /// The unanswered queries of one connection, in order. Each query of the node itself has a pipeline of its own.
    final class Pipeline {
        let connection: ConnectionID
        var queries: Deque<PendingQuery> = []
        /// How many queries, from the front of `queries`, are in flight.
        var sentCount = 0
        /// The replica that gave the last accepted answer.
        var lastAnsweringReplica: NodeID?
        /// A counter that rises with each accepted answer, and is sent in each query's token. If an answer's token has the present value,
        /// its query was sent after the last accepted answer, so it can't show an older state.
        var round: UInt16 = 0
        /// How many waits for locks have to end before `pausedQueries` are sent.
        var lockWaitCount = 0
        var pausedQueries: [PendingQuery] = []

        init(connection: ConnectionID) { self.connection = connection }
    }

    /// How many low bits of a token hold the query's number. The bits above them hold a `Pipeline.round`.
    static let tokenNumberBits: UInt64 = 48

    let query: Query
    let pipeline: Pipeline
    let arrivedAt: Instant
    let completion: ShardClient.Completion
    /// The query's position in the `PendingRing`. It gets a new number and a new deadline after each pause, since both have to ascend
    /// there.
    var number: UInt64 = 0
    var deadline: Instant = .distantFuture
    /// Whether the query goes to this node's replica, which holds a read lease, instead of to the leader.
    var usesReadLease = false
    /// The round in the token when the query is sent to the pipeline's `lastAnsweringReplica`. Resends keep that token, so that a replica
    /// which is still reading does not begin again.
    var round: UInt16 = 0
    /// Where, with which token and when the query was last sent. Nil if it has yet to be sent, or if that answer was discarded.
    var lastSend: (replica: NodeID, token: UInt64, sentAt: Instant)?

    init(_ query: Query, in pipeline: Pipeline, at now: Instant, completion: @escaping ShardClient.Completion) {
        self.query = query
        self.pipeline = pipeline
        arrivedAt = now
        self.completion = completion
    }

    func token(for replica: NodeID) -> UInt64 {
        number | UInt64(replica == pipeline.lastAnsweringReplica ? round : pipeline.round) << Self.tokenNumberBits
    }

    func isLastSend(_ token: UInt64, to replica: NodeID) -> Bool { lastSend?.token == token && lastSend?.replica == replica }

    /// Whether an answer with this token may be accepted: the query is first in its pipeline, and the answer can't show an older state than
    /// the one before it.
    func isInOrder(_ token: UInt64, from replica: NodeID) -> Bool {
        pipeline.queries.first === self && (replica == pipeline.lastAnsweringReplica || token >> Self.tokenNumberBits == pipeline.round)
    }
}
