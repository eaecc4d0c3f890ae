import DecreePaxos
import DecreeReplica
import DecreeRows

/// Subscribes to a shard's changed keys at another node's `ChangePublisher`, because this node does not apply the shard's log.
struct ChangeSubscription {
    /// The subscription is renewed after this time.
    static let renewalInterval = TimeSpan.milliseconds(1000)
    /// After this time without a message, the subscription moves to another node.
    private static let timeout = TimeSpan.milliseconds(3000)

    enum Update: Hashable {
        case none
        case changes(KeyChanges)
        /// A message was missed, so any key may have changed.
        case anyKeyMayHaveChanged
    }

    private let stalenessMax: TimeSpan
    /// When clients have to empty their caches unless a peer reports before. Nil while the changes are not wanted.
    private var cacheDeadline: CacheDeadline?
    private var node: NodeID?
    private var lastRenewedAt = Instant.zero
    private var receivedAt = Instant.zero
    /// The sequence number of the last message from the publisher. Nil before its first.
    private var lastMessageNumber: UInt64?

    init(stalenessMax: TimeSpan) { self.stalenessMax = stalenessMax }

    private var isWanted: Bool { cacheDeadline != nil }

    mutating func setWanted(_ isWanted: Bool, at now: @autoclosure () -> Instant) {
        guard isWanted != self.isWanted else { return }
        self = ChangeSubscription(stalenessMax: stalenessMax)
        // A healthy peer may send only one message in each interval, so the caches have to last for at least two.
        if isWanted { cacheDeadline = CacheDeadline(stalenessBound: max(stalenessMax, Self.renewalInterval * 2), at: now()) }
    }

    var deadline: Instant { cacheDeadline.map { min($0.instant, lastRenewedAt + Self.renewalInterval) } ?? .distantFuture }

    /// Returns true if no peer has reported for so long that clients have to empty their caches.
    mutating func expireCaches(at now: Instant) -> Bool { cacheDeadline?.expire(at: now) ?? false }

    /// Returns the node at which to subscribe or renew now, or nil if that is not due. `hasLost` is true if the previous publisher has
    /// timed out, so that changes may have been missed. `peers` must not be empty.
    mutating func nodeToAsk(among peers: [NodeID], at now: Instant) -> (node: NodeID, hasLost: Bool)? {
        guard isWanted, now >= lastRenewedAt + Self.renewalInterval else { return nil }
        lastRenewedAt = now
        if let node, now - receivedAt <= Self.timeout { return (node, false) }
        let next = peers[node.flatMap(peers.firstIndex).map { ($0 + 1) % peers.count } ?? 0]
        defer {
            node = next
            receivedAt = now
            lastMessageNumber = nil
        }
        if lastMessageNumber != nil { cacheDeadline?.extend(from: now) }
        return (next, lastMessageNumber != nil)
    }

    /// Handles a publisher's message, and returns what to tell the clients. `changes` is nil if any key may have changed. A message without
    /// changes repeats the previous number, and any other has the next one, so a gap shows a loss.
    mutating func received(_ number: UInt64, _ changes: KeyChanges?, from node: NodeID, at now: Instant) -> Update {
        guard isWanted, node == self.node else { return .none }
        cacheDeadline?.extend(from: now)
        // Nil does not count as a sign of life: a stale peer sends only nil, and has to be replaced like a silent one.
        if changes != nil { receivedAt = now }
        let isEmpty = changes.map { $0.changes.isEmpty && !$0.isFlushed } ?? false
        defer { self.lastMessageNumber = number }
        guard let last = self.lastMessageNumber, number == last &+ (isEmpty ? 0 : 1), let changes else { return .anyKeyMayHaveChanged }
        return isEmpty ? .none : .changes(changes)
    }
}
