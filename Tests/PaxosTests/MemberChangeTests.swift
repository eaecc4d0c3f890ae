import DecreePaxos
import Testing

/// Tests groups whose replicas are on some nodes only, and move to others.
@Suite struct MemberChangeTests {
    private static let all = (1...6).map { NodeID(rawValue: $0) }

    private func nodes(_ numbers: Int...) -> [NodeID] { numbers.map { Self.all[$0 - 1] } }

    /// A group on the first three of six nodes. The others have empty replicas.
    private func makeFixture(placed: [NodeID]? = nil) throws -> Fixture {
        var settings = Settings()
        settings.alpha = 16
        let first = nodes(1, 2, 3)
        var fixture = try Fixture(
            6, settings: settings, supporting: .newest, drawing: Set(Self.all), placed: placed ?? first, firstMembers: first)
        try fixture.live(20)
        return fixture
    }

    /// Asks for the members until the group has them, as an operator would.
    private func move(_ fixture: inout Fixture, to wanted: [NodeID], losing isLost: (Envelope) -> Bool = { _ in false }) throws {
        for _ in 0..<100 {
            if let leader = fixture.leaderOfAll() {
                let members = fixture[leader].configuration?.members ?? []
                if members.map(\.node) == wanted, members.allSatisfy(\.isVoter), !fixture[leader].isConfigurationPending { return }
                fixture.step(leader, .membersWanted(wanted))
            }
            try fixture.live(4, losing: isLost)
            // Open slots may still need the vote of a removed member.
            for node in Self.all where fixture[node].isBootstrapped && fixture[node].isRemovedFromGroup {
                #expect(!fixture[node].isConfigurationPending, "\(node)")
            }
            installSnapshots(&fixture)
        }
        Issue.record("the members are still \(fixture[n1].configuration?.members ?? []) \(fixture.notices.suffix(30))")
    }

    private func installSnapshots(_ fixture: inout Fixture) {
        for (node, need) in fixture.needs where fixture[node].snapshotNeeded != nil {
            // A receiver asks the next peer if the first has no such snapshot.
            let source = ([need.peer] + Self.all).first { fixture[$0].appliedUpTo >= need.atLeast }
            fixture.install(from: source ?? need.peer, at: node)
        }
        fixture.needs = []
    }

    private func choose(_ text: String, _ fixture: inout Fixture, among nodes: [NodeID]) throws {
        let leader = try #require(fixture.leaderOfAll())
        #expect(nodes.contains(leader))
        fixture.propose([text], at: leader)
        try fixture.settle { !nodes.contains($0.from.node) || !nodes.contains($0.to.node) }
        #expect(fixture[leader].appliedUpTo == fixture[leader].lastSlot)
    }

    @Test func groupKeepsChoosingAfterAllMembersAreReplaced() throws {
        var fixture = try makeFixture()
        try choose("a", &fixture, among: nodes(1, 2, 3))
        try move(&fixture, to: nodes(4, 5, 6))
        try choose("b", &fixture, among: nodes(4, 5, 6))
        try fixture.live(60)
        for node in nodes(1, 2, 3) { #expect(fixture[node].isRemovedFromGroup, "\(node)") }
        for node in nodes(4, 5, 6) { #expect(!fixture[node].isRemovedFromGroup && fixture[node].isBootstrapped, "\(node)") }
        // The removed members receive no more heartbeats.
        try fixture.live(10) { envelope in
            if case .heartbeat = envelope.message { #expect(nodes(4, 5, 6).contains(envelope.to.node)) }
            return false
        }
    }

    @Test func wipedLearnerIsReplacedByItsNewIncarnation() throws {
        var fixture = try makeFixture()
        let (leader, coming) = (try #require(fixture.leaderOfAll()), Self.all[3])
        // The leader has heard only of the former directory.
        fixture.wipe(coming, incarnation: 999)
        fixture.step(leader, .membersWanted(nodes(1, 2, 3, 4)))
        try move(&fixture, to: nodes(1, 2, 3, 4))
        #expect(fixture[leader].configuration?.member(coming)?.incarnation == Incarnation(rawValue: 999))
    }

    @Test func groupGrowsToFiveReplicasAndShrinksToThree() throws {
        var fixture = try makeFixture()
        try move(&fixture, to: nodes(1, 2, 3, 4, 5))
        // Two of five may be away.
        try choose("a", &fixture, among: [try #require(fixture.leaderOfAll())] + nodes(4, 5) + nodes(1, 2, 3).prefix(1))
        try move(&fixture, to: nodes(2, 4, 5))
        try choose("b", &fixture, among: nodes(2, 4, 5))
    }

    @Test func aDeadMemberIsReplacedByAnotherNode() throws {
        var fixture = try makeFixture()
        let dead = try #require(nodes(1, 2, 3).first { $0 != fixture.leaderOfAll() })
        let left = nodes(1, 2, 3).filter { $0 != dead }
        try move(&fixture, to: left + nodes(6)) { $0.to.node == dead || $0.from.node == dead }
        try choose("a", &fixture, among: left + nodes(6))
        // It comes back, and learns that it was removed.
        try fixture.live(60)
        #expect(fixture[dead].isRemovedFromGroup && fixture[dead].leads == nil)
    }

    @Test func votersAreNotReplacedByUnreachableNodes() throws {
        var fixture = try makeFixture()
        for _ in 0..<20 {
            if let leader = fixture.leaderOfAll() { fixture.step(leader, .membersWanted(nodes(4, 5, 6))) }
            try fixture.live(4) { envelope in nodes(5, 6).contains { $0 == envelope.to.node || $0 == envelope.from.node } }
        }
        let members = try #require(fixture.leaderOfAll().flatMap { fixture[$0].configuration?.members })
        #expect(Set(members.filter(\.isVoter).map(\.node)).isSuperset(of: nodes(1, 2, 3)))
    }

    @Test func membershipChangeThatWouldLoseQuorumIsNotApplied() throws {
        var fixture = try makeFixture()
        let leader = try #require(fixture.leaderOfAll())
        let down = try #require(nodes(1, 2, 3).first { $0 != leader })
        for _ in 0..<20 {
            fixture.step(leader, .membersWanted([leader, down].sorted()))
            try fixture.live(4) { $0.to.node == down || $0.from.node == down }
        }
        #expect(fixture[leader].configuration?.members.map(\.node) == nodes(1, 2, 3))
    }

    @Test func newMembersVoteOnceTheyHaveCaughtUp() throws {
        var fixture = try makeFixture()
        let leader = try #require(fixture.leaderOfAll())
        for round in 0..<20 {
            fixture.step(leader, .membersWanted(nodes(4, 5, 6)))
            fixture.propose(["\(round)"], at: leader)
            // The new members are reachable, but receive no log entries.
            try fixture.live(4) { envelope in
                switch envelope.message {
                case .accept, .chosenEntries: nodes(4, 5, 6).contains(envelope.to.node)
                default: false
                }
            }
        }
        let members = try #require(fixture[leader].configuration?.members)
        #expect(members.map(\.node) == Self.all && members.filter(\.isVoter).map(\.node) == nodes(1, 2, 3))
    }

    /// As with a distant node under load, several entries are in flight whenever the leader checks the learner's progress.
    @Test func learnerIsPromotedUnderSteadyWrites() throws {
        var fixture = try makeFixture()
        let leader = try #require(fixture.leaderOfAll())
        for _ in 0..<200 {
            fixture.propose(["a", "b", "c"], at: leader)
            fixture.step(leader, .membersWanted(nodes(1, 2, 3, 4)))
            try fixture.live(1)
            installSnapshots(&fixture)
        }
        #expect(fixture[leader].configuration?.members.map(\.isVoter) == [true, true, true, true])
    }

    /// Occasionally the leader applies more than α entries while the learner's report is in flight. That is too rare to throttle writes.
    @Test func distantLearnerIsPromotedBetweenWriteBursts() throws {
        var fixture = try makeFixture()
        let leader = try #require(fixture.leaderOfAll())
        for round in 0..<400 {
            fixture.step(leader, .membersWanted(nodes(1, 2, 3, 4)))
            var late: [Envelope] = []
            try fixture.live(1) { envelope in
                guard envelope.from.node == Self.all[3], case .heartbeatReply = envelope.message else { return false }
                late.append(envelope)
                return true
            }
            for _ in 0..<(round % 5 == 2 ? 24 : 1) where fixture[leader].proposalCapacity > 0 {
                fixture.propose(["a"], at: leader)
                try fixture.settle()
            }
            fixture.mail += late
            try fixture.settle()
            installSnapshots(&fixture)
        }
        #expect(fixture[leader].configuration?.members.map(\.isVoter) == [true, true, true, true])
    }

    /// Each of the learner's reports is 700 ms old when it arrives, and entries come all the time.
    @Test func learnerWithALongRoundTripIsPromoted() throws {
        var fixture = try makeFixture()
        let leader = try #require(fixture.leaderOfAll())
        var late = [[Envelope]](repeating: [], count: 14)
        for round in 0..<300 {
            fixture.step(leader, .membersWanted(nodes(1, 2, 3, 4)))
            var held: [Envelope] = []
            try fixture.live(1) { envelope in
                guard envelope.from.node == Self.all[3], case .heartbeatReply = envelope.message else { return false }
                held.append(envelope)
                return true
            }
            if round % 2 == 0, fixture[leader].proposalCapacity > 0 { fixture.propose(["a"], at: leader) }
            late.append(held)
            fixture.mail += late.removeFirst()
            try fixture.settle()
            installSnapshots(&fixture)
        }
        #expect(fixture[leader].configuration?.members.map(\.isVoter) == [true, true, true, true])
    }

    /// The learner's table needs 2 s for each burst, and the next one comes 0.85 s later.
    @Test(arguments: [0, 6, 10, 14]) func slowLearnerIsPromotedOnceItsLagIsWithinAlpha(firstBurst: Int) throws {
        var fixture = try makeFixture()
        let (leader, learner) = (try #require(fixture.leaderOfAll()), Self.all[3])
        for _ in 0..<100 where fixture[learner].appliedUpTo < fixture[leader].appliedUpTo {
            fixture.step(leader, .membersWanted(nodes(1, 2, 3, 4)))
            try fixture.live(1)
            installSnapshots(&fixture)
        }
        fixture.stuck = [learner]
        var lag = 0
        for round in 0..<200 where fixture[leader].configuration?.members.last?.isVoter == false {
            for _ in 0..<(round % 57 == firstBurst ? 160 : 0) where fixture[leader].proposalCapacity > 0 {
                fixture.propose(["a"], at: leader)
                try fixture.settle()
            }
            fixture.step(learner, .applied(upTo: min(fixture[learner].appliedUpTo.advanced(by: 4), fixture[learner].chosenUpTo)))
            lag = fixture[learner].appliedUpTo.distance(to: fixture[leader].appliedUpTo)
            try fixture.live(1)
        }
        #expect(fixture[leader].configuration?.members.map(\.isVoter) == [true, true, true, true])
        #expect(lag <= fixture.settings.alpha)
    }

    /// Nobody waits for a learner's vote, so it has no reason to ask for votes.
    @Test func returningLearnerFindsOutThatItWasRemoved() throws {
        var fixture = try makeFixtureWithoutLearner()
        try fixture.live(100, losing: isBarred)
        #expect(!fixture[learner].isRemovedFromGroup)
        try fixture.live(60)
        #expect(fixture[learner].isRemovedFromGroup && fixture[learner].leader == nil)
    }

    /// The learner knows that its removal takes effect soon, but nobody sends it the slots up to that point any more.
    @Test func removedLearnerFetchesSlotsUntilItsRemovalTakesEffect() throws {
        var fixture = try makeFixtureWithoutLearner()
        let leader = try #require(fixture.leaderOfAll())
        for _ in 0..<100 where fixture[learner].configuration?.member(learner) != nil {
            let next = fixture[learner].chosenUpTo.next
            let answer = fixture.handle(.fetch(Fetch(from: next, through: next)), from: Self.all[1], at: leader)
            for envelope in answer.messages { fixture.handle(envelope.message, from: leader, at: learner) }
            try fixture.sync(learner)
        }
        try fixture.live(100, losing: isBarred)
        #expect(fixture[learner].configuration?.member(learner) == nil && !fixture[learner].isRemovedFromGroup)
        try fixture.live(60)
        #expect(fixture[learner].isRemovedFromGroup && fixture[learner].leader == nil)
    }

    private let learner = NodeID(rawValue: 4)

    private func isBarred(_ envelope: Envelope) -> Bool { envelope.to.node == learner || envelope.from.node == learner }

    /// The fourth node was a learner, and was removed while it was unreachable.
    private func makeFixtureWithoutLearner() throws -> Fixture {
        var fixture = try makeFixture()
        let leader = try #require(fixture.leaderOfAll())
        for _ in 0..<50 where fixture[learner].configuration?.member(learner) == nil {
            fixture.step(leader, .membersWanted(nodes(1, 2, 3, 4, 5)))
            // The fifth node never catches up, so the fourth one stays a learner.
            try fixture.live(4) { envelope in
                if case .introduction = envelope.message { return false }
                return envelope.to.node == Self.all[4]
            }
            installSnapshots(&fixture)
        }
        #expect(fixture[learner].configuration?.member(learner)?.isVoter == false)
        try move(&fixture, to: nodes(1, 2, 3), losing: isBarred)
        return fixture
    }

    @Test func candidateGivesUpWhenItLearnsThatItWasRemoved() throws {
        var fixture = try makeFixture()
        let leader = try #require(fixture.leaderOfAll())
        let lost = try #require(nodes(1, 2, 3).first { $0 != leader })
        func isBarred(_ envelope: Envelope) -> Bool { envelope.to.node == lost || envelope.from.node == lost }
        try move(&fixture, to: nodes(1, 2, 3, 4).filter { $0 != lost }, losing: isBarred)
        fixture.tick(lost)
        let request = Fetch(from: fixture[lost].chosenUpTo.next, through: fixture[leader].chosenUpTo)
        let answer = fixture.handle(.fetch(request), from: Self.all[3], at: leader)
        for envelope in answer.messages { fixture.handle(envelope.message, from: leader, at: lost) }
        try fixture.sync(lost)
        #expect(fixture[lost].chosenUpTo == fixture[leader].chosenUpTo)
        fixture.pass(fixture.settings.electionTimeout * 4)
        fixture.tick(lost)
        #expect(fixture[lost].deadline > fixture.now)
    }

    /// A former member was needed for the last slots before its removal, so it may be the only one that has them.
    @Test func formerMemberSendsACandidateItsMissingEntries() throws {
        var fixture = try makeFixture()
        let leader = try #require(fixture.leaderOfAll())
        let former = try #require(nodes(1, 2, 3).first { $0 != leader })
        try choose("a", &fixture, among: nodes(1, 2, 3))
        try move(&fixture, to: nodes(1, 2, 3, 4).filter { $0 != former })
        try fixture.live(60)
        #expect(fixture[former].isRemovedFromGroup)
        let known = fixture[former].chosenUpTo
        let question = PreVote(ballot: Ballot(round: 99, node: Self.all[3]), chosenUpTo: Slot(known.rawValue - 1))
        fixture.handle(.preVote(question), from: Self.all[3], at: former)
        let sent = fixture.mail.compactMap { envelope in
            if case .chosenEntries(let entries) = envelope.message, envelope.to.node == Self.all[3] { entries } else { nil }
        }
        #expect(sent.map(\.first) == [known] && sent.map(\.entries.count) == [1])
    }

    /// The cluster file was changed before the group was moved. All of its new nodes are empty, and know only each other.
    @Test func newNodesDoNotBootstrapASecondGroup() throws {
        var fixture = try makeFixture(placed: nodes(4, 5, 6))
        try fixture.live(100)
        #expect(nodes(4, 5, 6).map { fixture[$0].stage } == [.notMember, .notMember, .notMember])
        try move(&fixture, to: nodes(4, 5, 6))
        try choose("a", &fixture, among: nodes(4, 5, 6))
    }

    @Test func bootstrapWaitsUntilOtherNodesReportNoReplica() throws {
        var fixture = try Fixture(4, supporting: .newest, isBootstrapped: false, drawing: Set(Self.all), placed: nodes(1, 2, 3))
        // The fourth node has no replica, so it does not take part.
        func isAbsent(_ envelope: Envelope) -> Bool { envelope.to.node == Self.all[3] || envelope.from.node == Self.all[3] }
        try fixture.live(40, losing: isAbsent)
        #expect(!fixture[n1].isBootstrapped && fixture[n1].awaitedMembers == nodes(4))
        fixture.step(n1, .hasNoReplica(Self.all[3]))
        try fixture.live(40, losing: isAbsent)
        #expect(nodes(1, 2, 3).allSatisfy { fixture[$0].isBootstrapped })
    }

    /// Its clients' commands go to the leader, which may be too old for some.
    @Test func nonMemberReportsTheMembersFeatureLevel() throws {
        var fixture = try makeFixture()
        let status = fixture.step(Self.all[3], .ticked(random: 0)).status
        #expect(!status.isMember && status.level == .newest)
    }

    @Test func memberChangeRequestExpires() throws {
        var fixture = try makeFixture()
        let leader = try #require(fixture.leaderOfAll())
        // The new members can't catch up before the request expires.
        fixture.step(leader, .membersWanted(nodes(4, 5, 6)))
        try fixture.live(150)
        for (node, need) in fixture.needs {
            // A receiver asks the next peer if the first has no such snapshot.
            let source = ([need.peer] + Self.all).first { fixture[$0].appliedUpTo >= need.atLeast }
            fixture.install(from: source ?? need.peer, at: node)
        }
        try fixture.live(150)
        let members = try #require(fixture.leaderOfAll().flatMap { fixture[$0].configuration?.members.map(\.node) })
        #expect(members == Self.all)
    }
}
