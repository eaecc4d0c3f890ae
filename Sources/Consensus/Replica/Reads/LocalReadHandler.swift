import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// Answers the reads that may be stale, as after `READONLY`. They come from this replica's table if it can answer, and otherwise from the
/// leader, whose answer is always fresh enough. A key's value never goes back when reads change from one to the other.
final class LocalReadHandler {
    private struct Request {
        let query: Query
        let connection: ConnectionID
        let completion: (ServiceReply) -> Void
    }

    /// How often waiting reads look at the table's staleness. A quiescent group takes no step when that changes.
    private static let pollInterval: TimeSpan = .milliseconds(5)

    private let replica: Replica
    private let snapshotExchange: SnapshotExchange
    private let shardClient: any ClientPort
    private var forwardedReads = ForwardedReads()
    private var readsAwaitingTable: [(request: Request, since: Instant)] = []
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
        // A later read must not pass those that wait.
        if !readsAwaitingTable.isEmpty { tick() }
        start(Request(query: query, connection: connection, completion: completion))
    }

    /// Records that the leader has answered local reads until now, without this handler.
    func recordEarlierForwarding() { forwardedReads.recordAnswer(for: forwardedReads.recordForwarding(of: [], at: now), at: now) }

    /// Starts the reads that need not wait any longer.
    func tick() {
        guard let oldest = readsAwaitingTable.first else { return }
        if now - oldest.since >= ForwardedReads.waitMax { forwardedReads.resumeForwarding(at: now) }
        nextTickAt = nil
        for (request, since) in exchange(&readsAwaitingTable, with: []) { start(request, waitingSince: since) }
    }

    func close() {
        for (request, _) in exchange(&readsAwaitingTable, with: []) { request.completion(.failed(.replicaRemoved)) }
    }

    private func start(_ request: Request, waitingSince: Instant? = nil) {
        guard !lacksUsableTable else { return forward(request, markingKeys: []) }
        switch route(for: request.query) {
        case .table: readTable(request)
        case .leader: forward(request, markingKeys: request.query.keys.all)
        case .wait:
            readsAwaitingTable.append((request, waitingSince ?? now))
            nextTickAt = nextTickAt ?? now + Self.pollInterval
            replica.timing.scheduleEndOfIteration()
        }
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

    private func readTable(_ request: Request) {
        replica.reads.startLocalRead(request.query, waitsForLocks: !request.query.isFromClient) { [weak self] reply in
            guard let self else { return request.completion(reply) }
            switch reply {
            case .outcome(.failed(.locked)): forwardReadOfLockedKeys(request)
            case .failed(.replicaTooStale) where request.query.isFromClient && replica.status.isReadable:
                // Without a lease, a leader's last quorum is at least a round trip old, which a tight bound may not allow.
                forward(request, markingKeys: request.query.keys.all)
            // An earlier read of the same keys has gone to the leader while the table had this one.
            case .outcome where route(for: request.query) != .table: start(request)
            default: request.completion(reply)
            }
        }
    }

    /// Sends the read to the leader, since a retry here might always find the keys locked again. The leader puts the read into the log,
    /// where it queues for the locks like a write.
    ///
    /// If the leader answers that the keys have moved to another shard, the read waits here until the lock ends. By then this replica knows
    /// of the move, and can tell the router where the keys are. Passing the leader's answer on earlier would fail the read.
    private func forwardReadOfLockedKeys(_ request: Request) {
        let checked = Request(query: request.query, connection: request.connection) { [weak self] reply in
            guard case .outcome(.failed(.keysElsewhere)) = reply, let self, !replica.isClosed, !lacksUsableTable else {
                return request.completion(reply)
            }
            replica.reads.startLocalRead(request.query, waitsForLocks: true, completion: request.completion)
        }
        forward(checked, markingKeys: request.query.keys.all)
    }

    private func forward(_ request: Request, markingKeys keys: [Key]) {
        let marked = request.query.isFromClient ? forwardedReads.recordForwarding(of: keys, at: now) : []
        shardClient.execute(.query(request.query), of: request.connection) { [weak self] reply in
            if let self { forwardedReads.recordAnswer(for: marked, at: now) }
            request.completion(reply)
        }
        replica.timing.scheduleEndOfIteration()
    }
}
