import Encryption
import Gateway
import KeyValue
import Logging
import NIOCore
import Paxos
import Replica
import Sharding
import Storage
import Transport

/// Everything of a node that runs on its event loop: the transport, the shard servers, the router and the gateway. Confined to that event
/// loop.
final class NodeRuntime {
    private let eventLoop: any EventLoop
    private let mailbox: StorageMailbox
    private let transport: PeerTransport
    private let shards: NodeShards
    private let host: ShardHost
    private let gatewayServer: GatewayServer
    private let describer: StatusSource
    private let roleStatus: RoleStatus?
    let localCommands: LocalCommands
    /// One promise for each shard, while it hands leadership over.
    private var handovers: [EventLoopPromise<Void>] = []

    init(
        cluster: ClusterDescription, node: NodeDescription, storage: NodeStorage, disk: DiskUsage, mailbox: StorageMailbox,
        clientsMax: Int, encryption: Encryption?, users: Users, file: OwnClusterFile, manager: ServiceManager?, eventLoop: any EventLoop,
        log: Logger
    ) {
        let shards = NodeShards(cluster, mailbox)
        let roleStatus = manager.map { RoleStatus($0, shards, eventLoop: eventLoop) }
        let scripts = ScriptEngine(cluster: cluster, wallClockMicroseconds: WallClock.microseconds) { log.notice("\($0)") }
        let transport = PeerTransport(
            description: cluster, node: node.id, eventLoop: eventLoop, encryption: encryption,
            handlers: TransportHandlers(
                onEnvelope: { shards.received($0, $1) }, onService: { shards.received($0, from: $1, $2) },
                onNodeMessage: { shards.heartbeats?.received($0, from: $1) },
                onBroadcast: { message, _ in shards.gateway?.received(message) }, onStreamsChanged: { shards.streamsChanged(with: $0) },
                log: { log.notice("\($0)") }))
        host = ShardHost(
            cluster: cluster, node: node, storage: storage, shards: shards, transport: transport, scripts: scripts, roleStatus: roleStatus,
            file: file, eventLoop: eventLoop, log: log)
        let describer = StatusSource(cluster: cluster, node: node, shards: shards, disk: disk, transport: transport)
        let router = Router(
            cluster: cluster, shards: host.makeAll(), describer: describer, random: { UInt64.random(in: .min ... .max) },
            clock: RouterClock(
                now: { BootClock.now },
                later: { time, body in eventLoop.assumeIsolated().scheduleTask(in: .nanoseconds(time.nanoseconds), body) }))
        router.host = host
        host.router = router
        var limits = GatewayLimits()
        limits.clientsMax = clientsMax
        let gateway = Gateway(
            eventLoop: eventLoop, service: router, settings: cluster.settings, limits: limits,
            address: node.listening(for: node.client),
            version: Version.text, wallClockMicroseconds: WallClock.microseconds, scriptEngine: scripts,
            broadcast: { [unowned transport] in transport.send($0) })
        gateway.use(users)
        gateway.clusterFile = file.text
        describer.gateway = gateway
        shards.gateway = gateway
        self.describer = describer
        self.eventLoop = eventLoop
        self.mailbox = mailbox
        self.transport = transport
        self.shards = shards
        gatewayServer = GatewayServer(gateway, encryption: encryption) { log.warning("clients: \($0)") }
        localCommands = LocalCommands(router)
        self.roleStatus = roleStatus
    }

    func use(_ users: Users) { gatewayServer.gateway.use(users) }

    /// Fails if a port can't be opened.
    func start() -> EventLoopFuture<Void> {
        let this = NIOLoopBound(self, eventLoop: eventLoop)
        mailbox.open { [eventLoop] in
            eventLoop.execute { this.value.shards.deliver() }
        }
        roleStatus?.changed()
        return transport.start().flatMap { this.value.gatewayServer.start() }
    }

    /// Nil before everything is there.
    func report() -> NodeReport? { describer.report() }

    /// Takes no more requests, hands leadership over, and answers what is under way. Completes when all of that is done.
    func leave() -> EventLoopFuture<Void> {
        let this = NIOLoopBound(self, eventLoop: eventLoop)
        roleStatus?.stop()
        // While clients take their last replies, leadership may have returned to this node, if the cluster file prefers it. So it is handed
        // over again.
        return handOver().and(gatewayServer.stop()).flatMap { _ in this.value.handOver() }
    }

    private func handOver() -> EventLoopFuture<Void> {
        let promises = shards.servers.map { shard in
            let promise = eventLoop.makePromise(of: Void.self)
            shard.handOver { promise.succeed() }
            return promise
        }
        handovers += promises
        return EventLoopFuture.andAllComplete(promises.map(\.futureResult), on: eventLoop)
    }

    /// From here on, the node receives, sends and decides nothing.
    func stop() -> EventLoopFuture<Void> {
        mailbox.close()
        host.stop()
        for handover in handovers { handover.succeed() }
        localCommands.stop()
        return transport.stop()
    }
}
