import DecreeGateway
import DecreeLoops
import DecreePaxos
import DecreeRouting
import DecreeScripting
import DecreeSharding
import DecreeWire
import NIOCore
import NIOEmbedded

/// The production gateway and script engine of one process, on an embedded event loop that follows the node's clock.
final class SimulatedGateway {
    private unowned let process: NodeProcess
    let loop = EmbeddedEventLoop()
    let scriptThread: VirtualScriptThread
    let engine: ScriptEngine
    /// Nil until the router exists, and in runs without whole nodes, which use only the script engine.
    private(set) var gateway: Gateway?
    private var sockets: [ClientSocket] = []
    private var channels: [EmbeddedChannel] = []
    private var isTicking = false
    private let wallClock: @Sendable () -> UInt64
    private let random: @Sendable () -> UInt64

    /// The polling interval. The embedded loop does not say when its next timer is due.
    private static let tick = TimeSpan.milliseconds(4)

    init(_ process: NodeProcess) {
        self.process = process
        let node = NIOLoopBound(process.node, eventLoop: loop)
        wallClock = { node.value.wallClockMicroseconds }
        random = { node.value.random.next() }
        scriptThread = VirtualScriptThread(process)
        engine = ScriptEngine(
            cluster: process.simulation.map(at: process.node.id), limits: process.simulation.limits.gateway,
            wallClockMicroseconds: wallClock,
            thread: ScriptThreadPort(scriptThread, on: loop), random: random)
        loop.advanceTime(to: process.node.uptime)
    }

    func start(_ router: Router) {
        let simulation = process.simulation
        let node = process.node
        let loops = LoopSet([loop])
        let worker = GatewayWorker { [random] loop, work in
            loop.scheduleTask(in: .microseconds(Int64(random() % 8000)), work)
        }
        let shared = SharedGatewayState(
            loops: loops, settings: simulation.cluster.settings, limits: simulation.limits.gateway, worker: worker)
        gateway = Gateway(
            loop: Loop(0, of: loops), shared: shared, service: router, clientPortAddress: node.description.client, version: "simulated",
            wallClockMicroseconds: wallClock, scriptEngine: engine,
            broadcast: { [unowned simulation, unowned node] in simulation.transport.send($0, from: node) }, random: random)
        useUsers()
        guard let gateway else { return }
        gateway.pubSub = PubSubExchange(
            gateway, ownNodeID: node.id, ownProcessID: random() | 1, limits: SubscriberWorkload.limits(seed: simulation.options.seed),
            send: { [unowned simulation, unowned node] in simulation.transport.send($0, from: node, to: simulation.node($1)) })
        gateway.pubSub?.setPeers(nodes: simulation.nodes.map(\.id))
    }

    /// Reads the node's users again.
    func useUsers() {
        do { gateway?.setUsers(try Users(text: process.node.usersText)) } catch { process.simulation.fail("users: \(error)") }
    }

    /// Runs the tasks and timers that are due.
    func runLoop() {
        loop.advanceTime(to: process.node.uptime)
        guard !isTicking, sockets.contains(where: \.awaitsReplies) else { return }
        isTicking = true
        process.simulation.after(Self.tick) { [weak self] in
            self?.isTicking = false
            self?.process.perform {}
        }
    }

    /// Returns the channel of a new connection.
    func accept(_ socket: ClientSocket) -> EmbeddedChannel? {
        guard let gateway, let address = try? SocketAddress(ipAddress: "10.0.1.1", port: 50_000) else { return nil }
        sockets.removeAll { !$0.isOpen }
        sockets.append(socket)
        let channel = EmbeddedChannel(handlers: [SocketHandler(socket), ClientHandler(gateway: gateway)], loop: loop)
        channel.connect(to: address, promise: nil)
        channels.removeAll { !$0.isActive }
        channels.append(channel)
        return channel
    }

    /// Closes everything once the process has ended.
    func release() {
        scriptThread.end()
        for channel in channels where channel.isActive { channel.close(promise: nil) }
        try? loop.syncShutdownGracefully()
        sockets = []
        channels = []
        gateway = nil
    }
}

/// Passes what the gateway writes to the client's socket.
private final class SocketHandler: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    private let socket: ClientSocket

    init(_ socket: ClientSocket) { self.socket = socket }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        socket.nodeWrote(unwrapOutboundIn(data))
        promise?.succeed()
    }

    func channelInactive(context: ChannelHandlerContext) {
        socket.nodeClosed()
        context.fireChannelInactive()
    }
}
