import DecreePaxos
import DecreeShardState
import DecreeSharding
import DecreeTransport
import DecreeWire
import NIOCore
import NIOPosix
import Testing

/// Tests a peer that supports less than the floor of the feature levels. It is node 2, and node 1 runs this release.
@Suite struct OldReleaseTests {
    private let group = MultiThreadedEventLoopGroup.singleton
    private let message = ServiceMessage.queryRefused(token: 1, .busy)

    /// Sends a probe of release 0.6.0 by datagram and by stream, each followed by a message, and waits until both are refused.
    private func sendOldProbes(to node: RunningNode, in description: ClusterDescription) async throws {
        let old = FrameCodec(cluster: description, node: id(2), supportedLevel: FeatureLevel(rawValue: 6))
        var bytes = ByteBuffer()
        let frame = old.openFrame(to: id(1), in: &bytes)
        bytes.writeSection(LinkMessage.probe(number: 1, hello: old.hello, padding: 0))
        bytes.writeSection(message, shard: shard, version: frame.version)
        old.closeFrame(frame, in: &bytes)
        let before = try await node.counters.dropped[.oldRelease] ?? 0
        try await Stranger.sendDatagram(bytes, to: description.nodes[0].peer)
        await (try Stranger.connect(to: description.nodes[0].peer)).write(bytes)
        try await eventually("both are refused") { try await node.counters.dropped[.oldRelease] == before + 2 }
    }

    @Test func refusalIsLoggedOnceWithTheReleaseAndTheAdvice() async throws {
        let description = try await loopbackCluster()
        let node = try await RunningNode(description, id(1), on: group.next())
        for _ in 0..<3 { try await sendOldProbes(to: node, in: description) }
        #expect(
            node.inbox.lines.filter { $0.contains("too old") } == [
                "node2 runs decree 0.6.0, which is too old for this release: "
                    + "upgrade it through 0.7.0, or stop all nodes and upgrade them together"
            ])
        #expect(node.inbox.services.isEmpty)
        #expect(try await node.counters.framesSent == 0)
        try await node.stop()
    }

    /// With `wasNewer`, an earlier process of the peer has sent a valid hello.
    @Test(arguments: [false, true]) func oldPeerExchangesNoMessages(wasNewer: Bool) async throws {
        let description = try await loopbackCluster()
        let address = description.nodes[1].peer
        let listener = try await ServerBootstrap(group: group).bind(host: address.host, port: address.port).get()
        let node = try await RunningNode(description, id(1), on: group.next())
        let peer = FrameCodec(cluster: description, node: id(2))
        let hello = peer.hello
        var datagram = ByteBuffer()
        let frame = peer.openFrame(to: id(1), in: &datagram)
        datagram.writeSection(message, shard: shard, version: frame.version)
        peer.closeFrame(frame, in: &datagram)
        if wasNewer {
            try await node.on { transport in
                try? transport.codec.recordHello(hello, from: id(2))
                transport.codec.reconnects(to: id(2))
            }
            try await sendOldProbes(to: node, in: description)
        }
        try await eventually("the stream is open") { try await node.status(of: id(2)).isConnected }
        let refusals = try await node.counters.dropped.values.reduce(0, +)
        try await Stranger.sendDatagram(datagram, to: description.nodes[0].peer)
        try await eventually("its message is refused") { try await node.counters.dropped.values.reduce(0, +) > refusals }
        #expect(node.inbox.services.isEmpty)

        try await node.send(.handover(Handover(ballot: Ballot(round: 1, node: id(1)))), to: id(2))
        try await node.on { [message] transport in
            transport.send(message, to: id(2), shard: shard)
            transport.send(.scriptsKilled)
        }
        try await eventually("the held messages are dropped") { try await node.counters.queueDropped == 3 }
        #expect(try await node.status(of: id(2)).messagesSentByStream == 0)
        try await node.stop()
        try await listener.close()
    }

    /// The second round shows that a stray old process does not cut off the upgraded one.
    @Test func upgradedPeerIsAdmitted() async throws {
        let description = try await loopbackCluster()
        let node = try await RunningNode(description, id(1), on: group.next())
        try await sendOldProbes(to: node, in: description)
        let upgraded = try await RunningNode(description, id(2), on: group.next())
        try await node.waitForHello(of: id(2))
        try await eventually("the stream is open") { try await node.status(of: id(2)).isConnected }
        for round in 1...2 {
            try await node.on { [message] in $0.send(message, to: id(2), shard: shard) }
            try await eventually("the message comes") { upgraded.inbox.services.count == round }
            try await sendOldProbes(to: node, in: description)
        }
        try await node.stop()
        try await upgraded.stop()
    }
}
