import Gateway
import Loops
import Paxos
import Replica
import Routing
import ShardState
import Sharding
import Transport

/// One event loop's shards, local and remote, by their ordinals in `NodeGroups`. It dispatches their work: peer messages, storage completions and timers. It
/// delivers pending completions before any other work, because they do not always wake the event loop. Confined to that loop.
final class NodeShards: LoopMember {
    let loop: Loop
    let members: PerLoop<NodeShards>
    private(set) var groups: NodeGroups
    private let mailbox: StorageMailbox
    /// This loop's executor for each group.
    var executors: [any CommandExecutor] = []
    private var replicated: [ShardServer?] = []
    /// A shard that had no replica here at first stays known, since it may still wait for answers.
    private var remote: [RemoteShard?] = []
    /// The transport reports only changes, and a replica may be added later.
    private var nodesWithStreams: [NodeID]?
    /// Receives the events that belong to no shard.
    weak var gateway: Gateway?
    weak var router: Router?
    weak var host: ShardHost?
    /// Only the first loop has these.
    unowned var transport: PeerTransport?
    weak var roleStatus: RoleStatus?
    var heartbeats: NodeHeartbeats?

    init(_ parts: NodeParts, loop: Loop, members: PerLoop<NodeShards>) {
        self.loop = loop
        self.members = members
        groups = parts.groups
        mailbox = parts.mailboxes[loop.index]
        use(groups)
        members.add(self, on: loop)
    }

    func use(_ next: NodeGroups) {
        groups = next
        replicated += repeatElement(nil, count: next.all.count - replicated.count)
        remote += repeatElement(nil, count: next.all.count - remote.count)
    }

    var owners: [Int] { groups.owners }

    func owns(_ ordinal: Int) -> Bool { owners[ordinal] == loop.index }

    /// Those with a replica here.
    var servers: [ShardServer] { replicated.compactMap(\.self) }

    func load(_ ordinal: Int) -> ShardLoad { replicated[ordinal]?.load ?? remote[ordinal]?.load ?? .none }

    func server(_ ordinal: Int) -> ShardServer? { replicated[ordinal] }
    func remote(_ ordinal: Int) -> RemoteShard? { remote[ordinal] }

    /// Storage may already have completions for the server. The server gets them with its first piece of work.
    func set(_ server: ShardServer?, at ordinal: Int) {
        replicated[ordinal] = server
        if let nodesWithStreams { server?.streamsChanged(with: nodesWithStreams) }
    }

    /// The storage of a removed replica is closed.
    func isClosed(_ ordinal: Int) { mailbox.discard(ordinal) }

    func set(_ shard: RemoteShard, at ordinal: Int) { remote[ordinal] = shard }

    func deliver() {
        for (ordinal, event) in mailbox.take(for: { replicated[$0] != nil }) { replicated[ordinal]?.completed(event) }
    }

    func perform(_ ordinal: Int, _ work: (ShardServer) -> Void) {
        deliver()
        guard let server = replicated[ordinal] else { return }
        work(server)
        if mailbox.expect(server.awaited, of: ordinal) { deliver() }
    }

    /// A message for a shard that the cluster file does not have is dropped.
    func received(_ envelope: Envelope, _ shard: ShardID) {
        guard let ordinal = groups.ordinals[shard] else { return }
        guard owns(ordinal) else { return pass(to: owners[ordinal]) { $0.received(envelope, shard) } }
        loop.takePosted()
        guard replicated[ordinal] == nil else { return perform(ordinal) { $0.received(envelope) } }
        // A new group begins once all other nodes say that they have no replica. A removed one must not begin again.
        if !groups.cluster.removedShards.contains(where: { $0.id == shard }) { remote[ordinal]?.received(envelope) }
    }

    func received(_ message: ServiceMessage, from node: NodeID, _ shard: ShardID) {
        guard let ordinal = groups.ordinals[shard] else { return }
        guard owns(ordinal) else { return pass(to: owners[ordinal]) { $0.received(message, from: node, shard) } }
        loop.takePosted()
        if replicated[ordinal] == nil {
            remote[ordinal]?.received(message, from: node)
        } else {
            remote[ordinal]?.takeAnswer(message, from: node)
            perform(ordinal) { $0.received(message, from: node) }
        }
    }

    func streamsChanged(with nodes: [NodeID]) {
        gateway?.scripts.streamsChanged(with: nodes)
        onEveryLoop { shards in
            shards.nodesWithStreams = nodes
            for ordinal in shards.owners.indices where shards.owns(ordinal) { shards.perform(ordinal) { $0.streamsChanged(with: nodes) } }
        }
    }

    /// Forwards a peer message to another loop. It is dropped if that loop's inbox is full, and the sender retries.
    func pass(to index: Int, _ work: @escaping @Sendable (NodeShards) -> Void) {
        if !loop.all.isFull(index) { on(index, work) }
    }

    func broadcast(_ message: Broadcast) {
        if let transport { return transport.send(message) }
        let byteCount =
            switch message {
            case .published(let publication): publication.channel.count + publication.payload.count
            case .script(let source): source.count
            case .scriptsForgotten, .scriptsKilled: 0
            }
        on(LoopPlacement.first, byteCount: byteCount) { $0.transport?.send(message) }
    }

    func identifyCluster(by checksum: UInt64) { on(LoopPlacement.first) { $0.transport?.clusterIdentity = checksum } }

    func rolesChanged() { on(LoopPlacement.first) { $0.roleStatus?.changed() } }

    /// Hands over the leadership of the shards on all loops.
    func handOver(completion: @escaping () -> Void) {
        askEveryLoop { (shards, done: @escaping (()) -> Void) in
            var leftCount = shards.servers.count
            if leftCount == 0 { done(()) }
            for server in shards.servers {
                server.handOver {
                    leftCount -= 1
                    if leftCount == 0 { done(()) }
                }
            }
        } completion: { _ in
            completion()
        }
    }
}
