import DecreeGateway
import DecreePaxos
import DecreeReplica
import DecreeTransport
import DecreeVirtualWorld
import NIOCore

/// What each node's transport knows about its links. Probes go in each direction, by datagram and by stream, and `LinkHealth` evaluates
/// them as in production.
final class SimulatedLinks {
    unowned let simulation: Simulation
    private static let limits = TransportLimits()
    /// The health of each link, as seen by the node that it starts from.
    private var health: [Link: LinkHealth] = [:]
    /// The peers that each node's shards were last told about, and the process that was told.
    private var told: [NodeID: (process: UInt64, nodes: [NodeID])] = [:]
    /// The processes at the two ends of each link, when a probe on its stream was last answered.
    private var ends: [Link: [UInt64?]] = [:]
    private var probes: [Link: StreamProbes] = [:]
    private var random: SeededRandom

    init(_ simulation: Simulation) {
        self.simulation = simulation
        random = SeededRandom(seed: simulation.options.seed &+ 1 << 48, .limits)
        for (index, node) in simulation.nodes.enumerated() {
            // Each transport has its own schedule, so the two ends of a link notice a fault at different times.
            simulation.after(.milliseconds(Int64(index) * 97)) { [unowned self] in tick(node) }
        }
    }

    private var now: NIODeadline { .uptimeNanoseconds(UInt64(simulation.now.nanoseconds)) }

    /// Whether datagrams were answered recently. If they were not, a transport sends everything by stream.
    func usesDatagrams(_ link: Link) -> Bool {
        health[link]?.isWorking(.datagramsOut, at: now, within: Self.limits.reachabilityTimeout) ?? true
    }

    /// Tells each peer, a little later, that its stream to this node has closed.
    func closeStreams(to node: SimulatedNode) {
        for peer in simulation.nodes where peer !== node {
            simulation.after(random.milliseconds(0...30)) { [weak process = peer.process, id = node.id] in
                process?.perform { [weak process] in for shard in process?.replicas ?? [] { shard.server.peerConnectionClosed(to: id) } }
            }
        }
    }

    private func tick(_ node: SimulatedNode) {
        simulation.after(TimeSpan(nanoseconds: Self.limits.probeInterval.nanoseconds)) { [unowned self] in tick(node) }
        guard let process = node.activeProcess else { return }
        let peers = simulation.nodes.filter { $0 !== node }
        if told[node.id]?.process != process.number {
            for peer in peers { health[link(node, peer)] = LinkHealth(since: now) }
        }
        for peer in peers where peer.activeProcess != nil { probe(from: node, to: peer) }
        // A proxy may reset the streams of a live leader. That matters where its heartbeats are lost as well.
        let isCut = peers.contains { simulation.network.isCut(link(node, $0), .datagrams) }
        if isCut, random.isTrue(perMille: 500) { closeStreams(to: node) }
        let nodes = peers.filter { health[link(node, $0)]?.hasWorkingStreams(at: now, within: Self.limits.reachabilityTimeout) ?? false }
            .map(\.id)
        // Each probe carries a hello. A link with few messages would otherwise stay at the first wire version for many seconds.
        for peer in peers where nodes.contains(peer.id) { simulation.transport.sayHello(node, peer, perMille: 1000) }
        guard told[node.id]?.process != process.number || told[node.id]?.nodes ?? [] != nodes else { return }
        told[node.id] = (process.number, nodes)
        simulation.note("\(node.id) has streams with \(nodes)")
        process.perform {
            process.host?.streamsChanged(with: nodes)
            for shard in process.replicas { shard.server.connectedPeersChanged(with: nodes) }
        }
    }

    private func probe(from node: SimulatedNode, to peer: SimulatedNode) {
        let there = link(node, peer)
        let back = link(peer, node)
        let network = simulation.network
        if !network.isCut(there, .datagrams) {
            recordActivity(.datagramsIn, back)
            if !network.isCut(back, .datagrams) { recordActivity(.datagramsOut, there) }
        }
        // A probe on a connection is answered on the same connection.
        if !network.isCut(there, .connections) {
            recordActivity(.streamIn, back)
            if probeStream(there) { recordActivity(.streamOut, there) }
            let processes = [node.process?.number, peer.process?.number]
            if ends.updateValue(processes, forKey: there) != processes, let gateway = node.process?.front.gateway {
                node.process?.perform {
                    gateway.scripts.sendScriptsToPeers()
                    gateway.pubSub?.restartProbesOfAllPeers()
                }
            }
        }
    }

    /// Sends a probe, and returns whether the peer's echo proves liveness. The echo names the last probe that got through the stream's
    /// backlog.
    private func probeStream(_ link: Link) -> Bool {
        let last = probes[link, default: StreamProbes(after: 0)].next()
        let backlog = simulation.network.speeds.backlog(of: link, at: simulation.now)
        let queuedCount = UInt64(backlog.nanoseconds / Self.limits.probeInterval.nanoseconds)
        return probes[link]?.provesLiveness(echo: last - min(queuedCount, last - 1)) == true
    }

    private func recordActivity(_ way: LinkHealth.Direction, _ link: Link) {
        health[link, default: LinkHealth(since: now)].recordActivity(on: way, at: now)
    }

    private func link(_ from: SimulatedNode, _ to: SimulatedNode) -> Link { .init(from: from.id, to: to.id) }
}
