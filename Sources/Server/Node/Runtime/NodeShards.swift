import DecreeGateway
import DecreeLoops
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeShardState
import DecreeTransport
import NIOCore

/// One event loop's shards, local and remote, by their ordinals in `NodeGroups`. It dispatches their work: peer messages, storage
/// completions and timers. It delivers pending completions before any other work, because they do not always wake the event loop. Confined
/// to that loop.
final class NodeShards: LoopMember {
    let loop: Loop
    let members: PerLoop<NodeShards>
    let table: GroupTable
    private let mailbox: StorageMailbox
    private let roles: PublishedRoles
    weak var host: ShardHost?
    /// This property and the next four are set only on the first loop.
    unowned var transport: PeerTransport?
    weak var roleStatusNotifier: RoleStatusNotifier?
    weak var unreachableShardProbe: UnreachableShardProbe?
    var heartbeats: NodeHeartbeats?
    var rounds: RoundExchange?
    private(set) lazy var roundBatcher = RoundBatcher(
        roles: roles, runAtEndOfIteration: { [eventLoop = loop.eventLoop.assumeIsolated()] in eventLoop.execute($0) },
        beginRound: { [unowned self] in beginRound(for: $0, completion: $1) })
    /// The handles through which other event loops read this loop's replicas directly, by ordinal.
    var crossLoopReads: [Int: CrossLoopReadHandle] = [:]

    init(_ context: NodeContext, loop: Loop, members: PerLoop<NodeShards>) {
        self.loop = loop
        self.members = members
        table = GroupTable(context.groups, loopIndex: loop.index)
        table.reopeningOrdinals = Set(context.storage.closedReplicas.ordinals.filter(table.owns))
        table.unopenedOrdinals = table.reopeningOrdinals.filter(context.storage.closedReplicas.isUnopened)
        mailbox = context.mailboxes[loop.index]
        roles = context.roles
        members.add(self, on: loop)
    }

    var groups: NodeGroups { table.groups }
    var loopIndexes: [Int] { table.groups.loopIndexes }
    /// Receives the events that belong to no shard.
    var gateway: Gateway? { table.gateway }
    var router: Router? { table.router }

    func owns(_ ordinal: Int) -> Bool { table.owns(ordinal) }

    var servers: [ShardServer] { table.servers.compactMap(\.self) }

    func queueLengths(_ ordinal: Int) -> ShardQueueLengths { table.shardAccesses[ordinal]?.queueLengths ?? .empty }

    func server(_ ordinal: Int) -> ShardServer? { table.servers[ordinal] }
    func access(_ ordinal: Int) -> ShardAccess? { table.shardAccesses[ordinal] }

    /// Discards a replica's pending completions, once its storage is closed.
    func discardCompletions(_ ordinal: Int) { mailbox.discardCompletions(ordinal) }

    func deliverStorageCompletions() {
        for (ordinal, event) in mailbox.takeCompletions(ofShardsWhere: { table.servers[$0] != nil }) {
            table.servers[ordinal]?.handleStorageEvent(event)
        }
    }

    func withServer(_ ordinal: Int, _ work: (ShardServer) -> Void) {
        deliverStorageCompletions()
        guard let server = table.servers[ordinal] else { return }
        work(server)
        if mailbox.setAwaitedCompletions(server.awaitedCompletions, ofShard: ordinal) { deliverStorageCompletions() }
    }

    /// Delivers a peer's message to its shard, on the loop that owns it. Drops the message if the shard is unknown.
    func received(_ envelope: Envelope, _ shard: ShardID) {
        guard let ordinal = table.groups.ordinals[shard] else { return }
        guard owns(ordinal) else { return forwardUnlessFull(to: loopIndexes[ordinal]) { $0.received(envelope, shard) } }
        loop.runPostedWork()
        table.dispatch(envelope, ordinal) { withServer(ordinal) { $0.received(envelope) } }
    }

    func received(_ message: ServiceMessage, from node: NodeID, _ shard: ShardID) {
        guard let ordinal = table.groups.ordinals[shard] else { return }
        guard owns(ordinal) else { return forwardUnlessFull(to: loopIndexes[ordinal]) { $0.received(message, from: node, shard) } }
        loop.runPostedWork()
        table.dispatch(message, from: node, ordinal) { withServer(ordinal) { $0.received(message, from: node) } }
    }

    func received(_ message: NodeMessage, from node: NodeID) {
        if case .round(let message) = message { rounds?.received(message, from: node) } else { heartbeats?.received(message, from: node) }
    }

    /// Has the first loop begin a round. The rounds that it gets from all loops in one iteration share a datagram.
    private func beginRound(for quorums: [ShardQuorum], completion: @escaping (_ index: Int, _ isConfirmed: Bool) -> Void) {
        if let rounds { return rounds.begin(for: quorums, completion: completion) }
        let completion = NIOLoopBound(completion, eventLoop: loop.eventLoop)
        on(LoopPlacement.firstLoop) { [origin = loop.index] first in
            first.rounds?.begin(for: quorums) { [unowned first] index, isConfirmed in
                first.on(origin) { _ in completion.value(index, isConfirmed) }
            }
        }
    }

    func connectedPeersChanged(with nodes: [NodeID]) {
        gateway?.scripts.connectedPeersChanged(to: nodes)
        gateway?.pubSub?.directConnectionsChanged(to: nodes)
        onEveryLoop { shards in
            shards.table.connectedPeers = nodes
            for ordinal in shards.loopIndexes.indices where shards.owns(ordinal) {
                shards.withServer(ordinal) { $0.connectedPeersChanged(with: nodes) }
            }
        }
    }

    func peerConnectionClosed(to node: NodeID) {
        onEveryLoop { shards in
            for ordinal in shards.loopIndexes.indices where shards.owns(ordinal) {
                shards.withServer(ordinal) { $0.peerConnectionClosed(to: node) }
            }
        }
    }

    /// Forwards a peer message to another loop. It is dropped if that loop's inbox is full, and the sender retries.
    func forwardUnlessFull(to index: Int, _ work: @escaping @Sendable (NodeShards) -> Void) {
        if !loop.all.isFull(index) { on(index, work) }
    }

    func broadcast(_ message: Broadcast) {
        if let transport { return transport.send(message) }
        let byteCount =
            switch message {
            case .published(let publication): publication.channel.count + publication.payload.count
            case .script(let bytes), .pubSub(let bytes): bytes.count
            case .scriptsFlushed, .scriptsKilled: 0
            }
        on(LoopPlacement.firstLoop, byteCount: byteCount) { $0.transport?.send(message) }
    }

    func setClusterIdentity(by checksum: UInt64) { on(LoopPlacement.firstLoop) { $0.transport?.clusterIdentity = checksum } }

    func setMapGenesis(by checksum: UInt64) { on(LoopPlacement.firstLoop) { $0.transport?.mapGenesis = checksum } }

    func rolesChanged() { on(LoopPlacement.firstLoop) { $0.roleStatusNotifier?.scheduleNotification() } }

    func handOverAllLeadership(completion: @escaping () -> Void) {
        askEveryLoop { (shards, done: @escaping (()) -> Void) in
            var leftCount = shards.servers.count
            if leftCount == 0 { done(()) }
            for server in shards.servers {
                server.handOverLeadership {
                    leftCount -= 1
                    if leftCount == 0 { done(()) }
                }
            }
        } completion: { _ in
            completion()
        }
    }
}
