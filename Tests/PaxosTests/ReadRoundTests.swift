import DecreePaxos
import Testing

/// The rounds of n1, which leads a steady group. The test decides which replies arrive, and when.
private struct Leader {
    var fixture: Fixture
    var rounds = ReadRounds(process: 1, settings: Settings())
    var now = Instant(nanoseconds: 1_000_000_000)
    let shard = ShardID(rawValue: 1)
    let quorum: ReadQuorum

    init(voters: UInt16 = 3) throws {
        fixture = try Fixture.steady(voters, reads: .quorum)
        quorum = try #require(fixture[n1].readQuorum)
    }

    /// Returns the round, and the nodes that it asks.
    mutating func begin() -> (id: RoundID, asked: [NodeID]) {
        let output = rounds.begin(for: [ShardQuorum(shard: shard, quorum: quorum)], at: now)
        return (RoundID(number: rounds.lastRound, sentAt: ProcessTime(process: 1, instant: now)), output.messages.map(\.to).sorted())
    }

    /// Returns the round that the reply confirms.
    @discardableResult mutating func reply(to round: RoundID, from node: NodeID, vote: ReadVote?? = nil) -> UInt64? {
        let votes = [ShardVote(shard: shard, vote: vote ?? fixture[node].status.readVote)]
        return rounds.received(votes, in: round, from: node, at: now).results.first { $0.isConfirmed }?.round
    }

    /// Lets the leader learn that n3 is 1 ms away, and n2 is 30 ms away.
    mutating func measure() {
        let round = begin().id
        now = now + .milliseconds(1)
        reply(to: round, from: n3)
        now = now + .milliseconds(29)
        reply(to: round, from: n2)
        _ = rounds.tick(at: now) { _ in true }
    }

    mutating func tickWhenDue(isCurrent: Bool = true) -> ReadRounds.Output {
        now = max(now, rounds.deadline)
        return rounds.tick(at: now) { _ in isCurrent }
    }
}

@Suite("Rounds that confirm a leader")
struct ReadRoundTests {
    @Test func voteCountsForItsRoundAndEarlierOnesOnly() throws {
        var leader = try Leader()
        let (first, second, third) = (leader.begin().id, leader.begin().id, leader.begin().id)
        #expect(leader.reply(to: second, from: n2) == second.number)
        #expect(leader.reply(to: first, from: n3) == nil)
        #expect(leader.reply(to: second, from: n3) == nil)
        #expect(leader.reply(to: third, from: n3) == third.number)
    }

    @Test func voteOfAnotherBallotIncarnationOrProcessCountsForNothing() throws {
        var leader = try Leader()
        let round = leader.begin().id
        let vote = try #require(leader.fixture[n2].status.readVote)
        let higher = Ballot(round: vote.ballot.round + 1, node: n1)
        #expect(leader.reply(to: round, from: n2, vote: ReadVote(ballot: higher, incarnation: vote.incarnation)) == nil)
        #expect(leader.reply(to: round, from: n2, vote: ReadVote(ballot: vote.ballot, incarnation: Incarnation(rawValue: 999))) == nil)
        #expect(leader.reply(to: RoundID(number: 1, sentAt: ProcessTime(process: 2, instant: leader.now)), from: n2) == nil)
        #expect(leader.reply(to: round, from: n2) == round.number)
    }

    @Test func fiveVotersNeedTwoDifferentFollowers() throws {
        var leader = try Leader(voters: 5)
        let round = leader.begin().id
        #expect(!leader.quorum.isReached(by: try #require(leader.fixture[n2].status.readVote), of: n2))
        #expect(leader.reply(to: round, from: n2) == nil)
        #expect(leader.reply(to: round, from: n2) == nil)
        #expect(leader.reply(to: round, from: n3) == round.number)
    }

    /// The group shrinks from five voters to three. The five still govern the next slots.
    @Test func readNeedsAQuorumOfEachOpenConfiguration() throws {
        var settings = Settings()
        settings.alpha = 8
        var fixture = try Fixture(5, settings: settings)
        let members = fixture.members.map { Configuration.Member(node: $0, incarnation: Fixture.incarnation($0), isVoter: $0 <= n3) }
        let ballot = Ballot(round: 1, node: n3)
        let change = Entry(ballot: ballot, stamp: .zero, content: .configuration(Configuration(number: 2, members: members)))
        let accept = Accept(ballot: ballot, ballotFirstSlot: Slot(1), chosenUpTo: .none, first: Slot(1), entries: [change])
        fixture.handle(.accept(accept), from: n3, at: n1)
        try fixture.settle { _ in true }
        try fixture.elect(n1) { if case .accept(let later) = $0.message { later.first > Slot(2) } else { false } }
        let vote = try #require(fixture[n2].status.readVote)
        #expect(fixture[n1].isConfigurationPending && fixture[n1].readQuorum?.isReached(by: vote, of: n2) == false)
        try fixture.run(for: 500)
        #expect(!fixture[n1].isConfigurationPending && fixture[n1].readQuorum?.isReached(by: vote, of: n2) == true)
    }

    @Test func roundAsksOnlyTheNearestVoterAndNowAndThenAll() throws {
        var leader = try Leader()
        leader.measure()
        #expect(leader.begin().asked == [n3])
        leader.now = leader.now + .milliseconds(250)
        #expect(leader.begin().asked == [n2, n3])
    }

    @Test(arguments: [false, true]) func otherVoterIsAskedOnceTheNearestIsLateOrRefuses(refuses: Bool) throws {
        var leader = try Leader()
        leader.measure()
        let round = leader.begin().id
        if refuses { leader.reply(to: round, from: n3, vote: .some(nil)) }
        let start = leader.now
        #expect(leader.tickWhenDue().messages.map(\.to).contains(n2))
        #expect(leader.now - start == .milliseconds(refuses ? 0 : 4))
        #expect(leader.begin().asked == [n2])
    }

    @Test func lateReplyOfAStoppedVoterDoesNotDelayLaterRounds() throws {
        var leader = try Leader()
        let round = leader.begin().id
        leader.now = leader.now + .milliseconds(16_000)
        leader.reply(to: round, from: n3)
        _ = leader.rounds.tick(at: leader.now) { _ in true }
        _ = leader.begin()
        #expect(leader.rounds.deadline - leader.now <= .milliseconds(250))
    }

    @Test(arguments: [false, true]) func roundFailsWhenLeaderStepsDownOrNobodyAnswers(stepsDown: Bool) throws {
        var leader = try Leader()
        let round = leader.begin().id
        var results: [ReadRounds.Result] = []
        for _ in 0..<100 where results.isEmpty { results = leader.tickWhenDue(isCurrent: !stepsDown).results }
        #expect(results.map(\.round) == [round.number] && results.allSatisfy { !$0.isConfirmed })
        #expect(leader.now - round.sentAt.instant == .milliseconds(stepsDown ? 50 : 4_000))
        #expect(leader.rounds.deadline == .distantFuture)
    }

    @Test func oneMessageToEachPeerCoversAllShards() throws {
        var leader = try Leader()
        let shards = (1...100).map(ShardID.init(rawValue:))
        let messages = leader.rounds.begin(for: shards.map { ShardQuorum(shard: $0, quorum: leader.quorum) }, at: leader.now).messages
        let round = RoundID(number: 1, sentAt: ProcessTime(process: 1, instant: leader.now))
        #expect(messages.map(\.message) == [.request(round, shards: shards), .request(round, shards: shards)])
    }

    @Test func followerStopsVotingInTheStepThatPromises() throws {
        var fixture = try Fixture.steady(reads: .quorum)
        #expect(fixture[n2].status.readVote?.ballot == fixture[n1].leads)
        fixture.handle(.prepare(Prepare(ballot: Ballot(round: 9, node: n3), from: Slot(1), releasedBallot: nil)), from: n3, at: n2)
        #expect(fixture[n2].promised.round == 9 && fixture[n2].status.readVote == nil)
    }

    @Test func groupWithoutLeasesSleepsGrantsNothingAndKeepsItsFollowersFresh() throws {
        var fixture = try Fixture.steady(reads: .quorum, quiesces: true)
        #expect(try fixture.run(for: 20_000) == 0)
        #expect(!fixture.updated(n1).leaseHolds(at: fixture.now))
        #expect(try #require(fixture.updated(n2).staleness(at: fixture.now)) <= .milliseconds(150))
        fixture.handle(.prepare(Prepare(ballot: Ballot(round: 9, node: n3), from: Slot(1), releasedBallot: nil)), from: n3, at: n2)
        #expect(fixture[n2].promised.round == 9)
    }

    @Test(arguments: [3, 5] as [UInt16]) func sleepingFollowerConfirmsItsOwnProbeOnlyAmongThreeVoters(voters: UInt16) throws {
        var fixture = try Fixture.steady(voters, reads: .quorum, quiesces: true)
        try fixture.run(for: 5_000)
        #expect((fixture.updated(n2).staleness(at: fixture.now) == .milliseconds(50)) == (voters == 3))
    }

    @Test func sleepingLeaderWithoutLeasesIsReplacedWhenCutOff() throws {
        var fixture = try Fixture.steady(reads: .quorum, quiesces: true)
        try fixture.run(for: 1_000, cutOff: [n1])
        #expect(fixture[n1].leads == nil && (fixture[n2].leads != nil || fixture[n3].leads != nil))
    }

    @Test(arguments: [FeatureLevel.floor, .newest]) func defaultModeFollowsTheFeatureLevel(level: FeatureLevel) throws {
        var settings = Settings()
        settings.reads = nil
        var fixture = try Fixture(3, settings: settings, supporting: level)
        try fixture.run(for: 3_000)
        let leader = try #require(fixture.leaderOfAll())
        #expect(fixture[leader].level == level && fixture[leader].status.readMode == (level == .floor ? .lease : .quorum))
        #expect(fixture[leader].leaseHolds(at: fixture.now) == (level == .floor))
    }
}
