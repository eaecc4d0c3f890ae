import DecreePaxos
import Testing

@Suite("Restarts without a lease")
struct GrantRecordTests {
    private static let prepare = Message.prepare(Prepare(ballot: Ballot(round: 7, node: n2), from: Slot(1), releasedBallot: nil))

    /// n1 leads without leases, and has done so for long enough that no ledger records a grant.
    private func groupWithoutGrants(_ count: UInt16 = 3, drawing: Set<NodeID> = [], quiesces: Bool = false) throws -> Fixture {
        var settings = Settings()
        settings.reads = .quorum
        var fixture = try Fixture(count, settings: settings, supporting: .newest, drawing: drawing, quiesces: quiesces)
        for node in fixture.members { fixture.tick(node) }
        try fixture.settle()
        try fixture.elect(n1)
        try fixture.run(for: 3_000)
        try #require(fixture[n1].leads != nil && fixture.ledgers.allSatisfy { !$0.mayHaveGranted })
        return fixture
    }

    @Test func replicaWithoutGrantsPromisesRightAfterRestart() throws {
        var fixture = try groupWithoutGrants()
        fixture.restart(n3)
        fixture.handle(Self.prepare, from: n2, at: n3)
        #expect(fixture[n3].promised == Ballot(round: 7, node: n2))
    }

    @Test(arguments: [1, 3] as [UInt16]) func restartedGroupElectsLeaderBeforeAnyTimePasses(count: UInt16) throws {
        var fixture = try groupWithoutGrants(count, drawing: [n1, n2, n3])
        for node in fixture.members { fixture.restart(node) }
        for _ in 0..<2 {
            for node in fixture.members { fixture.tick(node) }
            try fixture.settle()
        }
        #expect(fixture.groups.count { $0.isReadable } == 1)
    }

    @Test func restartStillWaitsForASilentPeersEvidenceOfRollback() throws {
        var fixture = try groupWithoutGrants(drawing: [n1, n2, n3])
        for node in fixture.members { fixture.restart(node) }
        let end = fixture.now + fixture.settings.electionTimeout
        while !fixture.groups.contains(where: \.isReadable), fixture.now < end + fixture.settings.electionTimeout {
            fixture.pass(.milliseconds(1))
            for node in [n1, n2] { fixture.tick(node) }
            try fixture.settle { $0.to.node == n3 }
        }
        #expect(fixture.now >= end && fixture.now < end + .milliseconds(2))
    }

    @Test func leaderCountsNoGrantUntilItsRecordIsSynced() throws {
        var fixture = try groupWithoutGrants()
        fixture.stalled = [n2, n3]
        fixture.step(n1, .readModeChanged(.lease))
        try fixture.beat(n1, times: 4)
        #expect(!fixture[n1].leaseHolds(at: fixture.now))
        fixture.stalled = [n2]
        try fixture.beat(n1, times: 4)
        #expect(fixture[n1].leaseHolds(at: fixture.now))

        fixture.restart(n3)
        fixture.handle(Self.prepare, from: n2, at: n3)
        #expect(fixture[n3].promised.node == n1)
    }

    @Test func recordOutlastsTheLastGrantAndThenGoes() throws {
        var fixture = try groupWithoutGrants(quiesces: true)
        fixture.step(n1, .readModeChanged(.lease))
        try fixture.run(for: 3_000)
        // The followers' own mode has no leases, and only their nodes' shared heartbeats renew their grants.
        #expect(fixture[n2].status.isQuiescent && fixture.updated(n1).leaseHolds(at: fixture.now))
        #expect(fixture.ledgers.allSatisfy { $0.mayHaveGranted })
        fixture.step(n1, .readModeChanged(.quorum))
        try fixture.run(for: 200)
        #expect(fixture.ledgers[1].mayHaveGranted)
        try fixture.run(for: 500)
        #expect(fixture.ledgers.allSatisfy { !$0.mayHaveGranted })
    }

    @Test func recordStaysWhileAMemberRunsTheLastRelease() throws {
        var settings = Settings()
        settings.reads = .quorum
        var fixture = try Fixture(settings: settings, supporting: .floor)
        try fixture.elect(n1)
        try fixture.run(for: 3_000)
        #expect(fixture.ledgers.allSatisfy { $0.mayHaveGranted })
    }

    @Test func closedStreamStartsElectionImmediatelyWithoutGrants() throws {
        var fixture = try groupWithoutGrants()
        for node in [n2, n3] { fixture.step(node, .streamClosed(n1)) }
        for node in [n2, n3] { fixture.tick(node) }
        try fixture.settle { $0.to.node == n1 }
        #expect(fixture[n2].isReadable || fixture[n3].isReadable)
    }
}
