import DecreePaxos
import Testing

/// Tests slow links. A replica that waits for a large transfer has to watch its progress, and must not use a fixed deadline.
@Suite struct SlowLinkRuleTests {
    private static let entryBytes = 10_000
    private static let count = 40

    private func text(_ number: Int) -> String { "\(number)" + String(repeating: ".", count: Self.entryBytes) }

    /// - Parameter knowsStreams: If false, leaders treat all messages as datagrams, so only their timeouts prevent duplicates.
    private func makeFixture(of nodes: UInt16 = 3, entriesInAMessage: Int = 3, knowsStreams: Bool = true) throws -> Fixture {
        var settings = Settings()
        if !knowsStreams { settings.streamedMessageBytesMin = .max }
        settings.messageBytesMax = entriesInAMessage * (Self.entryBytes + 100)
        return try Fixture(nodes, settings: settings)
    }

    /// The other nodes have accepted the entries of n1, but do not know that they are chosen. n1 is down.
    private func makeOpenLinks(_ count: Int, of nodes: UInt16 = 3, bytesPerMillisecond: Int, knowsStreams: Bool = true) throws -> SlowLinks
    {
        var fixture = try makeFixture(of: nodes, knowsStreams: knowsStreams)
        try fixture.elect(n1)
        fixture.propose((1...count).map(text), at: n1)
        let accepts = fixture.mail
        fixture.mail = []
        for envelope in accepts { fixture.step(envelope.to.node, .received(envelope)) }
        for node in fixture.members where node != n1 { try fixture.sync(node) }
        fixture.mail = []
        var links = SlowLinks(fixture, bytesPerMillisecond: bytesPerMillisecond)
        links.down = [n1]
        return links
    }

    /// A round trip to n3 takes 100 ms, in which the leader proposes 40 of α = 64 slots. It keeps no applied entries, so n3 has to fetch
    /// what it has missed.
    @Test func distantFollowerCatchesUpUnderSteadyWrites() throws {
        var settings = Settings()
        settings.alpha = 64
        settings.retainedEntriesMax = 0
        var fixture = try Fixture(settings: settings)
        try fixture.elect(n1)
        var distant: [(step: Int, envelope: Envelope)] = []
        var lastFetch = 0
        for step in 0..<600 {
            fixture.pass(.milliseconds(10))
            fixture.propose(["a", "b", "c", "d"], at: n1)
            for node in fixture.members where fixture.now >= fixture[node].deadline { fixture.tick(node) }
            while distant.first?.step == step, case let envelope = distant.removeFirst().envelope {
                if case .fetch = envelope.message { lastFetch = step }
                fixture.step(envelope.to.node, .received(envelope))
            }
            try fixture.settle { envelope in
                guard envelope.from.node == n3 || envelope.to.node == n3 else { return false }
                if !(50..<75).contains(step) { distant.append((step + 5, envelope)) }
                return true
            }
        }
        #expect((75..<200).contains(lastFetch))
        #expect(fixture[n3].chosenUpTo.distance(to: fixture[n1].chosenUpTo) < 40)
    }

    /// The promise takes 2 s, and each of its parts 150 ms. A candidate that gave up after 400 ms would never finish.
    @Test func candidacyContinuesWhilePromisePartsArrive() throws {
        var links = try makeOpenLinks(Self.count, bytesPerMillisecond: 200)
        #expect(try links.run(milliseconds: 4_000) { $0[n2].leads != nil || $0[n3].leads != nil })
        let stood = links.fixture.notices.count { if case .isCandidate = $0 { true } else { false } }
        #expect(stood == 2, "n1 stood once, and one of the others")
        #expect(links.bytesSent < 2 * Self.count * Self.entryBytes, "what is on its way is not sent again")
    }

    @Test func promiseInFlightIsNotResent() throws {
        var fixture = try makeOpenLinks(9, bytesPerMillisecond: 1).fixture
        fixture.pass(fixture.settings.electionTimeout)
        let ballot = Ballot(round: 9, node: n3)
        func parts(_ received: UInt16?) throws -> [UInt16] {
            fixture.mail = []
            fixture.handle(.prepare(Prepare(ballot: ballot, from: Slot(1), releasedBallot: nil, received: received)), from: n3, at: n2)
            try fixture.sync(n2)
            return fixture.mail.compactMap { if case .promise(let message) = $0.message { message.part } else { nil } }
        }
        let all = try parts(nil)
        #expect(all.count > 3 && all == Array(0..<UInt16(all.count)))
        #expect(try parts(0) == [0], "it says that there is more, which may be on its way")
        #expect(try parts(2) == Array(all[2...]))
        #expect(try parts(nil) == all, "a candidate of the first release says nothing of what it has")
    }

    /// With five nodes, a candidate needs three promises. Nodes that have promised receive only the message that the candidate is still
    /// working. They must not become candidates meanwhile.
    @Test func acceptorsWaitForACandidateThatIsMakingProgress() throws {
        var links = try makeOpenLinks(Self.count, of: 5, bytesPerMillisecond: 200)
        #expect(try links.run(milliseconds: 4_000) { fixture in fixture.members.contains { $0 != n1 && fixture[$0].leads != nil } })
        let stood = links.fixture.notices.count { if case .isCandidate = $0 { true } else { false } }
        #expect(stood == 2, "n1 stood once, and one of the others")
    }

    /// The new leader proposes all entries again. Each message takes longer than two heartbeat intervals.
    @Test(arguments: [false, true]) func entriesInFlightOnASlowLinkAreRarelyResent(knowsStreams: Bool) throws {
        var links = try makeOpenLinks(Self.count, bytesPerMillisecond: 200, knowsStreams: knowsStreams)
        let last = Slot(UInt64(Self.count))
        #expect(try links.run(milliseconds: 12_000) { max($0[n2].chosenUpTo, $0[n3].chosenUpTo) > last })
        #expect(links.bytesSent < 5 * Self.count * Self.entryBytes, "to both of the others, and little of it twice")
    }

    /// Entries are proposed faster than the links carry them. Acknowledgements come one after the other, each long after its entry was
    /// sent, and a long message then keeps them waiting for a while.
    @Test(arguments: [false, true]) func queueingDelayIsNotMistakenForLoss(knowsStreams: Bool) throws {
        var fixture = try makeFixture(entriesInAMessage: 12, knowsStreams: knowsStreams)
        try fixture.elect(n1)
        for number in 1...20 { fixture.propose([text(number)], at: n1) }
        var links = SlowLinks(fixture, bytesPerMillisecond: 400)
        var count = 20
        for round in 2...80 {
            let texts = (0..<(round.isMultiple(of: 20) ? 12 : 1)).map { text(round * 20 + $0) }
            count += texts.count
            links.fixture.propose(texts, at: n1)
            _ = try links.run(milliseconds: 24) { _ in false }
        }
        let last = Slot(UInt64(count))
        #expect(try links.run(milliseconds: 12_000) { fixture in fixture.members.allSatisfy { fixture[$0].chosenUpTo > last } })
        #expect(links.bytesSent < 9 * count * Self.entryBytes / 4, "\(links.bytesSent / Self.entryBytes) entries for \(count) at two nodes")
    }

    /// n1 has just proposed one message of `count` long entries. All earlier round trips took no time.
    private func makeBurst() throws -> Fixture {
        var fixture = try makeFixture(entriesInAMessage: Self.count)
        try fixture.elect(n1)
        try fixture.beat(n1, times: 2)
        fixture.propose((1...Self.count).map(text), at: n1)
        return fixture
    }

    private func hasChosenBurst(_ fixture: Fixture) -> Bool {
        fixture.members.allSatisfy { fixture[$0].chosenUpTo > Slot(UInt64(Self.count)) }
    }

    /// The burst takes 2 s. Heartbeats overtake it, and so do short entries, for which the followers report gaps.
    @Test(arguments: [false, true]) func burstOnLowBandwidthLinkIsNotRetransmitted(isOvertaken: Bool) throws {
        var links = SlowLinks(try makeBurst(), bytesPerMillisecond: 200)
        for _ in 0..<100 {
            if isOvertaken { links.fixture.propose(["short"], at: n1) }
            _ = try links.run(milliseconds: 50) { _ in false }
        }
        #expect(hasChosenBurst(links.fixture))
        #expect(links.bytesSent < 2 * Self.count * Self.entryBytes * 5 / 4)
    }

    /// n2 gets the burst immediately, so it is chosen long before it reaches n3.
    @Test func followerDoesNotFetchEntriesInFlightOnItsStream() throws {
        var fixture = try makeBurst()
        let toSlowFollower = fixture.mail.filter { $0.to.node == n3 }
        try fixture.settle { $0.to.node == n3 }
        fixture.mail = toSlowFollower
        var links = SlowLinks(fixture, bytesPerMillisecond: 200)
        #expect(try links.run(milliseconds: 3_000, until: hasChosenBurst))
        #expect(links.bytesSent < Self.count * Self.entryBytes * 5 / 4)
    }

    @Test(arguments: [false, true]) func lostBurstOfEntriesIsDetectedAndResent(isFollowerRestarted: Bool) throws {
        var fixture = try makeBurst()
        fixture.mail = []
        if isFollowerRestarted { fixture.restart(n3) }
        var links = SlowLinks(fixture, bytesPerMillisecond: 1_000_000)
        #expect(try links.run(milliseconds: 500, until: hasChosenBurst))
    }

    /// A message of one entry can't be probed. On the slowest link this one would take 5 s.
    @Test(arguments: [false, true]) func aLostLongEntryIsSentAgain(hasStreamClosed: Bool) throws {
        var fixture = try makeFixture(entriesInAMessage: 1)
        try fixture.elect(n1)
        let before: Slot = fixture[n1].chosenUpTo
        fixture.propose([text(1)], at: n1)
        fixture.mail = []
        if hasStreamClosed { fixture.step(n1, .streamClosed(n2)) }
        var links = SlowLinks(fixture, bytesPerMillisecond: 1_000_000)
        #expect(try links.run(milliseconds: 500) { $0[n1].chosenUpTo > before } == hasStreamClosed)
        #expect(try links.run(milliseconds: 5_000) { $0[n1].chosenUpTo > before })
    }

    /// n1 leads with n2, and n3 has missed all entries.
    private func makeLaggard() throws -> Fixture {
        var fixture = try makeFixture()
        try fixture.elect(n1)
        for number in 1...Self.count {
            fixture.propose([text(number)], at: n1)
            try fixture.settle { $0.to.node == n3 || $0.from.node == n3 }
        }
        return fixture
    }

    private func hasCaughtUp(_ fixture: Fixture) -> Bool {
        fixture[n3].chosenUpTo == fixture[n1].chosenUpTo && fixture[n3].chosenUpTo > Slot(UInt64(Self.count))
    }

    /// One message with entries takes a second, longer than a peer's first timeout.
    @Test func fetchOverASlowLinkCompletesWithFewResends() throws {
        var links = SlowLinks(try makeLaggard(), bytesPerMillisecond: 30)
        #expect(try links.run(milliseconds: 60_000, until: hasCaughtUp))
        #expect(links.bytesSent < 4 * Self.count * Self.entryBytes, "what is on its way is not sent again and again")
    }

    /// With one message per round trip it would take 5.6 s.
    @Test func fetchRequestsMorePerRoundTripAtHighLatency() throws {
        var links = SlowLinks(try makeLaggard(), bytesPerMillisecond: 1_000_000, delay: .milliseconds(200))
        #expect(try links.run(milliseconds: 4_000, until: hasCaughtUp))
    }
}
