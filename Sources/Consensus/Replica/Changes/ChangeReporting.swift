import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// Tells this node's clients and subscribed nodes which keys have changed, for keyspace notifications and client-side caching. The changes
/// come from this replica's table or, if it has none, from a peer.
final class ChangeReporting {
    /// Passes changed keys to this node's clients. The argument is nil if any key may have changed.
    var onChanges: (KeyChanges?) -> Void = { _ in }
    /// Whether the shard itself needs the changed keys: to wake clients in commands such as `BLPOP`, or to copy changes to another shard
    /// during a split or merge.
    var isNeededByShard: () -> Bool = { false }
    /// This node's clients already got the keyspace notifications up to this slot, before the replica was reopened. They are suppressed
    /// while those slots are applied again, and then this becomes nil.
    var suppressesEventsUpTo: Slot?
    private var isWantedByClients: Bool = false
    private let publisher: ChangePublisher
    private let replica: Replica
    private let clients: any ClientPort
    private let timing: any TimingPort

    init(_ publisher: ChangePublisher, _ replica: Replica, clients: any ClientPort, timing: any TimingPort) {
        self.publisher = publisher
        self.replica = replica
        self.clients = clients
        self.timing = timing
    }

    var deadline: Instant { publisher.deadline }

    func reportToClients(_ isWanted: Bool) {
        isWantedByClients = isWanted
        updateReporting()
    }

    /// Adds or renews another node's subscription to changed keys. The table turns its change reports on asynchronously. So a new
    /// subscription is confirmed only once an empty read, queued behind that switch, has been answered.
    func subscribe(_ node: NodeID, readingFrom shard: some CommandExecutor) {
        guard replica.hasTable else { return }
        let isNew: Bool = publisher.subscribe(node, firstNumber: timing.random(), at: timing.now)
        updateReporting()
        guard isNew else { return publisher.confirmSubscription(of: node) }
        shard.execute(.query(.read(CountExisting(keys: []))), isLocal: true) { [publisher] _ in publisher.confirmSubscription(of: node) }
    }

    /// Turns both sources of changed keys on or off as needed: the local table's reports, and the subscription at a peer.
    /// `shardNeedsKeyChanges` is evaluated only here.
    func updateReporting() {
        clients.watchChanges(isWantedByClients && !replica.hasTable)
        publisher.updateTableReporting(isNeededLocally: isWantedByClients || isNeededByShard())
    }

    func tick() {
        updateReporting()
        if publisher.expireCaches(hasClients: isWantedByClients && replica.hasTable, at: timing.now) { onChanges(nil) }
    }

    func publish(_ changes: KeyChanges?) {
        publisher.publish(changes, at: timing.now)
        onChanges(suppressesEventsUpTo == nil ? changes : changes?.withoutEvents)
    }

    func recordApplied(upTo slot: Slot) { if let last = suppressesEventsUpTo, slot >= last { suppressesEventsUpTo = nil } }
}
