import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// Tells this node's clients and subscribed nodes which keys have changed, for keyspace notifications and client-side caching. The changes
/// come from this replica's table or, if it has none, from a peer.
final class KeyChangeReporting {
    /// Passes changed keys to this node's clients. The argument is nil if any key may have changed.
    var onChanges: (KeyChanges?) -> Void = { _ in }
    /// Whether the shard itself needs the changed keys: to wake clients in commands such as `BLPOP`, or to copy changes to another shard
    /// during a split or merge.
    var shardNeedsKeyChanges: () -> Bool = { false }
    /// This node's clients already got the keyspace notifications up to this slot, before the replica was reopened. They are suppressed
    /// while those slots are applied again, and then this becomes nil.
    var keyspaceEventsSentUpTo: Slot?
    private var clientsWantKeyChanges: Bool = false
    private let publisher: KeyChangePublisher
    private let replica: Replica
    private let shardClient: any ClientPort
    private let timing: any TimingPort

    init(_ publisher: KeyChangePublisher, _ replica: Replica, shardClient: any ClientPort, timing: any TimingPort) {
        self.publisher = publisher
        self.replica = replica
        self.shardClient = shardClient
        self.timing = timing
    }

    var nextCacheInvalidationAt: Instant { publisher.nextCacheInvalidationAt }

    func setReportingToClients(_ isWanted: Bool) {
        clientsWantKeyChanges = isWanted
        turnReportingOnOrOff()
    }

    /// Adds or renews another node's subscription to changed keys. The table turns its change reports on asynchronously. So for a new
    /// subscription, this queues an empty read at the table, and confirms the subscription only once that read is answered.
    func subscribe(_ node: NodeID, readingFrom shard: some CommandExecutor) {
        guard replica.hasTable else { return }
        let isNew = publisher.subscribe(node, firstMessageNumber: timing.random(), at: timing.now)
        turnReportingOnOrOff()
        guard isNew else { return publisher.confirmSubscription(of: node) }
        shard.execute(.query(.read(CountExisting(keys: []))), isLocal: true) { [publisher] _ in publisher.confirmSubscription(of: node) }
    }

    /// Turns both sources of changed keys on or off as needed: the local table's reports, and the subscription at a peer.
    /// `shardNeedsKeyChanges` is evaluated only here.
    func turnReportingOnOrOff() {
        shardClient.setKeyChangeSubscription(clientsWantKeyChanges && !replica.hasTable)
        publisher.updateTableChangeReporting(isNeededLocally: clientsWantKeyChanges || shardNeedsKeyChanges())
    }

    func tick() {
        turnReportingOnOrOff()
        if publisher.invalidateClientCachesIfStale(hasClients: clientsWantKeyChanges && replica.hasTable, at: timing.now) { onChanges(nil) }
    }

    func publish(_ changes: KeyChanges?) {
        publisher.publish(changes, at: timing.now)
        onChanges(keyspaceEventsSentUpTo == nil ? changes : changes?.withoutKeyspaceEvents)
    }

    func recordApplied(upTo slot: Slot) { if let last = keyspaceEventsSentUpTo, slot >= last { keyspaceEventsSentUpTo = nil } }
}
