import DecreePaxos
import DecreeReplica
import DecreeShardState
import DequeModule

/// A query of a `ShardClient` that has no answer yet.
final class PendingQuery {
    /// The open queries of one connection. Each query of the node itself has a pipeline of its own.
    final class Pipeline {
        let connection: ConnectionID
        var queries: Deque<PendingQuery> = []
        /// So many of the first queries are in flight.
        var sentCount = 0
        /// The replica whose answer has counted last.
        var source: NodeID?
        /// Rises with each answer that counts. A copy that has the present round in its token has left after that answer.
        var round: UInt16 = 0
        /// The number of waits for locks that have to end before `paused` are sent.
        var pauseCount = 0
        var paused: [PendingQuery] = []

        init(connection: ConnectionID) { self.connection = connection }
    }

    /// A token has the query's number in its lower bits, and a round above them.
    static let numberBits: UInt64 = 48

    let query: Query
    let pipeline: Pipeline
    let arrivedAt: Instant
    let completion: ShardClient.Completion
    /// A query gets a new number and a new deadline after each pause, since both have to ascend.
    var number: UInt64 = 0
    var deadline: Instant = .distantFuture
    /// Whether it goes to this node's replica, under a read lease.
    var isForHolder = false
    /// The round of its copies to the pipeline's source. They share a token, so that a replica which is still reading does not begin again.
    var round: UInt16 = 0
    /// Nil before the first copy, and after an answer to the last one has come that did not count.
    var lastCopy: (replica: NodeID, token: UInt64, sentAt: Instant)?

    init(_ query: Query, in pipeline: Pipeline, at now: Instant, completion: @escaping ShardClient.Completion) {
        self.query = query
        self.pipeline = pipeline
        arrivedAt = now
        self.completion = completion
    }

    func token(for replica: NodeID) -> UInt64 { number | UInt64(replica == pipeline.source ? round : pipeline.round) << Self.numberBits }

    func isLastCopy(_ token: UInt64, to replica: NodeID) -> Bool { lastCopy?.token == token && lastCopy?.replica == replica }

    /// Whether this answer is next in its pipeline, and no older than the answer before it.
    func isInOrder(_ token: UInt64, from replica: NodeID) -> Bool {
        pipeline.queries.first === self && (replica == pipeline.source || token >> Self.numberBits == pipeline.round)
    }
}
