import DecreePaxos
import Testing

/// Tests what a replica serves as chosen, and how far beyond its chosen index it accepts or proposes.
@Suite struct ChosenRuleTests {
    @Test func fetchReturnsOnlyChosenEntries() throws {
        var fixture = try Fixture()
        let ballot = Ballot(round: 1, node: n2)
        let entries = ["a", "b"].map { Entry(ballot: ballot, stamp: Stamp(rawValue: 1), content: .command(Array($0.utf8))) }
        let fetch = Message.fetch(Fetch(from: Slot(1), through: Slot(2)))
        func accept(chosen: Slot) -> Message {
            .accept(Accept(ballot: ballot, ballotFirstSlot: Slot(1), chosenUpTo: chosen, first: Slot(1), entries: entries))
        }
        fixture.handle(accept(chosen: .none), from: n2, at: n1)
        try fixture.sync(n1)
        fixture.mail = []
        fixture.handle(fetch, from: n3, at: n1)
        fixture.handle(accept(chosen: Slot(1)), from: n2, at: n1)
        fixture.handle(fetch, from: n3, at: n1)
        let served = fixture.mail.compactMap { if case .chosenEntries(let message) = $0.message { message.entries } else { nil } }
        #expect(served == [[], [entries[0]]])
    }

    /// The next peer that is asked may be gone, or lack the slots itself.
    @Test func fetchReturnsToTheLeaderWhenOtherPeersDoNotAnswer() throws {
        var fixture = try Fixture()
        let ballot = Ballot(round: 1, node: n2)
        func asked(_ body: (inout Fixture) -> Void) -> [NodeID] {
            fixture.mail = []
            body(&fixture)
            return fixture.mail.filter { if case .fetch = $0.message { true } else { false } }.map(\.to.node)
        }
        func heartbeat(_ fixture: inout Fixture) {
            let heartbeat = Heartbeat(
                ballot: ballot, ballotFirstSlot: Slot(8), chosenUpTo: Slot(7), sentAt: fixture.now, lease: .zero, lastAcknowledged: .none,
                echoedProbe: nil)
            fixture.handle(.heartbeat(heartbeat), from: n2, at: n1)
        }
        #expect(asked(heartbeat) == [n2])
        fixture.pass(fixture.settings.fetchTimeout)
        #expect(asked { $0.tick(n1) } == [n3])
        #expect(asked(heartbeat) == [])
        fixture.pass(fixture.settings.fetchTimeout)
        #expect(asked(heartbeat) == [n2])
    }

    @Test func leaderProposesAtMostAlphaOpenSlots() throws {
        var settings = Settings()
        settings.alpha = 4
        var fixture = try Fixture(settings: settings)
        try fixture.elect(n1)
        #expect(fixture[n1].proposalCapacity == 4)
        fixture.propose(["a", "b", "c"], at: n1)
        try fixture.settle { _ in true }
        #expect(fixture[n1].proposalCapacity == 1)
    }

    @Test func leaderStopsProposingAtItsLogByteLimit() throws {
        var settings = Settings()
        settings.leaderLogBytesMax = 4000
        settings.retainedBytesMax = 0
        var fixture = try Fixture(settings: settings)
        try fixture.elect(n1)
        fixture.propose([String(repeating: "a", count: 5000)], at: n1)
        #expect(fixture[n1].proposalByteCapacity == 0 && fixture[n1].proposalCapacity == 0)
        try fixture.settle()
        #expect(fixture[n1].proposalByteCapacity > 3000 && fixture[n1].proposalCapacity > 0)
    }

    /// The replica lacks chosen slots, and has to fetch those first.
    @Test func replicaRejectsSlotsFarBeyondItsChosenIndex() throws {
        var settings = Settings()
        settings.alpha = 4
        var fixture = try Fixture(settings: settings)
        let ballot = Ballot(round: 1, node: n2)
        func entry(_ slot: UInt64) -> Entry {
            Entry(ballot: ballot, stamp: Stamp(rawValue: 1), content: .command([UInt8(slot)]))
        }
        func accept(_ slot: UInt64) -> Message {
            .accept(Accept(ballot: ballot, ballotFirstSlot: Slot(8), chosenUpTo: .none, first: Slot(slot), entries: [entry(slot)]))
        }
        fixture.handle(accept(8), from: n2, at: n1)
        fixture.handle(accept(9), from: n2, at: n1)
        #expect(fixture[n1].lastSlot == Slot(8))
        let chosen = (1...7).map { entry($0) }
        fixture.handle(.chosenEntries(ChosenEntries(first: Slot(1), entries: chosen, chosenUpTo: Slot(7))), from: n2, at: n1)
        fixture.handle(accept(9), from: n2, at: n1)
        #expect(fixture[n1].lastSlot == Slot(9))
    }

    /// The leader continues with the other replicas, and its entries pile up here during a slow fetch.
    @Test func inMemoryLogOfReplicaWithGapIsBounded() throws {
        var settings = Settings()
        settings.leaderLogBytesMax = 1000
        var fixture = try Fixture(settings: settings)
        let ballot = Ballot(round: 1, node: n2)
        func accept(_ slot: UInt64) -> Message {
            let entry = Entry(ballot: ballot, stamp: Stamp(rawValue: 1), content: .command(Array(repeating: 1, count: 1000)))
            return .accept(
                Accept(ballot: ballot, ballotFirstSlot: Slot(8), chosenUpTo: Slot(slot - 1), first: Slot(slot), entries: [entry]))
        }
        for slot in 8...20 { fixture.handle(accept(UInt64(slot)), from: n2, at: n1) }
        #expect(fixture[n1].load.logBytes <= 4 * settings.leaderLogBytesMax + 1032)
        let last = fixture[n1].lastSlot
        fixture.handle(accept(last.rawValue), from: n2, at: n1)
        #expect(fixture[n1].lastSlot == last, "what it holds already comes again")
    }

    @Test(arguments: [3000, Int.max]) func inMemoryLogOfFollowerWithStalledTableIsBounded(followerLogBytesMax: Int) throws {
        var settings = Settings()
        settings.followerLogBytesMax = followerLogBytesMax
        var fixture = try Fixture(settings: settings)
        try fixture.elect(n1)
        fixture.stuck = [n3]
        for _ in 0..<10 {
            fixture.propose([String(repeating: "a", count: 1000)], at: n1)
            try fixture.settle()
        }
        #expect((fixture[n3].load.logBytes < 5000) == (followerLogBytesMax == 3000))
    }

    /// As long as other acknowledgements are missing, nothing waits for the leader's own write.
    @Test func leaderWaitsForItsOwnSyncOnlyIfThatCompletesAQuorum() throws {
        var fixture = try Fixture(leader: n1)
        #expect(!fixture[n1].status.awaitsOwnWrite)
        fixture.stalled = [n1]
        fixture.propose(["a"], at: n1)
        #expect(!fixture[n1].status.awaitsOwnWrite)
        try fixture.settle { $0.to.node == n3 }
        #expect(fixture[n1].status.awaitsOwnWrite)
        try fixture.sync(n1)
        #expect(!fixture[n1].status.awaitsOwnWrite, "it is chosen")

        var alone = try Fixture(1)
        try alone.elect(n1)
        #expect(alone[n1].status.awaitsOwnWrite)
        #expect(!fixture[n2].status.awaitsOwnWrite)
    }

    @Test func aLeadersOwnVoteCountsOnceItIsDurable() throws {
        var fixture = try Fixture(leader: n1)
        let before = fixture[n1].chosenUpTo
        fixture.stalled = [n1]
        fixture.propose(["a"], at: n1)
        try fixture.settle { $0.to.node == n3 }
        #expect(fixture[n1].chosenUpTo == before)
        try fixture.sync(n1)
        #expect(fixture[n1].chosenUpTo == before.next)
    }

    @Test func anAcceptBelowThePromiseIsRefused() throws {
        var fixture = try Fixture()
        let (old, new) = (Ballot(round: 1, node: n2), Ballot(round: 2, node: n3))
        func accept(_ slot: UInt64) -> Message {
            let entry = Entry(ballot: old, stamp: Stamp(rawValue: 1), content: .command([UInt8(slot)]))
            return .accept(Accept(ballot: old, ballotFirstSlot: Slot(1), chosenUpTo: .none, first: Slot(slot), entries: [entry]))
        }
        fixture.handle(accept(1), from: n2, at: n1)
        fixture.pass(fixture.settings.electionTimeout)
        fixture.handle(.prepare(Prepare(ballot: new, from: Slot(1), releasedBallot: nil)), from: n3, at: n1)
        try fixture.sync(n1)
        fixture.mail = []
        let output = fixture.handle(accept(2), from: n2, at: n1)
        #expect(output.messages.map(\.message) == [.rejection(Rejection(ballot: old, promised: new))])
        #expect(output.write == nil)
    }

    /// Paxos Made Simple, §2.2, P2c. It does not matter whether the candidate itself or another replica reports the value.
    @Test(arguments: [n1, n2]) func theValueOfTheHighestBallotIsProposedAgain(newest: NodeID) throws {
        var fixture = try Fixture()
        for node in [n1, n2] {
            let ballot = Ballot(round: node == newest ? 2 : 1, node: n3)
            let entry = Entry(ballot: ballot, stamp: Stamp(rawValue: 1), content: .command([UInt8(ballot.round)]))
            fixture.handle(
                .accept(Accept(ballot: ballot, ballotFirstSlot: Slot(1), chosenUpTo: .none, first: Slot(1), entries: [entry])), from: n3,
                at: node)
        }
        try fixture.settle { _ in true }
        // The first ballot may be too low. The rejection says how high the next one has to be.
        for _ in 0..<4 where !fixture[n1].isReadable { try fixture.elect(n1) { $0.to.node == n3 || $0.from.node == n3 } }
        #expect(fixture.applied[0].first?.entry.content == .command([2]))
    }
}
