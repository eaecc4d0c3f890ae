import DecreeEncryption
import DecreePaxos
import DecreeShardState
import DecreeSharding
import DecreeSockets
import DecreeWire
import Glibc
import NIOCore

/// This node's link to one peer. It decides whether a message goes by datagram or by stream, and batches the messages for each.
final class PeerLink {
    private static let heldMessagesMax = 65_536
    /// How long a message is held while the peer's hello has not arrived. By then its sender has resent it, if it still matters.
    private static let holdTimeMax = TimeAmount.seconds(1)

    let peer: NodeID
    private let name: String
    private let limits: TransportLimits
    private let counts: SharedCounters
    private let codec: FrameCodec
    private var connection: PeerConnection?
    /// Tracks whether datagrams reach the peer. Nil if the cluster file allows only TCP.
    private var reachability: Reachability?
    private var health = LinkHealth(since: .now())
    private var batch: DatagramBatch
    private let datagramByteCountMax: Int
    private let resolver: PeerResolver
    /// The peer's address at which the connection succeeded. Its host name may resolve to several.
    private var connectedAddress: SocketAddress?
    /// Whether this machine's routes or firewall block datagrams to the peer. This is logged once.
    private var areDatagramsBlocked = false
    /// Nil if encryption is off.
    private let encryption: Encryption?
    private var datagramSealer: DatagramSealer
    private var datagramOpener = DatagramOpener()
    /// Called when the peer first answers on a connection. It may be a new process.
    var onConnected: () -> Void = {}
    var onStreamClosed: (NodeID) -> Void = { _ in }
    var onRemovedFromCluster: (NodeID, UInt64) -> Void = { _, _ in }
    private var isConnectionNew = false
    /// Messages that wait for the peer's hello.
    private var heldMessages: [(section: Section, since: NIODeadline)] = []
    /// The feature level that the peer announced when it was last refused as too old. Nil again once it connects with a newer release.
    private var refusedLevel: FeatureLevel?

    private var messagesSentByDatagram: UInt64 = 0
    private var messagesReceivedByDatagram: UInt64 = 0
    private var messagesReceivedByStream: UInt64 = 0

    init(
        peer: NodeDescription, codec: FrameCodec, usesDatagrams: Bool, limits: TransportLimits, encryption: Encryption?,
        eventLoop: any EventLoop, counts: SharedCounters, lookUp: @escaping NameLookup.Function
    ) {
        self.encryption = encryption
        datagramSealer = DatagramSealer(sender: codec.node.rawValue)
        let datagramByteCountMax = limits.datagramByteCountMax - (encryption == nil ? 0 : SealedDatagram.overheadBytes)
        self.datagramByteCountMax = datagramByteCountMax
        self.peer = peer.id
        name = peer.name
        self.limits = limits
        self.counts = counts
        self.codec = codec
        reachability = usesDatagrams ? Reachability(firstNumber: .random(in: 0...UInt64.max)) : nil
        batch = DatagramBatch(codec: codec, peer: peer.id, byteCountMax: datagramByteCountMax)
        resolver = PeerResolver(peer.peer, lookupTimeout: limits.lookUpTimeout, eventLoop: eventLoop, lookUp: lookUp)
        connection = PeerConnection(
            peer: peer, resolver: resolver, codec: codec, limits: limits, encryption: encryption, eventLoop: eventLoop, counts: counts,
            delegate: self)
    }

    /// The address for datagrams to the peer. Nil while none can be sent.
    private var datagramAddress: SocketAddress? { maySendDatagrams ? connectedAddress ?? resolver.knownAddresses.first : nil }

    /// Whether datagrams may be sent. If encryption is on, the peer must first have this node's key, unless the peer still uses plaintext.
    private var maySendDatagrams: Bool {
        guard let encryption else { return true }
        return datagramSealer.isReady || encryption.settings.acceptsPlaintext && connection?.isPlaintext == true
    }

    func start() { connection?.start() }

    func stop() { connection?.stop() }

    /// Whether the peer runs a release that is too old. An old process with the peer's name is ignored while the real one is connected.
    private var runsOldRelease: Bool { refusedLevel != nil && !codec.hasNegotiatedVersion(of: peer) }

    /// Whether the peer may be sent more than link messages. A release that is too old must get no others, since it would act on them.
    private var isAdmitted: Bool { codec.hasHello(from: peer) && !runsOldRelease }

    private func holdUntilHello(_ section: Section) {
        guard heldMessages.count < Self.heldMessagesMax else { return counts.value.queueDropped += 1 }
        heldMessages.append((section, .now()))
    }

    func send(_ envelope: Envelope, shard: ShardID) {
        guard isAdmitted else { return holdUntilHello(.envelope(envelope, shard)) }
        if reachability?.isReachable == true, datagramAddress != nil, batch.append(envelope, shard: shard) {
            messagesSentByDatagram += 1
        } else {
            connection?.send { $0.writeSection(envelope, shard: shard, version: $1) }
        }
    }

    /// Sends a message for many groups. A heartbeat is dropped until the wire version is negotiated, since its fields depend on that. A round
    /// is not, or each lost stream would hold up reads: only peers that know rounds are sent any.
    func send(_ message: NodeMessage) {
        let isRound = if case .round = message { true } else { false }
        guard isRound ? isAdmitted : codec.hasNegotiatedVersion(of: peer) else { return }
        if reachability?.isReachable == true, datagramAddress != nil, batch.append(message) {
            messagesSentByDatagram += 1
        } else {
            connection?.send { $0.writeSection(message, version: $1) }
        }
    }

    func send(_ body: ServiceMessage, shard: ShardID) {
        guard body.needsNegotiatedVersion ? codec.hasNegotiatedVersion(of: peer) : isAdmitted else {
            return holdUntilHello(.service(body, shard))
        }
        guard body.exists(in: codec.version(for: peer)) else { return }
        // Hold the message if the peer may belong to a former cluster, since it would answer from old data. Messages for the shard map are
        // sent anyway: this node learns from the map which identity to compare.
        guard shard == ClusterDescription.mapID || !codec.mayBeOfOtherCluster(peer) else { return holdUntilHello(.service(body, shard)) }
        connection?.send { $0.writeSection(body, shard: shard, version: $1) }
    }

    /// Sends a broadcast. Drops it if the stream's queue is already long, so that broadcasts do not hold up replica messages.
    func send(_ message: Broadcast) {
        guard isAdmitted else { return holdUntilHello(.broadcast(message)) }
        guard let connection else { return }
        if case .pubSub = message {
            // Pub/Sub packets are not dropped here: their origin's flow control window already limits them.
        } else if connection.queueByteCount >= limits.broadcastQueueByteCountMax {
            counts.value.queueDropped += 1
            return
        }
        connection.send { bytes, _ in bytes.writeSection(message) }
    }

    /// Sends the batched datagrams and stream frames. `sender` is nil while there is no datagram socket.
    func flush(_ sender: DatagramSender?) {
        batch.drain { datagram in
            guard let sender, let datagramAddress else {
                counts.value.queueDropped += 1
                return
            }
            let sealed = encryption == nil || connection?.isPlaintext == true ? datagram : datagramSealer.seal(datagram)
            guard let sealed else { return }
            switch sender.send(sealed, to: datagramAddress) {
            case .sent:
                counts.value.datagramsSent += 1
                counts.value.datagramBytesSent += UInt64(sealed.readableBytes)
            case .full: counts.value.queueDropped += 1
            case .refused(let error): handleSendError(error)
            }
        }
        connection?.flush()
    }

    /// Handles the kernel's refusal to send a datagram. All messages switch to the stream immediately, instead of after missed echoes, and
    /// stay there until a probe is answered again.
    private func handleSendError(_ error: Int32) {
        counts.value.sendErrors += 1
        reachability?.markUnreachable()
        guard !areDatagramsBlocked else { return }
        areDatagramsBlocked = true
        counts.log("\(name): this machine can't send datagrams there (\(String(cString: strerror(error)))); everything goes by TCP")
    }

    func tick(at now: NIODeadline) {
        if reachability?.markUnreachableIfSilent(at: now, after: limits.reachabilityTimeout) == true {
            counts.log("\(name): datagrams no longer get through; everything goes by TCP")
        }
        let overdueCount = heldMessages.prefix { $0.since + Self.holdTimeMax < now }.count
        heldMessages.removeFirst(overdueCount)
        counts.value.queueDropped += UInt64(overdueCount)
        queueProbe()
        connection?.tick()
    }

    /// Probes whether datagrams of the largest size get through. The probe is sent with the next `flush`.
    private func queueProbe() {
        guard datagramAddress != nil, let number = reachability?.nextProbe() else { return }
        let hello = codec.hello
        let header = FrameHeader.byteCount(of: codec.version(for: peer)) + Section.headerByteCount
        let padding = datagramByteCountMax - header - 8 - hello.byteCount
        _ = batch.append(LinkMessage.probe(number: number, hello: hello, padding: padding))
    }

    // MARK: Receiving

    /// Records that a valid frame, or a part of one, has arrived by stream or datagram.
    func recordActivity(on direction: LinkHealth.Direction) { health.recordActivity(on: direction, at: .now()) }

    /// Records the peer's hello, and sends the messages that have waited for it. Returns whether there were any.
    func accept(_ hello: Hello) throws(WireError) -> Bool {
        let wasRefused = runsOldRelease
        try codec.recordHello(hello, from: peer)
        if wasRefused { refusedLevel = nil }
        let held = exchange(&heldMessages, with: [])
        for (section, _) in held {
            switch section {
            case .envelope(let envelope, let shard): send(envelope, shard: shard)
            case .service(let body, let shard): send(body, shard: shard)
            case .broadcast(let message): send(message)
            case .node, .link: break
            }
        }
        return !held.isEmpty
    }

    /// Counts a frame that was refused because the peer's release is too old. Only the first refusal is logged.
    func countRefusal(ofLevel level: FeatureLevel) {
        counts.value.dropped[.oldRelease, default: 0] += 1
        guard exchange(&refusedLevel, with: level) != level else { return }
        counts.log(FeatureLevel.refusal(of: name, running: level.release))
    }

    /// Throws unless the frame's messages may be delivered. A recorded hello is not enough: the peer may since have restarted with a
    /// release that is too old.
    func checkAdmitted(_ frame: Frame) throws(WireError) {
        if let refusedLevel, runsOldRelease { throw .oldRelease(peer, refusedLevel) }
        try codec.checkHello(before: frame)
    }

    /// Redials or probes the peer immediately, because the peer has just connected to this node.
    func peerHasDialled() { connection?.peerHasDialled() }

    func hasWorkingStreams(at now: NIODeadline) -> Bool { health.hasWorkingStreams(at: now, within: limits.reachabilityTimeout) }

    func isResponsive(at now: NIODeadline, within limit: TimeAmount) -> Bool { health.isResponsive(at: now, within: limit) }

    func received(_ message: LinkMessage) {
        switch message {
        case .greeting, .datagramKey, .removed: break
        case .probe(let number, _, _):
            // The echo goes to the address in the cluster file, not to where the probe seems to come from. So a spoofed probe can't make
            // this node send to other hosts.
            if datagramAddress != nil { _ = batch.append(LinkMessage.echo(number: number)) }
        case .echo(let number):
            let isNews = reachability?.recordEcho(number, at: .now()) ?? false
            if let lastEchoAt = reachability?.lastEchoAt { health.recordActivity(on: .datagramsOut, at: lastEchoAt) }
            guard isNews else { break }
            areDatagramsBlocked = false
            counts.log("\(name): datagrams get through")
        }
    }

    // MARK: Encrypted datagrams

    func addKey(_ key: DatagramKey) { datagramOpener.addKey(key) }

    func open(_ datagram: ByteBuffer) throws(DatagramOpener.Refusal) -> ByteBuffer { try datagramOpener.open(datagram) }

    func countReceived(byDatagram: Bool) {
        if byDatagram { messagesReceivedByDatagram += 1 } else { messagesReceivedByStream += 1 }
    }

    var status: PeerStatus {
        let hasPeerAnswered = connection?.hasPeerAnswered ?? false
        let now = NIODeadline.now()
        return PeerStatus(
            node: peer, path: runsOldRelease ? .down : reachability?.isReachable == true ? .udp : hasPeerAnswered ? .tcp : .down,
            isConnected: connection?.isOpen ?? false, messagesSentByDatagram: messagesSentByDatagram,
            messagesReceivedByDatagram: messagesReceivedByDatagram, messagesSentByStream: connection?.messagesSent ?? 0,
            messagesReceivedByStream: messagesReceivedByStream, queueByteCount: connection?.queueByteCount ?? 0,
            version: codec.version(for: peer), usesDatagrams: reachability != nil,
            workingDirections: Set(
                LinkHealth.Direction.allCases.filter { health.isWorking($0, at: now, within: limits.reachabilityTimeout) }))
    }
}

extension PeerLink: PeerConnectionDelegate {
    func connectionOpened(address: SocketAddress?) {
        if let address { connectedAddress = address }
        isConnectionNew = true
        counts.log("\(name): connected")
    }

    /// Returns a new key for this node's datagrams, or nil if none is needed yet. The echo of `probe` confirms that the peer has the key.
    func datagramKey(before probe: UInt64, isNew: Bool) -> DatagramKey? {
        let now = NIODeadline.now()
        guard reachability != nil, isNew || datagramSealer.needsKey(at: now) else { return nil }
        return datagramSealer.makeKey(before: probe, at: now)
    }

    func connectionRefused(asRemovedIn epoch: UInt64) { onRemovedFromCluster(peer, epoch) }

    func connectionEchoed(_ probe: UInt64) { datagramSealer.recordEcho(probe) }

    func connectionAnswered() {
        health.recordActivity(on: .streamOut, at: .now())
        guard isConnectionNew else { return }
        isConnectionNew = false
        onConnected()
    }

    func connectionLost() {
        counts.log("\(name): connection lost")
        // Report only a stream that has worked. A proxy accepts connections to a dead peer, and a firewall may reset each one.
        if !isConnectionNew { onStreamClosed(peer) }
    }
}
