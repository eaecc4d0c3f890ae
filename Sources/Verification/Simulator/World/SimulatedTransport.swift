import DecreeGateway
import DecreeHashing
import DecreePaxos
import DecreeShardState
import DecreeSharding
import DecreeVirtualWorld
import DecreeWire
import NIOCore

/// Sends frames over the virtual network. Every message is encoded and decoded as in production, and some datagrams get a flipped bit.
final class SimulatedTransport {
    unowned var simulation: Simulation!
    private let network: VirtualNetwork
    private static let bytesInFlightMax = 16 << 20
    /// Longer frames go by stream, as in the production transport.
    private static let datagramBytesMax = 1400
    var spoilingPerMille = 0
    /// The shard whose messages are all dropped.
    var lostShard: ShardID?
    /// Whether the nodes are in several datacenters.
    let isWide: Bool

    init(_ network: VirtualNetwork, profile: Profile) {
        self.network = network
        isWide = profile == .wan || (profile == .chaos && network.random.isTrue(perMille: 250))
        // Three datacenters, with round trips of 30, 60 and 90 ms.
        for link in network.nodes.flatMap({ Link.between($0, network.nodes) }) where isWide {
            let (one, other) = (link.from.rawValue % 3, link.to.rawValue % 3)
            if one != other { network.distances[link] = 15_000 * Int64(one + other) }
        }
        network.jitter = isWide ? 100...4_000 : network.random.pick([100...500, 200...3_000, 1_000...20_000])
        network.didDisconnect = { [unowned self] node in
            for other in simulation.nodes where other.id != node { other.codec.reconnects(to: node) }
        }
    }

    func send(_ envelope: Envelope, shard: ShardID, from sender: SimulatedNode) {
        switch envelope.message {
        case .accept, .chosenEntries: if network.isCut(Link(from: sender.id, to: envelope.to.node), .entries) { return }
        default: break
        }
        if shard != lostShard { send(.envelope(envelope, shard), from: sender, to: envelope.to.node) }
    }

    func send(_ message: NodeMessage, from sender: SimulatedNode, to receiver: NodeID) {
        let isRound = if case .round = message { true } else { false }
        if isRound || sender.codec.hasNegotiatedVersion(of: receiver) { send(.node(message), from: sender, to: receiver) }
    }

    private func send(_ section: Section, from sender: SimulatedNode, to receiver: NodeID, byStream: Bool = false) {
        let link = Link(from: sender.id, to: receiver)
        guard !network.isCut(link, .everything) else { return }
        simulation.statistics.messages += 1
        let bytes = frame(section, from: sender, to: receiver)
        if byStream || bytes.readableBytes > Self.datagramBytesMax || simulation.links?.usesDatagrams(link) == false {
            stream(bytes, section, link)
        } else {
            sendDatagram(bytes, section, link)
        }
    }

    // MARK: Datagrams

    private func sendDatagram(_ bytes: ByteBuffer, _ section: Section, _ link: Link) {
        let copies = network.sendDatagram(link, byteCount: bytes.readableBytes) { [unowned self] in
            if network.random.isTrue(perMille: spoilingPerMille) { arriveSpoiled(bytes, link) } else { arrive(bytes, section, link) }
        }
        if let copies, copies != 1 { simulation.count(copies == 0 ? "datagrams lost" : "datagrams doubled") }
        checkBacklog(link)
    }

    private func arriveSpoiled(_ bytes: ByteBuffer, _ link: Link) {
        var spoiled = bytes
        let offset = network.random.below(bytes.readableBytes)
        let byte = spoiled.getInteger(at: offset, as: UInt8.self) ?? 0
        spoiled.setInteger(byte ^ UInt8(1 << network.random.below(8)), at: offset)
        simulation.count("datagrams spoiled")
        if (try? simulation.node(link.to).codec.frame(datagram: spoiled)) != nil {
            simulation.fail("wire: \(link.to) takes a frame with a flipped bit in byte \(offset)")
        }
    }

    // MARK: Connections

    func send(_ message: ServiceMessage, shard: ShardID, from sender: SimulatedNode, to: NodeID) {
        guard shard != lostShard else { return }
        if case .outcome = message, network.isCut(Link(from: sender.id, to: to), .outcomes) { return }
        if case .propose(_, _, _, let command) = message, SessionCommand.takesLocks(command) || SessionCommand.isCommit(command) {
            if network.isCut(Link(from: sender.id, to: to), SessionCommand.isCommit(command) ? .commits : .prepares) { return }
        }
        // The production transport holds such a message until the hello has come.
        if message.needsNegotiatedVersion { sayHello(sender, simulation.node(to), perMille: 1000) }
        send(.service(message, shard), from: sender, to: to, byStream: true)
    }

    /// Sends a broadcast to each running node.
    func send(_ message: Broadcast, from sender: SimulatedNode) {
        for receiver in simulation.nodes where receiver !== sender { send(message, from: sender, to: receiver) }
    }

    func send(_ message: Broadcast, from sender: SimulatedNode, to receiver: SimulatedNode) {
        guard receiver.process != nil else { return }
        sayHello(sender, receiver, perMille: 1000)
        if case .pubSub = message { return send(.broadcast(message), from: sender, to: receiver.id, byStream: true) }
        let bytes = frame(.broadcast(message), from: sender, to: receiver.id)
        stream(bytes, .broadcast(message), Link(from: sender.id, to: receiver.id))
    }

    private func stream(_ bytes: ByteBuffer, _ section: Section, _ link: Link) {
        network.stream(link, byteCount: bytes.readableBytes) { [unowned self] in arrive(bytes, section, link) }
        checkBacklog(link)
    }

    // MARK: Bytes

    /// Checks a bound on queued bytes. A real transport drops messages beyond its own bound, so replicas must never fall this far behind.
    private func checkBacklog(_ link: Link) {
        let count = network.bytesInFlight[link, default: 0]
        if count > Self.bytesInFlightMax { simulation.fail("bounds: \(count) bytes are on the way from \(link.from) to \(link.to)") }
    }

    private func frame(_ section: Section, from sender: SimulatedNode, to: NodeID) -> ByteBuffer {
        // The production transport sends no message before the first hello, and begins each connection with one.
        let receiver = simulation.node(to)
        let areAcquainted = sender.codec.hasHello(from: to) && receiver.codec.hasHello(from: sender.id)
        sayHello(sender, receiver, perMille: areAcquainted ? 100 : 1000)
        var buffer = ByteBuffer()
        let frame = sender.codec.openFrame(to: to, in: &buffer)
        buffer.writeImmutableBuffer(section.bytes(frame.version))
        sender.codec.closeFrame(frame, in: &buffer)
        // Kept out of the digest: the order of the counts within a packet differs from run to run, and has no effect.
        if case .broadcast(.pubSub) = section { return buffer }
        buffer.withUnsafeReadableBytes { simulation.mix(Checksum.of($0)) }
        return buffer
    }

    /// Exchanges hello messages at random moments, as probes do, in both directions.
    func sayHello(_ one: SimulatedNode, _ other: SimulatedNode, perMille: Int) {
        guard !one.codec.hasNegotiatedVersion(of: other.id),
            simulation.releaseRandom.isTrue(perMille: perMille), let process = one.process, let otherProcess = other.process
        else { return }
        one.codec.clusterIdentity = process.clusterIdentity
        other.codec.clusterIdentity = otherProcess.clusterIdentity
        do throws(WireError) {
            try one.codec.recordHello(other.codec.hello, from: other.id)
            try other.codec.recordHello(one.codec.hello, from: one.id)
        } catch {
            simulation.fail("wire: \(one.id) and \(other.id) do not take each other for members of one cluster: \(error)")
        }
    }

    private func arrive(_ bytes: ByteBuffer, _ sent: Section, _ link: Link) {
        guard let process = simulation.node(link.to).process else { return }
        do {
            var frame = try simulation.node(link.to).codec.frame(datagram: bytes)
            try simulation.node(link.to).codec.checkHello(before: frame)
            while let section = try frame.nextSection() {
                if section != sent, !section.encodesLike(sent, version: frame.version) {
                    simulation.fail("wire: \(sent) is decoded as \(section)")
                }
                simulation.note("\(link.from) to \(link.to): \(section.transcriptText)")
                process.perform { process.received(section, from: link.from) }
            }
        } catch WireError.noHello {
            // The frame was meant for an earlier process of this node.
            simulation.count("frames before a hello")
        } catch {
            simulation.fail("wire: a frame of \(link.from) for \(link.to) can't be read: \(error)")
        }
    }
}

extension NodeProcess {
    fileprivate func received(_ section: Section, from sender: NodeID) {
        switch section {
        case .envelope(let envelope, let id):
            defer { spend(node.messageCost) }
            if let host { host.received(envelope, id) } else { shards.first { $0.description.id == id }?.received(envelope) }
        case .service(let message, let id):
            if let host {
                host.received(message, from: sender, id)
            } else {
                shards.first { $0.description.id == id }?.received(message, from: sender)
            }
        case .node(let message): received(message, from: sender)
        case .broadcast(let message): front.gateway?.handleBroadcast(message)
        case .link: break
        }
    }
}

extension Section {
    /// Whether the decoded section equals the sent one. An older version omits some fields, so this compares the encoded bytes.
    fileprivate func encodesLike(_ sent: Section, version: UInt8) -> Bool { bytes(version) == sent.bytes(version) }

    fileprivate func bytes(_ version: UInt8) -> ByteBuffer {
        var buffer = ByteBuffer()
        switch self {
        case .envelope(let envelope, let shard): buffer.writeSection(envelope, shard: shard, version: version)
        case .service(let message, let shard): buffer.writeSection(message, shard: shard, version: version)
        case .node(let message): buffer.writeSection(message, version: version)
        case .link(let message): buffer.writeSection(message)
        case .broadcast(let message): buffer.writeSection(message)
        }
        return buffer
    }

    /// The message and its shard, without sender, receiver and incarnations.
    fileprivate var transcriptText: String {
        switch self {
        case .envelope(let envelope, let shard): "\(envelope.message) [\(shard.rawValue)]"
        case .service(let message, let shard): "\(message) [\(shard.rawValue)]"
        case .node(let message): "\(message)"
        case .link(let message): "\(message)"
        case .broadcast(.pubSub(let packet)): "a Pub/Sub packet of \(packet.count) bytes"
        case .broadcast(let message): "\(message)"
        }
    }
}
