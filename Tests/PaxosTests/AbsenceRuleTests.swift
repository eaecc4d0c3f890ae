import DecreePaxos
import Testing

private let n5 = NodeID(rawValue: 5)

/// A member returns after other members were replaced. It knows only their old incarnations.
@Suite struct AbsenceRuleTests {
    private let isAway: (Envelope) -> Bool = { $0.to.node == n5 || $0.from.node == n5 }

    private func makeBench() throws -> Fixture {
        var settings = Settings()
        settings.alpha = 16
        var fixture = try Fixture(5, settings: settings)
        try fixture.elect(n1)
        fixture.propose(["a", "b"], at: n1)
        try fixture.settle()
        return fixture
    }

    /// Wipes `lost`, which returns as a voter with a new incarnation. n5 receives nothing about it.
    private func replace(_ lost: NodeID, underLeader leader: NodeID, _ fixture: inout Fixture) throws {
        try fixture.elect(leader, losing: isAway)
        fixture.wipe(lost, incarnation: 900 + UInt64(lost.rawValue))
        try fixture.live(20, losing: isAway)
        fixture.step(leader, .replacementWanted(lost))
        try fixture.live(30, losing: isAway)
        fixture.install(from: leader, at: lost)
        try fixture.live(60, losing: isAway)
        #expect(fixture[leader].configuration?.member(lost)?.isVoter == true)
    }

    /// The new member's log begins with its own snapshot, so n5 needs one too if it is behind.
    private func catchUp(_ fixture: inout Fixture) {
        if fixture[n5].snapshotNeeded != nil { fixture.install(from: n2, at: n5) }
    }

    @Test(arguments: [false, true]) func returningMemberFollowsLeaderThatJoinedMeanwhile(isRestarted: Bool) throws {
        var fixture = try makeBench()
        try replace(n3, underLeader: n1, &fixture)
        try fixture.elect(n3, losing: isAway)
        #expect(fixture[n3].isReadable && fixture[n5].configuration?.number == 1)
        if isRestarted { fixture.restart(n5) }
        try fixture.live(3)
        catchUp(&fixture)
        try fixture.live(10)
        #expect(fixture[n5].leader == n3 && fixture[n5].configuration == fixture[n3].configuration)
        #expect(fixture[n5].appliedUpTo == fixture[n3].appliedUpTo)
    }

    /// n5 knows none of the current members. Their logs begin with snapshots, so it needs one too.
    @Test func returningMemberCatchesUpAfterAllOthersWereReplaced() throws {
        var fixture = try makeBench()
        for (lost, leader) in [(2, 1), (3, 1), (4, 1), (1, 2)] as [(UInt16, UInt16)] {
            try replace(NodeID(rawValue: lost), underLeader: NodeID(rawValue: leader), &fixture)
        }
        fixture.needs = []
        try fixture.live(10)
        #expect(fixture.isNeeded(by: n5))
        fixture.install(from: n2, at: n5)
        try fixture.live(10)
        #expect(fixture[n5].configuration == fixture[n2].configuration && fixture[n5].appliedUpTo == fixture[n2].appliedUpTo)
    }

    /// n5's vote is needed: of the others, only an old and a new member are left, and only the new one becomes a candidate.
    @Test func returningMemberVotesForCandidateThatJoinedMeanwhile() throws {
        var fixture = try makeBench()
        try replace(n3, underLeader: n1, &fixture)
        let isDead: (Envelope) -> Bool = { ![n2, n3, n5].contains($0.to.node) || ![n2, n3, n5].contains($0.from.node) }
        for _ in 0..<4 where fixture.leaderOfAll() != n3 {
            try fixture.elect(n3, losing: isDead)
            catchUp(&fixture)
            for _ in 0..<10 {
                fixture.pass(fixture.settings.heartbeatInterval)
                fixture.tick(n3)
                try fixture.settle(losing: isDead)
            }
        }
        #expect(fixture[n3].isReadable && fixture[n5].leader == n3)
    }

    /// n5 votes according to the configurations that it knows to be chosen. Until it has the missing slots, it only fetches them from the
    /// unknown leader.
    @Test func memberFetchesLogFromUnknownLeaderBeforeFollowingIt() throws {
        var fixture = try makeBench()
        try replace(n3, underLeader: n1, &fixture)
        try fixture.elect(n3, losing: isAway)
        let promised = fixture[n5].promised
        fixture.pass(fixture.settings.heartbeatInterval)
        fixture.mail = []
        fixture.tick(n3)
        let heartbeats = fixture.mail.filter { $0.to.node == n5 }
        fixture.mail = []
        for envelope in heartbeats { fixture.step(n5, .received(envelope)) }
        try fixture.settle()
        for envelope in heartbeats { fixture.step(n5, .received(envelope)) }
        #expect(fixture[n5].promised == promised && fixture[n5].leader != n3)
        #expect(fixture.mail.map(\.to.node) == [n3] && fixture.mail.allSatisfy { $0.message.isFetch })
    }

    /// Two groups may have been bootstrapped from the same cluster file, one after the other. A member must not learn from the other group.
    @Test func memberIgnoresChosenEntriesFromAnotherGroup() throws {
        var fixture = try makeBench()
        let stray = ReplicaIdentity(node: n3, incarnation: Incarnation(rawValue: 77), boot: Boot(rawValue: 1))
        let entry = Entry(ballot: Ballot(round: 9, node: n3), stamp: .zero, content: .command([1]))
        let chosen = fixture[n5].chosenUpTo
        let message = Message.chosenEntries(
            ChosenEntries(first: chosen.next, entries: [entry], chosenUpTo: chosen.next, compactedUpTo: .none))
        fixture.step(n5, .received(Envelope(from: stray, to: fixture.identity(n5), configuration: 9, message: message)))
        #expect(fixture[n5].chosenUpTo == chosen)
        #expect(fixture.mail.allSatisfy { $0.message.isIntroduction }, "it asks who that is")
    }
}

extension Message {
    fileprivate var isIntroduction: Bool { if case .introduction = self { true } else { false } }
    fileprivate var isFetch: Bool { if case .fetch = self { true } else { false } }
}
