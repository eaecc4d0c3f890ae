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
    private let ownNodeID: NodeID
    private let ownProcessID: UInt64
    private let limits: PubSubLimits
    private let sendToNode: (Broadcast, NodeID) -> Void
    private var peers: [Peer] = []
    /// The nodes to which this node has direct stream connections. They can relay packets to the peers that it can't reach directly.
    private var directlyConnectedNodes: [NodeID] = []
    /// The messages published during this iteration of the event loop, which `sendPendingUpdates` has yet to send to the peers.
    private var pendingPublications: [Publication] = []
    private var isSendToPeersScheduled: Bool = false
    private var isProbeTimerScheduled: Bool = false

    static let owningEventLoopIndex: Int = 0

    private final class Peer {
        let id: NodeID
        var outboundBatches: OutboundPubSubBatches
        var inboundBatches = InboundPubSubBatches()
        var route = PubSubPeerRoute()

        init(_ id: NodeID, _ limits: PubSubLimits) {
            self.id = id
            outboundBatches = OutboundPubSubBatches(limits)
        }

        var hasHadPubSubTraffic: Bool { outboundBatches.lastQueuedBatchNumber > 0 || inboundBatches.peerProcessID != nil }
        /// Whether to ask the peer for an acknowledgement at the next timer tick. That is unnecessary if it is directly connected and
        /// neither side lacks anything, because the transport would report a disconnection or restart.
        var needsDeliveryProbes: Bool {
            hasHadPubSubTraffic
                && (!outboundBatches.areAllAcknowledged || inboundBatches.needsAllSubscriberCounts || !route.isDirectlyConnected)
        }
    }

    /// - Parameters:
    ///   - ownProcessID: a nonzero id that differs at each start of this node, so that peers can detect a restart.
    ///   - send: sends a message to a peer. Delivery is not guaranteed.
    package init(
        _ gateway: Gateway, ownNodeID: NodeID, ownProcessID: UInt64, limits: PubSubLimits = PubSubLimits(),
        send: @escaping (Broadcast, NodeID) -> Void
    ) {
        self.gateway = gateway
        self.ownNodeID = ownNodeID
        self.ownProcessID = ownProcessID
        self.limits = limits
        sendToNode = send
        gateway.shared.clients.withLock { $0.subscriptions.startRecordingCountChanges() }
    }

    private var now: NIODeadline { gateway.eventLoop.now }
    private var localSubscriberCounts: [TopicSubscriberCount] { gateway.shared.clients.withLock { $0.subscriptions.localSubscriberCounts } }

    // MARK: Tracking the peers and their connections

    package func setPeers(nodes: [NodeID]) {
        for peer in peers where !nodes.contains(peer.id) { adjustRemoteSubscriberCounts(peer.inboundBatches.discardPeerSubscriberCounts()) }
        peers.removeAll { !nodes.contains($0.id) }
        for id in nodes where id != ownNodeID && !peers.contains(where: { $0.id == id }) {
            let peer = Peer(id, limits)
            peers.append(peer)
            if directlyConnectedNodes.contains(id) { peer.route.directConnectionChanged(to: true) }
            let counts = localSubscriberCounts
            if !counts.isEmpty { peer.outboundBatches.append(allSubscriberCounts: counts, at: now) }
            sendBatches(to: peer)
        }
    }

    package func directConnectionsChanged(to nodes: [NodeID]) {
        directlyConnectedNodes = nodes
        for peer in peers where peer.route.isDirectlyConnected != nodes.contains(peer.id) {
            peer.route.directConnectionChanged(to: nodes.contains(peer.id))
            restartDeliveryProbes(peer)
        }
    }

    /// Asks all peers again which batches they have. It is called when some peer has reconnected, since that one may have restarted.
    package func restartProbesOfAllPeers() { for peer in peers { restartDeliveryProbes(peer) } }

    private func restartDeliveryProbes(_ peer: Peer) {
        guard peer.hasHadPubSubTraffic else { return }
        peer.outboundBatches.invalidateEarlierProbes()
        sendDeliveryProbe(peer)
        scheduleProbeTimer()
    }

    private func scheduleProbeTimer() {
        guard !isProbeTimerScheduled else { return }
        isProbeTimerScheduled = true
        gateway.eventLoop.assumeIsolated().scheduleTask(in: PubSubPeerRoute.tickInterval) { [weak self] in self?.handleProbeTimer() }
    }

    private func handleProbeTimer() {
        isProbeTimerScheduled = false
        for peer in peers where peer.needsDeliveryProbes {
            peer.route.countTimerTick()
            if !peer.route.isReachable {
                adjustRemoteSubscriberCounts(peer.inboundBatches.discardPeerSubscriberCounts())
                peer.outboundBatches.dropExpiredBatches(at: now)
            }
            if peer.route.shouldProbeAtThisTick { sendDeliveryProbe(peer) }
            scheduleProbeTimer()
        }
    }

    // MARK: Sending messages and subscriber counts to the peers

    func publish(_ publication: Publication) {
        gateway.eventLoop.assertInEventLoop()
        guard !peers.isEmpty else { return }
        pendingPublications.append(publication)
        scheduleSendToPeers()
    }

    /// Schedules one task on the event loop that sends the pending messages and changed subscriber counts to the peers. The gateway also
    /// calls it after each subscribe and unsubscribe, since the new counts would otherwise stay unsent.
    func scheduleSendToPeers() {
        guard !isSendToPeersScheduled else { return }
        isSendToPeersScheduled = true
        gateway.eventLoop.assumeIsolated().execute { [weak self] in self?.sendPendingUpdates() }
    }

    private func sendPendingUpdates() {
        isSendToPeersScheduled = false
        let counts = gateway.shared.clients.withLock { $0.subscriptions.takeChangedSubscriberCounts() }
        guard !peers.isEmpty, !counts.isEmpty || !pendingPublications.isEmpty else { return pendingPublications.removeAll() }
        for batch in PubSubBatch.makeBatches(subscriberCounts: counts, publications: exchange(&pendingPublications, with: [])) {
            let entry = OutboundPubSubBatches.EncodedBatch(batch, at: now)
            for peer in peers {
                peer.outboundBatches.append(entry)
                sendBatches(to: peer)
            }
        }
    }

    private func sendBatches(to peer: Peer) {
        let now = self.now
        while peer.route.isReachable, let body = peer.outboundBatches.takeNextToSend(at: now) {
            send(body, to: peer, through: peer.route.relayNode)
            if peer.outboundBatches.shouldRequestAcknowledgement { sendDeliveryProbe(peer) }
        }
        if peer.needsDeliveryProbes { scheduleProbeTimer() }
    }

    private func sendDeliveryProbe(_ peer: Peer) {
        let body: PubSubPacket.Body = .deliveryProbe(peer.outboundBatches.makeDeliveryProbe(), peer.inboundBatches.acknowledgement)
        for relay in peer.route.advanceToNextProbeRoutes(among: directlyConnectedNodes) { send(body, to: peer, through: relay) }
    }

    private func send(_ body: PubSubPacket.Body, to peer: Peer, through relay: NodeID?) {
        let packet = PubSubPacket(origin: ownNodeID, destination: peer.id, relayNode: relay, originProcessID: ownProcessID, body: body)
        sendToNode(.pubSub(packet.bytes), relay ?? peer.id)
    }

    // MARK: Receiving packets from the peers

    /// Handles a Pub/Sub packet from another node, or relays it to its destination. Drops a packet that is malformed, or that names a node
    /// which is not a member of the cluster.
    func handlePacket(_ bytes: Bytes) {
        gateway.eventLoop.assertInEventLoop()
        guard let packet = try? PubSubPacket(bytes: bytes), let peer = peers.first(where: { $0.id == packet.origin }) else { return }
        guard packet.destination == ownNodeID else {
            if packet.relayNode == ownNodeID, directlyConnectedNodes.contains(packet.destination) {
                sendToNode(.pubSub(bytes), packet.destination)
            }
            return
        }
        guard packet.relayNode == nil || peers.contains(where: { $0.id == packet.relayNode }) else { return }
        peer.route.recordPacketReceived()
        if packet.originProcessID != peer.inboundBatches.peerProcessID {
            adjustRemoteSubscriberCounts(peer.inboundBatches.switchToPeerProcess(packet.originProcessID))
            restartDeliveryProbes(peer)
        }
        switch packet.body {
        case .batch(let number, let ageMilliseconds, let bytes):
            // Ignore a batch that is out of order, or that arrives while the event loops are overloaded. It stays unacknowledged, so the
            // peer will resend it.
            guard peer.inboundBatches.isNextBatch(number), gateway.hasCapacityForPeerMessages, let batch = try? PubSubBatch(bytes: bytes)
            else {
                break
            }
            adjustRemoteSubscriberCounts(peer.inboundBatches.acceptNextBatch(batch))
            let publishedAt = ageMilliseconds == 0 ? nil : instant(millisecondsAgo: ageMilliseconds)
            gateway.withClientDirectory { for publication in batch.publications { _ = $0.publish(publication, at: publishedAt) } }
        case .droppedBatches(let gap):
            let messageLosses: [(Topic?, NIODeadline)] = peer.inboundBatches.skipDroppedBatches(gap).map {
                ($0.channel, instant(millisecondsAgo: $0.droppedBatchAgeMilliseconds))
            }
            gateway.withClientDirectory { $0.disconnectSubscribers(afterLostMessages: messageLosses) }
            sendDeliveryProbe(peer)
        case .deliveryProbe(let probe, let receipt):
            send(.deliveryProbeAnswer(probe, peer.inboundBatches.acknowledgement), to: peer, through: packet.relayNode)
            if receipt.batchSenderProcessID == ownProcessID { handleAcknowledgement(receipt, from: peer) }
        case .deliveryProbeAnswer(let probe, let receipt):
            guard receipt.batchSenderProcessID == ownProcessID else { break }
            handleAcknowledgement(receipt, from: peer)
            if peer.route.acceptProbeAnswer(through: packet.relayNode) {
                peer.outboundBatches.handleDeliveryProbeAnswer(probe, lastReceivedBatch: receipt.lastReceivedBatchNumber)
            }
        }
        sendBatches(to: peer)
    }

    private func handleAcknowledgement(_ receipt: PubSubPacket.BatchAcknowledgement, from peer: Peer) {
        peer.outboundBatches.remove(throughBatchNumber: receipt.lastReceivedBatchNumber)
        if peer.outboundBatches.shouldSendAllSubscriberCounts(after: receipt) {
            peer.outboundBatches.append(allSubscriberCounts: localSubscriberCounts, at: now)
        }
    }

    private func instant(millisecondsAgo milliseconds: UInt32) -> NIODeadline {
        let uptime = now.uptimeNanoseconds
        return .uptimeNanoseconds(uptime - min(uptime, UInt64(milliseconds) * 1_000_000))
    }

    private func adjustRemoteSubscriberCounts(_ changes: [TopicSubscriberCount]) {
        guard !changes.isEmpty else { return }
        gateway.shared.clients.withLock {
            for (topic, change) in changes { $0.subscriptions.adjustRemoteSubscriberCount(change, of: topic) }
        }
    }
}
