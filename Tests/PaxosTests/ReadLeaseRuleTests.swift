import DecreePaxos
import Testing

/// Tests what keeps reads at followers linearizable (docs/internals/distance.md, "Read leases").
@Suite struct ReadLeaseRuleTests {
    private func prepare(of node: NodeID) -> Message {
        .prepare(Prepare(ballot: Ballot(round: 9, node: node), from: Slot(1), releasedBallot: nil))
    }

    // MARK: Grants

    @Test(arguments: [2, 3, 5] as [UInt16]) func allFullVotersServeReadsAndLearnSlotsEarly(count: UInt16) throws {
        var fixture = try Fixture.steady(count)
        #expect(fixture.readers == fixture.members)
        fixture.propose(["a"], at: n1)
        try fixture.settle { $0.to.node == n1 }
        #expect(fixture.groups.dropFirst().allSatisfy { $0.appliedUpTo == fixture[n1].lastSlot })
    }

    @Test func aWitnessHoldsNoLease() throws {
        var fixture = try Fixture.steady(witness: n3)
        #expect(fixture.readers == [n1, n2])
        #expect(try fixture.write(at: n1) { $0.involves(n3) } == .zero)
    }

    @Test func readLeaseStartsWhenTheProbeIsSent() throws {
        var fixture = try Fixture.steady()
        let grants = try fixture.beat(n1, holding: \.isReadGrant)
        let probedAt = fixture.now
        fixture.pass(.milliseconds(200))
        fixture.deliver(grants)
        #expect(fixture[n2].readStatus.leaseEnd == probedAt + fixture.settings.lease)
    }

    @Test func leaderCountsReadGrantFromArrivalOfTheReply() throws {
        var fixture = try Fixture.steady()
        let heartbeats = try fixture.beat(n1) { $0.to.node == n3 }
        fixture.pass(.milliseconds(40))
        fixture.deliver(heartbeats)
        try fixture.settle()
        #expect(try fixture.write(at: n1) { $0.involves(n3) } >= fixture.settings.grantDuration(for: fixture.settings.lease))
    }

    @Test func newLeaseholderServesNoReadsUntilItCatchesUp() throws {
        var fixture = try Fixture.steady()
        try fixture.write(at: n1) { $0.involves(n3) }
        let trial = fixture[n1].lastSlot.next
        try fixture.wait(until: { $0[n3].lastSlot == trial })
        fixture.propose(["a"], at: n1)
        let isLost: (Envelope) -> Bool = { $0.from.node == n2 || $0.bringsEntries(to: n3) }
        try fixture.wait(losing: isLost) { $0[n1].leaseHolders.contains(n3) }
        #expect(fixture[n2].chosenUpTo > fixture[n1].chosenUpTo && !fixture.answersReads(n3))
        try fixture.wait(until: { $0.answersReads(n3) })
    }

    // MARK: When a slot becomes visible

    @Test(arguments: [3, 5] as [UInt16]) func slotIsNotChosenUntilEveryReadLeaseholderHasIt(count: UInt16) throws {
        var fixture = try Fixture.steady(count)
        fixture.propose(["a"], at: n1)
        let held = try fixture.hold { $0.to.node == n3 }
        let slot = fixture[n1].lastSlot
        #expect(fixture.groups.allSatisfy { $0.chosenUpTo < slot })
        #expect(fixture[n2].horizon == slot && fixture[n2].unchosenEntries(after: .none).map(\.slot) == [slot])
        fixture.deliver(held)
        try fixture.settle()
        #expect(fixture.groups.allSatisfy { $0.chosenUpTo == slot })
    }

    @Test func followerDoesNotAssumeAnotherReplicasReadLeaseExpired() throws {
        var fixture = try Fixture.steady()
        fixture.propose(["a"], at: n1)
        let held = try fixture.hold { $0.isMark || $0.involves(n3) }
        fixture.pass(fixture.settings.lease * 10)
        fixture.deliver(held.filter { $0.to.node == n2 })
        #expect(fixture[n2].chosenUpTo < fixture[n2].lastSlot)
    }

    // MARK: Other ballots

    /// A late heartbeat makes the read lease outlast the leader's own.
    @Test(arguments: [false, true]) func theLeaderPromisesNothingWhileAReadLeaseLasts(restarts: Bool) throws {
        var fixture = try Fixture.steady()
        let ballot = fixture[n1].promised
        let heartbeats = try fixture.beat(n1) { $0.to.node == n3 }
        fixture.pass(.milliseconds(200))
        fixture.deliver(heartbeats)
        try fixture.settle()
        if restarts { fixture.restart(n1) }
        fixture.pass(.milliseconds(299))
        fixture.handle(prepare(of: n2), from: n2, at: n1)
        #expect(fixture.readers == [n3] && fixture[n1].promised == ballot)
        fixture.pass(.milliseconds(10))
        fixture.handle(prepare(of: n2), from: n2, at: n1)
        #expect(fixture[n1].promised > ballot)
    }

    @Test(arguments: [false, true]) func readLeaseExpiresWhenLeaderAndHolderLackAQuorum(quiesces: Bool) throws {
        var fixture = try Fixture.steady(5, quiesces: quiesces)
        let end = fixture.now + fixture.settings.lease
        try fixture.run(for: 250, cutOff: Set(fixture.members.dropFirst(2)))
        #expect(fixture.answersReads(n2) && !fixture.updated(n2).answersReads(at: end))
    }

    @Test func promisingANewBallotEndsReadLeaseAndVoidsDelayedGrants() throws {
        var fixture = try Fixture.steady()
        let grants = try fixture.beat(n1, holding: \.isReadGrant)
        fixture.step(n1, .handoverWanted)
        try fixture.settle { if case .prepare = $0.message { false } else { $0.to.node == n3 } }
        fixture.deliver(grants)
        #expect(fixture.leaderOfAll() == n2 && !fixture.answersReads(n3))
    }

    @Test(arguments: [3, 5] as [UInt16]) func newLeaderWaitsForPartitionedFollowersReadLeaseToExpire(count: UInt16) throws {
        var fixture = try Fixture.steady(count)
        fixture.step(n1, .handoverWanted)
        let pause = try fixture.wait(losing: { $0.involves(n3) }, until: { $0.leaderOfAll() == n2 })
        #expect(pause == fixture.settings.grantDuration(for: fixture.settings.lease))
    }

    @Test func formerLeaderRefusesOtherCandidatesWhileReadLeaseLasts() throws {
        var fixture = try Fixture.steady()
        fixture.step(n1, .handoverWanted)
        try fixture.settle { $0.involves(n3) }
        let promised = fixture[n1].promised
        fixture.handle(prepare(of: n2), from: n2, at: n1)
        #expect(fixture.answersReads(n3) && fixture[n1].promised == promised)
    }

    @Test func readLeasesDoNotLengthenFailover() throws {
        let outages = try [ReadMode.lease, .everywhere].map { reads in
            var fixture = try Fixture.steady(reads: reads)
            return try fixture.wait(losing: { $0.involves(n1) }, until: { $0[n2].isReadable || $0[n3].isReadable })
        }
        #expect(outages[0] == outages[1])
    }

    // MARK: Restarts, pauses and changes

    @Test(arguments: [false, true]) func aPauseOrARestartEndsTheLeaseAndVoidsEarlierGrants(restarts: Bool) throws {
        var fixture = try Fixture.steady()
        let heartbeats = try fixture.beat(n1) { $0.to.node == n2 }
        fixture.deliver(heartbeats)
        let grants = try fixture.hold(\.isReadGrant)
        if restarts { fixture.restart(n2) } else { fixture.step(n2, .machinePauseDetected) }
        for heartbeat in heartbeats { fixture.handle(heartbeat.message, from: n1, at: n2) }
        fixture.deliver(grants)
        #expect(!fixture.answersReads(n2))
        #expect(try fixture.wait(until: { $0.answersReads(n2) }) < fixture.settings.lease)
    }

    @Test func pendingConfigurationSuspendsAllReadLeases() throws {
        var fixture = try Fixture.steady()
        let grants = try fixture.beat(n1, holding: \.isReadGrant)
        fixture.step(n1, .membersWanted([n1, n2]))
        let acknowledgements = try fixture.hold { $0.to.node == n1 }
        fixture.deliver(grants)
        #expect(fixture.readers == [n1])
        fixture.deliver(acknowledgements)
        try fixture.wait(until: { !$0[n1].leaseHolders.isEmpty })
        #expect(fixture[n1].leaseHolders == [n2] && !fixture[n1].isConfigurationPending)
        try fixture.wait(until: { $0.readers == [n1, n2] })
    }

    @Test func aGrantUnderAnotherConfigurationIsVoid() throws {
        var fixture = try Fixture.steady()
        let grants = try fixture.beat(n1, holding: \.isReadGrant)
        let end = fixture[n2].readStatus.leaseEnd
        fixture.deliver(grants.map { Envelope(from: $0.from, to: $0.to, configuration: $0.configuration - 1, message: $0.message) })
        #expect(fixture[n2].readStatus.leaseEnd == end)
    }

    @Test(arguments: [ReadMode.lease, .quorum]) func leaderWaitsOutReadLeasesAfterTheyAreDisabled(reads: ReadMode) throws {
        var fixture = try Fixture.steady()
        fixture.step(n1, .readModeChanged(reads))
        #expect(try fixture.write(at: n1) { $0.involves(n3) } >= fixture.settings.lease)
        #expect(fixture[n1].leaseHolders.isEmpty && !fixture.answersReads(n2))
        fixture.step(n1, .readModeChanged(.everywhere))
        try fixture.wait(until: { $0.readers == $0.members })
    }

    @Test func heartbeatsSentInQuorumModeGiveNoLease() throws {
        var fixture = try Fixture.steady(reads: .quorum)
        fixture.step(n1, .readModeChanged(.everywhere))
        #expect(fixture.readers.isEmpty)
        // The first request for a lease makes the followers record their grants, and the second gets them.
        try fixture.beat(n1, times: 1)
        #expect(fixture.readers.isEmpty)
        try fixture.beat(n1, times: 1)
        #expect(fixture.readers == [n1])
    }

    @Test func followerInQuorumModeDropsItsReadLease() throws {
        var fixture = try Fixture.steady()
        fixture.step(n2, .readModeChanged(.quorum))
        try fixture.beat(n1, times: 1)
        #expect(fixture.readers == [n1, n3])
    }

    // MARK: Quiescence

    @Test(arguments: [3, 5] as [UInt16]) func quiescentGroupKeepsReadLeasesAndWritesWaitForThem(count: UInt16) throws {
        var fixture = try Fixture.steady(count, quiesces: true)
        #expect(try fixture.run(for: 5_000) == 0)
        #expect(fixture.readers == fixture.members)
        let pause = try fixture.write(at: n1) { $0.involves(n3) }
        #expect(pause > .zero && pause < fixture.settings.lease * 2)
    }

    @Test func quiescentGroupAppliesReadModeChanges() throws {
        var fixture = try Fixture.steady(reads: .lease, quiesces: true)
        for (reads, readers) in [(ReadMode.everywhere, fixture.members), (.lease, [n1])] {
            fixture.step(n1, .readModeChanged(reads))
            try fixture.run(for: 2_000)
            #expect(fixture.readers == readers && fixture[n1].status.isQuiescent)
        }
    }

    @Test func quiescentGroupDropsAnAbsentHolderAndReadmitsIt() throws {
        var fixture = try Fixture.steady(quiesces: true)
        try fixture.run(for: 3_000, cutOff: [n3])
        #expect(fixture[n1].leaseHolders == [n2] && fixture.readers == [n1, n2] && fixture[n1].status.isQuiescent)
        try fixture.run(for: 3_000)
        #expect(fixture.readers == fixture.members && fixture[n1].status.isQuiescent)
    }

    @Test func nodeHeartbeatRenewsReadLeaseOnlyForListedGroupAndRecentProbe() throws {
        var fixture = try Fixture.steady(quiesces: true)
        let sent = fixture.leases[n1]?.tick(at: fixture.now).messages.first { $0.to == n2 }
        guard case .heartbeat(let real)? = sent?.message, let probe = real.echoedProbe else { throw Violation(description: "no probe") }
        let long = TimeSpan.milliseconds(60_000)
        let early = ProcessTime(process: probe.process, instant: .zero)
        for (probe, groups, counts) in [(early, real.groups, false), (probe, GroupBitSet(), false), (probe, real.groups, true)] {
            let grants = NodeReadGrants(lease: long, groups: groups)
            let heartbeat = NodeHeartbeat(
                sentAt: real.sentAt, lease: real.lease, groups: real.groups, echoedProbe: probe, readGrants: grants)
            _ = fixture.deliver(.heartbeat(heartbeat), from: n1, to: n2)
            #expect(fixture.updated(n2).answersReads(at: fixture.now + long / 2) == counts)
        }
    }
}
