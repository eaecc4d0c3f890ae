import Gateway
import Hashing
import NIOCore
import Paxos
import ShardState
import Sharding
import Wire

/// One direction between two nodes.
struct Link: Hashable {
    let from: NodeID
    let to: NodeID

    var reversed: Link { Link(from: to, to: from) }

    /// Both directions between one node and each of the others.
    static func between(_ one: NodeID, _ others: [NodeID]) -> [Link] {
        others.filter { $0 != one }.flatMap { [Link(from: one, to: $0), Link(from: $0, to: one)] }
    }
}

/// The simulated network. It loses, duplicates, delays, reorders and corrupts datagrams. Connections keep their order until they break.
/// Links have a limited bandwidth. Every message is encoded and decoded as in production.
final class SimulatedNetwork {
    unowned var simulation: Simulation!
    private let nodes: [NodeID]
    /// One-way delays in microseconds, by sender and receiver.
    private var distances: [[Int64]]
    private let jitter: ClosedRange<Int64>
    /// For each kind of traffic, how many faults currently cut each link.
    private var cuts: [Traffic: [Link: Int]] = [:]
    private var slow: [Link: Int64] = [:]
    var speeds: LinkSpeeds
    private var connections: [Link: Connection] = [:]
    /// Bytes that were sent, and have neither arrived nor been lost yet.
    private var bytesOnTheWay: [Link: Int] = [:]
    private static let bytesOnTheWayMax = 16 << 20
    /// Longer frames go by stream, as in the production transport.
    private static let datagramBytesMax = 1400
    var lossPerMille = 0
    var doublingPerMille = 0
    var spoilingPerMille = 0

    /// No message of this shard's group arrives.
    var lostShard: ShardID?

    enum Traffic { case everything, datagrams, connections, outcomes, prepares, commits, entries }

    private struct Connection {
        var number: UInt64 = 0
        var lastArrival = Instant.zero
        /// Bytes in the buffers of the broken connection still arrive.
        var isDrained = false
    }

    /// Whether the nodes are in several datacenters.
    let isWide: Bool

    init(profile: Profile, nodes: [NodeID], speeds: LinkSpeeds, _ random: inout SeededRandom) {
        self.nodes = nodes
        self.speeds = speeds
        isWide = profile == .wan || (profile == .chaos && random.isTrue(perMille: 250))
        // Three datacenters, with round trips of 30, 60 and 90 ms.
        let apart: [Int64] = [15_000, 30_000, 45_000]
        distances = nodes.map { [isWide] from in
            nodes.map { to in
                let one = Int(from.rawValue) % 3
                let other = Int(to.rawValue) % 3
                return isWide && one != other ? apart[one + other - 1] : 0
            }
        }
        jitter = isWide ? 100...4_000 : random.pick([100...500, 200...3_000, 1_000...20_000])
    }

    func cut(_ links: [Link], _ traffic: Traffic) { for link in links { cuts[traffic, default: [:]][link, default: 0] += 1 } }

    /// Removes one cut from each link. A link stays cut while another fault cuts it.
    func join(_ links: [Link], _ traffic: Traffic) { for link in links { cuts[traffic, default: [:]][link, default: 0] -= 1 } }

    func isCut(_ link: Link, _ traffic: Traffic) -> Bool {
        if (cuts[.everything]?[link] ?? 0) > 0 || (cuts[traffic]?[link] ?? 0) > 0 { return true }
        // A connection also needs the way back, for its receiver's acknowledgements.
        return traffic == .connections && (cuts[.everything]?[link.reversed] ?? 0) > 0
    }

    func setSlow(_ microseconds: Int64?, _ link: Link) { slow[link] = microseconds }

    /// Slows links permanently: all of them, or those of one node.
    func makeLinksSlow(_ bytesPerSecond: Int64, delay microseconds: Int64, _ node: NodeID? = nil) {
        for from in nodes {
            for to in nodes where from != to && (node == nil || from == node || to == node) {
                speeds.set(bytesPerSecond, Link(from: from, to: to))
                distances[Int(from.rawValue) - 1][Int(to.rawValue) - 1] = microseconds
            }
        }
    }

    /// Removes all cuts and delays that faults have caused.
    func heal() {
        cuts = [:]
        slow = [:]
    }

    /// Bytes in flight are lost unless the connection is `drained`.
    func breakConnection(_ link: Link, drained: Bool) {
        connections[link, default: Connection()].number += 1
        connections[link]?.lastArrival = .zero
        connections[link]?.isDrained = drained
        speeds.connectionBroke(link)
    }

    func breakConnections(of node: NodeID, drained: Bool) {
        for other in nodes where other != node {
            breakConnection(Link(from: node, to: other), drained: drained)
            breakConnection(Link(from: other, to: node), drained: false)
            simulation.node(other).codec.reconnects(to: node)
        }
    }

    private func delay(_ link: Link) -> TimeSpan {
        let distance = distances[Int(link.from.rawValue) - 1][Int(link.to.rawValue) - 1] + (slow[link] ?? 0)
        return TimeSpan(nanoseconds: distance * 1000) + simulation.networkRandom.span(jitter)
    }

    func send(_ envelope: Envelope, shard: ShardID, from sender: SimulatedNode) {
        switch envelope.message {
        case .accept, .chosenEntries: if isCut(Link(from: sender.id, to: envelope.to.node), .entries) { return }
        default: break
        }
        if shard != lostShard { send(.envelope(envelope, shard), from: sender, to: envelope.to.node) }
    }

    func send(_ message: NodeMessage, from sender: SimulatedNode, to receiver: NodeID) {
        if sender.codec.version(for: receiver) > WireVersion.first { send(.node(message), from: sender, to: receiver) }
    }

    private func send(_ section: Section, from sender: SimulatedNode, to receiver: NodeID, byStream: Bool = false) {
        let link = Link(from: sender.id, to: receiver)
        if simulation.node(receiver).supportedLevel < .v4, section.needsFourthLevel {
            simulation.fail("levels: \(receiver) runs a former release, and is sent \(section.transcriptText)")
        }
        guard !isCut(link, .everything) else { return }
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
        guard !isCut(link, .datagrams) else { return }
        if simulation.networkRandom.isTrue(perMille: lossPerMille) { return simulation.count("datagrams lost") }
        let copies = simulation.networkRandom.isTrue(perMille: doublingPerMille) ? 2 : 1
        if copies == 2 { simulation.count("datagrams doubled") }
        for _ in 0..<copies {
            var delay = delay(link) + speeds.time(bytes.readableBytes, link)
            // Delays the datagram so much that many others overtake it.
            if simulation.networkRandom.isTrue(perMille: doublingPerMille) { delay = delay + simulation.networkRandom.span(jitter) * 8 }
            departs(bytes, link)
            simulation.after(delay) { [unowned self] in
                bytesOnTheWay[link, default: 0] -= bytes.readableBytes
                guard !isCut(link, .datagrams) else { return }
                if simulation.networkRandom.isTrue(perMille: spoilingPerMille) { return arriveSpoiled(bytes, link) }
                arrive(bytes, section, link)
            }
        }
    }

    private func arriveSpoiled(_ bytes: ByteBuffer, _ link: Link) {
        var spoiled = bytes
        let offset = simulation.networkRandom.below(bytes.readableBytes)
        let byte = spoiled.getInteger(at: offset, as: UInt8.self) ?? 0
        spoiled.setInteger(byte ^ UInt8(1 << simulation.networkRandom.below(8)), at: offset)
        simulation.count("datagrams spoiled")
        if (try? simulation.node(link.to).codec.frame(datagram: spoiled)) != nil {
            simulation.fail("wire: \(link.to) takes a frame with a flipped bit in byte \(offset)")
        }
    }

    // MARK: Connections

    func send(_ message: ServiceMessage, shard: ShardID, from sender: SimulatedNode, to: NodeID) {
        guard shard != lostShard, sender.codec.supportedLevel(of: to).rawValue >= message.neededLevel else { return }
        if case .outcome = message, isCut(Link(from: sender.id, to: to), .outcomes) { return }
        if case .propose(_, _, _, let command) = message, SessionCommand.takesLocks(command) || SessionCommand.isCommit(command) {
            if isCut(Link(from: sender.id, to: to), SessionCommand.isCommit(command) ? .commits : .prepares) { return }
        }
        send(.service(message, shard), from: sender, to: to, byStream: true)
    }

    /// Goes to each node that runs and can read it, as in the production transport.
    func send(_ message: Broadcast, from sender: SimulatedNode) {
        for receiver in simulation.nodes where receiver !== sender { send(message, from: sender, to: receiver) }
    }

    func send(_ message: Broadcast, from sender: SimulatedNode, to receiver: SimulatedNode) {
        guard receiver.life != nil else { return }
        sayHello(sender, receiver, perMille: 1000)
        guard sender.codec.supportedLevel(of: receiver.id) >= .v2 else { return }
        if case .pubSub = message {
            if sender.codec.takesPubSubPackets(receiver.id) { send(.broadcast(message), from: sender, to: receiver.id, byStream: true) }
            return
        }
        let bytes = frame(.broadcast(message), from: sender, to: receiver.id)
        stream(bytes, .broadcast(message), Link(from: sender.id, to: receiver.id))
    }

    private func stream(_ bytes: ByteBuffer, _ section: Section, _ link: Link) {
        guard !isCut(link, .connections) else { return }
        var connection = connections[link, default: Connection()]
        let departure = simulation.now + speeds.streamTime(bytes.readableBytes, link, at: simulation.now)
        let arrival = max(connection.lastArrival, departure + delay(link))
        connection.lastArrival = arrival
        connections[link] = connection
        departs(bytes, link)
        simulation.agenda.add(at: arrival) { [unowned self] in
            bytesOnTheWay[link, default: 0] -= bytes.readableBytes
            guard let current = connections[link], current.number == connection.number || current.isDrained else { return }
            if !isCut(link, .connections) { arrive(bytes, section, link) }
        }
    }

    // MARK: Bytes

    /// Checks a bound on queued bytes. A real transport drops messages beyond its own bound, so replicas must never fall this far behind.
    private func departs(_ bytes: ByteBuffer, _ link: Link) {
        let count = bytesOnTheWay[link, default: 0] + bytes.readableBytes
        bytesOnTheWay[link] = count
        if count > Self.bytesOnTheWayMax { simulation.fail("bounds: \(count) bytes are on the way from \(link.from) to \(link.to)") }
    }

    private func frame(_ section: Section, from sender: SimulatedNode, to: NodeID) -> ByteBuffer {
        sayHello(sender, simulation.node(to))
        var buffer = ByteBuffer()
        let frame = sender.codec.openFrame(to: to, in: &buffer)
        buffer.writeImmutableBuffer(section.bytes(frame.version))
        sender.codec.closeFrame(frame, in: &buffer)
        // The order of the counts within a packet differs from run to run, and decides nothing.
        if case .broadcast(.pubSub) = section { return buffer }
        buffer.withUnsafeReadableBytes { simulation.mix(Checksum.of($0)) }
        return buffer
    }

    /// Exchanges hello messages at random moments, as probes do, in both directions.
    func sayHello(_ one: SimulatedNode, _ other: SimulatedNode, perMille: Int = 100) {
        guard one.codec.version(for: other.id) == WireVersion.first, min(one.supportedLevel, other.supportedLevel) > .v1,
            simulation.releaseRandom.isTrue(perMille: perMille), let life = one.life, let otherLife = other.life
        else { return }
        one.codec.clusterIdentity = life.clusterIdentity
        other.codec.clusterIdentity = otherLife.clusterIdentity
        do throws(WireError) {
            try one.codec.heard(other.codec.hello, from: other.id)
            try other.codec.heard(one.codec.hello, from: one.id)
        } catch {
            simulation.fail("wire: \(one.id) and \(other.id) do not take each other for members of one cluster: \(error)")
        }
    }

    private func arrive(_ bytes: ByteBuffer, _ sent: Section, _ link: Link) {
        guard let life = simulation.node(link.to).life else { return }
        do {
            var frame = try simulation.node(link.to).codec.frame(datagram: bytes)
            try simulation.node(link.to).codec.checkHello(before: frame)
            while let section = try frame.nextSection() {
                if section != sent, !section.encodesLike(sent, version: frame.version) {
                    simulation.fail("wire: \(sent) is decoded as \(section)")
                }
                simulation.note("\(link.from) to \(link.to): \(section.transcriptText)")
                life.perform { life.received(section, from: link.from) }
            }
        } catch WireError.noHello {
            // The frame was meant for an earlier process of this node.
            simulation.count("frames before a hello")
        } catch {
            simulation.fail("wire: a frame of \(link.from) for \(link.to) can't be read: \(error)")
        }
    }
}

extension NodeLife {
    fileprivate func received(_ section: Section, from sender: NodeID) {
        switch section {
        case .envelope(let envelope, let id):
            if let host { host.received(envelope, id) } else { shards.first { $0.description.id == id }?.received(envelope) }
        case .service(let message, let id):
            if let host {
                host.received(message, from: sender, id)
            } else {
                shards.first { $0.description.id == id }?.received(message, from: sender)
            }
        case .node(let message): received(message, from: sender)
        case .broadcast(let message): host?.front.gateway?.received(message)
        case .link: break
        }
    }
}

extension Section {
    /// Frames of every version can carry these. A simulated former release would understand them, unlike a real one.
    fileprivate var needsFourthLevel: Bool {
        if case .broadcast(.pubSub) = self { return true }
        if case .node(.heartbeat(let heartbeat)) = self { return heartbeat.readGrants != nil }
        guard case .envelope(let envelope, _) = self else { return false }
        return switch envelope.message {
        case .mark, .readGrant: true
        case .handover(let message): !message.holders.isEmpty
        case .accepted(let message): message.acknowledgement.ballot.node != envelope.to.node
        default: false
        }
    }

    /// Whether the decoded section equals the sent one. An older version omits some fields, so this compares the encoded bytes.
    fileprivate func encodesLike(_ sent: Section, version: UInt8) -> Bool { bytes(version) == sent.bytes(version) }

    fileprivate func bytes(_ version: UInt8) -> ByteBuffer {
        var buffer = ByteBuffer()
        switch self {
        case .envelope(let envelope, let shard): buffer.writeSection(envelope, shard: shard, version: version)
        case .service(let message, let shard): buffer.writeSection(message, shard: shard, version: version)
        case .node(let message): buffer.writeSection(message)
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
