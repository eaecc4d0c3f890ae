import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// Answers the reads that may be stale, as after `READONLY`. They come from this replica's table if it can answer, and otherwise from the
/// leader, whose answer is always fresh enough. A key's value never goes back when reads change from one to the other.
final class LocalReadHandler {
    private struct Request {
        /// Counts the requests in the order of their arrival.
        let number: UInt64
        let query: Query
        let connection: ConnectionID
        var completion: (ServiceReply) -> Void
        var waitingSince: Instant?
    }

    /// How often waiting reads look at the table's staleness. A quiescent group takes no step when that changes.
    private static let pollInterval: TimeSpan = .milliseconds(5)

    private let replica: Replica
    private let snapshotExchange: SnapshotExchange
    private let shardClient: any ClientPort
    private var forwardedReads = ForwardedReads()
    private var requestCount: UInt64 = 0
    private var waitingRequests: [Request] = []
    /// The later reads of these connections wait too, to keep their order.
    private var waitingConnections: Set<ConnectionID> = []
    private(set) var nextTickAt: Instant?

    init(_ replica: Replica, _ snapshotExchange: SnapshotExchange, shardClient: any ClientPort) {
        self.replica = replica
        self.snapshotExchange = snapshotExchange
        self.shardClient = shardClient
    }

    private var now: Instant { replica.timing.now }

    /// A witness has no table, a replica that fetches a snapshot has an outdated one, and a non-member gets no heartbeats that bound its
    /// staleness.
    private var lacksUsableTable: Bool {
        replica.isWitness || snapshotExchange.isFetching
            || !replica.status.isMember && [.notMember, .bootstrapped].contains(replica.status.stage)
    }

    var mayForwardReads: Bool { lacksUsableTable || !forwardedReads.isEmpty }

    func execute(_ query: Query, of connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        requestCount += 1
        start(Request(number: requestCount, query: query, connection: connection, completion: completion))
    }

    /// Records that the leader has answered local reads until now, without this handler.
    func recordEarlierForwarding() { forwardedReads.recordAnswer(for: forwardedReads.recordForwarding(of: [], since: now), at: now) }

    /// Starts the reads that need not wait any longer.
    func tick() {
        guard let oldest = waitingRequests.first?.waitingSince else { return }
        if now - oldest >= ForwardedReads.waitMax { forwardedReads.resumeForwarding(at: now) }
        nextTickAt = nil
        waitingConnections = []
        exchange(&waitingRequests, with: []).sorted { $0.number < $1.number }.forEach(start)
    }

    func close() {
        for request in exchange(&waitingRequests, with: []) { request.completion(.failed(.replicaRemoved)) }
    }

    /// A read that is bound for the leader also passes the table first, since it must not overtake earlier reads that are still there.
    private func start(_ request: Request) {
        guard !lacksUsableTable else { return forward(request, markingKeys: [], since: now) }
        let firstRoute = route(for: request.query)
        guard firstRoute != .wait, !waitingConnections.contains(request.connection) else { return wait(request) }
        replica.reads.startLocalRead(request.query, waitsForLocks: !request.query.isFromClient) { [weak self] reply in
            guard let self else { return request.completion(reply) }
            handle(reply, ofTableTo: request, firstRoute: firstRoute)
        }
    }

    private func handle(_ reply: ServiceReply, ofTableTo request: Request, firstRoute: ForwardedReads.Route) {
        guard case .outcome(let outcome) = reply else {
            // Without a lease, a leader's last quorum is at least a round trip old, which a tight bound may not allow.
            guard case .failed(.replicaTooStale) = reply, request.query.isFromClient, replica.status.isReadable else {
                return request.completion(reply)
            }
            return forward(request, markingKeys: request.query.keys.all, since: now)
        }
        guard !waitingConnections.contains(request.connection) else { return wait(request) }
        // The table may have caught up only after this read, or an earlier read of its keys may have gone to the leader meanwhile.
        switch firstRoute == .table ? route(for: request.query) : firstRoute {
        case .wait: wait(request)
        case .leader(let since) where outcome == .failed(.locked): forwardReadOfLockedKeys(request, since: since)
        case .leader(let since): forward(request, markingKeys: request.query.keys.all, since: since)
        case .table where outcome == .failed(.locked): forwardReadOfLockedKeys(request, since: now)
        case .table: request.completion(reply)
        }
    }

    private func wait(_ request: Request) {
        var request = request
        request.waitingSince = request.waitingSince ?? now
        waitingRequests.append(request)
        if request.connection.isRealClientConnection { waitingConnections.insert(request.connection) }
        nextTickAt = nextTickAt ?? now + Self.pollInterval
        replica.timing.scheduleEndOfIteration()
    }

    private func route(for query: Query) -> ForwardedReads.Route {
        guard !forwardedReads.isEmpty, query.isFromClient else { return .table }
        replica.refreshLeaseIfQuiescent()
        let now = now
        // The leader's table has all that any answer has shown.
        let isLeader = replica.status.isReadable
        let freshAsOf: Instant? = isLeader ? .distantFuture : replica.group.staleness(at: now).map { now - $0 }
        forwardedReads.forgetCoveredKeys(freshAsOf: freshAsOf, at: now)
        return isLeader ? .table : forwardedReads.route(for: query, freshAsOf: freshAsOf, at: now)
    }

    /// Sends the read to the leader, since a retry here might always find the keys locked again. The leader puts the read into the log,
    /// where it queues for the locks like a write.
    ///
    /// If the leader answers that the keys have moved to another shard, the read waits here until the lock ends. By then this replica knows
    /// of the move, and can tell the router where the keys are. Passing the leader's answer on earlier would fail the read.
    private func forwardReadOfLockedKeys(_ request: Request, since: Instant) {
        var checked = request
        checked.completion = { [weak self] reply in
            guard case .outcome(.failed(.keysElsewhere)) = reply, let self, !replica.isClosed, !lacksUsableTable else {
                return request.completion(reply)
            }
            replica.reads.startLocalRead(request.query, waitsForLocks: true, completion: request.completion)
        }
        forward(checked, markingKeys: request.query.keys.all, since: since)
    }

    private func forward(_ request: Request, markingKeys keys: [Key], since: Instant) {
        let marked = request.query.isFromClient ? forwardedReads.recordForwarding(of: keys, since: since) : []
        shardClient.execute(.query(request.query), of: request.connection) { [weak self] reply in
            if let self { forwardedReads.recordAnswer(for: marked, at: now) }
            request.completion(reply)
        }
        replica.timing.scheduleEndOfIteration()
    }
}
