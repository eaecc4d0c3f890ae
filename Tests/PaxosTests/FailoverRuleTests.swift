import DecreePaxos
import Testing

struct FailoverRuleTests {
    private static let short = TimeSpan.milliseconds(80)

    /// n1 leads, and only short leases are in force.
    private func busyGroup() throws -> Fixture {
        var fixture = try Fixture(leader: n1)
        try fixture.beat(n1, times: 8)
        for node in [n2, n3] { fixture.tick(node) }
        try fixture.settle()
        fixture.notices = []
        return fixture
    }

    private func askedLease(_ fixture: Fixture) -> TimeSpan? {
        fixture.mail.compactMap { if case .heartbeat(let message) = $0.message { message.lease } else { nil } }.last
    }

    /// Runs n2 and n3 without n1, and returns the time until one of them leads.
    private func failover(_ fixture: inout Fixture, losing isLost: (Envelope) -> Bool = { _ in false }) throws -> TimeSpan {
        let start = fixture.now
        for _ in 0..<2000 where fixture[n2].leads == nil && fixture[n3].leads == nil {
            fixture.pass(.milliseconds(1))
            for node in [n2, n3] where fixture.now >= fixture[node].deadline { fixture.tick(node) }
            try fixture.settle { $0.involves(n1) || isLost($0) }
        }
        return fixture.now - start
    }

    @Test func leaseLastsOnlyTheRequestedDuration() throws {
        let fixture = try busyGroup()
        #expect(fixture[n1].readStatus.leaseEnd == fixture.now + Self.short)
    }

    @Test func lateReplyGrantsOnlyTheDurationOfItsOwnHeartbeat() throws {
        var fixture = try busyGroup()
        fixture.pass(.milliseconds(50))
        fixture.tick(n1)
        let (late, sentAt) = (fixture.mail, fixture.now)
        fixture.pass(.milliseconds(40))
        fixture.step(n1, .leadershipCheckWanted)
        #expect(askedLease(fixture) == Self.short * 2)
        fixture.mail = late
        try fixture.settle()
        #expect(fixture[n1].readStatus.leaseEnd == sentAt + Self.short)
    }

    @Test func simultaneousHeartbeatsRequestTheSameLeaseDuration() throws {
        var fixture = try busyGroup()
        fixture.pass(.milliseconds(100))
        fixture.tick(n1)
        fixture.step(n1, .leadershipCheckWanted)
        fixture.step(n1, .longCommandAnnounced(byteCount: 1))
        #expect(askedLease(fixture) == Self.short)
    }

    @Test func leaseDurationGrowsByOneAndAHalfRoundTrips() throws {
        var fixture = try busyGroup()
        fixture.pass(.milliseconds(50))
        fixture.tick(n1)
        fixture.pass(.milliseconds(60))
        try fixture.settle()
        fixture.tick(n1)
        #expect(askedLease(fixture) == Self.short + .milliseconds(90))
    }

    @Test func doubledLeaseDurationShrinksAfterAStablePeriod() throws {
        var fixture = try busyGroup()
        fixture.pass(.milliseconds(100))
        fixture.step(n1, .leadershipCheckWanted)
        for _ in 0..<11 {
            fixture.propose(["a"], at: n1)
            try fixture.beat(n1, times: 20)
        }
        #expect(fixture[n1].readStatus.leaseEnd == fixture.now + Self.short)
    }

    @Test func closedLeaderStreamStartsElectionWhenTheGrantExpires() throws {
        var fixture = try busyGroup()
        for node in [n2, n3] { fixture.step(node, .streamClosed(n1)) }
        #expect(fixture[n2].deadline == fixture.now + fixture.settings.grantDuration(for: Self.short))
        #expect(try failover(&fixture) == .milliseconds(82))
    }

    @Test(arguments: [[], [n2]]) func failoverTakesFullTimeoutUnlessAQuorumSeesClosedStreams(closed: [NodeID]) throws {
        var fixture = try busyGroup()
        for node in closed { fixture.step(node, .streamClosed(n1)) }
        fixture.step(n3, .streamClosed(n2))
        #expect(try failover(&fixture) >= fixture.settings.electionTimeout)
    }

    @Test func heartbeatAfterClosedStreamRestoresElectionTimeout() throws {
        var fixture = try busyGroup()
        for node in [n2, n3] { fixture.step(node, .streamClosed(n1)) }
        try fixture.beat(n1, times: 1)
        #expect(try failover(&fixture) >= fixture.settings.electionTimeout)
    }

    @Test func delayedAcceptAfterClosedStreamDoesNotDelayFailover() throws {
        var fixture = try busyGroup()
        fixture.propose(["a"], at: n1)
        for node in [n2, n3] { fixture.step(node, .streamClosed(n1)) }
        fixture.pass(.milliseconds(2))
        try fixture.settle { $0.to.node == n1 }
        #expect(try failover(&fixture) == Self.short)
    }

    @Test func simultaneousPreVotesProduceOneCandidate() throws {
        var fixture = try busyGroup()
        _ = try failover(&fixture)
        #expect(fixture.notices.count { if case .isCandidate = $0 { true } else { false } } == 1)
    }

    @Test func slowCompetingPreVotesBothProduceCandidates() throws {
        var fixture = try busyGroup()
        fixture.pass(.milliseconds(1000))
        for node in [n2, n3] { fixture.tick(node) }
        fixture.pass(fixture.settings.electionTimeout)
        try fixture.settle { if case .preVoteReply = $0.message { true } else { $0.involves(n1) } }
        #expect(fixture[n2].status.isCandidate && fixture[n3].status.isCandidate)
    }

    @Test func candidateThatCannotWinDelaysFailoverOnlyOnce() throws {
        var fixture = try busyGroup()
        let time = try failover(&fixture) { if case .preVoteReply = $0.message { $0.to.node == n3 } else { false } }
        #expect(time < fixture.settings.electionTimeout * 3)
    }

    @Test func anEarlyPreVoteIsAnsweredWhenTheGrantEnds() throws {
        var fixture = try busyGroup()
        fixture.pass(.milliseconds(50))
        fixture.tick(n1)
        try fixture.settle { $0.involves(n2) }
        for node in [n2, n3] { fixture.step(node, .streamClosed(n1)) }
        #expect(try failover(&fixture) == .milliseconds(82))
        #expect(fixture[n2].leads != nil)
    }

    @Test func handoverCompletesWithoutTimerTickOrLogFetch() throws {
        var fixture = try busyGroup()
        fixture.propose(["a"], at: n1)
        fixture.step(n1, .handoverWanted)
        try fixture.settle { if case .fetch = $0.message { true } else { false } }
        #expect(fixture[n2].isReadable)
    }
}
