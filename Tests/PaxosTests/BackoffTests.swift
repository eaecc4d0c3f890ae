import DecreePaxos
import Testing

@Suite struct BackoffTests {
    private func at(_ seconds: Int64) -> Instant { .zero + .milliseconds(seconds * 1000) }

    @Test func backoffDoublesOnFailureAndHalvesOverTime() {
        var factor = BackoffFactor.timeouts
        let rising = (0..<5).map { _ in
            factor.recordFailure(at: at(1))
            return factor.value(at: at(1))
        }
        #expect(rising == [1, 2, 4, 8, 8])
        #expect([5, 6, 11, 16, 100].map { factor.value(at: at($0)) } == [8, 4, 2, 1, 1])
    }

    @Test func backoffConvergesToSmallestSufficientPowerOfTwo() {
        var factor = BackoffFactor.timeouts
        for second: Int64 in 0..<20 { factor.recordFailure(needing: 3, at: at(second)) }
        #expect(factor.value(at: at(20)) == 4)
        for second: Int64 in 20..<40 { factor.recordFailure(needing: 2, at: at(second)) }
        #expect(factor.value(at: at(40)) == 2)
    }

    /// n1 is preferred, and is cut off for a second whenever it leads.
    private func flap(_ fixture: inout Fixture, seconds: Int) throws -> Int {
        let end = fixture.now + .milliseconds(Int64(seconds) * 1000)
        var termCount = 0
        while fixture.now < end {
            let leads = fixture[n1].leads != nil
            if leads { termCount += 1 }
            try fixture.run(for: leads ? 1000 : 100, cutOff: leads ? [n1] : [])
        }
        return termCount
    }

    private func preferringFirst() throws -> Fixture {
        var fixture = try Fixture(supporting: .newest, drawing: [n1, n2, n3], quiesces: true)
        for index in fixture.groups.indices { fixture.groups[index].preferredLeader = n1 }
        return fixture
    }

    @Test func flappingPreferredLeaderRegainsLeadershipLessOften() throws {
        var fixture = try preferringFirst()
        #expect(try flap(&fixture, seconds: 150) >= 5)
        #expect(try flap(&fixture, seconds: 100) <= 2)
        try fixture.run(for: 260_000)
        #expect(fixture[n1].leads != nil)
    }

    @Test func restartedPreferredLeaderRegainsLeadershipWithoutBackoff() throws {
        var fixture = try preferringFirst()
        _ = try flap(&fixture, seconds: 90)
        try #require(fixture.groups.contains { $0.handoverDelay(at: fixture.now) ?? .zero > .milliseconds(5000) })
        fixture.restart(n1)
        try fixture.run(for: 4000)
        #expect(fixture[n1].leads != nil)
    }

    @Test func slowDiskTriggersHandoverDespiteHandoverBackoff() throws {
        var fixture = try preferringFirst()
        _ = try flap(&fixture, seconds: 150)
        let waiting = fixture.members.first { fixture[$0].handoverDelay(at: fixture.now) ?? .zero > .milliseconds(10_000) }
        let leader = try #require(waiting)
        for _ in 0..<60 where fixture[leader].proposalCapacity > 0 {
            fixture.propose(["a"], at: leader)
            try fixture.sync(leader, within: .milliseconds(400))
            try fixture.run(for: 100)
        }
        #expect(fixture[leader].leads == nil)
    }

    @Test func starvedLeaderHandsOverAndLeadsAgainAfterRecovery() throws {
        var fixture = try preferringFirst()
        try fixture.run(for: 5000)
        try #require(fixture[n1].leads != nil)
        fixture.starvationFactor[n1] = 8
        fixture.propose(["a"], at: n1)
        try fixture.run(for: 1000)
        #expect(fixture[n1].leads == nil)
        let successor = try #require(fixture.groups.first(where: \.isReadable)?.leads)
        try fixture.run(for: 10_000)
        #expect(fixture[successor.node].leads == successor)
        fixture.starvationFactor[n1] = nil
        try fixture.run(for: 3000)
        #expect(fixture[n1].leads != nil)
    }

    /// The followers' last reports date from before the group became quiescent.
    @Test func leaderStaysWhenAllNodesAreStarved() throws {
        var fixture = try preferringFirst()
        try fixture.run(for: 10_000)
        let ballot = try #require(fixture[n1].leads)
        fixture.starvationFactor = [n1: 8, n2: 2, n3: 2]
        fixture.propose(["a"], at: n1)
        try fixture.run(for: 10_000)
        #expect(fixture[n1].leads == ballot)
    }

    @Test func followersBackoffDoesNotDelayItsPreVoteGrant() throws {
        var fixture = try Fixture(leader: n1)
        fixture.pass(fixture.settings.electionTimeout)
        fixture.tick(n2)
        let request = try #require(fixture.mail.first { $0.to.node == n3 })
        let replies = fixture.groups[2].step(.received(request), at: fixture.now, nodeBackoff: 8).messages
        #expect(replies.contains { if case .preVoteReply(let reply) = $0.message { reply.isGranted } else { false } })
    }

    @Test func backedOffLeaderWithoutRepliesStepsDownWithinThreeSeconds() throws {
        var fixture = try Fixture(leader: n1)
        let leads = [2500, 3000].map {
            fixture.groups[0].step(.ticked(random: 0), at: fixture.now + .milliseconds($0), nodeBackoff: 8).status.leads
        }
        #expect(leads.map { $0 != nil } == [true, false])
    }

    @Test(arguments: [3, 5] as [UInt16], [200, 400, 1000, 1900] as [Int64])
    func handoverOverHighLatencyLinksTakesOneElection(count: UInt16, roundTrip: Int64) throws {
        var links = SlowLinks(try Fixture(count), bytesPerMillisecond: 1000, delay: .milliseconds(roundTrip / 2))
        try #require(try links.run(milliseconds: 40_000) { $0.groups.contains(where: \.isReadable) })
        let former = try #require(links.fixture.groups.first(where: \.isReadable)?.leads)
        let target = former.node == n3 ? n2 : n3
        for index in links.fixture.groups.indices { links.fixture.groups[index].preferredLeader = target }
        links.fixture.notices = []
        _ = try links.run(milliseconds: 20_000) { _ in false }
        #expect(links.fixture.notices.count { if case .isCandidate = $0 { true } else { false } } == 1)
        #expect(links.fixture[target].isReadable)
    }
}
