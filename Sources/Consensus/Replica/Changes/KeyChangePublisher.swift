import DecreePaxos
package import DecreeRows
import DecreeShardState

extension KeyChanges {
    /// The same changes without their events. They still invalidate clients' caches, but cause no keyspace notifications.
    package var withoutKeyspaceEvents: KeyChanges {
        KeyChanges(changes.map { KeyChange(key: $0.key, events: []) }, isFlushed: isFlushed, elements: elements, cause: cause)
    }
}

/// Sends changed keys to subscribers: nodes that do not apply the shard's log, and so can't see its changes themselves. It turns the
/// table's change reports on only while someone needs them.
final class KeyChangePublisher {
    private static let subscriptionTimeout: TimeSpan = .milliseconds(10_000)
    /// The lower limit for `stalenessBound`, which applies even if `stalenessMax` is less. A healthy replica would exceed a shorter bound
    /// now and then, and client-side caches would be emptied for nothing.
    private static let stalenessBoundMin: TimeSpan = .milliseconds(1000)

    private let replica: Replica
    private let stalenessBound: TimeSpan
    private let table: any TablePort
    private let messageTransport: ServiceMessageRouter
    /// The subscribed nodes. `number` is the sequence number of the last message to the node, which lets it detect a lost message. The
    /// subscription ends at `until`.
    private var subscribers: [NodeID: (number: UInt64, until: Instant)] = [:]
    private var isTableReportingChanges: Bool = false
    /// When client-side caches have to be emptied, unless the table is known to be up to date by then. Nil while no client and no
    /// subscribed node relies on this table's changes.
    private var clientCacheDeadline: ClientCacheDeadline?

    init(_ replica: Replica, stalenessMax: TimeSpan, table: any TablePort, messageTransport: ServiceMessageRouter) {
        self.replica = replica
        stalenessBound = max(stalenessMax, Self.stalenessBoundMin)
        self.table = table
        self.messageTransport = messageTransport
    }

    func updateTableChangeReporting(isNeededLocally: Bool) {
        let isWanted = isNeededLocally || !subscribers.isEmpty
        guard isWanted != isTableReportingChanges else { return }
        isTableReportingChanges = isWanted
        table.setKeyChangeReporting(isWanted)
    }

    /// Adds or renews a subscription. Returns whether it is new.
    func subscribe(_ node: NodeID, firstMessageNumber firstNumber: UInt64, at now: Instant) -> Bool {
        let number = subscribers[node]?.number
        subscribers[node] = (number ?? firstNumber, now + Self.subscriptionTimeout)
        return number == nil
    }

    var nextCacheInvalidationAt: Instant { clientCacheDeadline?.dueAt ?? .distantFuture }

    /// Returns true if the table has been stale for so long that this node's Redis clients have to empty their client-side caches. It then
    /// also tells the subscribed nodes to have their clients do so.
    func invalidateClientCachesIfStale(hasClients: Bool, at now: Instant) -> Bool {
        clientCacheDeadline =
            hasClients || !subscribers.isEmpty ? clientCacheDeadline ?? ClientCacheDeadline(stalenessBound: stalenessBound, at: now) : nil
        guard now >= nextCacheInvalidationAt else { return false }
        subscribers = subscribers.filter { $0.value.until > now }
        if let age = tableStaleness(at: now) { clientCacheDeadline?.postpone(knownFreshAt: now - age) }
        guard clientCacheDeadline?.rearmIfExpired(at: now) == true else { return false }
        publish(nil, at: now)
        return hasClients
    }

    private func tableStaleness(at now: Instant) -> TimeSpan? {
        replica.refreshLeaseIfQuiescent()
        return replica.group.staleness(at: now)
    }

    /// Confirms a subscription with an empty message. A stale replica sends none, so that the subscriber moves on to another replica.
    func confirmSubscription(of node: NodeID) {
        guard let age = tableStaleness(at: replica.timing.now), age <= stalenessBound else { return }
        if let number = subscribers[node]?.number { messageTransport.send(.changes(number: number, KeyChanges()), to: node) }
    }

    func publish(_ changes: KeyChanges?, at now: Instant) {
        subscribers = subscribers.filter { $0.value.until > now }
        for node in subscribers.keys.sorted() {
            subscribers[node]?.number &+= 1
            messageTransport.send(.changes(number: subscribers[node]?.number ?? 0, changes), to: node)
        }
    }
}
