package import DecreePaxos
import DecreeRows
package import DecreeShardState
import NIOCore
import Synchronization

/// Sends this node's Pub/Sub messages and subscriber counts to the other nodes, and receives theirs (docs/internals/pubsub.md).
///
/// Both travel in numbered *batches*, which a peer accepts only in order. The sender periodically sends a *probe*, which asks the peer to
/// acknowledge the last batch that arrived, and resends what is missing. If its backlog exceeds a limit, the sender drops old batches and
/// tells the peer so. This object is used only on the node's first event loop.
package final class PubSubExchange {
    private unowned let gateway: Gateway
    private let node: NodeID
    private let processID: UInt64
    private let limits: PubSubLimits
    private let runsOlderRelease: (NodeID) -> Bool
    private let transmit: (Broadcast, NodeID) -> Void
    private var peers: [Peer] = []
    /// The nodes to which this node has direct stream connections. They can relay packets to the peers that it can't reach directly.
    private var neighbours: [NodeID] = []
    /// The messages published during this iteration of the event loop, which `sendPendingUpdates` has yet to send to the peers.
    private var pendingPublications: [Publication] = []
    private var isFlushScheduled: Bool = false
    private var isTickScheduled: Bool = false

    static let loopIndex: Int = 0

    private final class Peer {
        let id: NodeID
        var outbound: OutboundBatches
        var inbound = InboundBatches()
        var route = PeerRoute()

        init(_ id: NodeID, _ limits: PubSubLimits) {
            self.id = id
            outbound = OutboundBatches(limits)
        }

        var isInUse: Bool { outbound.lastBatchNumber > 0 || inbound.processID != nil }
        /// Whether to ask the peer for an acknowledgement at the next timer tick. That is unnecessary if it is directly connected and
        /// neither side lacks anything, because the transport would report a disconnection or restart.
        var needsProbes: Bool { isInUse && (!outbound.isFullyConfirmed || inbound.needsAllCounts || !route.hasStreams) }
    }

    /// - Parameters:
    ///   - ownProcessID: a nonzero id that differs at each start of this node, so that peers can detect a restart.
    ///   - peerRunsOlderRelease: whether a peer is known to run a release that does not understand Pub/Sub batches.
    ///   - send: sends a message to a peer. Delivery is not guaranteed.
    package init(
        _ gateway: Gateway, node: NodeID, processID: UInt64, limits: PubSubLimits = PubSubLimits(),
        runsOlderRelease: @escaping (NodeID) -> Bool,
        send: @escaping (Broadcast, NodeID) -> Void
    ) {
        self.gateway = gateway
        self.node = node
        self.processID = processID
        self.limits = limits
        self.runsOlderRelease = runsOlderRelease
        transmit = send
        gateway.shared.clients.withLock { $0.subscriptions.startRecordingChanges() }
    }

    private var now: NIODeadline { gateway.eventLoop.now }
    private var localSubscriberCounts: [TopicCount] { gateway.shared.clients.withLock { $0.subscriptions.localSubscriberCounts } }

    // MARK: Tracking the peers and their connections

    package func setPeers(nodes: [NodeID]) {
        for peer in peers where !nodes.contains(peer.id) { applyRemoteCountChanges(peer.inbound.forgetCounts()) }
        peers.removeAll { !nodes.contains($0.id) }
        for id in nodes where id != node && !peers.contains(where: { $0.id == id }) {
            let peer = Peer(id, limits)
            peers.append(peer)
            if neighbours.contains(id) { peer.route.streamsChanged(to: true) }
            let counts: [TopicCount] = localSubscriberCounts
            if !counts.isEmpty { peer.outbound.append(allCounts: counts, at: now) }
            sendBatches(to: peer)
        }
    }

    package func streamsChanged(with nodes: [NodeID]) {
        neighbours = nodes
        for peer in peers where peer.route.hasStreams != nodes.contains(peer.id) {
            peer.route.streamsChanged(to: nodes.contains(peer.id))
            restartProbing(peer)
        }
    }

    /// Asks all peers again which batches they have. It is called when some peer has reconnected, since that one may have restarted.
    package func peerConnected() { for peer in peers { restartProbing(peer) } }

    private func restartProbing(_ peer: Peer) {
        guard peer.isInUse else { return }
        peer.outbound.beginProbeRound()
        sendProbe(peer)
        scheduleTick()
    }

    private func scheduleTick() {
        guard !isTickScheduled else { return }
        isTickScheduled = true
        gateway.eventLoop.assumeIsolated().scheduleTask(in: PeerRoute.tickInterval) { [weak self] in self?.tick() }
    }

    private func tick() {
        isTickScheduled = false
        for peer in peers where peer.needsProbes {
            peer.route.tick()
            if !peer.route.isReachable || runsOlderRelease(peer.id) {
                applyRemoteCountChanges(peer.inbound.forgetCounts())
                peer.outbound.dropExpiredBatches(at: now)
            }
            if peer.route.shouldProbeAtThisTick { sendProbe(peer) }
            scheduleTick()
        }
    }

    // MARK: Sending messages and subscriber counts to the peers

    func publish(_ publication: Publication) {
        gateway.eventLoop.assertInEventLoop()
        guard !peers.isEmpty else { return }
        pendingPublications.append(publication)
        scheduleFlush()
    }

    /// Schedules one task on the event loop that sends the pending messages and changed subscriber counts to the peers. The gateway also
    /// calls it after each subscribe and unsubscribe, since the new counts would otherwise stay unsent.
    func scheduleFlush() {
        guard !isFlushScheduled else { return }
        isFlushScheduled = true
        gateway.eventLoop.assumeIsolated().execute { [weak self] in self?.flush() }
    }

    private func flush() {
        isFlushScheduled = false
        let counts: [TopicCount] = gateway.shared.clients.withLock { $0.subscriptions.takeChangedCounts() }
        guard !peers.isEmpty, !counts.isEmpty || !pendingPublications.isEmpty else { return pendingPublications.removeAll() }
        for batch in PubSubBatch.split(counts: counts, publications: exchange(&pendingPublications, with: [])) {
            let entry = OutboundBatches.Entry(batch, at: now)
            for peer in peers {
                peer.outbound.append(entry)
                if runsOlderRelease(peer.id) {
                    for publication in batch.publications { transmit(.published(publication), peer.id) }
                    // A peer on an older release never acknowledges batches, so discard them. Once upgraded, it is told that they were
                    // dropped, and asks for all subscriber counts.
                    peer.outbound.remove(through: peer.outbound.lastBatchNumber)
                }
                sendBatches(to: peer)
            }
        }
    }

    private func sendBatches(to peer: Peer) {
        let now: NIODeadline = self.now
        while peer.route.isReachable, let body = peer.outbound.takeNextToSend(at: now) {
            send(body, to: peer, through: peer.route.relay)
            if peer.outbound.isProbeDue { sendProbe(peer) }
        }
        if peer.needsProbes { scheduleTick() }
    }

    private func sendProbe(_ peer: Peer) {
        let body: PubSubPacket.Body = .probe(peer.outbound.makeProbe(), peer.inbound.receipt)
        for relay in peer.route.relaysToProbe(among: neighbours) { send(body, to: peer, through: relay) }
    }

    private func send(_ body: PubSubPacket.Body, to peer: Peer, through relay: NodeID?) {
        let packet = PubSubPacket(origin: node, destination: peer.id, relay: relay, processID: processID, body: body)
        transmit(.pubSub(packet.bytes), relay ?? peer.id)
    }

    // MARK: Receiving packets from the peers

    /// Handles a Pub/Sub packet from another node, or relays it to its destination. Drops a packet that is malformed, or that names a node
    /// which is not a member of the cluster.
    func handlePacket(_ bytes: Bytes) {
        gateway.eventLoop.assertInEventLoop()
        guard let packet = try? PubSubPacket(bytes: bytes), let peer = peers.first(where: { $0.id == packet.origin }) else { return }
        guard packet.destination == node else {
            if packet.relay == node, neighbours.contains(packet.destination) { transmit(.pubSub(bytes), packet.destination) }
            return
        }
        guard packet.relay == nil || peers.contains(where: { $0.id == packet.relay }) else { return }
        peer.route.recordPacketReceived()
        if packet.processID != peer.inbound.processID {
            applyRemoteCountChanges(peer.inbound.switchToProcess(packet.processID))
            restartProbing(peer)
        }
        switch packet.body {
        case .batch(let number, let ageMilliseconds, let bytes):
            // Ignore a batch that is out of order, or that arrives while the event loops are overloaded. It stays unacknowledged, so the
            // peer will resend it.
            guard peer.inbound.isNext(number), gateway.hasCapacityForPeerMessages, let batch = try? PubSubBatch(bytes: bytes) else { break }
            applyRemoteCountChanges(peer.inbound.accept(batch))
            let publishedAt: NIODeadline? = ageMilliseconds == 0 ? nil : time(before: ageMilliseconds)
            gateway.withClientDirectory { for publication in batch.publications { _ = $0.publish(publication, at: publishedAt) } }
        case .gap(let gap):
            let losses: [(Topic?, NIODeadline)] = peer.inbound.skip(gap).map { ($0.channel, time(before: $0.ageMilliseconds)) }
            gateway.withClientDirectory { $0.report(losses: losses) }
            sendProbe(peer)
        case .probe(let probe, let receipt):
            send(.answer(probe, peer.inbound.receipt), to: peer, through: packet.relay)
            if receipt.process == processID { handleReceipt(receipt, from: peer) }
        case .answer(let probe, let receipt):
            guard receipt.process == processID else { break }
            handleReceipt(receipt, from: peer)
            if peer.route.recordAnswer(through: packet.relay) { peer.outbound.handleProbeAnswer(probe, position: receipt.position) }
        }
        sendBatches(to: peer)
    }

    private func handleReceipt(_ receipt: PubSubPacket.Receipt, from peer: Peer) {
        peer.outbound.remove(through: receipt.position)
        if peer.outbound.shouldSendAllCounts(after: receipt) { peer.outbound.append(allCounts: localSubscriberCounts, at: now) }
    }

    private func time(before milliseconds: UInt32) -> NIODeadline {
        let uptime: UInt64 = now.uptimeNanoseconds
        return .uptimeNanoseconds(uptime - min(uptime, UInt64(milliseconds) * 1_000_000))
    }

    private func applyRemoteCountChanges(_ changes: [TopicCount]) {
        guard !changes.isEmpty else { return }
        gateway.shared.clients.withLock { for (topic, change) in changes { $0.subscriptions.addRemoteSubscribers(change, to: topic) } }
    }
}
