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
        try sender.heard(receiver.hello, from: two)
        try receiver.heard(sender.hello, from: one)
    }

    @Test(arguments: 1...20 as ClosedRange<UInt64>, [4, 5] as [UInt8]) func everyMessageRoundTripsInNewerVersions(
        seed: UInt64, newest: UInt8
    ) throws {
        let receiver = FrameCodec(cluster: cluster(), node: two, newestVersion: newest)
        try sender.heard(receiver.hello, from: two)
        try receiver.heard(sender.hello, from: one)
        var maker = MessageMaker(seed: seed, version: newest)
        let sections = maker.sections()
        let frame = sender.frame(of: sections)
        #expect(version(of: frame) == newest)
        #expect(try receiver.sections(in: frame) == sections)
        for section in sections { #expect(try receiver.sections(in: sender.frame(of: [section])) == [section]) }
    }

    /// Two nodes of any release speak the first version after a reconnect.
    @Test(arguments: [false, true]) func everyVersionKeepsReadLeaseFieldsOrDropsTheProbe(isNewest: Bool) throws {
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
                        answeredProbe: probe, horizon: horizon)))
        }
        let grants = NodeReadGrants(lease: .milliseconds(200), groups: GroupSet(bytes: [1]))
        let ofNode = NodeHeartbeat(
            sentAt: maker.processTime(), lease: .zero, groups: GroupSet(bytes: [3]), answeredProbe: nil, readGrants: grants)
        let whole = [section(.handover(Handover(ballot: ballot, holders: [one, two]))), .node(.heartbeat(ofNode))]
        #expect(try receiver.sections(in: sender.frame(of: whole)) == whole)
        let marked = heartbeat(probe: .zero, horizon: Slot(6))
        #expect(try receiver.sections(in: sender.frame(of: [marked])) == [isNewest ? marked : heartbeat(probe: nil, horizon: Slot(5))])
    }

    @Test func everyFlippedBitIsDetected() throws {
        try greet()
        var maker = MessageMaker(seed: 1, version: 4)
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
        try sender.heard(receiver.hello, from: two)
        #expect(version(of: sender.frame(of: [])) == 5)
        sender.reconnects(to: two)
        #expect(version(of: sender.frame(of: [])) == 3)
    }

    /// The probes of the first release contain zeros in place of the hello.
    @Test func peerOfTheFirstReleaseGetsTheFirstVersion() throws {
        try greet()
        try sender.heard(nil, from: two)
        #expect(version(of: sender.frame(of: [])) == 3)
        let old = FrameCodec(cluster: cluster(), node: two, newestVersion: 3, supportedLevel: .v1)
        #expect(old.hello == nil)
        #expect(throws: WireError.version(theirs: 5, newest: 3)) {
            try sender.heard(receiver.hello, from: two)
            _ = try old.frame(datagram: sender.frame(of: []))
        }
    }

    /// A process that has just started does not know yet whether the sender has the same shards.
    @Test func messagesInANewerVersionAreRefusedBeforeAHello() throws {
        try sender.heard(receiver.hello, from: two)
        let frame = try receiver.frame(datagram: sender.frame(of: []))
        #expect(throws: WireError.noHello(one)) { try receiver.checkHello(before: frame) }
        try receiver.heard(sender.hello, from: one)
        try receiver.checkHello(before: frame)
        sender.reconnects(to: two)
        try FrameCodec(cluster: cluster(), node: two).checkHello(before: try receiver.frame(datagram: sender.frame(of: [])))
    }

    /// Between a reconnect and the next hello, two new nodes speak version 3. A snapshot request in that version does not contain the
    /// feature level of its sender.
    @Test func oldVersionSnapshotRequestGetsTheLevelOfTheLastHello() throws {
        let request = SnapshotRequest(atLeast: 5, slot: 0, offset: 0, supportedLevel: FeatureLevel.newest.rawValue)
        let need = Section.service(.snapshotWanted(request), ShardID(rawValue: 1))
        let old = SnapshotRequest(atLeast: 5, slot: 0, offset: 0, supportedLevel: FeatureLevel.v1.rawValue)
        #expect(try receiver.sections(in: sender.frame(of: [need])) == [.service(.snapshotWanted(old), ShardID(rawValue: 1))])
        try greet()
        sender.reconnects(to: two)
        receiver.reconnects(to: one)
        let frame = sender.frame(of: [need])
        #expect(version(of: frame) == 3)
        #expect(try receiver.sections(in: frame) == [need])
        // Another program may have started on the sender's node, with an empty disk. For the group, only the level in the message itself
        // counts.
        let introduction = Introduction(stage: .bootstrapping, members: [], supportedLevel: .newest, wantsAnswer: false)
        let replica = ReplicaIdentity(node: one, incarnation: Incarnation(rawValue: 1), boot: Boot(rawValue: 1))
        let to = ReplicaIdentity(node: two, incarnation: .unknown, boot: .unknown)
        let envelope = Envelope(from: replica, to: to, configuration: 0, message: .introduction(introduction))
        let read = try receiver.sections(in: sender.frame(of: [.envelope(envelope, ShardID(rawValue: 1))]))
        guard case .envelope(let heard, _)? = read.first, case .introduction(let message) = heard.message else {
            Issue.record("no introduction, but \(read)")
            return
        }
        #expect(message.supportedLevel == .v1)
    }

    @Test func aHelloOfAnotherClusterIsRefused() throws {
        receiver.clusterIdentity = 7
        sender.clusterIdentity = 8
        #expect(throws: WireError.foreignCluster) { try receiver.heard(sender.hello, from: one) }
        // A node that does not know yet that its cluster is bootstrapped may still take part in it.
        sender.clusterIdentity = 0
        try greet()
        #expect(try receiver.sections(in: sender.frame(of: [])) == [])
        sender.clusterIdentity = 8
        #expect(throws: WireError.foreignCluster) { try receiver.frame(datagram: sender.frame(of: [])) }
    }

    @Test func mapIdentitySeparatesClustersIfClusterIdentityIsUnknown() throws {
        (receiver.clusterIdentity, receiver.mapIdentity) = (7, 1)
        try greet()
        sender.mapIdentity = 2
        #expect(throws: WireError.foreignCluster) { try receiver.heard(sender.hello, from: one) }
        #expect(throws: WireError.foreignCluster) { try sender.heard(receiver.hello, from: two) }
        // The same cluster has begun a new map.
        sender.clusterIdentity = 7
        try greet()
    }

    @Test func aRefusedHelloLeavesThePeerAsItWas() throws {
        receiver.clusterIdentity = 7
        try greet()
        let namesake = FrameCodec(cluster: cluster(), node: one)
        namesake.clusterIdentity = 8
        let greeting = namesake.frame(of: [.link(.greeting), .link(.probe(number: 1, hello: namesake.hello, padding: 0))])
        #expect(throws: WireError.foreignCluster) { try receiver.checkSender(of: receiver.frame(datagram: greeting)) }
        #expect(throws: WireError.foreignCluster) { try receiver.heard(namesake.hello, from: one) }
        #expect(receiver.version(for: one) == WireVersion.newest)
        try receiver.checkHello(before: receiver.frame(datagram: sender.frame(of: [])))
    }

    @Test func aHelloFromAnotherClusterFileIsRefused() {
        let other = FrameCodec(cluster: cluster(shards: ["low: a..m"]), node: one)
        #expect(throws: WireError.foreignCluster) { try receiver.heard(other.hello, from: one) }
        let reordered = FrameCodec(cluster: cluster(nodes: ["gamma", "beta", "alpha"]), node: one)
        #expect(throws: WireError.misnamedSender(one)) { try receiver.heard(reordered.hello, from: one) }
    }

    @Test func version4HeaderMatchesTheGoldenBytes() throws {
        let receiver = FrameCodec(cluster: cluster(), node: two, newestVersion: 4)
        sender.clusterIdentity = 0x0102_0304_0506_0708
        try sender.heard(receiver.hello, from: two)
        let frame = sender.frame(of: [.link(.echo(number: 7))])
        let digits = frame.readableBytesView.map { String(UInt16($0) | 0x100, radix: 16).suffix(2) }.joined()
        // Magic, version, flags, sender, receiver, length; then cluster, checksum, and an echo.
        #expect(digits.hasPrefix("44435245" + "0400" + "01000200" + "11000000" + "0807060504030201"))
        #expect(digits.hasSuffix("420000000008000000" + "0700000000000000"))
        #expect(frame.readableBytes == 30 + 17)
    }
}
