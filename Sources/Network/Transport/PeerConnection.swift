import DecreeEncryption
import DecreePaxos
import DecreeSharding
import DecreeWire
import NIOCore
import NIOPosix

protocol PeerConnectionDelegate: AnyObject {
    /// Called when the connection has opened. `address` is what the peer's host name resolved to.
    func connectionOpened(address: SocketAddress?)
    /// Called when the peer has echoed a probe, or keeps accepting bytes.
    func connectionAnswered()
    func connectionLost()
    /// Returns a datagram key to send before this probe, or nil if none is needed. A new connection needs one: the peer may have restarted.
    func datagramKey(before probe: UInt64, isNew: Bool) -> DatagramKey?
    func connectionEchoed(_ probe: UInt64)
    func connectionRefused(asRemovedIn epoch: UInt64)
}

/// This node's outgoing TCP stream to one peer. The peer sends its messages on a stream of its own. On this stream it sends back only
/// echoes of probes, which show that it is still up.
final class PeerConnection {
    private enum State {
        case idle
        case dialling
        case waiting(Scheduled<Void>)
        case open(StreamHandler)
        case stopped
    }

    private let peer: NodeID
    private let peerName: String
    private let resolver: PeerResolver
    private let codec: FrameCodec
    private let limits: TransportLimits
    private let encryption: Encryption?
    private let eventLoop: any EventLoop
    private let counts: SharedCounters
    private weak var delegate: (any PeerConnectionDelegate)?

    private var state = State.idle
    private var queue: StreamQueue
    private var backoff: Backoff
    /// The number of unsent bytes in the channel's buffer at the last check.
    private var channelByteCount = 0
    /// How long the peer has neither echoed a probe nor accepted bytes. Time in which this process was paused does not count, since the
    /// peer's answers may be waiting unread.
    private var silentTime = TimeAmount.zero
    private var probes = StreamProbes(after: .random(in: 0...UInt64.max))
    private var hasBeenOpen = false
    private(set) var messagesSent: UInt64 = 0
    /// Whether the connection is unencrypted. While there is none, whether the next attempt will be.
    private(set) var isPlaintext: Bool
    /// Whether the peer's process, and not only its kernel, has answered on this connection.
    private(set) var hasPeerAnswered = false
    /// Whether the peer has presented a certificate on this connection.
    private var hasShownCertificate: Bool = false
    /// How many more TLS handshakes the peer has to abort before it counts as not supporting TLS.
    private var abortedHandshakesLeft: Int = 1
    /// How many handshakes a peer that has used TLS must abort to count as lacking TLS. A crash or a pause may abort a single one.
    private static let abortedHandshakesMax: Int = 3

    init(
        peer: NodeDescription, resolver: PeerResolver, codec: FrameCodec, limits: TransportLimits, encryption: Encryption?,
        eventLoop: any EventLoop, counts: SharedCounters, delegate: any PeerConnectionDelegate
    ) {
        self.peer = peer.id
        peerName = peer.name
        self.encryption = encryption
        isPlaintext = encryption == nil
        self.resolver = resolver
        self.codec = codec
        self.limits = limits
        self.eventLoop = eventLoop
        self.counts = counts
        self.delegate = delegate
        queue = StreamQueue(codec: codec, peer: peer.id, limits: limits)
        backoff = Backoff(min: limits.backoffMin, max: limits.backoffMax)
    }

    var isOpen: Bool {
        if case .open = state { true } else { false }
    }

    /// The number of unsent bytes in the queue and in the channel's buffer.
    var queueByteCount: Int { queue.byteCount + channelByteCount }

    /// Queues a message for the next `flush`. Drops and counts it if the queue is full, or the message is too long.
    func send(_ write: (inout ByteBuffer, UInt8) -> Void) {
        guard !isStopped else { return }
        if queueByteCount >= limits.queueByteCountMax { channelByteCount = bufferedInChannel() }
        guard queueByteCount < limits.queueByteCountMax else {
            counts.value.queueDropped += 1
            return
        }
        guard queue.append(write) else {
            counts.value.oversizeDropped += 1
            return
        }
    }

    func flush() {
        guard case .open(let stream) = state, let channel = stream.channel, queue.byteCount > 0 else { return }
        messagesSent += queue.messageCount
        let drained = queue.drain()
        channel.writeAndFlush(drained.bytes, promise: nil)
        counts.value.framesSent += drained.frames
        counts.value.streamBytesSent += UInt64(drained.bytes.readableBytes)
        channelByteCount = bufferedInChannel()
    }

    /// Runs once in each probe interval. It asks for an echo, and closes a connection that has been silent for too long.
    func tick() {
        guard case .open(let stream) = state else { return }
        let buffered = bufferedInChannel()
        silentTime = silentTime + limits.probeInterval
        if buffered < channelByteCount { recordAnswer() }
        channelByteCount = buffered
        if silentTime > limits.streamSilenceMax {
            stream.close()
        } else {
            queueProbe()
        }
    }

    func start() { dial() }

    /// Redials or probes immediately, because the peer has just dialled this node and so is up. This spares queued messages the backoff,
    /// and gets this node's hello to the peer, whose queries are waiting for it.
    func peerHasDialled() {
        if isOpen { return queueProbe() }
        guard case .waiting(let timer) = state else { return }
        timer.cancel()
        dial()
    }

    func stop() {
        let previous = state
        state = .stopped
        resolver.stop()
        _ = queue.discardAll()
        switch previous {
        case .waiting(let timer): timer.cancel()
        case .open(let stream): stream.close()
        case .idle, .dialling, .stopped: break
        }
    }

    // MARK: Dialling

    private func dial() {
        state = .dialling
        resolver.addresses { [weak self] addresses in self?.connect(to: addresses) }
    }

    private func connect(to addresses: [SocketAddress]) {
        guard !isStopped else { return }
        let bound = NIOLoopBound(self, eventLoop: eventLoop)
        ClientBootstrap(group: eventLoop)
            .connectTimeout(limits.connectTimeout)
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let connection = bound.value
                    let assembler = FrameAssembler(codec: connection.codec, frameByteCountMax: connection.limits.datagramByteCountMax)
                    if let handler = try connection.encryptingHandler() { try channel.pipeline.syncOperations.addHandler(handler) }
                    try channel.pipeline.syncOperations.addHandler(StreamHandler(delegate: connection, assembler: assembler))
                }
            }
            .resolver(KnownAddresses(addresses: addresses, eventLoop: eventLoop))
            .connect(host: resolver.address.host, port: resolver.address.port)
            .assumeIsolated()
            .whenFailure { [weak self] _ in self?.dialFailed() }
    }

    private func encryptingHandler() throws -> (any ChannelHandler)? {
        guard let encryption, !isPlaintext else { return nil }
        let bound = NIOLoopBound(self, eventLoop: eventLoop)
        return try encryption.handler(dialling: peerName) { reason in
            let connection = bound.value
            connection.hasShownCertificate = true
            guard let reason else { return }
            connection.counts.drop(.certificate, "\(connection.peerName): refused the connection there: \(reason)")
        }
    }

    private func dialFailed() {
        // Drop the messages that waited for this failed attempt, since they are stale by now. Paxos resends what still matters.
        counts.value.queueDropped += queue.discardAll()
        scheduleRedial()
    }

    private func scheduleRedial() {
        guard !isStopped else { return }
        var generator = SystemRandomNumberGenerator()
        let timer = eventLoop.assumeIsolated().scheduleTask(in: backoff.wait(using: &generator)) { [weak self] in
            guard let self, !self.isStopped else { return }
            self.dial()
        }
        state = .waiting(timer)
    }

    private var isStopped: Bool {
        if case .stopped = state { true } else { false }
    }

    private func bufferedInChannel() -> Int {
        guard case .open(let stream) = state else { return 0 }
        // Reading the option fails only on a closed channel, which has no buffered bytes.
        return (try? stream.channel?.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0
    }

    private func queueProbe() {
        let probe = nextProbe()
        if let key = datagramKeyMessage(isNew: false) { queue.append(key) }
        queue.append(probe)
        flush()
    }

    /// Returns the message with a new datagram key, to send before the latest probe. Nil if no new key is needed.
    private func datagramKeyMessage(isNew: Bool) -> LinkMessage? {
        guard !isPlaintext, let key = delegate?.datagramKey(before: probes.lastNumber, isNew: isNew) else { return nil }
        return .datagramKey(number: key.number, bytes: key.bytes)
    }

    private func nextProbe() -> LinkMessage { .probe(number: probes.next(), hello: codec.hello, padding: 0) }
}

extension PeerConnection: StreamDelegate {
    func streamOpened(_ stream: StreamHandler) {
        // If a name has several addresses, two may connect concurrently. Keep the first connection.
        guard !isStopped, !isOpen else { return stream.close() }
        state = .open(stream)
        if hasBeenOpen { counts.value.reconnects += 1 }
        hasBeenOpen = true
        probes = StreamProbes(after: probes.lastNumber)
        hasPeerAnswered = false
        channelByteCount = 0
        silentTime = .zero
        delegate?.connectionOpened(address: stream.channel?.remoteAddress)
        sendGreeting(stream)
        flush()
    }

    /// Sends the greeting ahead of all queued messages, so that the peer identifies this node immediately, and accepts what follows.
    private func sendGreeting(_ stream: StreamHandler) {
        guard let channel = stream.channel else { return }
        var buffer = channel.allocator.buffer(capacity: 64)
        let frame = codec.openFrame(to: peer, in: &buffer)
        buffer.writeSection(LinkMessage.greeting)
        let probe = nextProbe()
        if let key = datagramKeyMessage(isNew: true) { buffer.writeSection(key) }
        buffer.writeSection(probe)
        codec.closeFrame(frame, in: &buffer)
        counts.value.framesSent += 1
        counts.value.streamBytesSent += UInt64(buffer.readableBytes)
        channel.writeAndFlush(buffer, promise: nil)
    }

    func stream(_ stream: StreamHandler, received frame: inout Frame) throws(WireError) {
        guard frame.sender == peer else { throw .unknownSender(frame.sender) }
        while let section = try frame.nextSection() {
            if case .link(.removed(let epoch)) = section { return delegate?.connectionRefused(asRemovedIn: epoch) ?? () }
            guard case .link(.echo(let number)) = section else { throw .malformed("only echoes come back on a connection") }
            guard probes.provesLiveness(echo: number) else { continue }
            hasPeerAnswered = true
            delegate?.connectionEchoed(number)
            recordAnswer()
            backoff.reset()
        }
    }

    private func recordAnswer() {
        silentTime = .zero
        // Accepted bytes count only once the peer's process has answered, since its kernel accepts bytes even if the process hangs.
        if hasPeerAnswered { delegate?.connectionAnswered() }
    }

    func stream(_ stream: StreamHandler, failed error: WireError) { counts.drop(error, "\(resolver.address) answered with \(error)") }

    func stream(_ stream: StreamHandler, read byteCount: Int) { counts.value.streamBytesReceived += UInt64(byteCount) }

    func streamClosed(_ stream: StreamHandler) {
        guard case .open(let current) = state, current === stream else { return }
        let tlsFailure = stream.error.flatMap(TLSFailure.init)
        if tlsFailure == .certificateRefused {
            counts.drop(.certificate, "\(peerName) refuses this node's certificate: its log says why")
        }
        // While the cluster migrates to TLS, a peer that aborts the handshake may lack TLS, so attempts alternate between TLS and plain
        // TCP. Never try plain TCP with a peer that has shown TLS, or is merely silent: otherwise a bad certificate would turn encryption
        // off.
        let hasTLS = exchange(&hasShownCertificate, with: false) || tlsFailure?.isAlert == true
        if hasTLS {
            abortedHandshakesLeft = Self.abortedHandshakesMax
        } else if !isPlaintext, silentTime <= limits.streamSilenceMax {
            abortedHandshakesLeft = max(abortedHandshakesLeft - 1, 0)
        }
        if let encryption, encryption.settings.acceptsPlaintext {
            isPlaintext = !hasPeerAnswered && !isPlaintext && abortedHandshakesLeft == 0
        }
        hasPeerAnswered = false
        channelByteCount = 0
        codec.reconnects(to: peer)
        scheduleRedial()
        delegate?.connectionLost()
    }
}
