import DecreeGateway
import DecreeLoops
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeScripting
import DecreeSharding
import DecreeStatus
import DecreeTransport
import Logging
import NIOCore

/// A node's parts on one event loop: some shards, a router and a gateway. The first loop also has the transport and the client port, and
/// does the node-wide work. Confined to its loop.
final class NodeRuntime {
    let loop: Loop
    let gateway: Gateway
    let statusSource: StatusSource
    let localCommands: LocalCommands
    private let mailbox: StorageMailbox
    private let shards: NodeShards
    private let replicas: LoopReplicas
    let host: ShardHost
    /// The peer and client listeners. Nil on all loops but the first.
    private let ports: (peers: PeerTransport, clients: GatewayServer)?
    private let roleStatusNotifier: RoleStatusNotifier?
    private let sentinel: SentinelUpdater?
    /// The node's description as of its start.
    private let node: NodeDescription
    private var isStopped = false

    init(
        _ parts: NodeContext, loop: Loop, group: any EventLoopGroup, shards allShards: PerLoop<NodeShards>,
        gateway shared: SharedGatewayState
    ) {
        let cluster = parts.groups.cluster
        let node = parts.node
        let log = parts.log
        let eventLoop = loop.eventLoop
        let isFirst = loop.index == LoopPlacement.firstLoop
        let shards = NodeShards(parts, loop: loop, members: allShards)
        let transport = isFirst ? Self.makeTransport(parts, shards) : nil
        roleStatusNotifier = isFirst ? parts.manager.map { RoleStatusNotifier($0, shards, eventLoop: eventLoop) } : nil
        let unreachableShardProbe = isFirst ? UnreachableShardProbe(node: node.id, shards: shards) : nil
        shards.unreachableShardProbe = unreachableShardProbe
        sentinel = unreachableShardProbe.map { SentinelUpdater(node: node.id, shards: shards, unreachableShardProbe: $0, log: log) }
        shards.transport = transport
        shards.roleStatusNotifier = roleStatusNotifier
        replicas = LoopReplicas(parts, shards: shards)
        host = replicas.makeHost()
        statusSource = StatusSource(parts, shards: shards)
        let router = Router(
            cluster: cluster, shards: host.executors, nodeStatusProvider: statusSource, random: { UInt64.random(in: .min ... .max) },
            clock: RouterClock(
                wallMilliseconds: { WallClock.microseconds() / 1000 },
                now: { BootClock.now },
                runAfter: { time, body in eventLoop.assumeIsolated().scheduleTask(in: .nanoseconds(time.nanoseconds), body) }),
            crossShardPort: parts.scripts.crossShardPort(on: eventLoop))
        host.attach(router)
        let gateway = Gateway(
            loop: loop, shared: shared, service: router, clientPortAddress: node.listenAddress(for: node.client), version: Version.text,
            wallClockMicroseconds: WallClock.microseconds, scriptEngine: parts.scripts, broadcast: { shards.broadcast($0) })
        gateway.clusterFileText = parts.clusterFileText
        gateway.pubSub = transport.map { transport in
            PubSubExchange(
                gateway, ownNodeID: node.id, ownProcessID: UInt64.random(in: 1 ... .max),
                send: { [weak transport] in transport?.send($0, to: $1) })
        }
        gateway.pubSub?.setPeers(nodes: cluster.nodes.map(\.id))
        shards.table.gateway = gateway
        ports = transport.map { ($0, GatewayServer(gateway, group: group, encryption: parts.encryption) { log.warning("clients: \($0)") }) }
        localCommands = LocalCommands(router, gateway)
        mailbox = parts.mailboxes[loop.index]
        self.loop = loop
        self.node = node
        self.gateway = gateway
        self.shards = shards
        use(mapIdentity: parts.mapIdentity.stored)
    }

    private static func makeTransport(_ parts: NodeContext, _ shards: NodeShards) -> PeerTransport {
        // The shards own the transport through their servers, so its handlers must not own the shards.
        unowned let shards = shards
        return PeerTransport(
            description: parts.groups.cluster, node: parts.node.id, eventLoop: shards.loop.eventLoop, encryption: parts.encryption,
            handlers: TransportHandlers(
                onEnvelope: { shards.received($0, $1) }, onService: { shards.received($0, from: $1, $2) },
                onNodeMessage: { shards.heartbeats?.received($0, from: $1) },
                onBroadcast: { message, _ in shards.gateway?.handleBroadcast(message) },
                onStreamsChanged: { shards.connectedPeersChanged(with: $0) },
                onConnected: {
                    shards.gateway?.scripts.sendScriptsToPeers()
                    shards.gateway?.pubSub?.restartProbesOfAllPeers()
                    shards.gateway?.sentinelEmulation.scheduleFullStateBroadcast()
                }, onClosed: { shards.peerConnectionClosed(to: $0) },
                onRemoved: { [requests = parts.requests] in requests.removed(by: $0, epoch: $1) },
                onUnknownCaller: { [requests = parts.requests] in requests.unknownPeerConnected(by: $0) },
                log: { [log = parts.log] in log.notice("\($0)") }))
    }

    /// Starts this loop's part of the node. Fails if a port can't be opened.
    func start() -> EventLoopFuture<Void> {
        let this = NIOLoopBound(self, eventLoop: loop.eventLoop)
        mailbox.startNotifying { [eventLoop = loop.eventLoop] in
            eventLoop.execute { this.value.shards.deliverStorageCompletions() }
        }
        roleStatusNotifier?.scheduleNotification()
        guard let ports else { return loop.openPipe() }
        // Another loop may have posted the cluster's identity, which the transport needs for its first message.
        loop.runPostedWork()
        sentinel?.start()
        return loop.openPipe().assumeIsolated().flatMap { ports.peers.start() }.flatMap { [node] in ports.clients.listen(as: node) }
            .nonisolated()
    }

    /// The peers heard from in the last five seconds, which is longer than most restarts take.
    var recentlyHeardPeers: Set<NodeID> { shards.transport?.peers(heardWithin: .seconds(5)) ?? [] }

    /// Runs a test read on each shard in `suspectShardReasons`, and on each shard that may still be receiving moved keys. `completion` gets
    /// the failures, or nil if the node is stopping.
    func checkReadiness(suspectShardReasons: [String: String], completion: @escaping (Readiness.Failures?) -> Void) {
        guard let router = shards.router else { return completion(nil) }
        let suspectShardReasons = suspectShardReasons.merging(
            router.keyMoveSourceByDestination.mapValues { "no shard serves the keys that it gets from \($0): see decree status" }
        ) { own, _ in own }
        router.findUnreadableShards(shards: Set(suspectShardReasons.keys), within: Readiness.readTimeout) { [gateway] names in
            completion(
                Readiness.Failures(shards: names.map { ($0, suspectShardReasons[$0] ?? "") }, awaitsUsers: gateway.isWaitingForUsersToLoad))
        }
    }

    func publish(_ map: StatusDocument.Map, removed: [NodeID: String]) {
        statusSource.map = map
        ports?.peers.setRemovedNodes(removed, epoch: UInt64(map.epoch), haveFormerIdentity: map.epoch > NodeRecovery.recoveryEpochIncrement)
    }

    var mapIdentitiesOfPeers: [NodeID: UInt64] { shards.transport?.mapIdentitiesOfPeers ?? [:] }

    func use(mapIdentity: UInt64) {
        shards.transport?.mapIdentity = mapIdentity
        statusSource.mapIdentity = mapIdentity
    }

    var newestMapEpochOfPeers: Int { Int(clamping: shards.transport?.newestMapEpochOfPeers ?? 0) }

    func notifyPeers(_ notice: InternalNotification) { shards.broadcast(notice.makeBroadcast()) }

    /// The first phase of a configuration change. No command is routed to the new shards yet.
    func prepare(_ groups: NodeGroups, clusterFileText: String) {
        ports?.peers.usePeers(of: groups.cluster)
        gateway.pubSub?.setPeers(nodes: groups.cluster.nodes.map(\.id))
        host.prepare(groups)
        // Publish the new cluster file already in this phase: the status now lists the new nodes, so they may fetch the file.
        gateway.clusterFileText = clusterFileText
    }

    /// Rebinds the ports whose addresses changed. Call this on the first loop.
    func rebindPorts(from former: NodeDescription, to next: NodeDescription) -> EventLoopFuture<Void> {
        let peer = next.listenAddress(for: next.peer)
        let moves = [
            peer == former.listenAddress(for: former.peer) ? nil : ports?.peers.move(to: peer),
            ports?.clients.listen(as: next),
        ].compactMap(\.self)
        return EventLoopFuture.whenAllComplete(moves, on: loop.eventLoop).flatMapThrowing { for result in $0 { try result.get() } }
    }

    /// Stops accepting requests, hands leadership over, and answers the requests in flight. Call this on the first loop.
    func drain(completion: @escaping () -> Void) {
        roleStatusNotifier?.stop()
        sentinel?.stop()
        let answered = ports?.clients.stop()
        shards.handOverAllLeadership { [weak self] in
            // Hand leadership over a second time, since it may have returned to this preferred leader while clients read their last
            // replies. Skip that if the stop has timed out meanwhile, since a stopped shard would never answer.
            answered?.assumeIsolated().whenComplete { [weak self] _ in
                guard let self, !isStopped else { return completion() }
                shards.handOverAllLeadership(completion: completion)
            }
        }
    }

    /// Stops this loop's part of the node. Once all loops have stopped, the node no longer receives, sends or decides anything.
    func stop() -> EventLoopFuture<Void> {
        isStopped = true
        sentinel?.stop()
        gateway.pubSub?.setPeers(nodes: [])
        mailbox.stopNotifying()
        replicas.stop()
        localCommands.stop()
        // Fail all pending work. An uncalled completion is part of a retain cycle, and would leak the whole node.
        for server in shards.servers { server.abandonOperatorTasks() }
        for access in shards.table.shardAccesses { access?.failUnansweredCommands() }
        return ports?.peers.stop() ?? loop.eventLoop.makeSucceededVoidFuture()
    }
}
