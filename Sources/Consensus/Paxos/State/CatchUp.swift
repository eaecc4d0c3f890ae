/// How a replica that is behind gets chosen slots: it fetches entries from one peer at a time, or awaits a snapshot. No fetch begins while
/// it awaits a snapshot. The methods that return a `Bool` say whether to send `nextRequest` now.
struct CatchUp: Hashable, Sendable {
    /// The fewest entries in an answer that show that this replica is far behind. A shorter answer only repairs a lost message.
    static let longRunEntries: Int = 8

    private var fetch: PendingFetch?
    private(set) var snapshot: AwaitedSnapshot?

    private struct PendingFetch: Hashable, Sendable {
        var peer: NodeID
        var through: Slot
        var sentAt: Instant
        /// When the request was sent, or the last run of its answer arrived.
        var heardAt: Instant
        var timeout: RetryTimeout
        /// When the first run of the answer arrived.
        var answeredAt: Instant?
        /// How many messages one request asks for: enough to fill the link for a round trip.
        var runs = 1
        /// Whether a message of the answer arrived out of order, and was dropped.
        var hasGap = false
        /// Whether a message of the answer was dropped, because the table lags too far behind.
        var waitsForTable = false
    }

    struct AwaitedSnapshot: Hashable, Sendable {
        /// The lowest slot that the snapshot may have.
        let atLeast: Slot
        let since: Instant
        /// A peer that is known to be up. Nil after a start, until a peer has sent a message.
        var peer: NodeID?
        var isRequested = false
    }

    var isFetching: Bool { fetch != nil }
    var waitsForTable: Bool { fetch?.waitsForTable ?? false }
    var fetchDeadline: Instant { fetch.map { $0.heardAt + $0.timeout.span } ?? .distantFuture }

    /// When to request the snapshot from any peer, if none has sent a message by then.
    func snapshotDeadline(_ settings: Settings) -> Instant {
        guard let snapshot, !snapshot.isRequested else { return .distantFuture }
        return snapshot.since + settings.electionTimeout
    }

    /// Begins or extends a fetch, because `peer` has announced the slots up to `through`.
    mutating func need(through: Slot, from peer: NodeID, _ settings: Settings, at now: Instant) -> Bool {
        guard snapshot == nil else { return false }
        guard let current = fetch else {
            let timeout = RetryTimeout(minimum: settings.fetchTimeout, maximum: settings.transferTimeout)
            fetch = PendingFetch(peer: peer, through: through, sentAt: now, heardAt: now, timeout: timeout)
            return true
        }
        fetch?.through = max(through, current.through)
        // Switch to the announcing peer, which has the slots, if the current one is silent: it may be down, or lack them.
        let waitMax = current.timeout.measured ?? settings.fetchTimeout
        guard current.peer != peer, !current.waitsForTable, now - current.heardAt >= waitMax else { return false }
        fetch?.peer = peer
        fetch?.runs = 1
        return true
    }

    mutating func nextRequest(from first: Slot, throughAtLeast least: Slot, at now: Instant) -> (message: Fetch, peer: NodeID)? {
        guard let old = fetch else { return nil }
        fetch = PendingFetch(peer: old.peer, through: old.through, sentAt: now, heardAt: now, timeout: old.timeout, runs: old.runs)
        return (Fetch(from: first, through: max(old.through, least), runs: UInt16(old.runs)), old.peer)
    }

    /// Moves on to the next of `peers` after a timeout.
    mutating func timedOut(chosenUpTo: Slot, peers: [NodeID], _ settings: Settings) -> Bool {
        guard var current = fetch.take(), chosenUpTo < current.through, !peers.isEmpty else { return false }
        current.peer = peers.first { $0 > current.peer } ?? peers[0]
        current.runs = 1
        if !current.waitsForTable { current.timeout.expired(settings.fetchTimeout) }
        fetch = current
        return true
    }

    /// Records a message of fetched entries that has advanced the chosen index. Returns whether to send the next request now.
    mutating func received(from peer: NodeID, isFollowed: Bool, chosenUpTo: Slot, _ settings: Settings, at now: Instant) -> Bool {
        guard var current = fetch.take(), chosenUpTo < current.through else { return false }
        defer { fetch = current }
        let answeredAt = current.answeredAt ?? now
        current.timeout.answered(after: now - current.heardAt)
        current.peer = peer
        current.heardAt = now
        current.answeredAt = answeredAt
        guard !isFollowed || current.hasGap else { return false }
        // If the wait for the first run was longer than the transfer itself, ask for twice as many runs next time.
        if now - answeredAt < answeredAt - current.sentAt { current.runs = min(current.runs * 2, settings.fetchRunsMax) }
        return true
    }

    mutating func droppedOutOfOrder(from peer: NodeID) { if fetch?.peer == peer { fetch?.hasGap = true } }

    mutating func droppedForTable() {
        fetch?.waitsForTable = true
        fetch?.runs = 1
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
