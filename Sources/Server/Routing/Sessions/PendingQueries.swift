import DecreeInvariants
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DequeModule

/// The queries of one `ShardClient`, and the only owner of their order on this node (docs/internals/pipelines.md). Only an answer to a
/// connection's first query counts. If that query has to be sent again, all behind it are sent again.
final class PendingQueries {
    var hasReadLease = false
    /// Leaders before release 0.4.0 answer short reads before a long one. To ask again after each long one would take too long.
    var takesAnyOrder = true
    /// Nil while no query may be sent to a leader.
    var leader: NodeID?
    private(set) var forwardedCount = 0
    private let node: NodeID
    private var queries: PendingRing<PendingQuery>
    private var pipelines: [ConnectionID: PendingQuery.Pipeline] = [:]
    private var pausedCount = 0
    /// Each has a locked query without a form for the log, and tries it again at that moment.
    private var locked: Deque<(pipeline: PendingQuery.Pipeline, until: Instant)> = []
    private let requestTimeout: TimeSpan
    private let failures: ShardFailures
    private let timing: any TimingPort
    private let sendMessage: (ServiceMessage, NodeID) -> Void

    init(
        node: NodeID, requestTimeout: TimeSpan, _ failures: ShardFailures, _ timing: any TimingPort,
        send: @escaping (ServiceMessage, NodeID) -> Void
    ) {
        self.node = node
        self.requestTimeout = requestTimeout
        self.failures = failures
        self.timing = timing
        sendMessage = send
        // An answer to an earlier process of this node may still arrive, so the first number is random.
        queries = PendingRing(base: timing.random() >> (65 - PendingQuery.numberBits) + 1)
    }

    /// A pipeline and its queries refer to each other.
    deinit {
        let sent = queries.numbers.compactMap { queries[$0]?.pipeline }
        for pipeline in sent + locked.map(\.pipeline) + pipelines.values {
            pipeline.queries = []
            pipeline.paused = []
        }
    }

    var count: Int { queries.openCount + pausedCount }

    /// The next moment at which `tick` has something to do.
    var deadline: Instant { min(queries[queries.base]?.deadline ?? .distantFuture, locked.first?.until ?? .distantFuture) }

    /// When the oldest query was sent. Nil if it has yet to be sent.
    var oldestSentAt: Instant? { queries[queries.base]?.lastCopy?.sentAt }

    subscript(token: UInt64) -> PendingQuery? { queries[token & (1 << PendingQuery.numberBits - 1)] }

    // MARK: Sending

    func add(_ query: Query, of connection: ConnectionID, completion: @escaping ShardClient.Completion) {
        let open = pipelines[connection]
        let pipeline = open ?? PendingQuery.Pipeline(connection: connection)
        if open == nil, connection.isClient { pipelines[connection] = pipeline }
        add(PendingQuery(query, in: pipeline, at: timing.now, completion: completion))
    }

    private func add(_ pending: PendingQuery) {
        let pipeline = pending.pipeline
        guard pipeline.pauseCount == 0 else {
            pausedCount += 1
            return pipeline.paused.append(pending)
        }
        pending.number = queries.append(pending)
        pending.deadline = timing.now + requestTimeout
        pending.round = pipeline.round
        pending.lastCopy = nil
        pending.isForHolder = hasReadLease && !pending.query.needsLeader
        if !pending.isForHolder {
            if pipeline.queries.last?.isForHolder == true { resendToLeader(pipeline) }
            if pipeline.connection.isClient, leader != node { forwardedCount += 1 }
        }
        pipeline.queries.append(pending)
        sendDue(pipeline)
    }

    /// A query for the holder waits until the leader has answered the earlier ones. A busy connection would never return otherwise.
    private func sendDue(_ pipeline: PendingQuery.Pipeline) {
        while pipeline.sentCount < pipeline.queries.count {
            let next = pipeline.queries[pipeline.sentCount]
            guard next.isForHolder == pipeline.queries[0].isForHolder, let replica = next.isForHolder ? node : leader else { return }
            let token = next.token(for: replica)
            next.lastCopy = (replica, token, timing.now)
            pipeline.sentCount += 1
            sendMessage(.query(token: token, next.query, connection: pipeline.connection.rawValue), replica)
        }
    }

    func resendToLeader(_ pipeline: PendingQuery.Pipeline) {
        for pending in pipeline.queries {
            if exchange(&pending.isForHolder, with: false), pipeline.connection.isClient { forwardedCount += 1 }
            pending.lastCopy = nil
        }
        pipeline.sentCount = 0
        sendDue(pipeline)
    }

    func resendAll() {
        for case let pending? in queries.numbers.map({ queries[$0] }) where pending.pipeline.queries.first === pending {
            resendToLeader(pending.pipeline)
        }
    }

    /// Asks again if the answer to the first query was dropped. The answers to the later ones would be older than its new one.
    private func advance(_ pipeline: PendingQuery.Pipeline) {
        if pipeline.sentCount > 0, pipeline.queries[0].lastCopy == nil {
            pipeline.round &+= 1
            for pending in pipeline.queries { pending.round = pipeline.round }
            pipeline.sentCount = 0
        }
        sendDue(pipeline)
        if pipeline.queries.isEmpty, pipeline.pauseCount == 0 { pipelines[pipeline.connection] = nil }
    }

    // MARK: Answers

    /// Returns the query if the answer counts. The caller then has to finish or pause it.
    func take(answerTo token: UInt64, from replica: NodeID) -> PendingQuery? {
        guard let pending = self[token] else { return nil }
        guard takesAnyOrder || pending.isInOrder(token, from: replica) else {
            if pending.isLastCopy(token, to: replica) { pending.lastCopy = nil }
            advance(pending.pipeline)
            return nil
        }
        pending.pipeline.source = replica
        pending.pipeline.round &+= 1
        return pending
    }

    /// A query that fails may leave from the middle of its pipeline.
    func finish(_ pending: PendingQuery, with reply: ServiceReply) {
        let pipeline = pending.pipeline
        guard let index = pipeline.queries.firstIndex(where: { $0 === pending }) else { violated("a query is answered once") }
        _ = queries.remove(pipeline.queries.remove(at: index).number)
        if index < pipeline.sentCount { pipeline.sentCount -= 1 }
        advance(pipeline)
        pending.completion(reply)
    }

    func tick(at now: Instant) {
        while let pending = queries[queries.base], pending.deadline <= now {
            let waited = "\(Int(requestTimeout.milliseconds)) ms"
            finish(pending, with: .failed(.unavailable("no leader of shard \(failures.shardName) answered within \(waited)")))
        }
        while let first = locked.first, first.until <= now { resume(locked.removeFirst().pipeline) }
    }

    // MARK: Locked keys

    /// A query that has found its keys locked goes into the log, and takes the later ones along, up to the first that has no form for the
    /// log. The rest of the pipeline waits for their answers.
    func pause(at first: PendingQuery, retryDelay: TimeSpan, log: (Transaction, @escaping ShardClient.Completion) -> Void) {
        guard first.query.inLog != nil || timing.now < first.arrivedAt + requestTimeout else {
            return finish(first, with: .failed(.busy("long commands keep keys of shard \(failures.shardName) locked; try again")))
        }
        let pipeline = first.pipeline
        var rest = exchange(&pipeline.queries, with: [])
        for pending in rest { _ = queries.remove(pending.number) }
        var logged: [(PendingQuery, Transaction)] = []
        while let transaction = rest.first?.query.inLog { logged.append((rest.removeFirst(), transaction)) }
        if logged.isEmpty { locked.append((pipeline, timing.now + retryDelay)) }
        pipeline.sentCount = 0
        pipeline.pauseCount = max(logged.count, 1)
        rest.forEach(add)
        for (pending, transaction) in logged {
            log(transaction) { [weak self] reply in
                self?.resume(pipeline)
                pending.completion(pending.query.reply(ofLogged: reply))
            }
        }
    }

    private func resume(_ pipeline: PendingQuery.Pipeline) {
        pipeline.pauseCount -= 1
        guard pipeline.pauseCount == 0 else { return }
        pausedCount -= pipeline.paused.count
        exchange(&pipeline.paused, with: []).forEach(add)
        advance(pipeline)
    }
}
