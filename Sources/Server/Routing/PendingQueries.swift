import DecreePaxos
import DecreeReplica
import DecreeShardState
import DequeModule

/// The queries of one `ShardClient`, from their start to their answer. The client decides where they go, and when they are sent again.
///
/// While this node's replica holds a read lease, a query goes there first. The open queries of a connection are all there or all at the
/// leader, and only the first one's answer counts. So they keep their order.
///
/// A query that finds its keys locked goes into the log as a write of the client. If it has no form for the log, it is sent again later.
final class PendingQueries {
    var hasReadLease: Bool = false
    /// Leaders of earlier releases answer short reads before a long one. To ask again after each long one would take too long.
    var takesAnyOrder: Bool = true
    private(set) var forwardedCount: Int = 0
    private let node: NodeID
    private var queries: PendingRing<PendingQuery>
    /// The last open query of each client.
    private var lastNumbers: [ConnectionID: UInt64] = [:]
    /// The numbers of the client's writes that stand for locked queries. A connection's later queries must not come before
    /// these have their place in the log.
    private var loggedWrites: Deque<(write: UInt64, connection: ConnectionID)> = []
    private var lastLoggedWrites: [ConnectionID: UInt64] = [:]
    /// Locked queries, and the later ones of their connections. They are sent again at `retryLockedAt`.
    private var locked: [PendingQuery] = []
    private var lockedConnections: Set<ConnectionID> = []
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
        // An answer to an earlier process of this node may still arrive, so the first number is random.
        queries = PendingRing(base: timing.random() >> (65 - QueryAttempts.numberBits) + 1)
    }

    var count: Int { queries.openCount + locked.count }

    /// When the oldest query expires, or the locked ones are due.
    var deadline: Instant { min(queries[queries.base]?.deadline ?? .distantFuture, retryLockedAt) }

    /// When the oldest query was sent. Nil if it has yet to be sent.
    var oldestSentAt: Instant? { queries[queries.base]?.sentAt }

    // MARK: Sending

    /// Sends nothing while `leader` is nil. `firstDeadline` is that of a query which has been locked before.
    func add(
        _ query: Query, of connection: ConnectionID, firstDeadline: Instant?, sendingTo leader: NodeID?,
        completion: @escaping ShardClient.Completion
    ) {
        let pending: PendingQuery = PendingQuery(
            query: query, connection: connection, deadline: timing.now + requestTimeout, completion: completion)
        pending.firstDeadline = firstDeadline
        if lockedConnections.contains(connection) { return locked.append(pending) }
        let number: UInt64 = queries.append(pending)
        if connection.isClient { pending.previous = lastNumbers.updateValue(number, forKey: connection) }
        let earlier: PendingQuery? = pending.previous.flatMap { queries[$0] }
        earlier?.next = number
        if hasReadLease, !query.needsLeader {
            pending.way = .holderLater
            if earlier?.way ?? .holder == .holder { sendToHolder(from: number) }
            return
        }
        if earlier?.isForHolder == true { leaveHolder(from: pending.previous, for: leader) }
        if connection.isClient, leader != node { forwardedCount += 1 }
        send(number, to: leader)
    }

    /// Returns the query's number if the client has to handle the refusal. A holder's refusal sends the query to the leader.
    func take(refusalOf token: UInt64, by replica: NodeID, sendingTo leader: NodeID?) -> UInt64? {
        let number: UInt64 = QueryAttempts.number(in: token)
        guard let query = queries[number], query.attempts.isLast(token, to: replica) else { return nil }
        guard query.way == .holder else { return number }
        leaveHolder(from: lastNumbers[query.connection] ?? number, for: leader)
        return nil
    }

    /// Call this once no earlier query of the connection is at the leader.
    private func sendToHolder(from first: UInt64?) {
        var next: UInt64? = first
        while let number = next, let query = queries[number], query.way == .holderLater, lastLoggedWrites[query.connection] == nil {
            query.way = .holder
            transmit(query, number, to: node)
            next = query.next
        }
    }

    /// Sends this query and the earlier ones of its connection to the leader instead.
    private func leaveHolder(from last: UInt64?, for leader: NodeID?) {
        for number in line(endingAt: last) where queries[number]?.isForHolder == true {
            markUnsent(number)
            send(number, to: leader)
        }
    }

    /// The numbers of a connection's open queries up to this one, ascending.
    private func line(endingAt last: UInt64?) -> [UInt64] {
        last.map { sequence(first: $0) { self.queries[$0]?.previous }.reversed() } ?? []
    }

    private func line(from first: UInt64) -> [UInt64] { Array(sequence(first: first) { self.queries[$0]?.next }) }

    func markUnsent(_ number: UInt64) {
        guard let query = queries[number] else { return }
        query.sentAt = nil
        guard query.isForHolder else { return }
        query.way = .leader
        if query.connection.isClient { forwardedCount += 1 }
    }

    func resendAll(to leader: NodeID?) {
        for number in queries.numbers {
            markUnsent(number)
            send(number, to: leader)
        }
    }

    private func send(_ number: UInt64, to leader: NodeID?) {
        guard let leader, let query = queries[number], query.sentAt == nil, lastLoggedWrites[query.connection] == nil else { return }
        transmit(query, number, to: leader)
    }

    private func transmit(_ query: PendingQuery, _ number: UInt64, to replica: NodeID) {
        query.sentAt = timing.now
        let token: UInt64 = query.attempts.token(of: number, to: replica)
        sendMessage(.query(token: token, query.query, connection: query.connection.rawValue), replica)
    }

    /// Asks again from this query on, if its answer was dropped. The answers to the later ones would be older than its new one.
    private func askAgainIfNeeded(from first: UInt64) {
        guard queries[first]?.attempts.needsAnother == true else { return }
        for number in line(from: first) {
            guard let query = queries[number], query.sentAt != nil, let replica = query.attempts.last?.replica else { return }
            query.attempts.beginAnother()
            transmit(query, number, to: replica)
        }
    }

    /// A query that fails may leave from the middle of its connection's list.
    private func remove(_ number: UInt64) -> PendingQuery? {
        guard let query = queries.remove(number) else { return nil }
        if let previous = query.previous { queries[previous]?.next = query.next }
        if let next = query.next { queries[next]?.previous = query.previous } else { lastNumbers[query.connection] = query.previous }
        guard query.previous == nil, let next = query.next else { return query }
        if let source = query.attempts.source { queries[next]?.attempts.follow(answerOf: source) }
        askAgainIfNeeded(from: next)
        sendToHolder(from: next)
        return query
    }

    // MARK: Answers

    /// Returns the query's number if the answer counts. The caller then has to finish it.
    func take(answerTo token: UInt64, from replica: NodeID) -> UInt64? {
        let number: UInt64 = QueryAttempts.number(in: token)
        guard let query = queries[number] else { return nil }
        if query.previous == nil && query.attempts.counts(token, from: replica) || takesAnyOrder {
            query.attempts.follow(answerOf: replica)
            return number
        }
        query.attempts.dropAnswer(token, from: replica)
        if query.previous == nil { askAgainIfNeeded(from: number) }
        return nil
    }

    func finish(_ number: UInt64, with reply: ServiceReply) { remove(number)?.completion(reply) }

    func expire(at now: Instant) {
        while let query = queries[queries.base], query.deadline <= now {
            _ = remove(queries.base)
            let waited: String = "\(Int(requestTimeout.milliseconds)) ms"
            query.completion(.failed(.unavailable("no leader of shard \(failures.shardName) answered within \(waited)")))
        }
    }

    // MARK: Locked keys

    /// Handles a query that has found its keys locked. Returns the queries that the caller has to put into the log. The later queries of
    /// its connection follow it there, up to the first that has no form for the log.
    func foundLocked(_ number: UInt64, retryDelay: TimeSpan) -> [PendingQuery] {
        guard let first = queries[number] else { return [] }
        guard first.query.inLog != nil || timing.now < first.firstDeadline ?? first.deadline else {
            finish(number, with: .failed(.busy("long commands keep keys of shard \(failures.shardName) locked; try again")))
            return []
        }
        // From the end, since a query that becomes the first may be sent.
        let all: [PendingQuery] = line(from: number).reversed().compactMap { remove($0) }.reversed()
        let logged: [PendingQuery] = Array(all.prefix { $0.query.inLog != nil })
        guard logged.count < all.count else { return logged }
        locked += all.dropFirst(logged.count)
        if first.connection.isClient { lockedConnections.insert(first.connection) }
        retryLockedAt = min(retryLockedAt, timing.now + retryDelay)
        return logged
    }

    /// The caller has to add them again.
    func removeLocked(dueAt now: Instant) -> [PendingQuery] {
        guard now >= retryLockedAt else { return [] }
        retryLockedAt = .distantFuture
        lockedConnections = []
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
            let numbers: [UInt64] = line(endingAt: lastNumbers[connection])
            for number in numbers where queries[number]?.isForHolder == false { send(number, to: leader) }
            sendToHolder(from: numbers.first)
        }
    }
}
