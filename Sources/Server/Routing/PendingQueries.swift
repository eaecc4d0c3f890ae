import Commands
internal import Paxos
internal import Replica
import ShardState

/// The queries of one `ShardClient`, from their start to their answer. The client decides where they go, and when they are sent again.
///
/// A query that finds its keys locked goes into the log as a write of the client. If it has no form for the log, it is sent again later.
final class PendingQueries {
    private var queries: PendingRing<PendingQuery>
    /// The numbers of the client's writes that stand for locked queries. Later queries must not come before these have their place in the log.
    private var loggedWrites: [UInt64] = []
    /// Locked queries that are sent again at `retryLockedAt`.
    private var locked: [PendingQuery] = []
    private var retryLockedAt: Instant = .distantFuture
    private let requestTimeout: TimeSpan
    private let failures: ShardFailures
    private let timing: any TimingPort
    private let sendMessage: (ServiceMessage, NodeID) -> Void

    init(requestTimeout: TimeSpan, _ failures: ShardFailures, _ timing: any TimingPort, send: @escaping (ServiceMessage, NodeID) -> Void) {
        self.requestTimeout = requestTimeout
        self.failures = failures
        self.timing = timing
        sendMessage = send
        // An answer to an earlier process of this node may still arrive, so tokens start at a random number.
        queries = PendingRing(base: timing.random() >> 16 + 1)
    }

    var count: Int { queries.openCount + locked.count }

    /// When the oldest query expires, or the locked ones are due.
    var deadline: Instant { min(queries[queries.base]?.deadline ?? .distantFuture, retryLockedAt) }

    /// When the oldest query was sent. Nil if it has yet to be sent.
    var oldestSentAt: Instant? { queries[queries.base]?.sentAt }

    func contains(_ token: UInt64) -> Bool { queries[token] != nil }

    // MARK: Sending

    /// Sends nothing while `leader` is nil. `firstDeadline` is that of a query which has been locked before.
    func add(_ query: Query, firstDeadline: Instant?, sendingTo leader: NodeID?, completion: @escaping ShardClient.Completion) {
        let pending: PendingQuery = PendingQuery(query: query, deadline: timing.now + requestTimeout, completion: completion)
        pending.firstDeadline = firstDeadline
        send(queries.append(pending), to: leader)
    }

    func markUnsent(_ token: UInt64) { queries[token]?.sentAt = nil }

    func resendAll(to leader: NodeID?) {
        for token in queries.numbers {
            markUnsent(token)
            send(token, to: leader)
        }
    }

    private func send(_ token: UInt64, to leader: NodeID?) {
        guard let leader, loggedWrites.isEmpty, let query = queries[token], query.sentAt == nil else { return }
        query.sentAt = timing.now
        sendMessage(.query(token: token, query.query), leader)
    }

    // MARK: Answers

    func finish(_ token: UInt64, with reply: ServiceReply) { queries.remove(token)?.completion(reply) }

    func expire(at now: Instant) {
        while let query = queries[queries.base], query.deadline <= now {
            _ = queries.remove(queries.base)
            let waited: String = "\(Int(requestTimeout.milliseconds)) ms"
            query.completion(.failed(.unavailable("no leader of shard \(failures.shardName) answered within \(waited)")))
        }
    }

    /// The caller has to answer them.
    func removeAll() -> [ShardClient.Completion] { (queries.numbers.compactMap { queries.remove($0) } + removeLocked()).map(\.completion) }

    // MARK: Locked keys

    /// Handles a query that has found its keys locked. Returns the queries that the caller has to put into the log. The later queries follow
    /// the locked one there, since one of them may belong to the same pipeline.
    func foundLocked(_ token: UInt64, retryDelay: TimeSpan) -> [PendingQuery] {
        guard let first = queries[token] else { return [] }
        if first.query.inLog != nil {
            return queries.numbers.filter { $0 >= token && queries[$0]?.query.inLog != nil }.compactMap { queries.remove($0) }
        }
        _ = queries.remove(token)
        if timing.now < first.firstDeadline ?? first.deadline {
            locked.append(first)
            retryLockedAt = min(retryLockedAt, timing.now + retryDelay)
        } else {
            first.completion(.failed(.busy("long commands keep keys of shard \(failures.shardName) locked; try again")))
        }
        return []
    }

    /// The caller has to add them again.
    func removeLocked(dueAt now: Instant) -> [PendingQuery] { now >= retryLockedAt ? removeLocked() : [] }

    private func removeLocked() -> [PendingQuery] {
        retryLockedAt = .distantFuture
        return exchange(&locked, with: [])
    }

    var isHeldBack: Bool { !loggedWrites.isEmpty }

    /// Holds all queries back until this write, which stands for a locked query, has been answered.
    func holdBack(behind write: UInt64) { loggedWrites.append(write) }

    /// A new session gives the writes new numbers.
    func loggedWritesRenumbered(to numbers: [UInt64]) { loggedWrites = numbers }

    /// Sends the queries that were held back, once no write that stands for a locked query is pending.
    func release(to leader: NodeID?, isPending: (_ write: UInt64) -> Bool) {
        while let last = loggedWrites.last, !isPending(last) { loggedWrites.removeLast() }
        guard loggedWrites.isEmpty else { return }
        for token in queries.numbers { send(token, to: leader) }
    }
}
