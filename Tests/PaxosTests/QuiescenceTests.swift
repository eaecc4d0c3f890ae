import DecreePaxos
import Testing

extension Fixture {
    /// n1 leads, and nothing has been written for a while.
    fileprivate static func quiescent() throws -> Fixture {
        var fixture = try Fixture(quiesces: true)
        try fixture.elect(n1)
        try fixture.run(for: 3_000)
        try #require(fixture.groups.allSatisfy { $0.status.isQuiescent })
        return fixture
    }

    fileprivate mutating func nodeHeartbeat(backoff: Int64 = 1) throws -> NodeHeartbeat {
        let heartbeats = leases[n1]?.tick(at: now, backoff: backoff).messages.compactMap { sent -> NodeHeartbeat? in
            if case .heartbeat(let heartbeat) = sent.message, sent.to == n2 { heartbeat } else { nil }
        }
        return try #require(heartbeats?.first)
    }
}

@Suite("Groups without traffic")
struct QuiescenceTests {
    @Test func aQuiescentGroupSendsNothingAndCanBeReadEverywhere() throws {
        var fixture = try Fixture.quiescent()
        #expect(try fixture.run(for: 20_000) == 0)
        #expect(fixture.updated(n1).leaseHolds(at: fixture.now))
        #expect(fixture.updated(n2).staleness(at: fixture.now) == .milliseconds(50))
    }

    @Test func quiescentGroupExchangesOccasionalHeartbeats() throws {
        var fixture = try Fixture.quiescent()
        #expect((4...8).contains(try fixture.run(for: 60_000)))
        #expect(fixture[n1].status.isQuiescent)
    }

    /// The chosen index of a slow write gets a sync of its own, which may begin when the group is quiescent already.
    @Test(arguments: 4...9) func leaderHandsOverIfItsLastDiskWriteHangs(slowBeats: Int) throws {
        var fixture = try Fixture.quiescent()
        fixture.stalled = [n1]
        fixture.propose(["a"], at: n1)
        try fixture.run(for: slowBeats * 50)
        try fixture.sync(n1)
        try fixture.run(for: 1_500)
        #expect(fixture[n1].leads == nil && (fixture[n2].leads != nil || fixture[n3].leads != nil))
    }

    @Test func nodeLevelLeaseGrantBlocksPromisesUntilItExpires() throws {
        var fixture = try Fixture.quiescent()
        let promised = fixture[n2].promised
        let prepare = Message.prepare(Prepare(ballot: Ballot(round: 9, node: n3), from: Slot(1), releasedBallot: nil))
        fixture.pass(fixture.settings.lease)
        fixture.handle(prepare, from: n3, at: n2)
        #expect(fixture[n2].promised == promised)
        fixture.pass(.milliseconds(10))
        fixture.handle(prepare, from: n3, at: n2)
        #expect(fixture[n2].promised > promised)
    }

    @Test func nodeHeartbeatDoesNotRenewLeaseOnceFollowersWakeUp() throws {
        var fixture = try Fixture.quiescent()
        let end = fixture.now + fixture.settings.lease
        for node in [n2, n3] { fixture.step(node, .quiescenceEndWanted) }
        fixture.pass(.milliseconds(50))
        fixture.carryOut(fixture.leases[n1]?.tick(at: fixture.now), at: n1)
        #expect(!fixture.updated(n1).leaseHolds(at: end))
        #expect(!fixture[n1].status.isQuiescent)
    }

    @Test func partitionedQuiescentLeaderIsReplacedWithinUsualTimeout() throws {
        var fixture = try Fixture.quiescent()
        try fixture.run(for: 350, cutOff: [n1])
        #expect(fixture[n2].leads != nil || fixture[n3].leads != nil)
        #expect(!fixture.updated(n1).leaseHolds(at: fixture.now))
    }

    @Test func followerThatMissedAWriteReportsItsTableAsStale() throws {
        var fixture = try Fixture.quiescent()
        let writtenAt = fixture.now
        fixture.propose(["a"], at: n1)
        try fixture.settle { $0.to.node == n2 }
        for _ in 0..<4 {
            fixture.pass(.milliseconds(50))
            fixture.carryOut(fixture.leases[n1]?.tick(at: fixture.now), at: n1)
        }
        #expect(try #require(fixture.updated(n2).staleness(at: fixture.now)) >= fixture.now - writtenAt)
    }

    @Test func expiredLeaseWakesQuiescentGroupInsteadOfBeingRenewed() throws {
        let fixture = try Fixture.quiescent()
        var leases = try #require(fixture.leases[n1])
        let output = leases.tick(at: fixture.now + fixture.settings.lease)
        #expect(output.messages.isEmpty && output.wake == [9])
    }

    @Test func groupsStayQuiescentAcrossLeaseExpiryDuringBackoff() throws {
        var fixture = try Fixture.quiescent()
        fixture.pass(.milliseconds(50))
        fixture.carryOut(fixture.leases[n1]?.tick(at: fixture.now, backoff: 4), at: n1)
        fixture.pass(fixture.settings.lease * 2)
        #expect(!fixture.updated(n1).leaseHolds(at: fixture.now))
        #expect(fixture.leases[n2]?.tick(at: fixture.now).wake == [], "a follower waits for as long as it was asked to")
        fixture.carryOut(fixture.leases[n1]?.tick(at: fixture.now, backoff: 4), at: n1)
        #expect(fixture[n1].status.isQuiescent)
        #expect(fixture.updated(n1).leaseHolds(at: fixture.now))
    }

    /// Each reply takes longer than a lease.
    @Test func probeReceivedAfterLeaseExpiryIsEchoedOnlyAfterRenewal() throws {
        var fixture = try Fixture.quiescent()
        var answered: [ProcessTime?] = []
        var probes: [ProcessTime] = []
        fixture.pass(.milliseconds(50))
        for _ in 0..<3 {
            let heartbeat = try fixture.nodeHeartbeat(backoff: 8)
            answered.append(heartbeat.echoedProbe)
            fixture.pass(.milliseconds(400))
            let probe = ProcessTime(process: 77, instant: fixture.now)
            probes.append(probe)
            _ = fixture.deliver(
                .reply(NodeHeartbeatReply(sentAt: heartbeat.sentAt, groups: heartbeat.groups, probe: probe)), from: n2, to: n1)
        }
        #expect(Array(answered.dropFirst()) == [nil, probes[0]])
    }

    @Test func heartbeatTimestampsFromAnotherProcessAreIgnored() throws {
        var fixture = try Fixture.quiescent()
        fixture.pass(.milliseconds(50))
        let (real, other) = (try fixture.nodeHeartbeat(), ProcessTime(process: 77, instant: fixture.now))
        let (leader, follower) = (fixture.updated(n1), fixture.updated(n2))
        _ = fixture.deliver(.reply(NodeHeartbeatReply(sentAt: other, groups: real.groups, probe: other)), from: n2, to: n1)
        var heartbeat = NodeHeartbeat(sentAt: other, lease: real.lease, groups: real.groups, echoedProbe: real.echoedProbe)
        _ = fixture.deliver(.heartbeat(heartbeat), from: n1, to: n2)
        #expect(fixture.updated(n1) == leader && fixture.updated(n2) == follower)
        heartbeat = NodeHeartbeat(sentAt: real.sentAt, lease: real.lease, groups: real.groups, echoedProbe: other)
        _ = fixture.deliver(.heartbeat(heartbeat), from: n1, to: n2)
        #expect(fixture.updated(n2).staleness(at: fixture.now) == follower.staleness(at: fixture.now))
    }

    @Test func groupQuiescesWithoutAbsentMemberAndWakesWhenItReturns() throws {
        var fixture = try Fixture.quiescent()
        let ballot = fixture[n1].leads
        fixture.propose(["a"], at: n1)
        try fixture.run(for: 4_000, cutOff: [n3])
        #expect(fixture[n1].status.isQuiescent)
        try fixture.run(for: 1_000)
        #expect(fixture[n3].appliedUpTo == fixture[n1].appliedUpTo && fixture[n1].leads == ballot)
    }

    @Test func processPauseWakesAllQuiescentGroups() throws {
        let fixture = try Fixture.quiescent()
        let now = fixture.now
        for node in [n1, n2] {
            var leases = try #require(fixture.leases[node])
            leases.machinePauseDetected(at: now)
            let output = leases.tick(at: now)
            #expect(output.messages.isEmpty && output.wake == [9])
        }
    }
}
