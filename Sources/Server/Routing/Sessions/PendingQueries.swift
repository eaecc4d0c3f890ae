import DecreeInvariants
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DequeModule

/// The unanswered queries of one `ShardClient`. This type alone keeps each connection's queries in order (docs/internals/pipelines.md). It
/// accepts an answer only for a connection's oldest unanswered query. If that query has to be sent again, so are all later ones.
final class PendingQueries {
    var localReplicaHasReadLease = false
    /// The node to which queries are sent if the local replica can't answer them. Nil while no leader is known, or during the delay before
    /// a retry.
    var leader: NodeID?
    private(set) var readsForwardedToLeaderCount = 0
    private let localNode: NodeID
    private var queries: PendingRequestRing<PendingQuery>
    private var pipelines: [ConnectionID: PendingQuery.ConnectionPipeline] = [:]
    private var pausedQueryCount = 0
    /// The pipelines that are paused because their first query found its keys locked, each with the time of its retry. Only queries that
    /// can't be queued in the log to wait for the locks are retried like this.
    private var pipelinesAwaitingRetry: Deque<(pipeline: PendingQuery.ConnectionPipeline, until: Instant)> = []
    private let requestTimeout: TimeSpan
    private let clientErrors: ShardClientErrors
    private let timing: any TimingPort
    private let sendMessage: (ServiceMessage, NodeID) -> Void

    init(
        localNode: NodeID, requestTimeout: TimeSpan, _ failures: ShardClientErrors, _ timing: any TimingPort,
        send: @escaping (ServiceMessage, NodeID) -> Void
    ) {
        self.localNode = localNode
        self.requestTimeout = requestTimeout
        self.clientErrors = failures
        self.timing = timing
        sendMessage = send
        // Start at a random query number, so that a late answer to a query from before this node's restart matches no new query.
        queries = PendingRequestRing(lowestUnansweredNumber: timing.random() >> (65 - PendingQuery.queryNumberBitsInToken) + 1)
    }

    /// Breaks the reference cycles between the pipelines and their queries.
    deinit {
        let sent = queries.unansweredNumbers.compactMap { queries[$0]?.pipeline }
        for pipeline in sent + pipelinesAwaitingRetry.map(\.pipeline) + pipelines.values {
            pipeline.queries = []
            pipeline.pausedQueries = []
        }
    }

    var count: Int { queries.unansweredCount + pausedQueryCount }

    /// The next moment at which `tick` has something to do.
    var nextTickAt: Instant {
        min(queries[queries.lowestUnansweredNumber]?.deadline ?? .distantFuture, pipelinesAwaitingRetry.first?.until ?? .distantFuture)
    }

    /// When the oldest query was last sent. Nil if there is none, or if it has yet to be sent.
    var oldestQuerySentAt: Instant? { queries[queries.lowestUnansweredNumber]?.lastSendAttempt?.sentAt }

    subscript(token: UInt64) -> PendingQuery? { queries[token & (1 << PendingQuery.queryNumberBitsInToken - 1)] }

    // MARK: Sending queries

    func add(_ query: Query, of connection: ConnectionID, completion: @escaping ShardClient.Completion) {
        let open = pipelines[connection]
        let pipeline = open ?? PendingQuery.ConnectionPipeline(connection: connection)
        if open == nil, connection.isRealClientConnection { pipelines[connection] = pipeline }
        add(PendingQuery(query, in: pipeline, at: timing.now, completion: completion))
    }

    private func add(_ pending: PendingQuery) {
        let pipeline = pending.pipeline
        guard pipeline.queriesAwaitingLocks == 0 else {
            pausedQueryCount += 1
            return pipeline.pausedQueries.append(pending)
        }
        pending.queryNumber = queries.append(pending)
        pending.deadline = timing.now + requestTimeout
        pending.answerCountWhenQueued = pipeline.acceptedAnswerCount
        pending.lastSendAttempt = nil
        pending.usesReadLease = localReplicaHasReadLease && !pending.query.needsLeader
        if !pending.usesReadLease {
            if pipeline.queries.last?.usesReadLease == true { resendToLeader(pipeline) }
            if pipeline.connection.isRealClientConnection, leader != localNode { readsForwardedToLeaderCount += 1 }
        }
        pipeline.queries.append(pending)
        sendReadyQueries(pipeline)
    }

    /// Sends the pipeline's unsent queries, and stops at the first one that is meant for a different replica than the queries in flight. So
    /// a query for the local replica waits until the leader has answered the earlier ones. If it were sent to the leader too, a busy
    /// connection would never return to local reads.
    private func sendReadyQueries(_ pipeline: PendingQuery.ConnectionPipeline) {
        invariant(pipeline.queriesInFlight <= pipeline.queries.count, "only a pipeline's unanswered queries count as in flight")
        while pipeline.queriesInFlight < pipeline.queries.count {
            let next = pipeline.queries[pipeline.queriesInFlight]
            guard next.usesReadLease == pipeline.queries[0].usesReadLease, let replica = next.usesReadLease ? localNode : leader else {
                return
            }
            let token = next.requestToken(for: replica)
            next.lastSendAttempt = (replica, token, timing.now)
            pipeline.queriesInFlight += 1
            sendMessage(.query(token: token, next.query, connection: pipeline.connection.rawValue), replica)
        }
    }

    func resendToLeader(_ pipeline: PendingQuery.ConnectionPipeline) {
        for pending in pipeline.queries {
            if exchange(&pending.usesReadLease, with: false), pipeline.connection.isRealClientConnection {
                readsForwardedToLeaderCount += 1
            }
            pending.lastSendAttempt = nil
        }
        pipeline.queriesInFlight = 0
        sendReadyQueries(pipeline)
    }

    func resendAll() {
        for case let pending? in queries.unansweredNumbers.map({ queries[$0] }) where pending.pipeline.queries.first === pending {
            resendToLeader(pending.pipeline)
        }
    }

    /// Sends the pipeline's next queries, and drops the pipeline once it is empty. If the first query has to be resent because its answer
    /// came out of order, all later queries are resent too. Their answers could otherwise show older data than the first query's new
    /// answer.
    private func sendNextQueriesOrRemove(_ pipeline: PendingQuery.ConnectionPipeline) {
        if pipeline.queriesInFlight > 0, pipeline.queries[0].lastSendAttempt == nil {
            pipeline.acceptedAnswerCount &+= 1
            for pending in pipeline.queries { pending.answerCountWhenQueued = pipeline.acceptedAnswerCount }
            pipeline.queriesInFlight = 0
        }
        sendReadyQueries(pipeline)
        if pipeline.queries.isEmpty, pipeline.queriesAwaitingLocks == 0 { pipelines[pipeline.connection] = nil }
    }

    // MARK: Answers and timeouts of queries

    /// Returns the query that the answer with this request token belongs to. The caller then has to finish or pause that query. Returns nil
    /// if the query is unknown, or if the answer is out of order and is discarded.
    func matchAnswerToQuery(forToken token: UInt64, from replica: NodeID) -> PendingQuery? {
        guard let pending = self[token] else { return nil }
        guard pending.isAnswerInOrder(token, from: replica) else {
            if pending.matchesLastSend(token, to: replica) { pending.lastSendAttempt = nil }
            sendNextQueriesOrRemove(pending.pipeline)
            return nil
        }
        pending.pipeline.lastAnsweringReplica = replica
        pending.pipeline.acceptedAnswerCount &+= 1
        return pending
    }

    /// Removes the query and calls its completion. It need not be the first of its pipeline, since any query may fail.
    func finish(_ pending: PendingQuery, with reply: ServiceReply) {
        let pipeline = pending.pipeline
        guard let index = pipeline.queries.firstIndex(where: { $0 === pending }) else { violated("a query is answered once") }
        _ = queries.remove(pipeline.queries.remove(at: index).queryNumber)
        if index < pipeline.queriesInFlight { pipeline.queriesInFlight -= 1 }
        sendNextQueriesOrRemove(pipeline)
        pending.completion(reply)
    }

    /// Fails all queries that are pending now. Queries that their completions add are left alone.
    func failAll(with failure: ServiceFailure) {
        for retry in exchange(&pipelinesAwaitingRetry, with: []) { finishLockWait(retry.pipeline) }
        for number in queries.unansweredNumbers {
            if let pending = queries[number] { finish(pending, with: .failed(failure)) }
        }
    }

    func tick(at now: Instant) {
        while let pending = queries[queries.lowestUnansweredNumber], pending.deadline <= now {
            let waited = "\(Int(requestTimeout.milliseconds)) ms"
            finish(pending, with: .failed(.unavailable("no leader of shard \(clientErrors.shardName) answered within \(waited)")))
        }
        while let first = pipelinesAwaitingRetry.first, first.until <= now { finishLockWait(pipelinesAwaitingRetry.removeFirst().pipeline) }
    }

    // MARK: Queries that find their keys locked

    /// Pauses a pipeline whose query `first` has found its keys locked. That query and those after it are passed to `log` as read-only
    /// transactions, which wait for the locks in the shard's log. From the first query that has no `asReadOnlyTransaction` on, the rest
    /// wait here until those are answered. If `first` itself has none, the whole pipeline is retried after `retryDelay`.
    func pauseForLockedKeys(at first: PendingQuery, retryDelay: TimeSpan, log: (Transaction, @escaping ShardClient.Completion) -> Void) {
        guard first.query.asReadOnlyTransaction != nil || timing.now < first.arrivedAt + requestTimeout else {
            return finish(first, with: .failed(.busy("long commands keep keys of shard \(clientErrors.shardName) locked; try again")))
        }
        let pipeline = first.pipeline
        var rest = exchange(&pipeline.queries, with: [])
        for pending in rest { _ = queries.remove(pending.queryNumber) }
        var logged: [(PendingQuery, Transaction)] = []
        while let transaction = rest.first?.query.asReadOnlyTransaction { logged.append((rest.removeFirst(), transaction)) }
        if logged.isEmpty { pipelinesAwaitingRetry.append((pipeline, timing.now + retryDelay)) }
        pipeline.queriesInFlight = 0
        pipeline.queriesAwaitingLocks = max(logged.count, 1)
        rest.forEach(add)
        for (pending, transaction) in logged {
            log(transaction) { [weak self] reply in
                self?.finishLockWait(pipeline)
                pending.completion(pending.query.reply(fromTransactionReply: reply))
            }
        }
    }

    private func finishLockWait(_ pipeline: PendingQuery.ConnectionPipeline) {
        pipeline.queriesAwaitingLocks -= 1
        guard pipeline.queriesAwaitingLocks == 0 else { return }
        pausedQueryCount -= pipeline.pausedQueries.count
        exchange(&pipeline.pausedQueries, with: []).forEach(add)
        sendNextQueriesOrRemove(pipeline)
    }
}
