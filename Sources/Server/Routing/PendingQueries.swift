import Commands
internal import DequeModule
internal import Paxos
internal import Replica
import ShardState

/// The queries of one `ShardClient`, from their start to their answer. The client decides where they go, and when they are sent again.
///
/// While this node's replica holds a read lease, a query goes there first. The open queries of a connection are all there or all at the
/// leader, so they are read in their order.
///
/// A query that finds its keys locked goes into the log as a write of the client. If it has no form for the log, it is sent again later.
final class PendingQueries {
    var hasReadLease: Bool = false
    private(set) var forwardedCount: Int = 0
    private let node: NodeID
    private var queries: PendingRing<PendingQuery>
    /// The last open query of each client.
    private var lastTokens: [ConnectionID: UInt64] = [:]
    /// The numbers of the client's writes that stand for locked queries. A connection's later queries must not come before
    /// these have their place in the log.
    private var loggedWrites: Deque<(write: UInt64, connection: ConnectionID)> = []
    private var lastLoggedWrites: [ConnectionID: UInt64] = [:]
    /// Locked queries that are sent again at `retryLockedAt`.
    private var locked: [PendingQuery] = []
    private var retryLockedAt: Instant = .distantFuture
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
    func add(
        _ query: Query, of connection: ConnectionID, firstDeadline: Instant?, sendingTo leader: NodeID?,
        completion: @escaping ShardClient.Completion
    ) {
        let pending: PendingQuery = PendingQuery(
            query: query, connection: connection, deadline: timing.now + requestTimeout, completion: completion)
        pending.firstDeadline = firstDeadline
        let token: UInt64 = queries.append(pending)
        if connection.isClient { pending.previous = lastTokens.updateValue(token, forKey: connection) }
        let earlier: PendingQuery? = pending.previous.flatMap { queries[$0] }
        earlier?.next = token
        if hasReadLease, !query.needsLeader {
            pending.way = .holderLater
            if earlier?.way ?? .holder == .holder { sendToHolder(from: token) }
            return
        }
        if earlier?.isForHolder == true { leaveHolder(from: pending.previous, for: leader) }
        if connection.isClient, leader != node { forwardedCount += 1 }
        send(token, to: leader)
    }

    /// Handles a message from this node's own replica. Returns false if the client has to handle it, like one from the leader.
    func takes(own message: ServiceMessage, sendingTo leader: NodeID?) -> Bool {
        switch message {
        case .queryRefused(let token, _) where queries[token]?.way == .holder:
            leaveHolder(from: queries[token].flatMap { lastTokens[$0.connection] } ?? token, for: leader)
            return true
        case .queryRefused(let token, _), .answer(let token, _): return queries[token]?.way == .leaderAfterHolder
        default: return false
        }
    }

    /// Call this once no earlier query of the connection is at the leader.
    private func sendToHolder(from first: UInt64?) {
        var next: UInt64? = first
        while let token = next, let query = queries[token], query.way == .holderLater, lastLoggedWrites[query.connection] == nil {
            query.way = .holder
            transmit(query, token, to: node)
            next = query.next
        }
    }

    /// Sends this query and the earlier ones of its connection to the leader instead.
    private func leaveHolder(from last: UInt64?, for leader: NodeID?) {
        for token in line(endingAt: last) where queries[token]?.isForHolder == true {
            markUnsent(token)
            send(token, to: leader)
        }
    }

    /// The tokens of a connection's open queries up to this one, ascending.
    private func line(endingAt last: UInt64?) -> [UInt64] {
        last.map { sequence(first: $0) { self.queries[$0]?.previous }.reversed() } ?? []
    }

    func markUnsent(_ token: UInt64) {
        guard let query = queries[token] else { return }
        query.sentAt = nil
        guard query.isForHolder else { return }
        // The holder may just need long for a large read. Its answer to a connection's first query passes no other.
        query.way = query.previous == nil ? .leader : .leaderAfterHolder
        if query.connection.isClient { forwardedCount += 1 }
    }

    func resendAll(to leader: NodeID?) {
        for token in queries.numbers {
            markUnsent(token)
            send(token, to: leader)
        }
    }

    private func send(_ token: UInt64, to leader: NodeID?) {
        guard let leader, let query = queries[token], query.sentAt == nil, lastLoggedWrites[query.connection] == nil else { return }
        if leader == node { query.way = .leader }
        transmit(query, token, to: leader)
    }

    private func transmit(_ query: PendingQuery, _ token: UInt64, to replica: NodeID) {
        query.sentAt = timing.now
        sendMessage(.query(token: token, query.query, connection: query.connection.rawValue), replica)
    }

    /// A long read may be answered after later ones, so a query may leave from the middle of its connection's list.
    private func remove(_ token: UInt64) -> PendingQuery? {
        guard let query = queries.remove(token) else { return nil }
        if let previous = query.previous { queries[previous]?.next = query.next }
        if let next = query.next { queries[next]?.previous = query.previous } else { lastTokens[query.connection] = query.previous }
        if query.previous == nil { sendToHolder(from: query.next) }
        return query
    }

    // MARK: Answers

    func finish(_ token: UInt64, with reply: ServiceReply) { remove(token)?.completion(reply) }

    func expire(at now: Instant) {
        while let query = queries[queries.base], query.deadline <= now {
            _ = remove(queries.base)
            let waited: String = "\(Int(requestTimeout.milliseconds)) ms"
            query.completion(.failed(.unavailable("no leader of shard \(failures.shardName) answered within \(waited)")))
        }
    }

    /// The caller has to answer them.
    func removeAll() -> [ShardClient.Completion] { (queries.numbers.compactMap { remove($0) } + removeLocked()).map(\.completion) }

    // MARK: Locked keys

    /// Handles a query that has found its keys locked. Returns the queries that the caller has to put into the log. The later queries of
    /// its connection follow it there.
    func foundLocked(_ token: UInt64, retryDelay: TimeSpan) -> [PendingQuery] {
        guard let first = queries[token] else { return [] }
        if first.query.inLog != nil {
            let tokens: [UInt64] = Array(sequence(first: token) { self.queries[$0]?.next })
            return tokens.filter { queries[$0]?.query.inLog != nil }.compactMap { remove($0) }
        }
        _ = remove(token)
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

    /// Holds the connection's queries back until this write, which stands for a locked query, has been answered.
    func holdBack(_ connection: ConnectionID, behind write: UInt64) {
        guard connection.isClient else { return }
        loggedWrites.append((write, connection))
        lastLoggedWrites[connection] = write
    }

    /// A new session gives the writes new numbers. The caller has to name them again.
    func forgetLoggedWrites() {
        loggedWrites = []
        lastLoggedWrites = [:]
    }

    /// Sends the queries of each connection that has no pending write for a locked query any more.
    func release(to leader: NodeID?, isPending: (_ write: UInt64) -> Bool) {
        while let (write, connection) = loggedWrites.first, !isPending(write) {
            loggedWrites.removeFirst()
            guard lastLoggedWrites[connection] == write else { continue }
            lastLoggedWrites[connection] = nil
            let tokens: [UInt64] = line(endingAt: lastTokens[connection])
            for token in tokens where queries[token]?.isForHolder == false { send(token, to: leader) }
            sendToHolder(from: tokens.first)
        }
    }
}
