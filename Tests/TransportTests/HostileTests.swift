import DecreePaxos
import DecreeReplica
import DecreeShardState
import DecreeSharding
import DecreeTransport
import DecreeWire
import NIOCore
import NIOPosix
import Synchronization
import Testing

/// Tests invalid input from unknown senders, other clusters and faulty peers. The transport has to count it, and the link between the nodes
/// has to keep working.
@Suite struct HostileTests {
    private func withPair(
        limits: TransportLimits = .quick, _ body: (ClusterDescription, RunningNode, RunningNode) async throws -> Void
    ) async throws {
        let description = try await loopbackCluster()
        let group = MultiThreadedEventLoopGroup.singleton
        let first = try await RunningNode(description, id(1), on: group.next(), limits: limits)
        let second = try await RunningNode(description, id(2), on: group.next(), limits: limits)
        try await body(description, first, second)
        try await second.waitForHello(of: id(1))
        try await second.on { $0.send(.queryRefused(token: 1, .busy), to: id(1), shard: shard) }
        try await eventually("the link still works") { first.inbox.services.count == 1 }
        try await eventually("datagrams still get through") { try await second.status(of: id(1)).path == .udp }
        try await first.stop()
        try await second.stop()
    }

    private func wrongFrames(_ description: ClusterDescription) -> [(DropReason, ByteBuffer)] {
        let peer = FrameCodec(cluster: description, node: id(2))
        let foreigner = FrameCodec(
            cluster: ClusterDescription(name: "other", nodes: description.nodes, shards: [], settings: description.settings), node: id(2))
        var version = peer.frame(to: id(1))
        version.setInteger(77 as UInt8, at: 4)
        var flags = peer.frame(to: id(1))
        flags.setInteger(1 as UInt8, at: 5)
        var checksum = peer.frame(to: id(1), .echo(number: 4))
        checksum.setInteger(0xAB as UInt8, at: checksum.writerIndex - 1)
        var malformed = ByteBuffer()
        let frame = peer.openFrame(to: id(1), in: &malformed)
        malformed.writeRepeatingByte(0xEE, count: 40)
        peer.closeFrame(frame, in: &malformed)
        return [
            (.notOurs, ByteBuffer(repeating: 0x47, count: 300)), (.version, version), (.flags, flags),
            (.foreignCluster, foreigner.frame(to: id(1))), (.checksum, checksum), (.misaddressed, peer.frame(to: id(2))),
            (.truncated, malformed),
        ]
    }

    /// The node's peer is down, so echoes are the only frames that it sends.
    @Test func partialFrameMakesReceiverResendLastProbeReply() async throws {
        let description = try await loopbackCluster()
        let node = try await RunningNode(description, id(1), on: MultiThreadedEventLoopGroup.singleton.next())
        let peer = FrameCodec(cluster: description, node: id(2))
        let stream = try await Stranger.connect(to: description.nodes[0].peer)
        await stream.write(peer.frame(to: id(1), .probe(number: 7, hello: peer.hello, padding: 0)))
        try await eventually("the probe is echoed") { try await node.on { $0.counters.framesSent } == 1 }
        await stream.write(try #require(peer.frame(to: id(1)).getSlice(at: 0, length: 3)))
        try await eventually("the echo is repeated") { try await node.on { $0.counters.framesSent } == 2 }
        try await node.stop()
    }

    /// The namesake belongs to another cluster of the same name. It has the ID of a peer that is down, or of a node that was removed.
    @Test(arguments: [2, 3]) func nodeOfASameNamedClusterIsNotMistakenForThePeer(number: Int) async throws {
        let theirs = try await loopbackCluster(nodes: 3)
        let ours = ClusterDescription(name: theirs.name, nodes: theirs.nodes.dropLast(), shards: [], settings: theirs.settings)
        var limits = TransportLimits.quick
        limits.reachabilityTimeout = .milliseconds(200)
        let node = try await RunningNode(ours, id(1), on: MultiThreadedEventLoopGroup.singleton.next(), limits: limits)
        try await eventually("the peer is missed") { try await node.status(of: id(2)).workingDirections.isEmpty }
        try await node.on { transport in
            transport.clusterIdentity = 7
            transport.setRemovedNodes([id(3): "node3"], epoch: 5, haveFormerIdentity: false)
        }
        let namesake = FrameCodec(cluster: theirs, node: id(number))
        namesake.clusterIdentity = 8
        let probe = namesake.frame(to: id(1), .probe(number: 1, hello: namesake.hello, padding: 0))
        try await Stranger.sendDatagram(probe, to: ours.nodes[0].peer)
        await (try Stranger.connect(to: ours.nodes[0].peer)).write(probe)
        try await eventually("both are refused") { try await node.counters.dropped.values.reduce(0, +) == 2 }
        #expect(try await node.counters.framesSent == 0)
        #expect(try await node.status(of: id(2)).workingDirections.isEmpty)
        try await node.stop()
    }

    /// The connection is accepted before the transport stops, and opened after that, when nothing would handle it any more.
    @Test func connectionAcceptedDuringStopIsClosed() async throws {
        let description = try await loopbackCluster()
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let node = try await RunningNode(description, id(1), on: group.next())
        node.inbox.onLine.withLock { $0 = { node.stopSoon() } }
        let address = description.nodes[0].peer
        var late: Stranger?
        try await node.whileHeld {
            try await Stranger.sendDatagram(ByteBuffer(repeating: 0x47, count: 300), to: address)
            late = try await Stranger.connect(to: address)
        }
        let stream = try #require(late?.stream)
        try await eventually("the connection is closed") { !stream.isActive }
        try await group.shutdownGracefully()
    }

    @Test func invalidDatagramsAreCountedAndDropped() async throws {
        try await withPair { description, first, _ in
            for (reason, bytes) in wrongFrames(description) {
                try await Stranger.sendDatagram(bytes, to: description.nodes[0].peer)
                try await eventually("\(reason) is counted") { try await first.counters.dropped[reason] == 1 }
            }
            #expect(try await first.counters.dropped.values.reduce(0, +) == 7)
        }
    }

    @Test func streamClosesAtItsFirstInvalidFrame() async throws {
        try await withPair { description, first, _ in
            for (reason, bytes) in wrongFrames(description) {
                let stranger = try await Stranger.connect(to: description.nodes[0].peer)
                await stranger.write(bytes)
                try await stranger.stream.closeFuture.get()
                try await eventually("\(reason) is counted") { try await first.counters.dropped[reason] == 1 }
            }
            #expect(first.inbox.lines.contains { $0.contains("a frame of another cluster, or of a node whose") })
        }
    }

    @Test func oversizedFrameLengthClosesTheStreamImmediately() async throws {
        try await withPair { description, first, _ in
            var header = FrameCodec(cluster: description, node: id(2)).frame(to: id(1))
            header.setInteger(UInt32.max, at: 14, endianness: .little)
            let stranger = try await Stranger.connect(to: description.nodes[0].peer)
            await stranger.write(header)
            try await stranger.stream.closeFuture.get()
            try await eventually("it is counted") { try await first.counters.dropped[.tooLarge] == 1 }
        }
    }

    @Test func silentInboundConnectionIsClosed() async throws {
        var limits = TransportLimits.quick
        limits.firstFrameTimeout = .milliseconds(100)
        try await withPair(limits: limits) { description, first, second in
            let silent = try await Stranger.connect(to: description.nodes[0].peer)
            let halfway = try await Stranger.connect(to: description.nodes[0].peer)
            var frame = FrameCodec(cluster: description, node: id(2)).frame(to: id(1))
            await halfway.write(try #require(frame.readSlice(length: 36)))
            try await silent.stream.closeFuture.get()
            try await halfway.stream.closeFuture.get()
            try await eventually("both are counted") { try await first.counters.dropped[.silentConnection, default: 0] >= 2 }
            // On a busy machine so short a timeout also ends the peer's first connections, with the messages on them.
            try await eventually("the peer is connected") { try await second.on { $0.peers(heardWithin: .seconds(1)).count == 1 } }
        }
    }

    @Test func connectionsAreBounded() async throws {
        var limits = TransportLimits.quick
        limits.inboundConnectionsMax = 3
        try await withPair(limits: limits) { description, first, second in
            try await eventually("the peer is connected") { try await second.status(of: id(1)).path != .down }
            var strangers: [Stranger] = []
            for _ in 0..<4 { strangers.append(try await Stranger.connect(to: description.nodes[0].peer)) }
            try await eventually("two are turned away") { try await first.counters.dropped[.tooManyConnections] == 2 }
            for stranger in strangers { try? await stranger.stream.close() }
        }
    }

    @Test func fullSendQueueDropsAndCountsMessages() async throws {
        var limits = TransportLimits.quick
        limits.queueByteCountMax = 10_000
        // Nobody listens at the peer's port, and the long backoff prevents further attempts to connect.
        limits.backoffMin = .seconds(60)
        limits.backoffMax = .seconds(60)
        let description = try await loopbackCluster()
        let node = try await RunningNode(description, id(1), on: MultiThreadedEventLoopGroup.singleton.next(), limits: limits)
        let hello = FrameCodec(cluster: description, node: id(2)).hello
        try await node.on { try? $0.codec.recordHello(hello, from: id(2)) }
        let command = ServiceMessage.queryRefused(token: 1, .busy)
        try await eventually("the queue fills and drops") {
            try await node.on { transport in
                for _ in 0..<1000 { transport.send(command, to: id(2), shard: shard) }
                return transport.counters.queueDropped > 0
            }
        }
        let status = try await node.status(of: id(2))
        #expect(status.queueByteCount < 11_000)
        #expect(status.path == .down)
        #expect(!status.isConnected)
        try await node.stop()
    }

    /// The peer's process is suspended, or its machine has failed without closing the connection. Its kernel may still accept bytes.
    @Test func unansweredConnectionIsRedialed() async throws {
        var limits = TransportLimits.quick
        limits.streamSilenceMax = .milliseconds(100)
        let description = try await loopbackCluster()
        let address = description.nodes[1].peer
        let group = MultiThreadedEventLoopGroup.singleton
        let mute = try await ServerBootstrap(group: group).bind(host: address.host, port: address.port).get()
        let node = try await RunningNode(description, id(1), on: group.next(), limits: limits)
        try await eventually("it dials again") { try await node.counters.reconnects >= 2 }
        #expect(try await node.status(of: id(2)).path == .down)
        try await node.stop()
        try await mute.close()
    }

    @Test func closedStreamOfAStoppedPeerIsReported() async throws {
        let description = try await loopbackCluster()
        let group = MultiThreadedEventLoopGroup.singleton
        let first = try await RunningNode(description, id(1), on: group.next(), limits: .quick)
        let second = try await RunningNode(description, id(2), on: group.next(), limits: .quick)
        try await eventually("the peer answers on the stream") { try await first.counters.framesReceived > 10 }
        try await second.stop()
        try await eventually("the stream closes") { first.inbox.closed.contains(id(2)) }
        try await first.stop()
    }

    @Test func flushToClosedPeerDoesNotCallCloseHandlerSynchronously() async throws {
        let description = try await loopbackCluster()
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 2)
        let first = try await RunningNode(description, id(1), on: group.next())
        let second = try await RunningNode(description, id(2), on: group.next())
        try await eventually("the peer answers on the stream") { try await first.counters.framesReceived > 10 }
        var closedInFlush: EventLoopFuture<[NodeID]>?
        try await first.whileHeld {
            try await second.stop()
            closedInFlush = first.submit { transport in
                let before = first.inbox.closed.count
                for _ in 0..<100 {
                    transport.send(.changesWanted, to: id(2), shard: shard)
                    transport.flush()
                }
                return Array(first.inbox.closed.dropFirst(before))
            }
        }
        #expect(try await closedInFlush?.get() == [])
        try await eventually("the stream closes") { first.inbox.closed.contains(id(2)) }
        try await first.stop()
        try await group.shutdownGracefully()
    }

    /// A suspended process or machine finds its peers' answers when it resumes. It must not reconnect, which would lose queued messages.
    @Test func localPauseIsNotMistakenForAPeersSilence() async throws {
        var limits = TransportLimits.quick
        limits.streamSilenceMax = .milliseconds(200)
        limits.inboundSilenceMax = .milliseconds(200)
        let description = try await loopbackCluster()
        // Both pause together, so that neither has been silent while the other listened.
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let first = try await RunningNode(description, id(1), on: group.next(), limits: limits)
        let second = try await RunningNode(description, id(2), on: group.next(), limits: limits)
        for (node, peer) in [(first, id(2)), (second, id(1))] {
            try await eventually("the stream is there") { try await node.status(of: peer).isConnected }
        }
        try await first.whileHeld { try await Task.sleep(for: .milliseconds(300)) }
        let before = try await first.counters.framesReceived
        try await eventually("they go on") { try await first.counters.framesReceived > before + 10 }
        for node in [first, second] {
            let counters = try await node.counters
            #expect(counters.reconnects == 0 && counters.dropped.isEmpty)
            try await node.stop()
        }
        try await group.shutdownGracefully()
    }

    @Test func defaultSizeLimitsFitLargestLogEntry() {
        let limits = TransportLimits()
        #expect(limits.messageByteCountMax >= 64 << 20 + 1024)
        #expect(limits.frameByteCountMax >= limits.messageByteCountMax + limits.frameByteCountTarget + 1024)
    }

    @Test func messageAboveTheLimitIsDropped() async throws {
        var limits = TransportLimits.quick
        limits.messageByteCountMax = 100_000
        try await withPair(limits: limits) { _, first, second in
            let ballot = Ballot(round: 1, node: id(1))
            let entry = Entry(ballot: ballot, stamp: .zero, content: .command(Array(repeating: 7, count: 200_000)))
            let accept = Accept(ballot: ballot, ballotFirstSlot: Slot(1), chosenUpTo: .none, first: Slot(1), entries: [entry])
            try await eventually("the stream is there") { try await first.status(of: id(2)).isConnected }
            try await first.waitForHello(of: id(2))
            try await first.send(.accept(accept), to: id(2))
            try await eventually("it is counted") { try await first.counters.oversizeDropped == 1 }
            // Uses the same stream, to check that nothing of the long message remains on it.
            try await first.on { $0.send(.queryRefused(token: 1, .busy), to: id(2), shard: shard) }
            try await eventually("the next one comes") { second.inbox.services.count == 1 }
            #expect(second.inbox.envelopes.isEmpty)
        }
    }
}
