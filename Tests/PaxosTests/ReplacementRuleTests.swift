import DecreePaxos
import Testing

/// Tests how the next incarnation of a node replaces its lost one as a member.
@Suite struct ReplacementRuleTests {
    private func makeBench(alpha: Int = 16, fillsWindow: Bool = true) throws -> Fixture {
        var settings = Settings()
        settings.alpha = alpha
        if !fillsWindow { settings.noOperationsInFlightMax = 0 }
        var fixture = try Fixture(settings: settings)
        try fixture.lose(n3, underLeader: n1)
        return fixture
    }

    private func answers(_ fixture: Fixture) -> [ReplacementAnswer] {
        fixture.notices.compactMap { if case .replacement(_, let answer) = $0 { answer } else { nil } }
    }

    private func member(_ fixture: Fixture, _ node: NodeID, at other: NodeID) -> Configuration.Member? {
        fixture[other].configuration?.member(node)
    }

    /// Replaces n3, and continues until it votes again.
    private func replace(_ fixture: inout Fixture) throws {
        fixture.step(n1, .replacementWanted(n3))
        try fixture.live(30)
        fixture.install(from: n2, at: n3)
        try fixture.live(60)
    }

    @Test func aLostMemberComesBackAsALearnerAndThenVotes() throws {
        var fixture = try makeBench()
        fixture.step(n1, .replacementWanted(n3))
        #expect(answers(fixture) == [.proposed(Incarnation(rawValue: 999))])
        try fixture.live(30)
        #expect(fixture[n1].configuration?.members.filter { !$0.isVoter }.map(\.node) == [n3])
        #expect(fixture[n3].stage == .notMember && fixture.needs.map(\.node) == [n3])
        fixture.install(from: n2, at: n3)
        #expect(fixture[n3].stage == .bootstrapped && fixture.notices.contains(.joined))
        try fixture.live(60)
        let again = Configuration.Member(node: n3, incarnation: Incarnation(rawValue: 999))
        #expect(fixture.members.allSatisfy { member(fixture, n3, at: $0) == again })
        // n2 is away, so n1 and n3 have to be a quorum.
        let leader = try #require(fixture.leaderOfAll())
        fixture.propose(["c"], at: leader)
        let other = leader == n3 ? n1 : n3
        try fixture.settle { ![leader, other].contains($0.to.node) || ![leader, other].contains($0.from.node) }
        #expect(fixture[leader].appliedUpTo == fixture[leader].lastSlot)
    }

    @Test func replacementReplicaImmediatelyRequestsSnapshotFromFollower() throws {
        var fixture = try makeBench()
        fixture.step(n1, .replacementWanted(n3))
        let admission = fixture[n1].lastSlot
        try fixture.settle()
        #expect(fixture.needs.map(\.need.atLeast) == [admission])
        #expect(fixture.needs.map(\.need.peer) == [n2])
    }

    @Test func replacementCompletesWithinThreeHeartbeats() throws {
        var fixture = try makeBench(alpha: 4096)
        fixture.step(n1, .replacementWanted(n3))
        try fixture.settle()
        #expect(!fixture[n1].isConfigurationPending)
        fixture.install(from: n1, at: n3)
        try fixture.live(3)
        #expect(member(fixture, n3, at: n1)?.isVoter == true)
    }

    @Test func learnerStaysInContactWhileWaitingForItsSnapshot() throws {
        var fixture = try makeBench()
        fixture.step(n1, .replacementWanted(n3))
        try fixture.live(30)
        #expect(fixture[n1].peerProgress.last?.heardAt == fixture.now)
    }

    /// The configuration with the lost incarnation still governs the slots within α of the change.
    @Test func newIncarnationDoesNotVoteInPlaceOfTheLostOne() throws {
        var fixture = try makeBench(alpha: 4096, fillsWindow: false)
        fixture.step(n1, .replacementWanted(n3))
        try fixture.live(4)
        #expect(fixture[n1].isConfigurationPending)
        fixture.install(from: n2, at: n3)
        try fixture.live(4)
        let leader = try #require(fixture.leaderOfAll())
        let other = leader == n1 ? n2 : n1
        #expect(fixture[leader].peerProgress.contains { $0.node == n3 && $0.acknowledged >= fixture[leader].chosenUpTo })
        let before = fixture[leader].chosenUpTo
        fixture.propose(["c"], at: leader)
        try fixture.settle { $0.to.node == other || $0.from.node == other }
        #expect(fixture[leader].peerProgress.contains { $0.node == n3 && $0.acknowledged == fixture[leader].lastSlot })
        #expect(fixture[leader].chosenUpTo == before && before < fixture[leader].lastSlot)
        try fixture.live(3)
        #expect(fixture[leader].chosenUpTo > before)
    }

    /// Neither a lease nor an election may depend on the new incarnation.
    @Test func newIncarnationCountsForNeitherElectionsNorLeases() throws {
        var fixture = try makeBench(alpha: 4096, fillsWindow: false)
        fixture.step(n1, .replacementWanted(n3))
        try fixture.live(4)
        fixture.install(from: n2, at: n3)
        try fixture.live(4)
        let leader = try #require(fixture.leaderOfAll())
        let other = leader == n1 ? n2 : n1
        for _ in 0..<10 {
            fixture.pass(fixture.settings.heartbeatInterval)
            fixture.tick(leader)
            fixture.tick(n3)
            try fixture.settle { $0.to.node == other || $0.from.node == other }
        }
        #expect(!fixture[leader].leaseHolds(at: fixture.now))
        for _ in 0..<40 {
            fixture.pass(fixture.settings.heartbeatInterval)
            fixture.tick(leader)
            fixture.tick(n3)
            try fixture.settle { $0.to.node == other || $0.from.node == other }
        }
        #expect(fixture[leader].leads == nil && fixture[n3].leads == nil)
    }

    @Test func invalidReplacementRequestsAreRefusedWithTheirReasons() throws {
        var fixture = try makeBench()
        fixture.step(n2, .replacementWanted(n3))
        fixture.step(n1, .replacementWanted(NodeID(rawValue: 9)))
        fixture.step(n1, .replacementWanted(n1))
        fixture.step(n1, .replacementWanted(n2))
        fixture.step(n1, .replacementWanted(n3))
        fixture.step(n1, .replacementWanted(n3))
        #expect(
            answers(fixture) == [
                .refused(.doesNotLead), .refused(.isLeaderOrNotMember), .refused(.isLeaderOrNotMember), .refused(.hasNoNewcomer),
                .proposed(Incarnation(rawValue: 999)), .refused(.changeInFlight),
            ])
    }

    @Test func replacingALiveMemberIsRefused() throws {
        var fixture = try Fixture(leader: n1)
        try fixture.beat(n1, times: 3)
        let stray = ReplicaIdentity(node: n3, incarnation: Incarnation(rawValue: 999), boot: Boot(rawValue: 1))
        let message = Message.introduction(Introduction(stage: .notMember, members: [], supportedLevel: .floor, wantsAnswer: false))
        fixture.step(n1, .received(Envelope(from: stray, to: fixture.identity(n1), configuration: 0, message: message)))
        fixture.step(n1, .replacementWanted(n3))
        #expect(answers(fixture) == [.refused(.memberMayBeAlive)])
        // Messages to n3 still go to the incarnation that is a member.
        fixture.mail = []
        fixture.pass(fixture.settings.heartbeatInterval)
        fixture.tick(n1)
        #expect(fixture.mail.filter { $0.to.node == n3 }.allSatisfy { $0.to == fixture.identity(n3) })
        #expect(fixture.mail.contains { $0.to.node == n3 })
    }

    @Test func idleLeaderFillsSlotsUntilConfigurationTakesEffect() throws {
        var fixture = try makeBench(alpha: 1024)
        fixture.step(n1, .replacementWanted(n3))
        try fixture.live(30)
        #expect(fixture[n1].configuration?.number == 2 && !fixture[n1].isConfigurationPending)
        // The leader adds only as many entries as that takes.
        let last = fixture[n1].lastSlot
        try fixture.live(10)
        #expect(fixture[n1].lastSlot == last)
    }

    /// The snapshot contains more than α slots of the current ballot, and the leader keeps none of them in memory.
    @Test func learnerAcknowledgesTheSlotsInItsSnapshot() throws {
        var settings = Settings()
        settings.alpha = 16
        settings.retainedEntriesMax = 2
        var fixture = try Fixture(settings: settings)
        try fixture.lose(n3, underLeader: n1)
        fixture.step(n1, .replacementWanted(n3))
        try fixture.live(30)
        for _ in 0..<6 {
            fixture.propose(["c", "d", "e"], at: n1)
            try fixture.settle()
        }
        fixture.install(from: n1, at: n3)
        try fixture.live(2)
        #expect(fixture[n1].peerProgress.last?.acknowledged == fixture[n1].lastSlot)
        try fixture.live(60)
        #expect(member(fixture, n3, at: n1)?.isVoter == true)
    }

    @Test func newLeaderFinishesAReplacementInProgress() throws {
        var fixture = try makeBench(alpha: 1024)
        fixture.step(n1, .replacementWanted(n3))
        try fixture.live(1) { if case .accept(let message) = $0.message { message.first > Slot(500) } else { false } }
        let leader = try #require(fixture.leaderOfAll())
        #expect(fixture[leader].isConfigurationPending)
        for node in [n1, n2] { fixture.restart(node) }
        try fixture.elect(n2)
        try fixture.live(30)
        fixture.install(from: n1, at: n3)
        try fixture.live(60)
        #expect(member(fixture, n3, at: n2)?.isVoter == true)
    }

    /// The leader has no entries in memory to send, and no client writes.
    @Test func learnerIsPromotedInAnIdleGroup() throws {
        var settings = Settings()
        settings.alpha = 8
        settings.retainedBytesMax = 0
        var fixture = try Fixture(settings: settings)
        try fixture.lose(n3, underLeader: n1)
        fixture.step(n1, .replacementWanted(n3))
        try fixture.live(10)
        for round in 0..<20 {
            fixture.propose(["\(round)"], at: n1)
            try fixture.settle { $0.to.node == n3 || $0.from.node == n3 }
        }
        fixture.install(from: n1, at: n3)
        try fixture.live(60)
        #expect(member(fixture, n3, at: n1)?.isVoter == true)
    }

    @Test func replacedMemberBecomesANonMember() throws {
        var fixture = try makeBench()
        let lost = ReplicaIdentity(node: n3, incarnation: Fixture.incarnation(n3), boot: Boot(rawValue: 9))
        var settings = Settings()
        settings.alpha = 16
        var old = try Fixture(settings: settings)
        try replace(&fixture)
        let members = try #require(fixture[n1].configuration?.members)
        let message = Message.introduction(Introduction(stage: .bootstrapped, members: members, wantsAnswer: false))
        // The lost incarnation was only cut off, and learns of its replacement now.
        old.step(n3, .received(Envelope(from: fixture.identity(n1), to: lost, configuration: 3, message: message)))
        #expect(old[n3].stage == .notMember)
    }

    /// A snapshot does not restore the promises that the voter has lost.
    @Test func wipedVoterCannotRejoinUnderTheSameIncarnation() throws {
        var fixture = try makeBench()
        try replace(&fixture)
        #expect(member(fixture, n3, at: n1)?.isVoter == true)
        fixture.wipe(n3, incarnation: 999)
        fixture.needs = []
        try fixture.live(30)
        #expect(fixture[n3].stage == .notMember && fixture.needs.isEmpty)
        fixture.install(from: n2, at: n3)
        try fixture.live(2)
        #expect(fixture[n3].stage == .notMember && fixture.ledgers[2].membership.stage == .notMember)
    }

    private func place(_ fixture: Fixture, incarnation: Incarnation) -> Configuration {
        let learner = Configuration.Member(node: n3, incarnation: incarnation, isVoter: false)
        return Configuration(number: 2, members: fixture.genesis.filter { $0.node != n3 } + [learner])
    }

    /// The snapshot marks the ledger as bootstrapped. A write that marks it as not a member must not come after that.
    @Test func snapshotIsRequestedOnlyAfterNonMembershipIsDurable() throws {
        var fixture = try Fixture()
        fixture.wipe(n3, incarnation: 999)
        fixture.handle(.introduction(Introduction(stage: .bootstrapped, members: fixture.genesis, wantsAnswer: false)), from: n1, at: n3)
        #expect(fixture[n3].stage == .notMember)
        let members = place(fixture, incarnation: Incarnation(rawValue: 999)).members
        let message = Message.introduction(Introduction(stage: .bootstrapped, members: members, wantsAnswer: false))
        fixture.handle(.preVote(PreVote(ballot: Ballot(round: 1, node: n1), chosenUpTo: Slot(1))), from: n1, at: n3)
        fixture.handle(message, from: n1, at: n3)
        #expect(fixture.needs.isEmpty)
        try fixture.sync(n3)
        fixture.handle(message, from: n1, at: n3)
        #expect(fixture.needs.map(\.node) == [n3])
    }

    /// The replica requested the snapshot before it was removed from the group.
    @Test func snapshotDoesNotAdmitReplicaBeforeNonMembershipIsDurable() throws {
        var fixture = try Fixture()
        let members = place(fixture, incarnation: Incarnation(rawValue: 999)).members
        fixture.step(
            n3,
            .received(
                Envelope(
                    from: fixture.identity(n1), to: fixture.identity(n3), configuration: 2,
                    message: .introduction(Introduction(stage: .bootstrapped, members: members, wantsAnswer: false)))))
        let again = place(fixture, incarnation: Fixture.incarnation(n3))
        fixture.install(
            TableModel(slot: Slot(9), stamp: .zero, configurations: [ChosenConfiguration(slot: Slot(8), configuration: again)]), at: n3)
        #expect(fixture[n3].stage == .notMember)
        try fixture.sync(n3)
        #expect(fixture[n3].stage == fixture.ledgers[2].membership.stage)
    }
}
