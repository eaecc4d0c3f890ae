import DecreePaxos
import Testing

/// Tests when a follower may consider a slot chosen before its leader does (docs/internals/distance.md, "Early learning").
@Suite struct MarkRuleTests {
    /// Proposes a command of n2's client. No acknowledgement reaches the leader.
    private func proposeUnheard(_ fixture: inout Fixture) throws -> Slot {
        fixture.propose(["a"], at: n1, origins: [n2])
        try fixture.settle { $0.to.node == n1 }
        return fixture[n1].lastSlot
    }

    private func markedNodes(origins: [NodeID], _ fixture: inout Fixture) throws -> [NodeID] {
        fixture.propose(["a"], at: n1, origins: origins)
        try fixture.sync(n1)
        return fixture.mail.filter(\.isMark).map(\.to.node)
    }

    @Test(arguments: [ReadMode.lease, .quorum]) func onlyTheForwardingFollowerLearnsChosenSlotBeforeLeader(reads: ReadMode) throws {
        var fixture = try Fixture.steady(reads: reads)
        let slot = try proposeUnheard(&fixture)
        #expect(fixture.groups.map(\.appliedUpTo) == [slot.previous, slot, slot.previous])
        #expect(fixture[n1].horizon == slot)
    }

    @Test(arguments: [n1, n2]) func earlyLearningNeedsBothVotesSynced(slow: NodeID) throws {
        var fixture = try Fixture.steady(reads: .lease)
        fixture.stalled = [slow]
        let slot = try proposeUnheard(&fixture)
        #expect(fixture[n2].chosenUpTo < slot)
        fixture.stalled = []
        try fixture.settle { $0.to.node == n1 }
        #expect(fixture[n2].chosenUpTo == slot)
    }

    @Test func aMarkCoversEarlierSlotsAndNoLaterOnes() throws {
        var fixture = try Fixture.steady(reads: .lease)
        let start = fixture[n1].lastSlot
        for origins in [[], [n2], []] { fixture.propose(["a"], at: n1, origins: origins) }
        try fixture.settle { $0.to.node == n1 }
        #expect(fixture[n2].chosenUpTo == start.next.next)
        #expect(fixture[n1].unchosenEntries(after: .none).map(\.slot) == [start.next, start.next.next])
    }

    @Test func lostMarkOnlyDelaysLearning() throws {
        var fixture = try Fixture.steady(reads: .lease)
        fixture.propose(["a"], at: n1, origins: [n2])
        try fixture.live(2, losing: \.isMark)
        #expect(fixture[n2].appliedUpTo == fixture[n1].lastSlot)
    }

    @Test func markOfAnotherBallotIsNotCountedAsAVote() throws {
        var fixture = try Fixture.steady(reads: .lease)
        fixture.propose(["a"], at: n1)
        try fixture.settle { $0.to.node == n1 }
        let slot = fixture[n1].lastSlot
        fixture.handle(.mark(Mark(ballot: Ballot(round: 9, node: n3), upTo: slot, leaseHolders: [])), from: n3, at: n2)
        #expect(fixture[n2].chosenUpTo < slot)
    }

    @Test func followerLearnsEarlyOnlyWithThreeOfFiveVotesAtSameBallot() throws {
        var fixture = try Fixture.steady(5, reads: .lease)
        #expect(try markedNodes(origins: [n2], &fixture).isEmpty)
        try fixture.settle { $0.to.node == n1 }
        let (ballot, slot) = (fixture[n1].promised, fixture[n1].lastSlot)
        fixture.handle(.mark(Mark(ballot: ballot, upTo: slot, leaseHolders: [])), from: n1, at: n2)
        for voted in [Ballot(round: 9, node: n1), ballot] {
            #expect(fixture[n2].chosenUpTo < slot)
            fixture.handle(
                .accepted(Accepted(acknowledgement: Acknowledgement(ballot: voted, upTo: slot), hasGap: false)), from: n3, at: n2)
        }
        #expect(fixture[n2].chosenUpTo == slot)
    }

    @Test func followerLearnsNoSlotBeyondTheMarkEarly() throws {
        var fixture = try Fixture.steady()
        fixture.propose(["a"], at: n1)
        let marks = try fixture.hold { $0.isMark || $0.to.node == n1 }.filter(\.isMark)
        fixture.stalled = [n1]
        let slot = try proposeUnheard(&fixture)
        fixture.deliver(marks)
        #expect(fixture[n2].chosenUpTo == slot.previous && fixture[n1].horizon == slot.previous)
    }

    @Test func aWitnessGetsNoMark() throws {
        var fixture = try Fixture.steady(reads: .lease, witness: n3)
        #expect(try markedNodes(origins: [n2, n3], &fixture) == [n2])
    }

    @Test func earlyLearningIsDisabledDuringMembershipChange() throws {
        var fixture = try Fixture.steady(reads: .lease)
        fixture.step(n1, .membersWanted([n1, n2]))
        try #require(fixture[n1].hasUnchosenProposals)
        #expect(try markedNodes(origins: [n2], &fixture).isEmpty)
        try fixture.settle { $0.to.node == n1 }
        fixture.handle(.mark(Mark(ballot: fixture[n1].promised, upTo: fixture[n1].lastSlot, leaseHolders: [])), from: n1, at: n2)
        #expect(fixture[n2].configuration?.number == 1)
    }

    @Test func newLeaderKeepsAnEntryThatAFollowerLearnedEarly() throws {
        var fixture = try Fixture.steady(reads: .lease)
        fixture.propose(["a"], at: n1, origins: [n2])
        try fixture.settle { $0.to.node != n2 }
        let shown = try #require(fixture.applied[1].last)
        fixture.restart(n1)
        try fixture.wait(losing: { $0.involves(n2) }, until: { $0.leaderOfAll() != nil && $0[n3].appliedUpTo > shown.slot })
        #expect(fixture.applied[2].first { $0.slot == shown.slot }?.entry.content == .command(Array("a".utf8)))
    }

    @Test func stalenessIncludesSlotThatAnotherReplicaLearnedEarly() throws {
        var fixture = try Fixture.steady(reads: .lease)
        let shownAt = fixture.now
        fixture.propose(["a"], at: n1, origins: [n2])
        let isLost: (Envelope) -> Bool = { $0.from.node == n2 || $0.bringsEntries(to: n3) }
        try fixture.settle(losing: isLost)
        try fixture.live(4, losing: isLost)
        try #require(fixture[n2].appliedUpTo > fixture[n1].chosenUpTo && fixture.answersReads(n1))
        for node in [n1, n3] { #expect(try #require(fixture[node].staleness(at: fixture.now)) >= fixture.now - shownAt) }
    }

    /// The next leader's log ends below the old horizon.
    @Test func stalenessRecoversIfSlotMarkedForEarlyLearningIsNeverChosen() throws {
        var fixture = try Fixture.steady(reads: .lease)
        fixture.propose(["a", "b", "c", "d"], at: n1, origins: [n2])
        try fixture.live(3) { $0.bringsEntries(to: n2) || $0.bringsEntries(to: n3) }
        try fixture.live(20) { $0.involves(n1) }
        try fixture.live(20)
        for group in fixture.groups { #expect(try #require(group.staleness(at: fixture.now)) < fixture.settings.lease) }
    }
}
