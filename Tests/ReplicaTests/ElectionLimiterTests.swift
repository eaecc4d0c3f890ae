import DecreePaxos
import DecreeReplica
import Testing

@Suite struct ElectionLimiterTests {
    private let limiter = ElectionLimiter(concurrentCandidatesMax: 2)
    private let other = NodeID(rawValue: 2)

    private func at(_ milliseconds: Int64) -> Instant { .zero + .milliseconds(milliseconds) }

    @Test func concurrentCandidatesAreLimited() {
        var places: [ReplicaCounter.Registration] = []
        for _ in 0..<2 {
            #expect(limiter.mayCampaign(preferredPeer: nil, leaderlessSince: .zero, at: at(1)))
            places.append(limiter.candidateCounter.register())
        }
        #expect(!limiter.mayCampaign(preferredPeer: nil, leaderlessSince: .zero, at: at(1)))
        places.removeLast()
        #expect(limiter.mayCampaign(preferredPeer: nil, leaderlessSince: .zero, at: at(1)))
    }

    /// Otherwise leadership would soon have to move to the preferred node.
    @Test func nodeDefersElectionsToThePreferredLeaderForALimitedTime() {
        limiter.recordNodeStartup(took: .milliseconds(1000), at: at(1000))
        #expect(!limiter.mayCampaign(preferredPeer: other, leaderlessSince: at(1000), at: at(1499)), "it may still be opening its files")
        #expect(limiter.mayCampaign(preferredPeer: nil, leaderlessSince: at(1000), at: at(1001)))
        #expect(limiter.mayCampaign(preferredPeer: other, leaderlessSince: at(1000), at: at(1500)))
        for time: Int64 in stride(from: 1500, to: 22_000, by: 300) {
            limiter.recordElectionWinner(other, at: at(time))
            #expect(
                limiter.mayCampaign(preferredPeer: other, leaderlessSince: at(1000), at: at(time + 299)) == (time + 299 >= 21_000),
                "it does not come for ever")
        }
        #expect(
            limiter.mayCampaign(preferredPeer: other, leaderlessSince: at(22_000), at: at(23_000)), "it has not been elected for a while")
    }

    /// These groups never become quiescent, and each has a clock of its own.
    @Test(arguments: [false, true]) func atMost16NewGroupsStartAtATime(firstIsRemoved: Bool) throws {
        let limiter = ElectionLimiter()
        let shards = try (0..<17).map { _ in try LoneShard(elections: limiter) }
        for shard in shards { shard.run(for: .milliseconds(800)) }
        #expect(shards.map { $0.server.report.role == .leader } == (0..<17).map { $0 < 16 })
        if firstIsRemoved { shards[0].removeServer() } else { shards[0].run() }
        shards[16].run()
        #expect(shards[16].server.report.role == .leader)
    }

    @Test func stuckCandidatesDoNotBlockANewGroupsElection() throws {
        let limiter = ElectionLimiter()
        let places = (0..<31).map { _ in limiter.candidateCounter.register() }
        defer { withExtendedLifetime(places) {} }
        let shard = try LoneShard(elections: limiter)
        shard.run()
        #expect(shard.server.report.role == .leader)
    }

    @Test(arguments: [16, 17]) func timeoutBackoffAppliesOnlyAboveSixteenGroups(groupCount: Int) throws {
        let clock = try LoneShard()
        let leases = SharedLeases(process: 1)
        for ordinal in 0..<groupCount { _ = leases.registerForSharedHeartbeats(ofShard: ordinal) }
        for _ in 0..<5 {
            clock.now = clock.now + .milliseconds(1000)
            _ = leases.tick(clock)
        }
        #expect(leases.timeoutBackoffFactor == (groupCount > 16 ? 8 : 1))
        #expect(leases.starvationBackoffFactor == (groupCount > 16 ? 8 : 1))
    }

    /// A node that a CPU quota stops for 90 ms at a time is starved. One that takes a step every 10 ms is only busy.
    @Test(arguments: [(10, 1), (90, 8)] as [(Int64, Int64)]) func onlyLongCPUPausesCountAsStarvation(gap: Int64, starvation: Int64)
        throws
    {
        let clock = try LoneShard()
        let leases = SharedLeases(process: 1, backoffGroupCountThreshold: 0)
        _ = leases.registerForSharedHeartbeats(ofShard: 0)
        for _ in 0..<6 {
            for _ in 0..<900 / gap {
                clock.now = clock.now + .milliseconds(gap)
                leases.nodeStallMeter.recordActivity(at: clock.now)
            }
            _ = leases.tick(clock)
        }
        #expect(leases.timeoutBackoffFactor == 8)
        #expect(leases.starvationBackoffFactor == starvation)
    }

    @Test func queueingDelayExcludesTheBaseRoundTrip() {
        var pacing = ProposalPacing()
        pacing.recordRoundTrip(.milliseconds(320), to: other)
        #expect(pacing.queueingDelay(inRoundTrip: .milliseconds(330), to: other) == .milliseconds(10))
    }

    @Test func handoversAreAtLeastTenMillisecondsApart() {
        let limiter = ElectionLimiter()
        limiter.recordHandover(at: at(100))
        #expect(!limiter.mayHandOverLeadership(at: at(109)) && limiter.mayHandOverLeadership(at: at(110)))
    }

    @Test func cpuStarvedNodeMayMakeUpMissedHandoversInABurst() {
        let limiter = ElectionLimiter()
        limiter.recordHandover(at: at(10_000), backoff: 8)
        var count = 0
        while limiter.mayHandOverLeadership(at: at(11_600)) {
            limiter.recordHandover(at: at(11_600), backoff: 8, isStarvedOfCPU: true)
            count += 1
        }
        #expect(count == 20)
    }
}
