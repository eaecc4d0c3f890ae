import DecreeEncryption
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DecreeSharding
import DecreeTransport
import DecreeWire
import Foundation
import NIOCore
import NIOPosix
import Testing

/// Certificates in a folder that is removed with the value.
private final class Certificates: Sendable {
    let folder = FileManager.default.temporaryDirectory.path + "/decree-certificates-" + UUID().uuidString
    private let now: Date

    /// `now` is when the certificates are made.
    init(now: Date = Date()) throws {
        self.now = now
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        let maker = try CertificateMaker(cluster: "test", now: now)
        try write(try maker.authority(), "authority")
        for name in ["node1", "node2", "node3"] { try write(try maker.make(name: name, hosts: ["127.0.0.1"], days: 1), name) }
    }

    deinit { try? FileManager.default.removeItem(atPath: folder) }

    private func write(_ pair: CertificateMaker.CertificateAndKey, _ name: String) throws {
        try Data(pair.certificate.utf8).write(to: URL(fileURLWithPath: "\(folder)/\(name).pem"))
        try Data(pair.key.utf8).write(to: URL(fileURLWithPath: "\(folder)/\(name).key"))
    }

    func encryption(of node: String, acceptsPlaintext: Bool = false) throws -> Encryption {
        let settings = EncryptionSettings(folder: folder, acceptsPlaintext: acceptsPlaintext, clientsNeedCertificates: false)
        return try Encryption(settings, folder: folder, node: node)
    }

    /// Replaces the certificate and key of `name` with those of `other`.
    func give(_ name: String, the other: String) throws {
        for suffix in ["pem", "key"] {
            try FileManager.default.removeItem(atPath: "\(folder)/\(name).\(suffix)")
            try FileManager.default.copyItem(atPath: "\(folder)/\(other).\(suffix)", toPath: "\(folder)/\(name).\(suffix)")
        }
    }
}

@Suite struct EncryptionTests {
    private let small = Message.handover(Handover(ballot: Ballot(round: 1, node: id(1))))

    private func pair(
        _ description: ClusterDescription, _ first: Encryption?, _ second: Encryption?,
        _ body: (RunningNode, RunningNode) async throws -> Void
    ) async throws {
        let group = MultiThreadedEventLoopGroup.singleton
        let nodes = [
            try await RunningNode(description, id(1), on: group.next(), encryption: first),
            try await RunningNode(description, id(2), on: group.next(), encryption: second),
        ]
        try await body(nodes[0], nodes[1])
        for node in nodes { try await node.stop() }
    }

    private func exchange(_ first: RunningNode, _ second: RunningNode) async throws {
        for (from, to) in [(first, second), (second, first)] {
            try await eventually("datagrams get through") { try await from.status(of: to.node).path == .udp }
            let before = to.inbox.envelopes.count
            try await from.waitForHello(of: to.node)
            try await from.send(small, to: to.node)
            try await from.on { $0.send(.queryRefused(token: 1, .busy), to: to.node, shard: shard) }
            try await eventually("a datagram comes") { to.inbox.envelopes.count > before }
            try await eventually("a message comes by stream") { !to.inbox.services.isEmpty }
        }
    }

    @Test func encryptedNodesTalkByStreamAndDatagram() async throws {
        let certificates = try Certificates()
        try await pair(
            try await loopbackCluster(), try certificates.encryption(of: "node1"), try certificates.encryption(of: "node2")
        ) { first, second in
            try await exchange(first, second)
            let dropped = try await first.counters.dropped
            #expect(dropped.keys.allSatisfy { $0 == .unknownKey }, "\(dropped)")
        }
    }

    /// Two nodes of a cluster that is switching to encryption: one does not encrypt yet, or both still accept plain text.
    @Test(arguments: [(true, false), (false, true), (true, true)]) func encryptionCanBeEnabledNodeByNode(first: Bool, second: Bool)
        async throws
    {
        let certificates = try Certificates()
        let encryptions = try [(first, "node1"), (second, "node2")].map { isEncrypted, name in
            isEncrypted ? try certificates.encryption(of: name, acceptsPlaintext: true) : nil
        }
        try await pair(try await loopbackCluster(), encryptions[0], encryptions[1], exchange)
        if first, second {
            // Now one node requires encryption.
            let strict = try certificates.encryption(of: "node2")
            try await pair(try await loopbackCluster(), encryptions[0], strict, exchange)
        }
    }

    @Test func unresponsivePeerCausesNoFallbackToPlainText() async throws {
        final class FirstByte: ChannelInboundHandler {
            typealias InboundIn = ByteBuffer
            private var take: ((UInt8?) -> Void)?

            init(_ take: @escaping (UInt8?) -> Void) { self.take = take }

            func channelRead(context: ChannelHandlerContext, data: NIOAny) { take.take()?(unwrapInboundIn(data).readableBytesView.first) }
        }
        let (description, certificates) = (try await loopbackCluster(), try Certificates())
        let (group, (bytes, seen)) = (MultiThreadedEventLoopGroup.singleton, AsyncStream.makeStream(of: UInt8?.self))
        let silent = try await ServerBootstrap(group: group).childChannelInitializer { channel in
            channel.eventLoop.makeCompletedFuture { try channel.pipeline.syncOperations.addHandler(FirstByte { seen.yield($0) }) }
        }.bind(host: "127.0.0.1", port: description.nodes[1].peer.port).get()
        var limits = TransportLimits.quick
        limits.streamSilenceMax = .milliseconds(100)
        let encryption = try certificates.encryption(of: "node1", acceptsPlaintext: true)
        let node = try await RunningNode(description, id(1), on: group.next(), limits: limits, encryption: encryption)
        let handshake: UInt8 = 0x16
        for await byte in bytes.prefix(5) { #expect(byte == handshake) }
        try await node.stop()
        try await silent.close()
    }

    private func expectRefusal(
        _ reason: DropReason, _ line: String, _ first: Encryption?, _ second: Encryption?
    ) async throws {
        try await pair(try await loopbackCluster(), first, second) { first, second in
            try await eventually("it is counted") { try await first.counters.dropped[reason] ?? 0 > 0 }
            #expect(first.inbox.lines.contains { $0.contains(line) }, "\(first.inbox.lines)")
            try await second.send(small, to: first.node)
            #expect(try await first.status(of: second.node).path != .udp)
            #expect(first.inbox.envelopes.isEmpty)
        }
    }

    @Test func peerWithAForeignExpiredOrMissingCertificateIsRefused() async throws {
        let (certificates, others) = (try Certificates(), try Certificates())
        let first = try certificates.encryption(of: "node1")
        try await expectRefusal(.certificate, "is not from this cluster's authority", first, try others.encryption(of: "node2"))
        try await expectRefusal(.plain, "all nodes need tls: in their cluster file", first, nil)
        let expired = try Certificates(now: Date(timeIntervalSinceNow: -3 * 86_400))
        try await expectRefusal(.certificate, "has expired, on ", try expired.encryption(of: "node1"), try expired.encryption(of: "node2"))
    }

    /// The node also trusts the cluster's authority, so it has no reason to refuse its peer.
    @Test func aNodeIsToldThatItsCertificateIsRefused() async throws {
        let (certificates, others) = (try Certificates(), try Certificates())
        let authorities = try [others, certificates].map { try String(contentsOfFile: $0.folder + "/authority.pem", encoding: .utf8) }
        try authorities.joined(separator: "\n").write(toFile: others.folder + "/authority.pem", atomically: false, encoding: .utf8)
        let (first, second) = (try others.encryption(of: "node1"), try certificates.encryption(of: "node2"))
        try await expectRefusal(.certificate, "node2 refuses this node's certificate", first, second)
    }

    /// Node 3's certificate does not make its owner node 2.
    @Test func nodeCannotImpersonateAnother() async throws {
        let certificates = try Certificates()
        let first = try certificates.encryption(of: "node1")
        try certificates.give("node2", the: "node3")
        #expect(throws: EncryptionProblem.self) { try certificates.encryption(of: "node2") }
        // The certificate's owner has a cluster file in which it is node 2.
        let description = try await loopbackCluster(nodes: 3)
        let third = try certificates.encryption(of: "node3")
        let node = try await RunningNode(description, id(1), on: MultiThreadedEventLoopGroup.singleton.next(), encryption: first)
        let swapped = [description.nodes[0], description.nodes[1]]
        let impostor = try await RunningNode(
            ClusterDescription(name: "test", nodes: swapped, shards: [], settings: description.settings), id(2),
            on: MultiThreadedEventLoopGroup.singleton.next(), encryption: third)
        try await eventually("it is counted") {
            let dropped = try await node.counters.dropped
            return dropped[.certificate] ?? 0 > 0 && dropped[.misnamedSender] ?? 0 > 0
        }
        #expect(node.inbox.lines.contains { $0.contains("its certificate is that of node3, and not of node2") }, "\(node.inbox.lines)")
        #expect(node.inbox.lines.contains { $0.contains("shows the certificate of somebody else") }, "\(node.inbox.lines)")
        for node in [node, impostor] { try await node.stop() }
    }

    /// Node 2's key does not let its owner speak for node 3.
    @Test func datagramWithSpoofedSenderIsDropped() async throws {
        let certificates = try Certificates()
        let description = try await loopbackCluster(nodes: 3)
        let node = try await RunningNode(
            description, id(1), on: MultiThreadedEventLoopGroup.singleton.next(), encryption: try certificates.encryption(of: "node1"))
        let encryption = try certificates.encryption(of: "node2")
        let address = description.nodes[0].peer
        let stream = try await ClientBootstrap(group: .singletonMultiThreadedEventLoopGroup).channelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
                try channel.pipeline.syncOperations.addHandler(try encryption.handler(dialling: "node1") { _ in })
            }
        }.connect(host: address.host, port: address.port).get()
        var sealer = DatagramSealer(sender: 2)
        let key = sealer.makeKey(before: 1, at: .now())
        sealer.recordEcho(1)
        let message = LinkMessage.datagramKey(number: key.number, bytes: key.bytes)
        try await stream.writeAndFlush(FrameCodec(cluster: description, node: id(2)).frame(to: id(1), message))
        try await eventually("the key has come") { try await node.counters.framesReceived > 0 }
        let foreign = FrameCodec(cluster: description, node: id(3)).frame(to: id(1))
        try await Stranger.sendDatagram(try #require(sealer.seal(foreign)), to: address)
        try await eventually("it is counted") { try await node.counters.dropped[.misnamedSender] == 1 }
        try await stream.close()
        try await node.stop()
    }

    @Test func forgedDatagramsAreDropped() async throws {
        let certificates = try Certificates()
        let description = try await loopbackCluster()
        try await pair(description, try certificates.encryption(of: "node1"), try certificates.encryption(of: "node2")) { first, second in
            try await exchange(first, second)
            let plain = FrameCodec(cluster: description, node: id(2)).frame(to: id(1))
            try await Stranger.sendDatagram(plain, to: description.nodes[0].peer)
            var sealer = DatagramSealer(sender: 2)
            _ = sealer.makeKey(before: 1, at: .now())
            sealer.recordEcho(1)
            let before = try await first.counters.dropped[.unknownKey] ?? 0
            try await Stranger.sendDatagram(try #require(sealer.seal(plain)), to: description.nodes[0].peer)
            try await eventually("both are counted") {
                let dropped = try await first.counters.dropped
                return dropped[.plain] == 1 && dropped[.unknownKey] ?? 0 > before
            }
        }
    }
}
