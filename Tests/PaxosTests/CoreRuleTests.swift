import DecreePaxos
import Testing

private func entry(_ ballot: Ballot, _ text: String, stamp: UInt64 = 1) -> Entry {
    Entry(ballot: ballot, stamp: Stamp(rawValue: stamp), content: .command(Array(text.utf8)))
}

extension Message {
    fileprivate var isPrepare: Bool { if case .prepare = self { true } else { false } }
    fileprivate var isPromise: Bool { if case .promise = self { true } else { false } }
    fileprivate var isHandover: Bool { if case .handover = self { true } else { false } }
    fileprivate var accepted: Accepted? { if case .accepted(let message) = self { message } else { nil } }
    fileprivate var fetch: Fetch? { if case .fetch(let message) = self { message } else { nil } }
    fileprivate var promise: Promise? { if case .promise(let message) = self { message } else { nil } }
    fileprivate var accept: Accept? { if case .accept(let message) = self { message } else { nil } }
}

/// Tests the rules of multi-slot Paxos, one at a time. Each of them is needed for correctness.
@Suite struct CoreRuleTests {
    let old = Ballot(round: 1, node: n2)
    let new = Ballot(round: 2, node: n3)

    @Test func ballotIsDurableBeforeItsPrepareIsSent() throws {
        var fixture = try Fixture()
        fixture.stalled = [n1]
        try fixture.elect(n1)
        #expect(fixture.notices.contains(.isCandidate(Ballot(round: 1, node: n1))))
        #expect(fixture[n2].promised == .zero)
        try fixture.sync(n1)
        #expect(fixture.mail.contains { $0.message.isPrepare })
    }

    @Test func promiseIsSentOnlyOnceItIsDurable() throws {
        var fixture = try Fixture()
        let output = fixture.handle(.prepare(Prepare(ballot: old, from: Slot(1), releasedBallot: nil)), from: n2, at: n1)
        #expect(output.write?.promise == old)
        #expect(!fixture.mail.contains { $0.message.isPromise })
        try fixture.sync(n1)
        #expect(fixture.mail.contains { $0.message.isPromise })
    }

    @Test func acknowledgementIsCumulativeAndReportsGaps() throws {
        var fixture = try Fixture()
        func accept(_ slot: UInt64) -> Message {
            .accept(Accept(ballot: old, ballotFirstSlot: Slot(1), chosenUpTo: .none, first: Slot(slot), entries: [entry(old, "\(slot)")]))
        }
        fixture.handle(accept(1), from: n2, at: n1)
        try fixture.sync(n1)
        fixture.mail = []
        fixture.handle(accept(3), from: n2, at: n1)
        try fixture.sync(n1)
        #expect(fixture.mail.compactMap(\.message.accepted) == [Accepted(acknowledgement: .init(ballot: old, upTo: Slot(1)), hasGap: true)])
        fixture.mail = []
        fixture.handle(accept(2), from: n2, at: n1)
        #expect(fixture.mail.isEmpty)
        try fixture.sync(n1)
        #expect(
            fixture.mail.compactMap(\.message.accepted) == [Accepted(acknowledgement: .init(ballot: old, upTo: Slot(3)), hasGap: false)])
    }

    @Test func applyBacklogDrainsAsTheTableApplies() throws {
        var settings = Settings()
        settings.applyQueueEntriesMax = 2
        var fixture = try Fixture(settings: settings)
        fixture.stuck = [n1]
        let entries = (1...3).map { entry(old, "\($0)") }
        fixture.handle(
            .accept(Accept(ballot: old, ballotFirstSlot: Slot(1), chosenUpTo: Slot(3), first: Slot(1), entries: entries)), from: n2, at: n1)
        #expect(!fixture[n1].hasApplyBacklog)
        try fixture.sync(n1)
        #expect(fixture[n1].hasApplyBacklog)
        let next = fixture.step(n1, .applied(upTo: Slot(2)))
        #expect(next.apply.map(\.slot) == [Slot(3)])
        #expect(!fixture[n1].hasApplyBacklog)
    }

    /// Otherwise the follower would wait for the leader to resend the entry. The leader's retry timeouts grow, and it can't know that the
    /// follower had to drop the entry.
    @Test func followerReportsGapAfterCatchingUpToAnEntryItDropped() throws {
        var settings = Settings()
        settings.alpha = 2
        var fixture = try Fixture(settings: settings)
        let chosen = (1...4).map { entry(old, "\($0)") }
        func accept(_ slot: UInt64) -> Message {
            .accept(
                Accept(ballot: new, ballotFirstSlot: Slot(5), chosenUpTo: Slot(4), first: Slot(slot), entries: [entry(new, "\(slot)")]))
        }
        fixture.handle(accept(5), from: n3, at: n1)
        fixture.handle(.chosenEntries(ChosenEntries(first: Slot(1), entries: chosen, chosenUpTo: Slot(4))), from: n3, at: n1)
        try fixture.sync(n1)
        fixture.mail = []
        fixture.handle(heartbeat(new, first: 5, chosen: 4, at: fixture.now), from: n3, at: n1)
        try fixture.sync(n1)
        #expect(fixture.mail.compactMap(\.message.accepted) == [Accepted(acknowledgement: .init(ballot: new, upTo: Slot(4)), hasGap: true)])
        fixture.mail = []
        fixture.handle(accept(5), from: n3, at: n1)
        try fixture.sync(n1)
        #expect(
            fixture.mail.compactMap(\.message.accepted) == [Accepted(acknowledgement: .init(ballot: new, upTo: Slot(5)), hasGap: false)])
    }

    /// A link may have failed meanwhile, and the leader's retry timeouts have grown long. The peer keeps reporting the gap.
    @Test func leaderResendsEntriesForAPersistentGap() throws {
        var fixture = try Fixture(leader: n1)
        fixture.stalled = [n3]
        fixture.propose(["a"], at: n1)
        fixture.mail = []
        let ballot = try #require(fixture[n1].leads)
        let gap = Message.accepted(Accepted(acknowledgement: .init(ballot: ballot, upTo: Slot(1)), hasGap: true))
        func sent() -> Int {
            defer { fixture.mail = [] }
            return fixture.mail.count { $0.to.node == n2 && $0.message.accept != nil }
        }
        fixture.handle(gap, from: n2, at: n1)
        #expect(sent() == 1)
        fixture.handle(gap, from: n2, at: n1)
        #expect(sent() == 0, "it is on its way")
        fixture.pass(fixture.settings.electionTimeout * 2)
        fixture.handle(gap, from: n2, at: n1)
        #expect(sent() == 1)
    }

    @Test(arguments: [(1, 1), (8, 7), (1000, 20)] as [(Int, Int64)])
    func chosenIndexIsPersistedLessOftenWithMoreLedgers(count: Int, factor: Int64) throws {
        var fixture = try Fixture(leader: n1)
        fixture.propose(["a"], at: n1)
        try fixture.settle()
        let start = fixture.now
        for _ in 0..<300 where fixture[n1].status.hasUnsavedChosenIndex {
            fixture.now = fixture.now + .milliseconds(10)
            fixture.groups[0].scaleChosenIndexWriteDelay(waitingLedgers: count)
            fixture.tick(n1)
            try fixture.settle()
        }
        #expect(fixture.now - start == fixture.settings.chosenIndexWriteDelay * factor)
    }

    @Test func aChosenIndexCoversOnlyWhatWasAcceptedAtItsBallot() throws {
        var fixture = try Fixture()
        fixture.handle(
            .accept(Accept(ballot: old, ballotFirstSlot: Slot(1), chosenUpTo: .none, first: Slot(1), entries: [entry(old, "not chosen")])),
            from: n2, at: n1)
        try fixture.sync(n1)
        fixture.mail = []
        // The new leader knows that slot 1 is chosen, with another value.
        fixture.handle(
            .accept(Accept(ballot: new, ballotFirstSlot: Slot(2), chosenUpTo: Slot(1), first: Slot(2), entries: [entry(new, "b")])),
            from: n3, at: n1)
        fixture.handle(heartbeat(new, first: 2, chosen: 2, at: fixture.now), from: n3, at: n1)
        #expect(fixture[n1].chosenUpTo == .none)
        #expect(fixture.mail.compactMap(\.message.fetch) == [Fetch(from: Slot(1), through: Slot(2))])
        fixture.handle(
            .chosenEntries(ChosenEntries(first: Slot(1), entries: [entry(new, "a"), entry(new, "b")], chosenUpTo: Slot(2))), from: n3,
            at: n1)
        try fixture.settle()
        #expect(fixture.applied[0].map(\.entry.content) == [.command(Array("a".utf8)), .command(Array("b".utf8))])
    }

    @Test func bufferedAcceptIsDroppedIfAHigherBallotWasPromisedMeanwhile() throws {
        var fixture = try Fixture()
        fixture.handle(
            .accept(Accept(ballot: old, ballotFirstSlot: Slot(1), chosenUpTo: .none, first: Slot(2), entries: [entry(old, "early")])),
            from: n2, at: n1)
        try fixture.sync(n1)
        fixture.pass(fixture.settings.electionTimeout)
        fixture.handle(.prepare(Prepare(ballot: new, from: Slot(1), releasedBallot: nil)), from: n3, at: n1)
        try fixture.sync(n1)
        fixture.handle(.chosenEntries(ChosenEntries(first: Slot(1), entries: [entry(old, "a")], chosenUpTo: Slot(1))), from: n2, at: n1)
        try fixture.settle()
        #expect(fixture[n1].promised == new)
        #expect(fixture[n1].chosenUpTo == Slot(1))
        #expect(fixture.ledgers[0][Slot(2)] == nil)
    }

    @Test func multipartPromiseCountsOnceAllPartsArrive() throws {
        var settings = Settings()
        settings.messageBytesMax = 40
        var fixture = try Fixture(settings: settings)
        for node in [n1, n2] {
            fixture.handle(
                .accept(
                    Accept(
                        ballot: Ballot(round: 1, node: n3), ballotFirstSlot: Slot(1), chosenUpTo: .none, first: Slot(1),
                        entries: ["a", "b", "c"].map { entry(Ballot(round: 1, node: n3), $0) })), from: n3, at: node)
            try fixture.sync(node)
        }
        fixture.mail = []
        try fixture.elect(n1) { envelope in
            envelope.to.node == n3 || envelope.from.node == n3 || envelope.message.promise?.part == 1
        }
        #expect(!fixture.notices.contains { if case .leads = $0 { true } else { false } })
        fixture.pass(settings.heartbeatInterval * 2)
        fixture.tick(n1)
        try fixture.settle { $0.to.node == n3 || $0.from.node == n3 }
        #expect(fixture[n1].isReadable)
        #expect(fixture.applied[0].map(\.entry.content).prefix(3) == ["a", "b", "c"].map { .command(Array($0.utf8)) }[...])
    }

    @Test func resentPromiseIsSplitIntoIdenticalChunks() throws {
        var settings = Settings()
        settings.messageBytesMax = 70
        var fixture = try Fixture(settings: settings)
        fixture.handle(
            .accept(
                Accept(
                    ballot: old, ballotFirstSlot: Slot(1), chosenUpTo: .none, first: Slot(1), entries: (1...6).map { entry(old, "\($0)") })),
            from: n2, at: n1)
        try fixture.sync(n1)
        fixture.pass(settings.electionTimeout)
        fixture.mail = []
        fixture.handle(.prepare(Prepare(ballot: new, from: Slot(1), releasedBallot: nil)), from: n3, at: n1)
        try fixture.sync(n1)
        let first = fixture.mail.compactMap(\.message.promise)
        fixture.mail = []
        // The candidate has caught up by one slot before it asks again.
        fixture.handle(.prepare(Prepare(ballot: new, from: Slot(2), releasedBallot: nil)), from: n3, at: n1)
        #expect(fixture.mail.compactMap(\.message.promise) == first)
        #expect(first.count == 3)
    }

    @Test func aCandidateCatchesUpBeforeItProposes() throws {
        var fixture = try Fixture()
        try fixture.elect(n2) { $0.to.node == n1 }
        fixture.propose(["a"], at: n2)
        try fixture.settle { $0.to.node == n1 }
        #expect(fixture[n2].chosenUpTo == Slot(2))
        fixture.pass(fixture.settings.electionTimeout)
        var isFetched = false
        // The first ballot is too low. The rejection says how high the next one has to be.
        for _ in 0..<4 where !fixture[n1].isReadable {
            try fixture.elect(n1) { envelope in
                if envelope.message.fetch != nil { isFetched = true }
                if envelope.from.node == n1, let message = envelope.message.accept { #expect(isFetched && message.first == Slot(3)) }
                return false
            }
        }
        #expect(fixture[n1].isReadable)
        #expect(fixture.applied[0].contains { $0.entry.content == .command(Array("a".utf8)) })
    }

    @Test func aNewLeaderReadsOnlyOnceItsOwnEntryIsApplied() throws {
        var fixture = try Fixture()
        try fixture.elect(n1) { $0.message.accepted != nil || $0.message.accept != nil }
        #expect(fixture.notices.contains(.leads(Ballot(round: 1, node: n1))))
        #expect(fixture[n1].leaseHolds(at: fixture.now))
        #expect(!fixture[n1].isReadable)
        fixture.pass(fixture.settings.heartbeatInterval)
        for _ in 0..<4 {
            fixture.tick(n1)
            try fixture.settle()
            fixture.pass(fixture.settings.heartbeatInterval)
        }
        #expect(fixture[n1].isReadable)
    }

    @Test func stampsDoNotDecreaseWhenALaterLeaderFillsAnEarlierSlot() throws {
        var fixture = try Fixture()
        // Slot 2 has a stamp from a slow clock. Slot 1 later gets one from a fast clock.
        let both = [entry(old, "a", stamp: 100), entry(old, "b", stamp: 100)]
        fixture.handle(
            .accept(Accept(ballot: old, ballotFirstSlot: Slot(1), chosenUpTo: .none, first: Slot(1), entries: both)), from: n2, at: n1)
        fixture.handle(
            .accept(
                Accept(ballot: new, ballotFirstSlot: Slot(1), chosenUpTo: .none, first: Slot(1), entries: [entry(new, "c", stamp: 900)])),
            from: n3, at: n1)
        try fixture.settle { _ in true }
        try fixture.elect(n1)
        #expect(fixture.applied[0].map(\.entry.stamp.rawValue) == [900, 900, 900])
        #expect(fixture.applied[0][1].entry.content == both[1].content)
    }

    private func heartbeat(_ ballot: Ballot, first: UInt64, chosen: UInt64, at now: Instant, told: Acknowledgement = .none) -> Message {
        .heartbeat(
            Heartbeat(
                ballot: ballot, ballotFirstSlot: Slot(first), chosenUpTo: Slot(chosen), sentAt: now, lease: Settings().lease,
                lastAcknowledged: told, echoedProbe: nil))
    }
}
