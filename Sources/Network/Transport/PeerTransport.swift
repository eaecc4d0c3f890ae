package import DecreeEncryption
import DecreeInvariants
package import DecreePaxos
import DecreeReplica
package import DecreeShardState
package import DecreeSharding
package import DecreeSockets
package import DecreeWire
package import NIOCore
import NIOPosix

/// What a transport reports to its owner. All calls come on the transport's event loop.
package struct TransportHandlers {
    package let onEnvelope: (Envelope, ShardID) -> Void
    package let onServiceMessage: (ServiceMessage, NodeID, ShardID) -> Void
    package let onNodeMessage: (NodeMessage, NodeID) -> Void
    package let onBroadcast: (Broadcast, NodeID) -> Void
    /// Called when the set of peers with working streams in both directions changes. It gets the new set.
    package let onStreamsChanged: ([NodeID]) -> Void
    /// Called when a peer answers on a new connection. The peer may have restarted, even if `onStreamsChanged` reported no outage.
    package let onConnected: () -> Void
    /// Called when the stream to a peer closes, as it does when the peer's process ends.
    package let onStreamClosed: (NodeID) -> Void
    /// Called when a peer reports that this node was removed from the shard map, as of `epoch`.
    package let onRemovedFromCluster: (NodeID, _ epoch: UInt64) -> Void
    /// Called each time that an unknown node dials this one. Its connection is closed.
    package let onUnknownCaller: (UnknownCaller) -> Void
    /// Logs one line. Lines that an unknown sender could trigger are rate-limited.
    package let log: (String) -> Void

    package init(
        onEnvelope: @escaping (Envelope, ShardID) -> Void, onServiceMessage: @escaping (ServiceMessage, NodeID, ShardID) -> Void,
        onNodeMessage: @escaping (NodeMessage, NodeID) -> Void = { _, _ in },
        onBroadcast: @escaping (Broadcast, NodeID) -> Void = { _, _ in }, onStreamsChanged: @escaping ([NodeID]) -> Void = { _ in },
        onConnected: @escaping () -> Void = {}, onStreamClosed: @escaping (NodeID) -> Void = { _ in },
        onRemovedFromCluster: @escaping (NodeID, UInt64) -> Void = { _, _ in },
        onUnknownCaller: @escaping (UnknownCaller) -> Void = { _ in }, log: @escaping (String) -> Void
    ) {
        self.onConnected = onConnected
        self.onStreamClosed = onStreamClosed
        self.onRemovedFromCluster = onRemovedFromCluster
        self.onUnknownCaller = onUnknownCaller
        self.onEnvelope = onEnvelope
        self.onServiceMessage = onServiceMessage
        self.onNodeMessage = onNodeMessage
        self.onBroadcast = onBroadcast
        self.onStreamsChanged = onStreamsChanged
        self.log = log
    }
}

/// Connects one node with its peers. A datagram socket carries messages that are small and may be lost. A stream to each peer carries those
/// that are large or must stay in order, and all messages if datagrams do not get through.
///
/// Confined to its event loop, on which it is created and called, and calls its handlers. The messages of one event loop iteration are sent
/// together.
package final class PeerTransport: NetworkPort {
    let limits: TransportLimits
    let handlers: TransportHandlers
    package let codec: FrameCodec
    let counts: SharedCounters
    private var address: Address
    private let lookUp: NameLookup.Function
    private var peerAddresses: [NodeID: Address] = [:]
    let eventLoop: any EventLoop
    private let usesDatagrams: Bool
    let encryption: Encryption?
    /// The nodes' names in the cluster file, indexed by node id.
    private(set) var nodeNames: [String] = []

    /// The link to each peer, indexed by node id. Nil at index 0 and for this node.
    private(set) var links: [PeerLink?] = []
    var inboundStreams: [ObjectIdentifier: StreamHandler] = [:]

    /// The nodes that were removed from the shard map, each with the map epoch to report to it.
    private(set) var removalEpochs: [NodeID: UInt64] = [:]
    private(set) var wereNodesRemovedByRecovery: Bool = false

    private var listeners: [any Channel] = []
    private var datagramSocket: (any Channel)?
    private var datagramSender: DatagramSender?
    /// The peers that were last passed to `onStreamsChanged`. Nil before the first call.
    private var nodesWithStreams: [NodeID]?
    private var tickTimer: Scheduled<Void>?
    private var isFlushRequested = false
    private(set) var isStopped = false

    package init(
        description: ClusterDescription, node: NodeID, eventLoop: any EventLoop, limits: TransportLimits = TransportLimits(),
        encryption: Encryption? = nil,
        lookUp: @escaping NameLookup.Function = NameLookup.blocking, handlers: TransportHandlers
    ) {
        eventLoop.preconditionInEventLoop()
        guard let own = description.node(node) else { fatalError("invariant violated: a transport's node stands in its cluster file") }
        self.limits = limits
        self.handlers = handlers
        self.eventLoop = eventLoop
        codec = FrameCodec(cluster: description, node: node)
        counts = SharedCounters(log: handlers.log)
        usesDatagrams = description.settings.transport == .udp
        self.encryption = encryption
        self.lookUp = lookUp
        address = own.listenAddress(for: own.peer)
        updatePeers(of: description)
    }

    /// Updates the links to nodes that were added, removed or given a new address. All other links stay as they are.
    package func updatePeers(of description: ClusterDescription) {
        codec.addNodes(of: description)
        links += repeatElement(nil, count: max(0, description.nodeArrayLength - links.count))
        nodeNames = links.indices.map { description.node(NodeID(rawValue: UInt16($0)))?.name ?? "" }
        for place in links.indices {
            let id = NodeID(rawValue: UInt16(place))
            let peer = id == codec.node ? nil : description.node(id)
            guard peer?.peer != peerAddresses[id] else { continue }
            peerAddresses[id] = peer?.peer
            links[place]?.stop()
            // Close the peer's streams, so that it redials and sends its datagram key to the new link.
            for stream in inboundStreams.values where stream.sender == id { stream.close() }
            links[place] = peer.map {
                PeerLink(
                    peer: $0, codec: codec, usesDatagrams: usesDatagrams, limits: limits, encryption: encryption, eventLoop: eventLoop,
                    counts: counts, lookUp: lookUp)
            }
            links[place]?.onConnected = { [weak self] in self?.reportLater { $0.onConnected() } }
            links[place]?.onStreamClosed = { [weak self] node in self?.reportLater { $0.onStreamClosed(node) } }
            links[place]?.onRemovedFromCluster = handlers.onRemovedFromCluster
            if tickTimer != nil { links[place]?.start() }
        }
    }

    /// Sets the nodes that were removed from the shard map, so that they are told when they connect. Every hello carries `epoch`, the map's
    /// version. `haveFormerIdentity` is true if a recovery removed these nodes, and gave the cluster a new identity.
    package func setRemovedNodes(_ nodes: [NodeID: String], epoch: UInt64, haveFormerIdentity: Bool) {
        wereNodesRemovedByRecovery = haveFormerIdentity
        codec.mapEpoch = epoch
        for (id, name) in nodes { codec.add(id, named: name) }
        removalEpochs = nodes.mapValues { _ in epoch }
    }

    package var counters: TransportCounters { counts.value }

    /// The cluster's identity (see `FrameCodec.clusterIdentity`). The owner must set it as soon as it is known.
    package var clusterIdentity: UInt64 {
        get { codec.clusterIdentity }
        set { codec.clusterIdentity = newValue }
    }

    /// The map identity in each peer's last hello. Peers that have sent none to this process are absent.
    package var mapIdentitiesOfPeers: [NodeID: UInt64] {
        Dictionary(
            uniqueKeysWithValues: links.compactMap { $0?.peer }.compactMap { peer in codec.mapIdentity(of: peer).map { (peer, $0) } })
    }

    /// The genesis checksum of the map's replica (see `FrameCodec.mapGenesis`). The owner must set it as soon as it is known.
    package var mapGenesis: UInt64 {
        get { codec.mapGenesis }
        set { codec.mapGenesis = newValue }
    }

    /// The map's random identity (see `FrameCodec.mapIdentity`). The owner must set it as soon as it is known.
    package var mapIdentity: UInt64 {
        get { codec.mapIdentity }
        set { codec.mapIdentity = newValue }
    }

    /// The status of each peer, in the cluster file's order.
    package func status() -> [PeerStatus] { links.compactMap { $0?.status } }

    /// The peers that have sent something within `limit`, and have working streams in both directions.
    package func peers(heardWithin limit: TimeAmount) -> Set<NodeID> {
        Set(links.compactMap { $0.flatMap { $0.isResponsive(at: .now(), within: limit) ? $0.peer : nil } })
    }

    /// The highest shard map epoch that any connected peer has announced, or 0.
    package var newestMapEpochOfPeers: UInt64 {
        links.compactMap { $0?.hasWorkingStreams(at: .now()) == true ? $0?.peer : nil }.map(codec.mapEpoch).max() ?? 0
    }

    // MARK: Sending

    package func send(_ envelope: Envelope, shard: ShardID) {
        invariant(envelope.from.node == codec.node, "a node speaks only for itself")
        link(to: envelope.to.node)?.send(envelope, shard: shard)
    }

    package func send(_ message: ServiceMessage, to node: NodeID, shard: ShardID) {
        link(to: node)?.send(message, shard: shard)
    }

    package func send(_ message: NodeMessage, to node: NodeID) { link(to: node)?.send(message) }

    package func send(_ message: Broadcast, to node: NodeID) { link(to: node)?.send(message) }

    /// Sends to all other nodes, by stream.
    package func send(_ message: Broadcast) {
        for link in links { link?.send(message) }
        requestFlush()
    }

    /// Sends the batched messages. This runs automatically at the end of the event loop iteration.
    package func flush() {
        guard isFlushRequested else { return }
        isFlushRequested = false
        for link in links { link?.flush(datagramSender) }
    }

    func requestFlush() {
        guard !isFlushRequested else { return }
        isFlushRequested = true
        eventLoop.assumeIsolated().execute { self.flush() }
    }

    /// Calls a handler in a later task. A failed write closes its stream synchronously, and must not re-enter the replica that is flushing.
    private func reportLater(_ report: @escaping (TransportHandlers) -> Void) {
        guard !isStopped else { return }
        eventLoop.assumeIsolated().execute { if !self.isStopped { report(self.handlers) } }
    }

    private func link(to node: NodeID) -> PeerLink? {
        invariant(node != codec.node, "messages to oneself are not the transport's business")
        // The node may be missing from this node's cluster file, for example if it is known only from a session in the log.
        guard Int(node.rawValue) < links.count, node.rawValue > 0 else { return nil }
        requestFlush()
        return links[Int(node.rawValue)]
    }

    // MARK: Starting and stopping

    /// Opens the ports and dials the peers. Fails with a `TransportError` where a port can't be opened.
    package func start() -> EventLoopFuture<Void> {
        eventLoop.preconditionInEventLoop()
        let promise = eventLoop.makePromise(of: Void.self)
        listen().assumeIsolated().whenComplete { result in
            switch result {
            case .failure(let error): promise.fail(self.bindError(error, "TCP"))
            case .success(let channels):
                self.listeners = channels
                self.openDatagramSocket(promise)
            }
        }
        return promise.futureResult
    }

    /// Moves the listeners to another address, and keeps the open connections. If that fails, the node listens nowhere. The next `tick`
    /// reopens the datagram socket.
    package func move(to next: Address) -> EventLoopFuture<Void> {
        let channels = listeners + [datagramSocket].compactMap { $0 }
        address = next
        listeners = []
        datagramSocket = nil
        datagramSender = nil
        return EventLoopFuture.andAllComplete(channels.map { $0.close() }, on: eventLoop).assumeIsolated()
            .flatMap { self.listen() }
            .map { self.listeners = $0 }
            .flatMapErrorThrowing { throw self.bindError($0, "TCP") }
            .nonisolated()
    }

    /// Closes everything. After this returns, nothing is received. Once the future completes, the ports are free.
    package func stop() -> EventLoopFuture<Void> {
        eventLoop.preconditionInEventLoop()
        isStopped = true
        tickTimer?.cancel()
        for link in links { link?.stop() }
        let channels = listeners + [datagramSocket].compactMap { $0 } + inboundStreams.values.compactMap(\.channel)
        let closed = channels.map { channel in
            channel.close(promise: nil)
            return channel.closeFuture
        }
        return EventLoopFuture.andAllComplete(closed, on: eventLoop)
    }

    private func listen() -> EventLoopFuture<[any Channel]> {
        let bound = NIOLoopBound(self, eventLoop: eventLoop)
        let bootstrap = ServerBootstrap(group: eventLoop, childGroup: eventLoop)
            .serverChannelOption(.backlog, value: 64)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(AcceptPause(log: bound.value.handlers.log))
                }
            }
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelOption(
                .recvAllocator, value: AdaptiveRecvByteBufferAllocator(minimum: 2048, initial: 16 << 10, maximum: 256 << 10)
            )
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let transport = bound.value
                    let assembler = FrameAssembler(codec: transport.codec, frameByteCountMax: transport.limits.frameByteCountMax)
                    let stream = StreamHandler(delegate: transport, assembler: assembler)
                    if let encryptionDetector = transport.encryptionDetector(for: stream) {
                        try channel.pipeline.syncOperations.addHandler(encryptionDetector)
                    }
                    try channel.pipeline.syncOperations.addHandler(stream)
                }
            }
        return SocketListeners.start(bootstrap, at: address, eventLoop: eventLoop)
    }

    private func openDatagramSocket(_ promise: EventLoopPromise<Void>) {
        guard usesDatagrams else { return finishStart(promise) }
        bindDatagramSocket().assumeIsolated().whenComplete { result in
            switch result {
            case .failure(let error):
                for listener in self.listeners { listener.close(promise: nil) }
                promise.fail(self.bindError(error, "UDP"))
            case .success(let channel):
                self.useDatagramSocket(channel)
                self.finishStart(promise)
            }
        }
    }

    private func bindDatagramSocket() -> EventLoopFuture<any Channel> {
        // Bind to the first listener's address, which is already resolved. Peers prefer that address too. A peer that uses another one is
        // served by TCP.
        guard let address = listeners.first?.localAddress else { return eventLoop.makeFailedFuture(ChannelError.ioOnClosedChannel) }
        let bound = NIOLoopBound(self, eventLoop: eventLoop)
        return DatagramSocket.bind(to: address, eventLoop: eventLoop) { DatagramHandler(delegate: bound.value) }
    }

    private func useDatagramSocket(_ channel: any Channel) {
        datagramSocket = channel
        datagramSender = DatagramSender(channel)
    }

    private func finishStart(_ promise: EventLoopPromise<Void>) {
        guard !isStopped else {
            for channel in listeners + [datagramSocket].compactMap({ $0 }) { channel.close(promise: nil) }
            return promise.fail(ChannelError.ioOnClosedChannel)
        }
        for link in links { link?.start() }
        tick()
        promise.succeed(())
    }

    private func bindError(_ error: any Error, _ name: String) -> TransportError {
        if (error as? IOError)?.errnoCode == EADDRINUSE { return .portInUse(address, networkProtocol: name) }
        return .cannotBind(address, networkProtocol: name, reason: SocketListeners.reason(error))
    }

    private func tick() {
        guard !isStopped else { return }
        let now = NIODeadline.now()
        for link in links { link?.tick(at: now) }
        reportStreamChanges(at: now)
        tickInboundConnections()
        if usesDatagrams, datagramSocket == nil { reopenDatagramSocket() }
        requestFlush()
        tickTimer = eventLoop.assumeIsolated().scheduleTask(in: limits.probeInterval) { [weak self] in self?.tick() }
    }

    private func reportStreamChanges(at now: NIODeadline) {
        let nodes = links.compactMap { $0.flatMap { $0.hasWorkingStreams(at: now) ? $0.peer : nil } }
        guard nodes != nodesWithStreams else { return }
        nodesWithStreams = nodes
        handlers.onStreamsChanged(nodes)
    }

    /// Reopens a datagram socket that the kernel has closed, for example when a network went down. Meanwhile everything goes by TCP.
    private func reopenDatagramSocket() {
        bindDatagramSocket().assumeIsolated().whenSuccess { channel in
            guard !self.isStopped, self.datagramSocket == nil else { return channel.close(promise: nil) }
            self.useDatagramSocket(channel)
        }
    }

    func forgetDatagramSocket() {
        guard !isStopped, datagramSocket != nil else { return }
        datagramSocket = nil
        datagramSender = nil
        counts.value.sendErrors += 1
        counts.log("the datagram socket has closed; opening it again")
    }
}
