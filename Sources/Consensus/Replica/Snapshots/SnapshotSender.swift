package import DecreePaxos
package import DecreeShardState
import DequeModule

/// The sending side of snapshot transfers. It reads chunks from disk as peers request them, a few at a time. A slow peer sends few
/// requests, and costs nothing.
package struct SnapshotSender {
    package static let chunkReadsInFlightMax = 8
    package static let chunkReadsPerPeerMax = 2
    /// The most unanswered requests of one peer. Further ones are dropped, and the peer repeats them.
    package static let queuedRequestsPerPeerMax = 32
    /// How long the log entries that follow a snapshot are kept for the peer that fetches it, counted from that peer's last request.
    package static let logRetentionAfterLastRequest = TimeSpan.milliseconds(30_000)

    /// The waiting peers get a progress report after this many copy steps of 1 MiB each. A peer waits `SnapshotFetch.firstChunkTimeout` for
    /// each report, so it turns to another replica if the copy is slower than 32 MiB/s.
    private static let copyStepsPerProgressReport: Int = 64

    package enum Action: Hashable {
        /// Storage has to provide a snapshot at this slot or above. The caller has to report the result to `snapshotBecameReady`.
        case prepareSnapshot(atLeast: Slot)
        case read(SnapshotChunkRequest)
        case send(ServiceMessage, NodeID)
    }

    /// The peers that have asked for snapshots, ascending by node.
    private var requesters: [Requester] = []
    private var peersByReadToken: [UInt64: NodeID] = [:]
    private var isSnapshotBeingPrepared = false
    private var lastReadToken: UInt64 = 0
    private var copyStepCount: Int = 0

    private struct Requester {
        let node: NodeID
        /// The peer's unanswered requests, in order of arrival. A request with the slot 0 starts a new transfer, and gets a real slot once
        /// storage has a snapshot ready.
        var requests: Deque<SnapshotRequest> = []
        var chunkReadsInFlight = 0
        var snapshotSlot = Slot.none
        var lastRequestAt: Instant
    }

    package init() {}

    package var pendingRequestCount: Int { peersByReadToken.count + requesters.reduce(0) { $0 + $1.requests.count } }

    /// For each peer that has recently been fetching a snapshot, the first slot after that snapshot. The log has to be kept from there,
    /// since the peer needs it after the installation.
    package func retainedLogStarts(at now: Instant) -> [Slot] {
        requesters.filter { $0.snapshotSlot > .none && now < $0.lastRequestAt + Self.logRetentionAfterLastRequest }.map(\.snapshotSlot.next)
    }

    package mutating func handleRequest(_ request: SnapshotRequest, by node: NodeID, isLeader: Bool, at now: Instant) -> [Action] {
        let index = requesterIndex(of: node, now)
        requesters[index].lastRequestAt = now
        if request.slot == 0 {
            // This is a new transfer, so the peer no longer waits for the chunks of the old one.
            requesters[index].requests.removeAll()
        }
        guard requesters[index].requests.count < Self.queuedRequestsPerPeerMax, !requesters[index].requests.contains(request) else {
            return []
        }
        requesters[index].requests.append(request)
        return serveQueuedRequests(isLeader: isLeader)
    }

    /// Counts a step in making a snapshot, and regularly reports progress to the waiting peers so that they don't time out.
    package mutating func snapshotMakingProgressed() -> [Action] {
        copyStepCount += 1
        guard copyStepCount.isMultiple(of: Self.copyStepsPerProgressReport) else { return [] }
        return requesters.filter { $0.requests.first?.slot == 0 }.map { .send(.snapshotInProgress, $0.node) }
    }

    /// Handles storage's answer to a `prepareSnapshot` action, and has to be called once for each. `offer` describes the snapshot, and is
    /// nil if none can be made.
    package mutating func snapshotBecameReady(_ offer: SnapshotDescriptor?, isLeader: Bool) -> [Action] {
        isSnapshotBeingPrepared = false
        var actions: [Action] = []
        for index in requesters.indices {
            guard let first = requesters[index].requests.first, first.slot == 0 else { continue }
            guard let offer, offer.slot.rawValue >= first.atLeast else {
                if offer == nil {
                    requesters[index].requests.removeFirst()
                    actions.append(.send(.snapshotUnavailable, requesters[index].node))
                }
                continue
            }
            requesters[index].snapshotSlot = offer.slot
            requesters[index].requests[0] = SnapshotRequest(
                atLeast: first.atLeast, slot: offer.slot.rawValue, offset: 0, supportedLevel: first.supportedLevel)
        }
        return actions + serveQueuedRequests(isLeader: isLeader)
    }

    /// Sends a chunk that storage has read to its peer, and starts further reads. `chunk` is nil if the snapshot is not kept any more.
    /// Returns nil if the token does not come from a `read` action.
    package mutating func chunkWasRead(_ request: SnapshotChunkRequest, _ chunk: SnapshotChunk?, isLeader: Bool) -> [Action]? {
        guard let node = peersByReadToken.removeValue(forKey: request.requestID) else { return nil }
        let message = chunk.map(ServiceMessage.snapshotChunk) ?? .snapshotUnavailable
        if let index = requesters.firstIndex(where: { $0.node == node }) {
            requesters[index].chunkReadsInFlight -= 1
            if chunk == nil { requesters[index].requests.removeAll() }
        }
        return [.send(message, node)] + serveQueuedRequests(isLeader: isLeader)
    }

    /// Starts as many reads as the limits allow, and asks for a snapshot if a peer waits for one. A leader reads only one chunk at a time,
    /// so that its disk has time for its log.
    private mutating func serveQueuedRequests(isLeader: Bool) -> [Action] {
        let readsMax = isLeader ? 1 : Self.chunkReadsInFlightMax
        var actions: [Action] = []
        var hasStartedRead = true
        while hasStartedRead {
            hasStartedRead = false
            for index in requesters.indices
            where peersByReadToken.count < readsMax && requesters[index].chunkReadsInFlight < Self.chunkReadsPerPeerMax {
                guard let request = requesters[index].requests.first, request.slot != 0 else { continue }
                requesters[index].requests.removeFirst()
                requesters[index].chunkReadsInFlight += 1
                requesters[index].snapshotSlot = Slot(request.slot)
                lastReadToken += 1
                peersByReadToken[lastReadToken] = requesters[index].node
                actions.append(
                    .read(SnapshotChunkRequest(requestID: lastReadToken, snapshotSlot: Slot(request.slot), offset: request.offset)))
                hasStartedRead = true
            }
        }
        if !isSnapshotBeingPrepared,
            let atLeast = requesters.compactMap({ $0.requests.first }).filter({ $0.slot == 0 }).map(\.atLeast).max()
        {
            isSnapshotBeingPrepared = true
            actions.append(.prepareSnapshot(atLeast: Slot(atLeast)))
        }
        return actions
    }

    /// Returns the peer's index in `requesters`, and adds the peer if it is new. None is ever removed: there are at most as many as the
    /// cluster file has nodes.
    private mutating func requesterIndex(of node: NodeID, _ now: Instant) -> Int {
        if let index = requesters.firstIndex(where: { $0.node == node }) { return index }
        let index = requesters.firstIndex { $0.node > node } ?? requesters.count
        requesters.insert(Requester(node: node, lastRequestAt: now), at: index)
        return index
    }
}
