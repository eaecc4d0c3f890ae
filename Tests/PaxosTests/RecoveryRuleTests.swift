import DecreePaxos
import Testing

/// Tests how a candidate handles unusual promises, and how a replica handles a group that knows more about it than it does itself.
@Suite struct RecoveryRuleTests {
    private let old = Ballot(round: 1, node: n3)

    private func entry(_ text: String) -> Entry {
        Entry(ballot: old, stamp: Stamp(rawValue: 1), content: .command(Array(text.utf8)))
    }

    /// n1 is a candidate, and has received no promise.
    private func makeCandidate() throws -> Fixture {
        var fixture = try Fixture()
        try fixture.elect(n1) { if case .promise = $0.message { true } else { false } }
        return fixture
    }

    private func promise(_ entries: [SlottedEntry], part: UInt16 = 0, of parts: UInt16 = 1, chosen: Slot = .none, _ fixture: Fixture)
        -> Message
    {
        .promise(Promise(ballot: fixture[n1].promised, chosenUpTo: chosen, part: part, parts: parts, entries: entries))
    }

    private func contents(_ fixture: Fixture) -> [Entry.Content] { fixture.applied[0].map(\.entry.content) }

    /// Paxos Made Simple, §3.
    @Test func newLeaderFillsLogGapsWithNoOperations() throws {
        var fixture = try makeCandidate()
        fixture.handle(promise([SlottedEntry(slot: Slot(3), entry: entry("c"))], fixture), from: n2, at: n1)
        try fixture.settle()
        #expect(contents(fixture).prefix(4) == [.noOperation, .noOperation, .command(Array("c".utf8)), .noOperation][...])
    }

    /// The acceptor has learned of more chosen slots before it sends its promise again. Parts of the two versions do not form one promise.
    @Test func chunksOfDifferentPromiseMessagesAreNotCombined() throws {
        var fixture = try makeCandidate()
        let first = SlottedEntry(slot: Slot(1), entry: entry("a"))
        let second = SlottedEntry(slot: Slot(2), entry: entry("b"))
        fixture.handle(promise([first], part: 0, of: 2, fixture), from: n2, at: n1)
        fixture.handle(promise([], part: 1, of: 2, chosen: Slot(1), fixture), from: n2, at: n1)
        #expect(fixture[n1].leads == nil)
        fixture.handle(promise([first], part: 0, of: 2, fixture), from: n2, at: n1)
        #expect(fixture[n1].leads == nil)
        fixture.handle(promise([second], part: 1, of: 2, fixture), from: n2, at: n1)
        try fixture.settle()
        #expect(contents(fixture).prefix(2) == ["a", "b"].map { .command(Array($0.utf8)) }[...])
    }

    /// While a node has the maximum number of candidates, its other replicas wait and try again.
    @Test func postponedCampaignIsRetriedAtNextDeadline() throws {
        var fixture = try Fixture(leader: n1)
        try fixture.settle()
        var group = fixture[n2]
        let due = max(group.deadline, fixture.now + group.settings.electionTimeout * 2)
        #expect(!group.step(.ticked(random: 0, mayCampaign: false), at: due).status.isCandidate)
        #expect(!group.step(.ticked(random: 0), at: due).status.isCandidate)
        #expect(group.deadline > due)
        #expect(group.step(.ticked(random: 0), at: group.deadline).status.isCandidate)
    }

    @Test func postponedCampaignsAreJittered() throws {
        var fixture = try Fixture(leader: n1)
        try fixture.settle()
        var (one, other) = (fixture[n2], fixture[n2])
        let late = fixture.now + .milliseconds(5000)
        _ = one.step(.ticked(random: 0, mayCampaign: false), at: late)
        _ = other.step(.ticked(random: 48, mayCampaign: false), at: late)
        let stand = [
            one.step(.ticked(random: 0), at: late + .milliseconds(400)), other.step(.ticked(random: 0), at: late + .milliseconds(400)),
        ]
        #expect(stand.map(\.status.isCandidate) == [false, true])
    }

    @Test func aCandidateWaitsForItsOwnSlowDisk() throws {
        var fixture = try Fixture()
        fixture.stalled = [n1]
        try fixture.elect(n1)
        let ballot = fixture[n1].promised
        fixture.pass(fixture.settings.candidacyTimeout * 2)
        fixture.tick(n1)
        fixture.stalled = []
        try fixture.sync(n1)
        fixture.tick(n1)
        try fixture.settle()
        #expect(fixture[n1].leads == ballot)
    }

    @Test func replicaDoesNotCampaignUntilItsTableIsRolledForward() throws {
        var settings = Settings()
        settings.chosenIndexLagSlotsMax = 1
        var fixture = try Fixture(settings: settings)
        try fixture.elect(n1)
        for text in ["a", "b", "c"] {
            fixture.propose([text], at: n1)
            try fixture.settle()
        }
        try fixture.live(10)
        let last = fixture.ledgers[2].chosenUpTo
        let ballot = fixture[n3].promised
        #expect(last > Slot(2))
        fixture.restart(n3, rolledUpTo: Slot(2))
        #expect(fixture[n3].appliedUpTo == Slot(2))
        fixture.handle(.handover(Handover(ballot: ballot)), from: n1, at: n3)
        fixture.restart(n1)
        fixture.restart(n2)
        try fixture.elect(n3)
        #expect(fixture[n3].promised == ballot && fixture[n3].leads == nil)
        fixture.step(n3, .applied(upTo: last))
        try fixture.elect(n3)
        #expect(fixture[n3].leads != nil && fixture[n3].appliedUpTo == fixture[n3].chosenUpTo)
    }

    /// The acceptor that knows more may have lost its rows and its table since. If the candidate waited for them, nobody could lead.
    @Test func candidateWithAQuorumDoesNotWaitForAnAcceptorAheadOfIt() throws {
        var fixture = try makeCandidate()
        fixture.handle(promise([], chosen: Slot(2), fixture), from: n2, at: n1)
        #expect(fixture[n1].leads == nil)
        let accepted = [SlottedEntry(slot: Slot(1), entry: entry("a")), SlottedEntry(slot: Slot(2), entry: entry("b"))]
        fixture.handle(promise(accepted, fixture), from: n3, at: n1)
        #expect(fixture[n1].leads == fixture[n1].promised)
        try fixture.settle()
        #expect(contents(fixture).prefix(2) == ["a", "b"].map { .command(Array($0.utf8)) }[...])
    }

    /// No replica is bootstrapped until all have reported that they stored the initial members. So this one must have lost them.
    @Test func replicaThatLostItsBootstrapRecordBecomesANonMember() throws {
        var fixture = try Fixture(isBootstrapped: false)
        fixture.handle(.introduction(Introduction(stage: .bootstrapped, members: fixture.genesis, wantsAnswer: false)), from: n2, at: n1)
        try fixture.sync(n1)
        #expect(fixture[n1].stage == .notMember)
        #expect(fixture.notices.last == .isNotMember(.ledgerLacksGroup(ofGroupOf: n2)))
    }

    @Test func replicaKnownByAnotherIncarnationBecomesANonMember() throws {
        var fixture = try Fixture(isBootstrapped: false)
        var members = fixture.genesis
        members[0] = Configuration.Member(node: n1, incarnation: Incarnation(rawValue: 99), isVoter: true)
        fixture.handle(.introduction(Introduction(stage: .ready, members: members, wantsAnswer: false)), from: n2, at: n1)
        try fixture.sync(n1)
        #expect(fixture[n1].stage == .notMember)
        #expect(fixture.notices.last == .isNotMember(.otherIncarnationKnown(by: n2)))
    }
}
