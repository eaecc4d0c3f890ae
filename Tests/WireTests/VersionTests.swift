import DecreePaxos
import DecreeShardState
import DecreeSharding
import DecreeWire
import NIOCore
import Testing

/// Tests how two nodes agree on a newer version of the protocol, and when they return to the first one.
@Suite struct VersionTests {
    let sender = FrameCodec(cluster: cluster(), node: one)
    let receiver = FrameCodec(cluster: cluster(), node: two)

    private func version(of frame: ByteBuffer) -> UInt8? { frame.getInteger(at: 4) }

    /// Exchanges hello messages, as probes do in both directions.
    private func greet() throws {
        try sender.recordHello(receiver.hello, from: two)
        try receiver.recordHello(sender.hello, from: one)
    }

    @Test(arguments: 1...20 as ClosedRange<UInt64>) func everyMessageRoundTripsInTheNewestVersion(seed: UInt64) throws {
        try greet()
        var maker = MessageMaker(seed: seed, version: WireVersion.newest)
        let sections = maker.sections()
        let frame = sender.frame(of: sections)
        #expect(version(of: frame) == WireVersion.newest)
        #expect(try receiver.sections(in: frame) == sections)
        for section in sections { #expect(try receiver.sections(in: sender.frame(of: [section])) == [section]) }
    }

    /// Two nodes of any release speak the first version after a reconnect.
    @Test(arguments: [false, true]) func readLeaseFieldsRoundTripOrDegradeSafelyInOldWireVersion(isNewest: Bool) throws {
        if isNewest { try greet() }
        var maker = MessageMaker(seed: 1)
        let (from, to, ballot) = (maker.identity(one), maker.identity(two), maker.ballot())
        func section(_ message: Message) -> Section {
            .envelope(Envelope(from: from, to: to, configuration: 1, message: message), ShardID(rawValue: 1))
        }
        func heartbeat(probe: Instant?, horizon: Slot) -> Section {
            section(
                .heartbeat(
                    Heartbeat(
                        ballot: ballot, ballotFirstSlot: Slot(1), chosenUpTo: Slot(5), sentAt: .zero, lease: .zero, lastAcknowledged: .none,
                        echoedProbe: probe, horizon: horizon)))
        }
        let grants = NodeReadGrants(lease: .milliseconds(200), groups: GroupBitSet(bytes: [1]))
        let ofNode = NodeHeartbeat(
            sentAt: maker.processTime(), lease: .zero, groups: GroupBitSet(bytes: [3]), echoedProbe: nil, readGrants: grants)
        let whole = [section(.handover(Handover(ballot: ballot, leaseHolders: [one, two]))), .node(.heartbeat(ofNode))]
        #expect(try receiver.sections(in: sender.frame(of: whole)) == whole)
        let marked = heartbeat(probe: .zero, horizon: Slot(6))
        #expect(try receiver.sections(in: sender.frame(of: [marked])) == [isNewest ? marked : heartbeat(probe: nil, horizon: Slot(5))])
    }

    @Test func everyFlippedBitIsDetected() throws {
        try greet()
        var maker = MessageMaker(seed: 1, version: WireVersion.newest)
        let frame = sender.frame(of: maker.sections())
        let accepted = (0..<frame.readableBytes * 8).filter { bit in
            var flipped = frame
            let byte = flipped.getInteger(at: bit / 8, as: UInt8.self) ?? 0
            flipped.setInteger(byte ^ 1 << UInt8(bit % 8), at: bit / 8)
            return (try? receiver.frame(datagram: flipped)) != nil
        }
        #expect(accepted.isEmpty)
    }

    @Test func firstVersionIsUsedUntilThePeersHelloArrives() throws {
        #expect(version(of: sender.frame(of: [])) == 3)
        try sender.recordHello(receiver.hello, from: two)
        #expect(version(of: sender.frame(of: [])) == 6)
        sender.reconnects(to: two)
        #expect(version(of: sender.frame(of: [])) == 3)
    }

    @Test func peerOnPreviousReleaseIsSentNewestWireVersion() throws {
        try sender.recordHello(FrameCodec(cluster: cluster(), node: two, supportedLevel: .floor).hello, from: two)
        #expect(version(of: sender.frame(of: [])) == 5)
    }

    @Test(arguments: 1..<FeatureLevel.floor.rawValue) func helloFromUnsupportedOldReleaseIsRefused(number: UInt16) throws {
        let level = FeatureLevel(rawValue: number)
        let old = FrameCodec(cluster: cluster(), node: one, supportedLevel: level)
        let greeting = try receiver.frame(
            datagram: old.frame(of: [.link(.greeting), .link(.probe(number: 1, hello: old.hello, padding: 0))]))
        #expect(throws: WireError.oldRelease(one, level)) { try receiver.checkSender(of: greeting) }
        #expect(throws: WireError.oldRelease(one, level)) { try receiver.recordHello(old.hello, from: one) }
        #expect(throws: WireError.noHello(one)) { try receiver.checkHello(before: greeting) }
    }

    /// The probes of release 0.1.0 contain zeros in place of the hello.
    @Test func probeWithoutAHelloIsRefused() throws {
        let probe = try receiver.frame(datagram: sender.frame(of: [.link(.probe(number: 1, hello: nil, padding: 100))]))
        #expect(throws: WireError.oldRelease(one, .v1)) { try receiver.checkSender(of: probe) }
    }

    /// Release 0.3.0 switches to version 4 once it has this node's hello, and so may never send a probe in version 3.
    @Test func version4FrameIsRefusedAsOldRelease() throws {
        try greet()
        let old = FrameCodec(cluster: cluster(), node: one, supportedLevel: FeatureLevel(rawValue: 3))
        var bytes = ByteBuffer()
        let open = sender.openFrame(to: two, in: &bytes)
        bytes.setInteger(4 as UInt8, at: 4)
        bytes.writeSection(LinkMessage.probe(number: 1, hello: old.hello, padding: 0))
        sender.closeFrame(open, in: &bytes)
        let frame = try receiver.frame(datagram: bytes)
        #expect(throws: WireError.oldRelease(one, FeatureLevel(rawValue: 3))) { try receiver.checkSender(of: frame) }
        #expect(throws: WireError.version(theirs: 4)) { try receiver.checkHello(before: frame) }
    }

    /// A process that has just started knows neither the sender's release nor its shards.
    @Test(arguments: [false, true]) func messagesAreRefusedBeforeAHello(isNewest: Bool) throws {
        if isNewest { try sender.recordHello(receiver.hello, from: two) }
        let frame = try receiver.frame(datagram: sender.frame(of: []))
        #expect(throws: WireError.noHello(one)) { try receiver.checkHello(before: frame) }
        try receiver.recordHello(sender.hello, from: one)
        receiver.reconnects(to: one)
        try receiver.checkHello(before: frame)
    }

    @Test func firstVersionFrameImpliesMinimumFeatureLevel() throws {
        func request(_ level: FeatureLevel) -> Section {
            .service(.snapshotWanted(SnapshotRequest(atLeast: 5, slot: 0, offset: 0, supportedLevel: level.rawValue)), ShardID(rawValue: 1))
        }
        #expect(try receiver.sections(in: sender.frame(of: [request(.newest)])) == [request(.floor)])
    }

    @Test func aHelloOfAnotherClusterIsRefused() throws {
        receiver.clusterIdentity = 7
        sender.clusterIdentity = 8
        #expect(throws: WireError.foreignCluster) { try receiver.recordHello(sender.hello, from: one) }
        // A node that does not know yet that its cluster is bootstrapped may still take part in it.
        sender.clusterIdentity = 0
        try greet()
        #expect(try receiver.sections(in: sender.frame(of: [])) == [])
        sender.clusterIdentity = 8
        #expect(throws: WireError.foreignCluster) { try receiver.frame(datagram: sender.frame(of: [])) }
    }

    @Test func helloWithOtherMapIDIsRefusedUnlessClusterIDsMatch() throws {
        (receiver.clusterIdentity, receiver.mapIdentity) = (7, 1)
        try greet()
        sender.mapIdentity = 2
        #expect(throws: WireError.foreignCluster) { try receiver.recordHello(sender.hello, from: one) }
        #expect(throws: WireError.foreignCluster) { try sender.recordHello(receiver.hello, from: two) }
        // The same cluster has begun a new map.
        sender.clusterIdentity = 7
        try greet()
    }

    /// A directory of release 0.7.0 has no identity.
    @Test func helloWithOtherMapGenesisIsRefusedIfMapIDIsMissing() throws {
        (receiver.mapIdentity, receiver.mapGenesis, sender.mapGenesis) = (1, 5, 6)
        #expect(throws: WireError.foreignCluster) { try receiver.recordHello(sender.hello, from: one) }
        #expect(throws: WireError.foreignCluster) { try sender.recordHello(receiver.hello, from: two) }
        sender.mapIdentity = 1
        try greet()
    }

    @Test func peerMayBeForeignUntilLocalMapIDIsKnown() throws {
        (receiver.clusterIdentity, sender.mapIdentity) = (7, 1)
        try greet()
        #expect(receiver.mayBeOfOtherCluster(one) && !sender.mayBeOfOtherCluster(two))
        receiver.mapIdentity = 1
        #expect(!receiver.mayBeOfOtherCluster(one))
    }

    /// The map may have no majority, so its identity can't be read.
    @Test func peerWithTheSameMapGenesisIsConfirmed() throws {
        (sender.mapIdentity, sender.mapGenesis, receiver.mapGenesis) = (1, 5, 5)
        try greet()
        #expect(!receiver.mayBeOfOtherCluster(one))
    }

    @Test func refusedHelloDoesNotChangeNegotiatedPeerState() throws {
        receiver.clusterIdentity = 7
        try greet()
        let namesake = FrameCodec(cluster: cluster(), node: one)
        namesake.clusterIdentity = 8
        let greeting = namesake.frame(of: [.link(.greeting), .link(.probe(number: 1, hello: namesake.hello, padding: 0))])
        #expect(throws: WireError.foreignCluster) { try receiver.checkSender(of: receiver.frame(datagram: greeting)) }
        #expect(throws: WireError.foreignCluster) { try receiver.recordHello(namesake.hello, from: one) }
        let old = FrameCodec(cluster: cluster(), node: one, supportedLevel: FeatureLevel(rawValue: 6))
        #expect(throws: WireError.oldRelease(one, FeatureLevel(rawValue: 6))) { try receiver.recordHello(old.hello, from: one) }
        #expect(receiver.version(for: one) == WireVersion.newest)
        try receiver.checkHello(before: receiver.frame(datagram: sender.frame(of: [])))
    }

    @Test func aHelloFromAnotherClusterFileIsRefused() {
        let other = FrameCodec(cluster: cluster(shards: ["low: a..m"]), node: one)
        #expect(throws: WireError.foreignCluster) { try receiver.recordHello(other.hello, from: one) }
        let reordered = FrameCodec(cluster: cluster(nodes: ["gamma", "beta", "alpha"]), node: one)
        #expect(throws: WireError.misnamedSender(one)) { try receiver.recordHello(reordered.hello, from: one) }
    }

    @Test func version6HeaderMatchesTheGoldenBytes() throws {
        sender.clusterIdentity = 0x0102_0304_0506_0708
        try sender.recordHello(receiver.hello, from: two)
        let frame = sender.frame(of: [.link(.echo(number: 7))])
        let digits = frame.readableBytesView.map { String(UInt16($0) | 0x100, radix: 16).suffix(2) }.joined()
        // Magic, version, flags, sender, receiver, length; then cluster, checksum, and an echo.
        #expect(digits.hasPrefix("44435245" + "0600" + "01000200" + "11000000" + "0807060504030201"))
        #expect(digits.hasSuffix("420000000008000000" + "0700000000000000"))
        #expect(frame.readableBytes == 30 + 17)
    }
}
