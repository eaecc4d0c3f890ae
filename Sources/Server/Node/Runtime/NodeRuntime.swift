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
    private let startWatch: StartWatch
    let host: ShardHost
    /// The peer and client listeners. Nil on all loops but the first.
    private let listeners: (peers: PeerTransport, clients: GatewayServer)?
    private let roleStatusNotifier: RoleStatusNotifier?
    private let sentinelUpdater: SentinelUpdater?
    /// The node's description as of its start.
    private let node: NodeDescription
    private var isStopped = false

    init(
        _ context: NodeContext, loop: Loop, group: any EventLoopGroup, shards allShards: PerLoop<NodeShards>,
        gateway shared: SharedGatewayState
    ) {
        let cluster = context.groups.cluster
        let node = context.node
        let log = context.log
        let eventLoop = loop.eventLoop
        let isFirst = loop.index == LoopPlacement.firstLoop
        let shards = NodeShards(context, loop: loop, members: allShards)
        let transport = isFirst ? Self.makeTransport(context, shards) : nil
        roleStatusNotifier = isFirst ? context.manager.map { RoleStatusNotifier($0, shards, eventLoop: eventLoop) } : nil
        let unreachableShardProbe = isFirst ? UnreachableShardProbe(node: node.id, shards: shards) : nil
        shards.unreachableShardProbe = unreachableShardProbe
        sentinelUpdater = unreachableShardProbe.map { SentinelUpdater(node: node.id, shards: shards, unreachableShardProbe: $0, log: log) }
        shards.transport = transport
        shards.roleStatusNotifier = roleStatusNotifier
        replicas = LoopReplicas(context, shards: shards)
        host = replicas.makeHost()
        statusSource = StatusSource(context, shards: shards)
        startWatch = StartWatch(context, shards: shards)
        let router = Router(
            cluster: cluster, shards: host.executors, nodeStatusProvider: statusSource, random: { UInt64.random(in: .min ... .max) },
            clock: RouterClock(
                wallMilliseconds: { WallClock.microseconds() / 1000 },
                now: { BootClock.now },
                runAfter: { time, body in eventLoop.assumeIsolated().scheduleTask(in: .nanoseconds(time.nanoseconds), body) }),
            crossShardPort: context.scripts.crossShardPort(on: eventLoop))
        host.attach(router)
        let gateway = Gateway(
            loop: loop, shared: shared, service: router, clientPortAddress: node.listenAddress(for: node.client), version: Version.text,
            wallClockMicroseconds: WallClock.microseconds, scriptEngine: context.scripts, broadcast: { shards.broadcast($0) })
        gateway.clusterFileText = context.clusterFileText
        gateway.pubSub = transport.map { transport in
            PubSubExchange(
                gateway, ownNodeID: node.id, ownProcessID: UInt64.random(in: 1 ... .max),
                send: { [weak transport] in transport?.send($0, to: $1) })
        }
        gateway.pubSub?.setPeers(nodes: cluster.nodes.map(\.id))
        shards.table.gateway = gateway
        listeners = transport.map {
            ($0, GatewayServer(gateway, group: group, encryption: context.encryption) { log.warning("clients: \($0)") })
        }
        localCommands = LocalCommands(router, gateway)
        mailbox = context.mailboxes[loop.index]
        self.loop = loop
        self.node = node
        self.gateway = gateway
        self.shards = shards
        use(mapIdentity: context.mapIdentity.identityAtStartup)
    }

    private static func makeTransport(_ context: NodeContext, _ shards: NodeShards) -> PeerTransport {
        // The shards own the transport through their servers, so its handlers must not own the shards.
        unowned let shards = shards
        return PeerTransport(
            description: context.groups.cluster, node: context.node.id, eventLoop: shards.loop.eventLoop, encryption: context.encryption,
            handlers: TransportHandlers(
                onEnvelope: { shards.received($0, $1) }, onServiceMessage: { shards.received($0, from: $1, $2) },
                onNodeMessage: { shards.received($0, from: $1) },
                onBroadcast: { message, _ in shards.gateway?.handleBroadcast(message) },
                onStreamsChanged: { shards.connectedPeersChanged(with: $0) },
                onConnected: {
                    shards.gateway?.scripts.sendScriptsToPeers()
                    shards.gateway?.pubSub?.restartProbesOfAllPeers()
                    shards.gateway?.sentinelEmulation.scheduleFullStateBroadcast()
                }, onStreamClosed: { shards.peerConnectionClosed(to: $0) },
                onRemovedFromCluster: { [requests = context.requests] in requests.removed(by: $0, epoch: $1) },
                onUnknownCaller: { [requests = context.requests] in requests.unknownPeerConnected(by: $0) },
                log: { [log = context.log] in log.notice("\($0)") }))
    }

    /// Starts this loop's part of the node. Fails if a port can't be opened.
    func start() -> EventLoopFuture<Void> {
        let this = NIOLoopBound(self, eventLoop: loop.eventLoop)
        mailbox.startNotifying { [eventLoop = loop.eventLoop] in
            eventLoop.execute { this.value.shards.deliverStorageCompletions() }
        }
        roleStatusNotifier?.scheduleNotification()
        startWatch.poll()
        guard let listeners else { return loop.openPipe() }
        // Another loop may have posted the cluster's identity, which the transport needs for its first message.
        loop.runPostedWork()
        sentinelUpdater?.start()
        return loop.openPipe().assumeIsolated().flatMap { listeners.peers.start() }.flatMap { [node] in listeners.clients.listen(as: node) }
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
        listeners?.peers.setRemovedNodes(
            removed, epoch: UInt64(map.epoch), haveFormerIdentity: map.epoch > NodeRecovery.recoveryEpochIncrement)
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
        listeners?.peers.updatePeers(of: groups.cluster)
        gateway.pubSub?.setPeers(nodes: groups.cluster.nodes.map(\.id))
        host.prepare(groups)
        // Publish the new cluster file already in this phase: the status now lists the new nodes, so they may fetch the file.
        gateway.clusterFileText = clusterFileText
    }

    /// Rebinds the ports whose addresses changed. Call this on the first loop.
    func rebindPorts(from former: NodeDescription, to next: NodeDescription) -> EventLoopFuture<Void> {
        let peer = next.listenAddress(for: next.peer)
        let moves = [
            peer == former.listenAddress(for: former.peer) ? nil : listeners?.peers.move(to: peer),
            listeners?.clients.listen(as: next),
        ].compactMap(\.self)
        return EventLoopFuture.whenAllComplete(moves, on: loop.eventLoop).flatMapThrowing { for result in $0 { try result.get() } }
    }

    /// Stops accepting requests, hands leadership over, and answers the requests in flight. Call this on the first loop.
    func drain(completion: @escaping () -> Void) {
        roleStatusNotifier?.stop()
        sentinelUpdater?.stop()
        let answered = listeners?.clients.stop()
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
        startWatch.stop()
        sentinelUpdater?.stop()
        gateway.pubSub?.setPeers(nodes: [])
        mailbox.stopNotifying()
        replicas.stop()
        shards.rounds?.stop()
        localCommands.stop()
        // Fail all pending work. An uncalled completion is part of a retain cycle, and would leak the whole node.
        for server in shards.servers { server.abandonOperatorTasks() }
        for access in shards.table.shardAccesses { access?.failUnansweredCommands() }
        return listeners?.peers.stop() ?? loop.eventLoop.makeSucceededVoidFuture()
    }
}
