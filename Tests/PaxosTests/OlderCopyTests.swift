import DecreePaxos
import Testing

private let all: Set<NodeID> = [n1, n2, n3]

/// A replica whose directory was replaced by an older copy must stop voting. No other replica may be mistaken for such a copy.
@Suite struct OlderCopyTests {
    private func makeBench(drawing: Set<NodeID> = all) throws -> Fixture {
        var fixture = try Fixture(drawing: drawing)
        try introduce(&fixture)
        return fixture
    }

    /// Lets all nodes that can reach each other exchange introductions.
    private func introduce(_ fixture: inout Fixture, losing isLost: (Envelope) -> Bool = { _ in false }) throws {
        for _ in 0..<3 {
            fixture.pass(fixture.settings.introductionInterval)
            for node in fixture.members { fixture.tick(node) }
            try fixture.settle(losing: isLost)
        }
    }

    private func putBack(_ copy: LedgerModel, at node: NodeID, _ fixture: inout Fixture) {
        fixture.ledgers[fixture.index(node)] = copy
        fixture.restart(node)
    }

    private func without(_ node: NodeID) -> (Envelope) -> Bool { { $0.to.node == node || $0.from.node == node } }

    private func evidence(_ fixture: Fixture) -> [RollbackEvidence] {
        fixture.notices.compactMap { if case .isNotMember(.olderCopy(let evidence, _)) = $0 { evidence } else { nil } }
    }

    @Test func replicaStopsVotingIfLedgerRollbackLostARestart() throws {
        var fixture = try makeBench()
        let copy = fixture.ledgers[0]
        fixture.restart(n1)
        let lost = fixture.identity(n1).boot
        try introduce(&fixture)
        try fixture.elect(n1)
        fixture.propose(["a"], at: n1)
        try fixture.settle(losing: without(n2))
        // The node that has the write is down. The other one lacks it, but knows of the lost boot, and has restarted since.
        putBack(copy, at: n1, &fixture)
        fixture.restart(n2)
        #expect(fixture.identity(n1).boot.count == lost.count, "it counts to the same number again")
        try introduce(&fixture, losing: without(n3))
        #expect(evidence(fixture) == [.start(lost)])
        #expect(fixture[n1].stage == .notMember)
        #expect(fixture.ledgers[0].membership.reporter == n2)
        try fixture.elect(n2, losing: without(n3))
        #expect(fixture[n2].leads == nil)
        try introduce(&fixture)
        try fixture.elect(n2)
        #expect(fixture[n2].leads != nil || fixture[n3].leads != nil)
        #expect(fixture.applied[1].contains { $0.entry.content == .command(Array("a".utf8)) })
        fixture.restart(n1)
        try introduce(&fixture)
        #expect(fixture[n1].stage == .notMember, "also after its next start")
        #expect(fixture[n1].rollbackReporter == n2)
    }

    /// Restarts n1 from a copy that lacks a boot which only n3 remembers. n3 is silent for `seconds`, apart from saying that it is opening.
    private func rollBackBesideOpeningPeer(seconds: Int) throws -> Fixture {
        var fixture = try makeBench()
        let copy = fixture.ledgers[0]
        fixture.restart(n1)
        try introduce(&fixture, losing: without(n2))
        fixture.ledgers[0] = copy
        fixture.restart(n1, aloneFor: .milliseconds(10_000))
        fixture.restart(n2)
        for _ in 0..<seconds {
            for node in [n1, n2] { fixture.step(node, .peerIsOpening(n3)) }
            fixture.pass(.milliseconds(1_000))
            for node in [n1, n2] { fixture.tick(node) }
            try fixture.settle(losing: without(n3))
        }
        return fixture
    }

    @Test func replicaThatOpensLateWaitsForPeerThatIsStillOpening() throws {
        var fixture = try rollBackBesideOpeningPeer(seconds: 20)
        #expect(fixture[n1].leads == nil && fixture[n2].leads == nil)
        fixture.restart(n3)
        try introduce(&fixture)
        #expect(fixture[n1].stage == .notMember)
    }

    @Test func peerThatNeverFinishesOpeningDelaysElectionByAMinuteAtMost() throws {
        let fixture = try rollBackBesideOpeningPeer(seconds: 70)
        #expect(fixture[n1].leads != nil || fixture[n2].leads != nil)
    }

    /// Otherwise its node would refuse all newer commands until the replica is replaced.
    @Test func replicaRolledBackToBeforeUpgradeLearnsCurrentFeatureLevel() throws {
        var fixture = try makeBench()
        let copy = fixture.ledgers[0]
        fixture.supportedLevels = [.newest, .newest, .newest]
        for node in fixture.members { fixture.restart(node) }
        try introduce(&fixture)
        putBack(copy, at: n1, &fixture)
        try introduce(&fixture)
        #expect(fixture[n1].stage == .notMember && fixture[n1].level == .floor)
        #expect(fixture[n1].status.level == .newest)
    }

    @Test func featureLevelIgnoresMembersThatWereRemoved() throws {
        var fixture = try makeBench()
        let copy = fixture.ledgers[0]
        fixture.supportedLevels = [.newest, .newest, .floor]
        for node in fixture.members { fixture.restart(node) }
        try introduce(&fixture)
        putBack(copy, at: n1, &fixture)
        try introduce(&fixture)
        var group = fixture[n1]
        #expect(group.status.level == .floor)
        let member = Configuration.Member(node: n2, incarnation: fixture.identity(n2).incarnation)
        let message = Introduction(stage: .bootstrapped, members: [member], supportedLevel: .newest, wantsAnswer: false)
        let envelope = Envelope(from: fixture.identity(n2), to: fixture.identity(n1), configuration: 2, message: .introduction(message))
        #expect(group.step(.received(envelope), at: fixture.now).status.level == .newest)
    }

    /// The peers know later boots than the copy's. They must not simply ignore its messages as outdated.
    @Test func ledgerRolledBackPastSeveralRestartsIsDetected() throws {
        var fixture = try makeBench()
        let copy = fixture.ledgers[0]
        for _ in 0..<3 {
            fixture.restart(n1)
            try introduce(&fixture)
        }
        putBack(copy, at: n1, &fixture)
        try introduce(&fixture)
        #expect(fixture[n1].stage == .notMember)
    }

    /// A peer remembers a boot until it has reported that boot to a later one.
    @Test func rolledBackLedgerIsDetectedDespiteHigherBootCount() throws {
        var fixture = try makeBench()
        let copy = fixture.ledgers[0]
        fixture.restart(n1)
        let lost = fixture.identity(n1).boot
        try introduce(&fixture)
        putBack(copy, at: n1, &fixture)
        for _ in 0..<3 { fixture.restart(n1) }
        try introduce(&fixture) { $0.to.node == n1 }
        try introduce(&fixture)
        #expect(evidence(fixture) == [.start(lost)])
        #expect(fixture[n1].stage == .notMember)
    }

    @Test func rolledBackLedgerIsDetectedByItsMissingBallot() throws {
        var fixture = try makeBench()
        let copy = fixture.ledgers[0]
        try fixture.elect(n1)
        let ballot = try #require(fixture[n1].leads)
        fixture.restart(n2)
        putBack(copy, at: n1, &fixture)
        try introduce(&fixture, losing: without(n3))
        #expect(evidence(fixture) == [.ballot(ballot)])
    }

    @Test func copyThatLacksAcknowledgedEntriesIsDetected() throws {
        var fixture = try makeBench()
        try fixture.elect(n1)
        let copy = fixture.ledgers[1]
        fixture.propose(["a", "b"], at: n1)
        try fixture.settle()
        putBack(copy, at: n2, &fixture)
        try introduce(&fixture)
        #expect(evidence(fixture) == [.acknowledgement(fixture[n1].chosenUpTo)])
    }

    /// Until the peer has stored the boot, it could still forget it.
    @Test func peerPersistsNewBootIDBeforeReplyingToRestartedReplica() throws {
        var fixture = try makeBench()
        fixture.restart(n1)
        let start = fixture.identity(n1).boot
        fixture.stalled = [n2]
        var addressed = 0
        try introduce(&fixture) { envelope in
            if envelope.from.node == n2, envelope.to.boot == start { addressed += 1 }
            return false
        }
        #expect(addressed == 0)
        #expect(fixture.unsynced[1]?.peers.contains { $0.replica == fixture.identity(n1) } == true)
        fixture.stalled = []
        try introduce(&fixture) { envelope in
            if envelope.from.node == n2, envelope.to.boot == start { addressed += 1 }
            return false
        }
        #expect(addressed > 0)
    }

    /// While n2 stores n1's later boot, a delayed message from the earlier boot makes it promise a ballot.
    @Test func delayedPrepareDoesNotOverwriteRecordOfPeersLatestBoot() throws {
        var fixture = try makeBench()
        fixture.pass(fixture.settings.electionTimeout * 2)
        let earlier = fixture.identity(n1)
        fixture.restart(n1)
        fixture.stalled = [n2]
        try introduce(&fixture)
        let ballot = Ballot(round: 9, node: n1)
        fixture.step(
            n2,
            .received(
                Envelope(
                    from: earlier, to: fixture.identity(n2), configuration: 1,
                    message: .prepare(Prepare(ballot: ballot, from: Slot(1), releasedBallot: nil)))))
        #expect(fixture[n2].promised == ballot)
        try fixture.sync(n2)
        #expect(
            fixture.ledgers[1].peers.first { $0.replica.node == n1 } == StoredPeerRecord(replica: fixture.identity(n1), promised: ballot))
    }

    /// The process may be killed at any point of startup: while its boot is stored, sent, received or answered.
    @Test(arguments: 0..<40) func crashDuringStartupIsNotMistakenForAnOlderCopy(_ moment: Int) throws {
        var fixture = try makeBench()
        for victim in [n1, n2, n1, n1, n3, n2] {
            fixture.restart(victim)
            fixture.tick(victim)
            for step in 0..<moment where !fixture.mail.isEmpty {
                let envelope = fixture.mail.removeFirst()
                fixture.step(envelope.to.node, .received(envelope))
                if step % 3 == 2 { for node in fixture.members { try fixture.sync(node) } }
            }
        }
        try introduce(&fixture)
        #expect(evidence(fixture).isEmpty)
        try fixture.elect(n2)
        #expect(fixture[n2].leads != nil)
    }

    @Test func restartedMajorityElectsALeaderWithoutTheThirdNode() throws {
        var fixture = try makeBench()
        for node in fixture.members { fixture.restart(node) }
        try introduce(&fixture, losing: without(n3))
        try fixture.elect(n1, losing: without(n3))
        #expect(fixture[n1].leads != nil)
    }

    /// Before it votes, a restarted replica also waits for what the third node remembers. That costs no time, because it must not vote
    /// during that time anyway.
    @Test func restartedReplicaWaitsForAllPeersBeforeVoting() throws {
        var fixture = try makeBench()
        try fixture.elect(n2)
        let ballot = try #require(fixture[n2].leads)
        fixture.restart(n1)
        fixture.tick(n1)
        try fixture.settle(losing: without(n3))
        fixture.propose(["a"], at: n2)
        fixture.mail.removeAll { $0.to.node == n3 }
        try fixture.settle(losing: without(n3))
        #expect(fixture[n2].chosenUpTo < fixture[n2].lastSlot)
        fixture.tick(n1)
        fixture.pass(fixture.settings.introductionInterval)
        fixture.tick(n1)
        try fixture.settle()
        try fixture.beat(n2, times: 3)
        #expect(fixture[n2].leads == ballot)
        #expect(fixture[n2].chosenUpTo == fixture[n2].lastSlot)
    }
}
