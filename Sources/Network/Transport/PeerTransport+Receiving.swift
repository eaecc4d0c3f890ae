import DecreeEncryption
import DecreePaxos
import DecreeWire
import NIOCore

extension PeerTransport: DatagramDelegate {
    func received(datagram: ByteBuffer) {
        counts.value.datagramsReceived += 1
        counts.value.datagramBytesReceived += UInt64(datagram.readableBytes)
        do throws(WireError) {
            guard let plain = decrypted(datagram) else { return }
            var frame = try codec.frame(datagram: plain)
            guard let link = link(from: frame.sender) else { throw .unknownSender(frame.sender) }
            // Refuse a datagram that one node encrypted, but whose frame claims to come from another.
            if SealedDatagram.isSealed(datagram), SealedDatagram.sender(of: datagram) != frame.sender.rawValue {
                throw .wrongCertificate(frame.sender)
            }
            try codec.checkSender(of: frame)
            link.recordActivity(on: .datagramsIn)
            while let section = try frame.nextSection() {
                guard case .link(let message) = section else {
                    try link.checkAdmitted(frame)
                    deliver(section, from: link, byDatagram: true)
                    continue
                }
                try recordHello(in: message, on: link)
                link.received(message)
                requestFlush()
            }
        } catch {
            drop(error, "dropped a datagram: \(error)")
        }
    }

    private func drop(_ error: WireError, _ text: @autoclosure () -> String) {
        guard case .oldRelease(let node, let level) = error, let link = link(from: node) else { return counts.drop(error, text()) }
        link.countRefusal(ofLevel: level)
    }

    /// Returns the link to a sender. It may be nil even for a frame that the codec accepted, since the codec also knows removed nodes.
    private func link(from node: NodeID) -> PeerLink? { Int(node.rawValue) < links.count ? links[Int(node.rawValue)] : nil }

    func datagramErrorCaught() { counts.value.sendErrors += 1 }

    func datagramSocketClosed() { forgetDatagramSocket() }

    private func recordHello(in message: LinkMessage, on link: PeerLink) throws(WireError) {
        guard case .probe(_, let hello?, _) = message else { return }
        if try link.accept(hello) { requestFlush() }
    }

    private func deliver(_ section: Section, from link: PeerLink, byDatagram: Bool) {
        switch section {
        case .envelope(let envelope, let shard):
            link.countReceived(byDatagram: byDatagram)
            handlers.onEnvelope(envelope, shard)
        case .service(let body, let shard):
            link.countReceived(byDatagram: byDatagram)
            handlers.onServiceMessage(body, link.peer, shard)
        case .node(let message):
            link.countReceived(byDatagram: byDatagram)
            handlers.onNodeMessage(message, link.peer)
        case .broadcast(let message): handlers.onBroadcast(message, link.peer)
        case .link: break
        }
    }
}

/// Handles the connections that peers have dialled.
extension PeerTransport: StreamDelegate {
    func streamOpened(_ stream: StreamHandler) {
        // A connection may be accepted just before the listener closes, and open afterwards. Close it, or it would answer probes for ever.
        guard !isStopped else { return stream.close() }
        guard inboundStreams.count < limits.inboundConnectionsMax else {
            counts.drop(.tooManyConnections, "closed a connection: there are \(inboundStreams.count) already")
            return stream.close()
        }
        inboundStreams[ObjectIdentifier(stream)] = stream
    }

    func stream(_ stream: StreamHandler, received frame: inout Frame) throws(WireError) {
        counts.value.framesReceived += 1
        // Check the sender's cluster first, so that a node of another cluster is not told that it has been removed from this one.
        if removalEpochs[frame.sender] == nil || !wereNodesRemovedByRecovery { try codec.checkSender(of: frame) }
        guard let link = link(from: frame.sender) else {
            if let epoch = removalEpochs[frame.sender] { send(.removed(epoch: epoch), to: frame.sender, on: stream) }
            throw .unknownSender(frame.sender)
        }
        if let certified = stream.certifiedNames, !certified.contains(nodeNames[Int(link.peer.rawValue)]) {
            throw .wrongCertificate(link.peer)
        }
        stream.sender = link.peer
        link.recordActivity(on: .streamIn)
        var isGreeting = false
        while let section = try frame.nextSection() {
            if case .link(let message) = section {
                if case .greeting = message { isGreeting = true }
                if case .datagramKey(let number, let bytes) = message, stream.certifiedNames != nil {
                    link.addKey(DatagramKey(number: number, bytes: bytes))
                }
                try recordHello(in: message, on: link)
                if case .probe(let number, _, _) = message {
                    stream.lastProbeNumber = number
                    echo(on: stream)
                }
            } else {
                try link.checkAdmitted(frame)
                deliver(section, from: link, byDatagram: false)
            }
        }
        if isGreeting { link.peerHasDialled() }
    }

    func stream(_ stream: StreamHandler, failed error: WireError) {
        drop(error, "closed a connection from \(Self.name(of: stream.channel?.remoteAddress)): \(error)")
        guard case .unknownSender(let sender) = error, let hello = codec.helloOfUnknownSender(in: stream.unconsumedBytes),
            stream.certifiedNames?.contains(where: { FrameCodec.hash(ofName: $0) == hello.name }) ?? true
        else { return }
        handlers.onUnknownCaller(
            UnknownCaller(
                node: sender, host: stream.channel?.remoteAddress?.ipAddress ?? "an unknown address", cluster: hello.cluster,
                ownCluster: codec.clusterIdentity, mapEpoch: hello.mapEpoch))
    }

    static func name(of address: SocketAddress?) -> String {
        guard let address, let host = address.ipAddress, let port = address.port else { return "somebody" }
        return host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
    }

    func stream(_ stream: StreamHandler, read byteCount: Int) {
        counts.value.streamBytesReceived += UInt64(byteCount)
        stream.owesEcho = true
        // A long frame on a slow link arrives in many parts, and each shows that the peer is alive.
        if let sender = stream.sender { links[Int(sender.rawValue)]?.recordActivity(on: .streamIn) }
    }

    func streamClosed(_ stream: StreamHandler) { inboundStreams[ObjectIdentifier(stream)] = nil }

    private func echo(on stream: StreamHandler) {
        guard let number = stream.lastProbeNumber, let peer = stream.sender else { return }
        stream.owesEcho = false
        send(.echo(number: number), to: peer, on: stream)
    }

    /// Sends a message back on a connection that the peer has dialled. Drops the message if the connection is not writable.
    private func send(_ message: LinkMessage, to peer: NodeID, on stream: StreamHandler) {
        guard let channel = stream.channel, channel.isWritable else { return }
        var buffer = channel.allocator.buffer(capacity: 64)
        let frame = codec.openFrame(to: peer, in: &buffer)
        buffer.writeSection(message)
        codec.closeFrame(frame, in: &buffer)
        counts.value.framesSent += 1
        counts.value.streamBytesSent += UInt64(buffer.readableBytes)
        channel.writeAndFlush(buffer, promise: nil)
    }

    /// Sends pending echoes, and closes silent connections. Runs once in each probe interval.
    func tickInboundConnections() {
        for stream in inboundStreams.values {
            // Repeat the last echo, to tell the peer that its bytes arrive. On a full stream, its next probe may be queued behind much
            // data.
            if stream.owesEcho { echo(on: stream) }
            stream.silentTime = stream.silentTime + limits.probeInterval
            let limit = stream.hasValidFrame ? limits.inboundSilenceMax : limits.firstFrameTimeout
            guard stream.silentTime > limit else { continue }
            counts.drop(.silentConnection, "closed a connection that sent nothing valid for \(limit.nanoseconds / 1_000_000_000) s")
            stream.close()
        }
    }
}
