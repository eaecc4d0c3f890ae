/// How a replica that is behind gets chosen slots: it fetches entries from one peer at a time, or awaits a snapshot. No fetch begins while
/// it awaits a snapshot. The methods that return a `Bool` say whether to send `nextRequest` now.
struct CatchUp: Hashable, Sendable {
    /// An answer with at least this many entries shows that this replica is far behind. A shorter one only makes up for a lost message.
    static let bulkFetchEntriesMin: Int = 8

    private var fetch: PendingFetch?
    private(set) var snapshot: AwaitedSnapshot?

    private struct PendingFetch: Hashable, Sendable {
        var peer: NodeID
        var through: Slot
        var sentAt: Instant
        /// When the request was sent, or when a message of its answer last arrived.
        var lastHeardAt: Instant
        var timeout: RetryTimeout
        var firstAnswerAt: Instant?
        /// How many messages one request asks for: enough to fill the link for a round trip.
        var messageCount = 1
        /// Whether a message of the answer arrived out of order, and was dropped.
        var hasGap = false
        /// Whether a message of the answer was dropped, because the table lags too far behind.
        var waitsForTable = false
    }

    struct AwaitedSnapshot: Hashable, Sendable {
        let atLeast: Slot
        let since: Instant
        /// A peer that is known to be up. Nil after a start, until a peer has sent a message.
        var peer: NodeID?
        var isRequested = false
    }

    var isFetching: Bool { fetch != nil }
    var waitsForTable: Bool { fetch?.waitsForTable ?? false }
    var fetchDeadline: Instant { fetch.map { $0.lastHeardAt + $0.timeout.currentTimeout } ?? .distantFuture }

    /// The deadline for finding a peer that is known to be up. After it, the snapshot is requested from any peer.
    func snapshotDeadline(_ settings: Settings) -> Instant {
        guard let snapshot, !snapshot.isRequested else { return .distantFuture }
        return snapshot.since + settings.electionTimeout
    }

    /// Begins or extends a fetch, because `peer` has announced the slots up to `through`.
    mutating func beginOrExtendFetch(through: Slot, from peer: NodeID, _ settings: Settings, at now: Instant) -> Bool {
        guard snapshot == nil else { return false }
        guard let current = fetch else {
            let timeout = RetryTimeout(minimum: settings.fetchTimeout, maximum: settings.transferTimeout)
            fetch = PendingFetch(peer: peer, through: through, sentAt: now, lastHeardAt: now, timeout: timeout)
            return true
        }
        fetch?.through = max(through, current.through)
        // If the peer that is being asked has been silent, it may be down or lack the slots. Switch to `peer`, which has announced them.
        let waitMax = current.timeout.measuredTimeout ?? settings.fetchTimeout
        guard current.peer != peer, !current.waitsForTable, now - current.lastHeardAt >= waitMax else { return false }
        fetch?.peer = peer
        fetch?.messageCount = 1
        return true
    }

    mutating func nextRequest(from first: Slot, throughAtLeast least: Slot, at now: Instant) -> (message: Fetch, peer: NodeID)? {
        guard let old = fetch else { return nil }
        fetch = PendingFetch(
            peer: old.peer, through: old.through, sentAt: now, lastHeardAt: now, timeout: old.timeout, messageCount: old.messageCount)
        return (Fetch(from: first, through: max(old.through, least), messageCount: UInt16(old.messageCount)), old.peer)
    }

    /// Moves on to the next of `peers` after a timeout.
    mutating func handleFetchTimeout(chosenUpTo: Slot, peers: [NodeID], _ settings: Settings) -> Bool {
        guard var current = fetch.take(), chosenUpTo < current.through, !peers.isEmpty else { return false }
        current.peer = peers.first { $0 > current.peer } ?? peers[0]
        current.messageCount = 1
        if !current.waitsForTable { current.timeout.doubleAfterTimeout(settings.fetchTimeout) }
        fetch = current
        return true
    }

    /// Records a message of fetched entries that has advanced the chosen index. Returns whether to send the next request now.
    mutating func recordFetchedEntries(from peer: NodeID, hasMoreMessages: Bool, chosenUpTo: Slot, _ settings: Settings, at now: Instant)
        -> Bool
    {
        guard var current = fetch.take(), chosenUpTo < current.through else { return false }
        defer { fetch = current }
        let firstAnswerAt = current.firstAnswerAt ?? now
        current.timeout.recordAnswer(after: now - current.lastHeardAt)
        current.peer = peer
        current.lastHeardAt = now
        current.firstAnswerAt = firstAnswerAt
        guard !hasMoreMessages || current.hasGap else { return false }
        // If waiting for the answer's first message took longer than receiving the rest, ask for twice as many messages next time.
        if now - firstAnswerAt < firstAnswerAt - current.sentAt {
            current.messageCount = min(current.messageCount * 2, settings.messagesPerFetchMax)
        }
        return true
    }

    mutating func recordOutOfOrderDrop(from peer: NodeID) { if fetch?.peer == peer { fetch?.hasGap = true } }

    mutating func recordDropForFullTable() {
        fetch?.waitsForTable = true
        fetch?.messageCount = 1
    }

    mutating func cancelFetch() { fetch = nil }

    mutating func awaitSnapshot(atLeast slot: Slot, from peer: NodeID? = nil, at now: Instant) {
        snapshot = AwaitedSnapshot(atLeast: slot, since: now, peer: peer)
    }

    mutating func snapshotRequested(from peer: NodeID) {
        snapshot?.peer = peer
        snapshot?.isRequested = true
    }

    mutating func stopAwaitingSnapshot() { snapshot = nil }
}
