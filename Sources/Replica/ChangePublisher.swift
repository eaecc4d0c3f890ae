import Paxos
import Rows
import ShardState

/// Has the table report changed keys while they are needed, and sends them to subscribed nodes, which do not apply the shard's log.
final class ChangePublisher {
    private static let subscriptionTimeout: TimeSpan = .milliseconds(10_000)

    private let table: any TablePort
    private let loopback: Loopback
    /// The number of each node's last message, by which the node detects a gap.
    private var subscribers: [NodeID: (number: UInt64, until: Instant)] = [:]
    private var isTableReporting: Bool = false

    init(table: any TablePort, loopback: Loopback) {
        self.table = table
        self.loopback = loopback
    }

    func updateTable(isNeededLocally: Bool) {
        let isWanted = isNeededLocally || !subscribers.isEmpty
        guard isWanted != isTableReporting else { return }
        isTableReporting = isWanted
        table.reportChanges(isWanted)
    }

    /// Adds or renews a subscription. Returns whether it is new.
    func subscribe(_ node: NodeID, firstNumber: UInt64, at now: Instant) -> Bool {
        let number = subscribers[node]?.number
        subscribers[node] = (number ?? firstNumber, now + Self.subscriptionTimeout)
        return number == nil
    }

    func confirmSubscription(of node: NodeID) {
        if let number = subscribers[node]?.number { loopback.send(.changes(number: number, KeyChanges()), to: node) }
    }

    func publish(_ changes: KeyChanges?, at now: Instant) {
        subscribers = subscribers.filter { $0.value.until > now }
        for node in subscribers.keys.sorted() {
            subscribers[node]?.number &+= 1
            loopback.send(.changes(number: subscribers[node]?.number ?? 0, changes), to: node)
        }
    }
}
