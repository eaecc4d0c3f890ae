import DecreePaxos
import Testing

/// Tests the start of each time span. A replica always measures from the moment at which it sent its own request.
@Suite struct LeaseRuleTests {
    /// The heartbeats that a leader sends now, removed from the mail before they arrive.
    private func heartbeats(of leader: NodeID, _ fixture: inout Fixture) -> [Envelope] {
        fixture.pass(fixture.settings.heartbeatInterval)
        fixture.mail = []
        fixture.tick(leader)
        defer { fixture.mail = [] }
        return fixture.mail
    }

    @Test func leaseStartsWhenItsHeartbeatIsSent() throws {
        var fixture = try Fixture(leader: n1)
        try fixture.beat(n1, times: 6)
        let messages = heartbeats(of: n1, &fixture)
        let sentAt = fixture.now
        fixture.pass(.milliseconds(200))
        for envelope in messages { fixture.step(envelope.to.node, .received(envelope)) }
        try fixture.settle()
        let end = sentAt + fixture.settings.heartbeatInterval + fixture.settings.leaseMargin
        #expect(fixture[n1].leaseHolds(at: end - .milliseconds(1)))
        #expect(!fixture[n1].leaseHolds(at: end))
    }

    @Test func stalenessIsMeasuredFromWhenTheProbeWasSent() throws {
        var fixture = try Fixture(leader: n1)
        try fixture.beat(n1, times: 2)
        let probedAt = fixture.now
        let messages = heartbeats(of: n1, &fixture)
        fixture.pass(.milliseconds(200))
        for envelope in messages { fixture.step(envelope.to.node, .received(envelope)) }
        #expect(fixture[n2].staleness(at: fixture.now) == fixture.now - probedAt)
    }

    @Test func followerPromisesNoOtherBallotWhileItsGrantLasts() throws {
        var fixture = try Fixture(leader: n1)
        let leader = Ballot(round: 1, node: n1)
        let other = Ballot(round: 7, node: n3)
        let prepare = Message.prepare(Prepare(ballot: other, from: Slot(1), releasedBallot: nil))
        fixture.pass(fixture.settings.electionTimeout - .milliseconds(1))
        fixture.handle(prepare, from: n3, at: n2)
        #expect(fixture[n2].promised == leader)
        fixture.pass(.milliseconds(1))
        fixture.handle(prepare, from: n3, at: n2)
        #expect(fixture[n2].promised == other)
    }

    /// A heartbeat sent before the pause does not tell how long the pause was.
    @Test func aPauseEndsTheLeaseUntilALaterHeartbeatIsAnswered() throws {
        var fixture = try Fixture(leader: n1)
        try fixture.beat(n1, times: 2)
        #expect(fixture[n1].leaseHolds(at: fixture.now))
        let messages = heartbeats(of: n1, &fixture)
        fixture.step(n1, .machinePauseDetected)
        #expect(!fixture[n1].leaseHolds(at: fixture.now))
        for envelope in messages { fixture.step(envelope.to.node, .received(envelope)) }
        try fixture.settle()
        #expect(!fixture[n1].leaseHolds(at: fixture.now) && fixture[n1].leads != nil)
        try fixture.beat(n1, times: 1)
        #expect(fixture[n1].leaseHolds(at: fixture.now))
    }

    @Test func stalenessIsUnknownAfterAPauseUntilNewHeartbeats() throws {
        var fixture = try Fixture(leader: n1)
        try fixture.beat(n1, times: 3)
        #expect(fixture[n2].staleness(at: fixture.now) != nil)
        fixture.step(n2, .machinePauseDetected)
        #expect(fixture[n2].staleness(at: fixture.now) == nil)
        try fixture.beat(n1, times: 3)
        #expect(fixture[n2].staleness(at: fixture.now) != nil)
    }

    @Test func leaderReleasesItsLeaseBeforeHandover() throws {
        var fixture = try Fixture(leader: n1)
        try fixture.beat(n1, times: 2)
        #expect(fixture[n1].leaseHolds(at: fixture.now))
        fixture.step(n1, .handoverWanted)
        #expect(fixture.mail.contains { if case .handover = $0.message { true } else { false } })
        #expect(fixture[n1].leads == nil)
        #expect(!fixture[n1].leaseHolds(at: fixture.now))
    }
}
