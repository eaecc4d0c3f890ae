import DecreePaxos
import Testing

/// Tests members that vote and keep the log, and have no rows.
@Suite struct WitnessTests {
    private func bootstrap(witnesses: [NodeID], quiesces: Bool = false) throws -> Fixture {
        var settings = Settings()
        settings.alpha = 16
        settings.retainedEntriesMax = 0
        var fixture = try Fixture(settings: settings, supporting: .newest, isBootstrapped: false, quiesces: quiesces)
        for node in witnesses { fixture.wipe(node, incarnation: Incarnation(random: 1, isWitness: true).rawValue) }
        try fixture.live(40)
        return fixture
    }

    /// n3 is the witness.
    private func makeGroup(quiesces: Bool = false) throws -> (Fixture, leader: NodeID, other: NodeID) {
        let fixture = try bootstrap(witnesses: [n3], quiesces: quiesces)
        let leader = try #require(fixture.leaderOfAll())
        return (fixture, leader, leader == n1 ? n2 : n1)
    }

    private func without(_ node: NodeID) -> (Envelope) -> Bool { { $0.from.node == node || $0.to.node == node } }

    @Test(arguments: [0, 1, 0x7769_746E_0000_0000, 0x7769_746E_0000_0007, UInt64.max])
    func incarnationEncodesTheWitnessRole(random: UInt64) {
        for isWitness in [false, true] {
            let incarnation = Incarnation(random: random, isWitness: isWitness)
            #expect(incarnation.isWitness == isWitness && incarnation != .unknown)
        }
    }

    @Test func aFullReplicaCatchesUpFromTheWitnessAndLeads() throws {
        var (fixture, leader, other) = try makeGroup()
        fixture.propose(["a", "b"], at: leader)
        try fixture.live(20, losing: without(other))
        let chosen = fixture[leader].chosenUpTo
        #expect(fixture[n3].chosenUpTo == chosen && fixture[other].chosenUpTo < chosen)
        fixture.ledgers[2].compact(upTo: try #require(fixture[n3].storedByAllUpTo))
        try fixture.live(30, losing: without(leader))
        #expect(fixture.leaderOfAll() == other && fixture[other].appliedUpTo > chosen)
    }

    @Test func theLogIsKeptUntilEveryFullReplicaHasSyncedItsChosenIndex() throws {
        var (fixture, leader, other) = try makeGroup()
        let before = fixture[leader].chosenUpTo
        fixture.propose(["a"], at: leader)
        try fixture.settle()
        fixture.stalled = [other]
        try fixture.live(10)
        #expect(fixture[other].appliedUpTo == before.next && fixture[n3].storedByAllUpTo == before)
        fixture.stalled = []
        try fixture.live(10)
        #expect(fixture[n3].storedByAllUpTo == before.next)
    }

    @Test func laggingReplicaNeverWaitsForASnapshotFromAWitness() throws {
        var (fixture, leader, other) = try makeGroup()
        fixture.propose(["a", "b"], at: leader)
        try fixture.live(20, losing: without(other))
        fixture.ledgers[2].compact(upTo: fixture[n3].chosenUpTo)
        try fixture.live(30, losing: without(leader))
        #expect(fixture.leaderOfAll() == nil && !fixture.isNeeded(by: other))
        try fixture.live(60)
        #expect(fixture.leaderOfAll() != nil && fixture[other].chosenUpTo == fixture[leader].chosenUpTo)
    }

    @Test func witnessIsNeverOfferedAHandoverAndIgnoresOne() throws {
        var (fixture, leader, other) = try makeGroup()
        let ballot = try #require(fixture[leader].leads)
        fixture.groups[fixture.index(leader)].preferredLeader = n3
        try fixture.live(40, losing: without(other))
        fixture.step(leader, .handoverWanted)
        #expect(fixture[leader].leads == ballot && !fixture.notices.contains(.handsOver(to: n3)))
        fixture.handle(.handover(Handover(ballot: ballot)), from: leader, at: n3)
        #expect(!fixture[n3].status.isCandidate)
    }

    @Test func witnessLogStartsEarlyEnoughForLaggingFullReplica() throws {
        var (fixture, leader, other) = try makeGroup()
        fixture.propose(["a", "b", "c"], at: leader)
        try fixture.live(10, losing: without(other))
        let (group, stored) = (fixture[leader], fixture[other].chosenUpTo)
        let start = try #require(group.witnessLogStart(for: n3, atLeast: Slot(1), isLogFull: false))
        #expect(start.slot == stored && start.configurations.last?.configuration == group.configuration && start.settings.count == 1)
        #expect(group.witnessLogStart(for: n3, atLeast: stored.next, isLogFull: false)?.slot == stored.next)
        #expect(group.witnessLogStart(for: n3, atLeast: stored.next, isLogFull: true)?.slot == group.chosenUpTo)
        #expect(group.witnessLogStart(for: n3, atLeast: group.chosenUpTo.next, isLogFull: false) == nil)
        #expect(group.witnessLogStart(for: other, atLeast: Slot(1), isLogFull: false) == nil)
        #expect(WitnessLogStart(bytes: start.bytes) == start)
        for count in start.bytes.indices { #expect(WitnessLogStart(bytes: Array(start.bytes.prefix(count))) != start) }
    }

    @Test func learnerFindsOutAboutItsPromotionFromTheWitness() throws {
        var (fixture, leader, other) = try makeGroup()
        fixture.wipe(other, incarnation: 999)
        try fixture.live(20)
        fixture.step(leader, .replacementWanted(other))
        try fixture.live(30)
        fixture.install(from: leader, at: other)
        for _ in 0..<100 where !fixture.notices.contains(.promotingLearner(other)) {
            try fixture.settle()
            fixture.pass(fixture.settings.heartbeatInterval)
            for node in fixture.members { fixture.tick(node) }
        }
        try fixture.live(20, losing: without(other))
        #expect(fixture[other].configuration?.member(other)?.isVoter == false && fixture[n3].configuration?.voterCount == 3)
        try fixture.live(60, losing: without(leader))
        #expect(fixture.leaderOfAll() == other)
    }

    @Test func witnessesAloneNeverFormAQuorum() throws {
        let refused = try bootstrap(witnesses: [n2, n3])
        #expect(!refused[n1].isBootstrapped && refused.notices.contains(.cannotBootstrap(.tooManyWitnesses)))
        var (fixture, leader, other) = try makeGroup()
        #expect(fixture.step(leader, .membersWanted([n3])).notices == [.membersWanted([n3], .tooManyWitnesses)])
        fixture.wipe(other, incarnation: Incarnation(random: 2, isWitness: true).rawValue)
        try fixture.live(20)
        #expect(fixture.step(leader, .replacementWanted(other)).notices == [.replacement(of: other, .refused(.tooManyWitnesses))])
    }

    /// Releases before 0.4.0 store no initial level.
    @Test func groupCreatedAtFeatureLevelOneCanReplaceItsWitness() throws {
        var fixture = try Fixture(supporting: .newest, isBootstrapped: false)
        let genesis = fixture.genesis.dropLast() + [Configuration.Member(node: n3, incarnation: Incarnation(random: 1, isWitness: true))]
        let first = ChosenConfiguration(slot: .none, configuration: Configuration(number: 1, members: Array(genesis)))
        for node in [n1, n2] {
            try fixture.ledgers[fixture.index(node)].commit(
                LedgerWrite(number: 1, membership: Membership(stage: .bootstrapped, genesis: Array(genesis)), configurations: [first]))
            fixture.restart(node)
        }
        let newcomer = Incarnation(random: 2, isWitness: true)
        fixture.wipe(n3, incarnation: newcomer.rawValue)
        try fixture.live(60)
        let leader = try #require(fixture.leaderOfAll())
        try #require(fixture[leader].level == .floor)
        #expect(fixture.step(leader, .replacementWanted(n3)).notices.contains(.replacement(of: n3, .proposed(newcomer))))
    }

    @Test func groupWithAWitnessBecomesQuiescent() throws {
        var (fixture, _, _) = try makeGroup(quiesces: true)
        try fixture.live(40) { envelope in
            Issue.record("a quiescent group sends \(envelope.message)")
            return false
        }
        #expect(fixture.groups.allSatisfy { $0.status.isQuiescent })
    }
}
