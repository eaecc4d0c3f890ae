import DecreePaxos
import DecreeReplica
import DecreeRows

/// Subscribes to another node's reports of which keys of a shard have changed. A node without its own copy of the shard needs them for
/// client-side caching and keyspace notifications.
struct KeyChangeSubscription {
    static let renewalInterval = TimeSpan.milliseconds(1000)
    /// After this time without a message, the subscription moves to another node.
    private static let publisherTimeout = TimeSpan.milliseconds(3000)

    enum ChangeReport: Hashable {
        case none
        case changes(KeyChanges)
        /// A message was missed, so any key may have changed.
        case anyKeyMayHaveChanged
    }

    private let stalenessMax: TimeSpan
    /// The deadline for the next message from the publishing node. If it passes, Redis clients with client-side caching are told to empty
    /// their caches. Nil while the subscription is off.
    private var clientCacheFlushDeadline: ClientCacheDeadline?
    private var publisherNode: NodeID?
    private var lastRenewedAt = Instant.zero
    private var publisherLastHeardAt = Instant.zero
    /// The sequence number of the last message from the publisher. Nil before its first.
    private var lastMessageNumber: UInt64?

    init(stalenessMax: TimeSpan) { self.stalenessMax = stalenessMax }

    private var isEnabled: Bool { clientCacheFlushDeadline != nil }

    mutating func setEnabled(_ isWanted: Bool, at now: @autoclosure () -> Instant) {
        guard isWanted != self.isEnabled else { return }
        self = KeyChangeSubscription(stalenessMax: stalenessMax)
        // Even a healthy publisher sends as little as one message per renewal interval. So wait at least two intervals before telling
        // clients to empty their caches.
        if isWanted {
            clientCacheFlushDeadline = ClientCacheDeadline(stalenessBound: max(stalenessMax, Self.renewalInterval * 2), at: now())
        }
    }

    var nextTickAt: Instant { clientCacheFlushDeadline.map { min($0.dueAt, lastRenewedAt + Self.renewalInterval) } ?? .distantFuture }

    /// Returns true if no change report has come for so long that Redis clients have to be told to empty their client-side caches.
    mutating func takeDueClientCacheFlush(at now: Instant) -> Bool { clientCacheFlushDeadline?.rearmIfExpired(at: now) ?? false }

    /// Returns the node to which a subscription request or renewal is due now, or nil if none is due. `hasLost` is true if the previous
    /// publisher has timed out, so that changes may have been missed. `peers` must not be empty.
    mutating func takeDueRenewal(among peers: [NodeID], at now: Instant) -> (node: NodeID, hasLost: Bool)? {
        guard isEnabled, now >= lastRenewedAt + Self.renewalInterval else { return nil }
        lastRenewedAt = now
        if let publisherNode, now - publisherLastHeardAt <= Self.publisherTimeout { return (publisherNode, false) }
        let next = peers[publisherNode.flatMap(peers.firstIndex).map { ($0 + 1) % peers.count } ?? 0]
        defer {
            publisherNode = next
            publisherLastHeardAt = now
            lastMessageNumber = nil
        }
        if lastMessageNumber != nil { clientCacheFlushDeadline?.postpone(knownFreshAt: now) }
        return (next, lastMessageNumber != nil)
    }

    /// Handles a message from the publishing node, and returns the changes to report to Redis clients. `changes` is nil if any key may have
    /// changed. `number` counts the publisher's non-empty messages, so a gap in it reveals a lost message.
    mutating func handlePublisherMessage(_ number: UInt64, _ changes: KeyChanges?, from node: NodeID, at now: Instant) -> ChangeReport {
        guard isEnabled, node == self.publisherNode else { return .none }
        clientCacheFlushDeadline?.postpone(knownFreshAt: now)
        // A message with nil `changes` does not reset the timeout. A publisher whose replica is out of date sends only such messages, and
        // has to be replaced like one that sends nothing.
        if changes != nil { publisherLastHeardAt = now }
        let isEmpty = changes.map { $0.changes.isEmpty && !$0.isFlushed } ?? false
        defer { self.lastMessageNumber = number }
        guard let last = self.lastMessageNumber, number == last &+ (isEmpty ? 0 : 1), let changes else { return .anyKeyMayHaveChanged }
        return isEmpty ? .none : .changes(changes)
    }
}
