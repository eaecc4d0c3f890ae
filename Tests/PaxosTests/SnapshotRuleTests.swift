import DecreePaxos
import Testing

/// Tests replicas that need slots which no log contains any more, and replicas without a table.
@Suite struct SnapshotRuleTests {
    /// n1 and n2 have compacted all the slots that n3 lacks.
    private func makeBench(rounds: Int = 6) throws -> Fixture {
        var settings = Settings()
        settings.retainedEntriesMax = 2
        var fixture = try Fixture(settings: settings)
        try fixture.elect(n1)
        for round in 0..<rounds {
            fixture.propose(["\(round)"], at: n1)
            try fixture.settle { $0.to.node == n3 }
        }
        for node in [n1, n2] { fixture.ledgers[fixture.index(node)].compact(upTo: Slot(4)) }
        return fixture
    }

    /// n3 starts with an intact but compacted ledger, and without a table.
    private func makeBenchWithoutTable() throws -> Fixture {
        var settings = Settings()
        settings.retainedEntriesMax = 2
        var fixture = try Fixture(settings: settings)
        try fixture.elect(n1)
        for round in 0..<9 {
            fixture.propose(["\(round)"], at: n1)
            try fixture.settle()
        }
        fixture.ledgers[2].compact(upTo: Slot(5))
        fixture.restart(n3, table: Slot.none)
        return fixture
    }

    @Test func replicaBehindAllLogsRequestsOneSnapshot() throws {
        var fixture = try makeBench()
        try fixture.live(10)
        #expect(fixture.needs.count == 1 && fixture.needs[0].node == n3 && fixture.needs[0].need.atLeast == Slot(4))
        #expect(fixture[n3].appliedUpTo == Slot(1) && fixture[n3].snapshotNeeded != nil)
        fixture.propose(["more"], at: n1)
        try fixture.settle()
        fixture.install(fixture.ledgers[0].table(at: Slot(5)), at: n3)
        #expect(fixture[n3].snapshotNeeded == nil)
        try fixture.live(10)
        #expect(fixture[n3].appliedUpTo == fixture[n1].appliedUpTo)
        #expect(fixture.applied[2].map(\.slot) == [Slot(1)] + (6...fixture[n1].appliedUpTo.rawValue).map { Slot($0) })
    }

    @Test(arguments: [true, false]) func replicaCampaignsWithoutSnapshotOnlyIfItHasATableAndNoLeader(hasTable: Bool) throws {
        var fixture = try hasTable ? makeBench() : makeBenchWithoutTable()
        try fixture.live(10)
        var group = fixture[n3]
        _ = group.step(.snapshotNotFound, at: fixture.now)
        #expect(group.snapshotNeeded != nil)
        let later = fixture.now + .milliseconds(2000)
        _ = group.step(.snapshotNotFound, at: later)
        #expect(group.step(.ticked(random: 0), at: later).status.isCandidate == hasTable)
    }

    @Test func aCandidateThatNeedsASnapshotDoesNotLead() throws {
        var fixture = try makeBench()
        fixture.restart(n1)
        fixture.restart(n2)
        try fixture.elect(n3)
        #expect(fixture.needs.map(\.node) == [n3])
        #expect(fixture[n3].leads == nil)
        fixture.notices = []
        fixture.mail = []
        fixture.pass(.milliseconds(10_000))
        fixture.tick(n3)
        #expect(fixture.notices.isEmpty && fixture.mail.isEmpty)
    }

    @Test func prepareBelowCompactionPointIsAnsweredWithChosenIndex() throws {
        var fixture = try makeBench(rounds: 9)
        fixture.restart(n1)
        fixture.pass(fixture.settings.electionTimeout)
        fixture.handle(.prepare(Prepare(ballot: Ballot(round: 9, node: n3), from: Slot(1), releasedBallot: nil)), from: n3, at: n1)
        fixture.mail = []
        try fixture.sync(n1)
        let promises = fixture.mail.compactMap { if case .promise(let message) = $0.message { message } else { nil } }
        #expect(promises.map(\.chosenUpTo) == [fixture[n1].chosenUpTo] && fixture[n1].chosenUpTo > Slot(4))
        #expect(promises.allSatisfy { promise in promise.entries.allSatisfy { $0.slot > promise.chosenUpTo } })
    }

    @Test func replicaWithoutTableVotesButNeitherAppliesNorCampaigns() throws {
        var fixture = try makeBenchWithoutTable()
        let chosen = fixture[n3].chosenUpTo
        try fixture.live(10)
        let need = try #require(fixture.needs.first)
        #expect(fixture.needs.count == 1 && need.node == n3)
        #expect(need.need == RequiredSnapshot(peer: n2, atLeast: Slot(5), replayThrough: chosen))
        // n3 is the only follower that n1 can reach, so its acceptances have to count.
        fixture.propose(["more"], at: n1)
        try fixture.settle { $0.to.node == n2 || $0.from.node == n2 }
        #expect(fixture[n1].appliedUpTo == fixture[n1].lastSlot && fixture[n3].appliedUpTo == .none)
        #expect(fixture[n3].staleness(at: fixture.now) == nil)
        // No other node is left, but n3 must not become a candidate.
        var asksForVotes = false
        for _ in 0..<100 {
            fixture.pass(fixture.settings.heartbeatInterval)
            fixture.tick(n3)
            try fixture.settle { envelope in
                if case .preVote = envelope.message { asksForVotes = true }
                return true
            }
        }
        #expect(!asksForVotes)
    }

    @Test func replicaWithoutLogOrTableOffersNoEntriesOrSnapshot() throws {
        var fixture = try makeBenchWithoutTable()
        fixture.mail = []
        fixture.handle(.fetch(Fetch(from: Slot(1), through: Slot(5))), from: n2, at: n3)
        let answers = fixture.mail.compactMap { if case .chosenEntries(let message) = $0.message { message } else { nil } }
        #expect(answers.map(\.compactedUpTo) == [.none] && answers.allSatisfy(\.entries.isEmpty))
    }

    @Test func entriesAfterTheSnapshotAreReplayedFromTheLocalLedger() throws {
        var fixture = try makeBenchWithoutTable()
        try fixture.live(4)
        fixture.propose(["more"], at: n1)
        try fixture.settle()
        let promised = fixture[n3].promised
        fixture.install(fixture.ledgers[1].table(at: Slot(5)), at: n3)
        #expect(fixture[n3].promised == promised)
        try fixture.live(4)
        #expect(fixture[n3].appliedUpTo == fixture[n1].appliedUpTo)
        #expect(fixture[n3].staleness(at: fixture.now) != nil)
    }

    @Test func entriesAcceptedAboveASnapshotSurviveItsInstallation() throws {
        var fixture = try makeBench()
        try fixture.live(2)
        fixture.stalled = [n2]
        fixture.propose(["open"], at: n1)
        try fixture.settle()
        let last = fixture[n1].lastSlot
        #expect(fixture[n1].chosenUpTo < last)
        fixture.install(fixture.ledgers[0].table, at: n3)
        try fixture.settle()
        // n3 accepted the entry before its snapshot came, or accepts it now. Together with n1 it is a quorum.
        try fixture.beat(n1, times: 6)
        #expect(fixture[n1].chosenUpTo == last)
        #expect(fixture.ledgers[2][last]?.content == .command(Array("open".utf8)))
    }

    @Test func olderSnapshotIsIgnored() throws {
        var fixture = try makeBench()
        let before = fixture[n2]
        fixture.step(
            n2,
            .snapshotInstalled(
                InstalledSnapshot(
                    slot: Slot(2), appliedUpTo: Slot(2), stamp: .zero, configurations: [],
                    membership: Membership(stage: .bootstrapped, genesis: fixture.genesis))))
        #expect(fixture[n2] == before)
    }

    @Test func membersWithDifferentOriginsDoNotBootstrapTogether() throws {
        let backup = BootstrapOrigin(slot: Slot(40), hash: 7)
        for other in [BootstrapOrigin.empty, BootstrapOrigin(slot: Slot(40), hash: 8), BootstrapOrigin(slot: Slot(41), hash: 7)] {
            var fixture = try Fixture(isBootstrapped: false, origins: [backup, other, backup])
            try fixture.live(20)
            #expect(fixture.members.allSatisfy { !fixture[$0].isBootstrapped })
            #expect(fixture.notices.count { $0 == .peerHasOtherOrigin(n2) } == 2)
            #expect(fixture.notices.count { $0 == .peerHasOtherOrigin(n1) } == 1)
        }
        var fixture = try Fixture(isBootstrapped: false, origins: [backup, backup, backup])
        try fixture.live(20)
        #expect(fixture.members.allSatisfy { fixture[$0].isBootstrapped })
        let leader = try #require(fixture.leaderOfAll())
        fixture.propose(["a"], at: leader)
        try fixture.settle()
        #expect(fixture.applied[fixture.index(leader)].map(\.slot) == [Slot(41), Slot(42), Slot(43)], "a no-operation, the level, and a")
    }
}
