import DecreePaxos
import Testing

/// Tests who may vote, who may lead, and for how long.
@Suite struct MembershipRuleTests {
    @Test func nobodyVotesBeforeAllHaveExchangedIncarnations() throws {
        var fixture = try Fixture(isBootstrapped: false)
        for node in fixture.members { fixture.tick(node) }
        try fixture.settle { $0.to.node == n3 || $0.from.node == n3 }
        fixture.pass(fixture.settings.introductionInterval)
        for node in fixture.members { fixture.tick(node) }
        try fixture.settle { $0.to.node == n3 || $0.from.node == n3 }
        #expect(fixture.members.allSatisfy { !fixture[$0].isBootstrapped })
        #expect(fixture[n1].awaitedMembers == [n3])
        fixture.handle(.prepare(Prepare(ballot: Ballot(round: 1, node: n2), from: Slot(1), releasedBallot: nil)), from: n2, at: n1)
        #expect(fixture[n1].promised == .zero)
        fixture.pass(fixture.settings.introductionInterval)
        for node in fixture.members { fixture.tick(node) }
        try fixture.settle()
        #expect(fixture.members.allSatisfy { fixture[$0].isBootstrapped })
        try fixture.elect(n2)
        #expect(fixture[n2].isReadable)
    }

    @Test func wipedMemberBecomesANonMember() throws {
        var fixture = try Fixture(leader: n1)
        fixture.ledgers[2] = LedgerModel(incarnation: Incarnation(rawValue: 999))
        fixture.restart(n3)
        fixture.tick(n3)
        try fixture.settle()
        #expect(fixture[n3].stage == .notMember)
        fixture.handle(.prepare(Prepare(ballot: Ballot(round: 9, node: n2), from: Slot(1), releasedBallot: nil)), from: n2, at: n3)
        #expect(fixture[n3].promised == .zero)
    }

    @Test func anOlderCopyOfALedgerStopsVoting() throws {
        var fixture = try Fixture(leader: n1)
        fixture.propose(["a"], at: n1)
        try fixture.settle()
        let copy = fixture.ledgers[2]
        fixture.propose(["b"], at: n1)
        try fixture.settle()
        fixture.ledgers[2] = copy
        fixture.restart(n3)
        fixture.pass(fixture.settings.heartbeatInterval)
        fixture.tick(n1)
        try fixture.settle()
        fixture.pass(fixture.settings.heartbeatInterval)
        fixture.tick(n1)
        try fixture.settle()
        #expect(fixture[n3].stage == .notMember)
    }

    @Test func restartedReplicaPromisesNothingUntilOldGrantsExpire() throws {
        var fixture = try Fixture(leader: n1)
        fixture.restart(n3)
        let prepare = Message.prepare(Prepare(ballot: Ballot(round: 7, node: n2), from: Slot(1), releasedBallot: nil))
        fixture.pass(fixture.settings.lease)
        fixture.handle(prepare, from: n2, at: n3)
        #expect(fixture[n3].promised == Ballot(round: 1, node: n1))
        fixture.pass(fixture.settings.electionTimeout - fixture.settings.lease)
        fixture.handle(prepare, from: n2, at: n3)
        #expect(fixture[n3].promised == Ballot(round: 7, node: n2))
    }

    @Test func postRestartPromiseDelayCountsFromOldProcessExit() throws {
        var fixture = try Fixture(leader: n1)
        fixture.restart(n3, aloneFor: fixture.settings.lease)
        let prepare = Message.prepare(Prepare(ballot: Ballot(round: 7, node: n2), from: Slot(1), releasedBallot: nil))
        fixture.handle(prepare, from: n2, at: n3)
        #expect(fixture[n3].promised == Ballot(round: 1, node: n1))
        fixture.pass(fixture.settings.electionTimeout - fixture.settings.lease)
        fixture.handle(prepare, from: n2, at: n3)
        #expect(fixture[n3].promised == Ballot(round: 7, node: n2))
    }

    @Test func slowlyRestartedReplicaCampaignsSoonButDelaysPreVoteGrants() throws {
        var fixture = try Fixture()
        fixture.restart(n3, aloneFor: .milliseconds(60_000))
        #expect(fixture[n3].deadline <= fixture.now + fixture.settings.electionJitter)
        let ballot = Ballot(round: 7, node: n2)
        let question = Message.preVote(PreVote(ballot: ballot, chosenUpTo: .none))
        let answer = { (isGranted: Bool) in Message.preVoteReply(PreVoteReply(ballot: ballot, isGranted: isGranted, promised: .zero)) }
        fixture.pass(fixture.settings.heartbeatInterval * 2 - .milliseconds(1))
        #expect(fixture.handle(question, from: n2, at: n3).messages.map(\.message) == [answer(false)])
        fixture.pass(.milliseconds(1))
        #expect(fixture.handle(question, from: n2, at: n3).messages.map(\.message) == [answer(true)])
    }

    @Test func grantOutlastsItsLeaseAtEveryDriftBound() {
        for drift in [0, 1, 10, 22, 50, 200, 500] as [Int64] {
            var settings = Settings()
            settings.clockDriftPerMille = drift
            // In true time: the holder's clock runs slow by the drift bound, the granter's runs fast by it.
            let holder = settings.lease.nanoseconds * (1000 + drift)
            let granter = settings.grantDuration(for: settings.lease).nanoseconds * (1000 - drift)
            #expect(granter >= holder - 1000)
        }
    }

    @Test func aHandoverDoesNotWaitForTheLease() throws {
        var fixture = try Fixture(leader: n1)
        fixture.propose(["a"], at: n1)
        try fixture.settle()
        fixture.pass(.milliseconds(1))
        fixture.step(n1, .handoverWanted)
        fixture.tick(n1)
        try fixture.settle()
        #expect(!fixture[n1].isReadable)
        #expect([n2, n3].contains { fixture[$0].isReadable && fixture[$0].leaseHolds(at: fixture.now) })
    }

    @Test func leaderWithALeasePromisesNoOtherBallot() throws {
        var fixture = try Fixture(leader: n1)
        fixture.handle(.prepare(Prepare(ballot: Ballot(round: 7, node: n2), from: Slot(1), releasedBallot: nil)), from: n2, at: n1)
        #expect(fixture[n1].promised == Ballot(round: 1, node: n1))
        #expect(fixture[n1].isReadable)
    }

    @Test func leaderDoesNotStepDownIfAllTablesAreStalled() throws {
        var fixture = try Fixture(leader: n1)
        fixture.stuck = [n1, n2, n3]
        fixture.propose(["a"], at: n1)
        try fixture.beat(n1, times: 60)
        #expect(fixture[n1].leads != nil && fixture[n1].appliedUpTo < fixture[n1].lastSlot)
    }

    @Test func leaderOfManyGroupsSendsFewerHeartbeatsAndStepsDownLater() throws {
        var fixture = try Fixture(leader: n1)
        var messageCount = 0
        for beat in 1...70 {
            fixture.pass(fixture.settings.heartbeatInterval)
            messageCount += fixture.step(n1, .ticked(random: 0, hasManyActiveLeaders: true)).messages.count
            try fixture.sync(n1)
            if beat == 48 { #expect(fixture[n1].leads != nil && (30...36).contains(messageCount)) }
        }
        #expect(fixture[n1].leads == nil)
    }

    @Test func aStalledDiskMakesTheLeaderStepDown() throws {
        var fixture = try Fixture(leader: n1)
        fixture.stalled = [n1]
        fixture.propose(["a"], at: n1)
        try fixture.beat(n1, times: 25)
        #expect(!fixture[n1].isReadable)
        #expect([n2, n3].contains { fixture[$0].isReadable })
        #expect(fixture.applied[1].contains { $0.entry.content == .command(Array("a".utf8)) })
    }

    @Test func stalledTableMakesTheLeaderStepDown() throws {
        var fixture = try Fixture(leader: n1)
        fixture.stuck = [n1]
        fixture.propose(["a"], at: n1)
        try fixture.beat(n1, times: 25)
        #expect(fixture[n1].leads == nil)
        #expect([n2, n3].contains { fixture[$0].isReadable })
    }

    @Test func leaderDoesNotHandOverToAReplicaWithAStalledTable() throws {
        for isStuck in [false, true] {
            var fixture = try Fixture(leader: n1)
            fixture.groups[0].preferredLeader = n2
            if isStuck { fixture.stuck = [n2] }
            for round in 0..<80 {
                if fixture[n1].proposalCapacity > 0 { fixture.propose(["\(round)"], at: n1) }
                try fixture.beat(n1, times: 1)
            }
            #expect(fixture.notices.contains(.handsOver(to: n2)) != isStuck)
            #expect(fixture.notices.contains { if case .follows(n2, _) = $0 { true } else { false } } != isStuck)
        }
    }

    @Test func probeFromAnEarlierBootIsNotAnswered() throws {
        var fixture = try Fixture()
        fixture.now = Instant.zero + .milliseconds(60_000)
        try fixture.elect(n1)
        for _ in 0..<3 {
            fixture.pass(fixture.settings.heartbeatInterval)
            fixture.tick(n1)
            try fixture.settle()
        }
        #expect(fixture[n2].staleness(at: fixture.now) != nil)
        let leaderNow = fixture.now
        // The machine of n2 restarts, and its clock starts again from zero.
        fixture.now = .zero
        fixture.restart(n2)
        fixture.handle(.introduction(Introduction(stage: .bootstrapped, members: fixture.genesis, wantsAnswer: false)), from: n2, at: n1)
        fixture.now = leaderNow + fixture.settings.heartbeatInterval
        fixture.mail = []
        fixture.tick(n1)
        let heartbeats = fixture.mail.compactMap { envelope -> Heartbeat? in
            guard envelope.to.node == n2, case .heartbeat(let message) = envelope.message else { return nil }
            return message
        }
        #expect(heartbeats.count == 1 && heartbeats[0].echoedProbe == nil)
    }

    @Test func configurationTakesEffectAfterAlphaSlots() throws {
        var settings = Settings()
        settings.alpha = 4
        var fixture = try Fixture(settings: settings)
        // n3 loses its vote. From slot 1 + 4 on, both n1 and n2 are needed; before that, any two nodes.
        let change = Configuration(
            number: 2,
            members: fixture.members.map {
                Configuration.Member(node: $0, incarnation: Fixture.incarnation($0), isVoter: $0 != n3)
            })
        let ballot = Ballot(round: 1, node: n3)
        fixture.handle(
            .accept(
                Accept(
                    ballot: ballot, ballotFirstSlot: Slot(1), chosenUpTo: .none, first: Slot(1),
                    entries: [Entry(ballot: ballot, stamp: .zero, content: .configuration(change))])), from: n3, at: n1)
        try fixture.settle { _ in true }
        // n1 and n2 elect the leader. They elect it again once the configuration is chosen, so that every later slot has had a phase 1
        // among its own members.
        try fixture.elect(n1) { $0.to.node == n3 || $0.from.node == n3 }
        #expect(fixture[n1].isReadable)
        #expect(fixture.notices.contains { if case .steppedDown(Ballot(round: 2, node: n1), _) = $0 { true } else { false } })
        let before = fixture[n1].chosenUpTo
        #expect(before < Slot(5))
        // n2 does not answer. The acknowledgements of n3 count only below slot 5.
        let room = fixture[n1].proposalCapacity
        fixture.propose((0..<room).map { "\($0)" }, at: n1)
        for _ in 0..<3 {
            try fixture.settle { $0.to.node == n2 || $0.from.node == n2 }
            fixture.pass(settings.heartbeatInterval)
            fixture.tick(n1)
        }
        #expect(fixture[n1].chosenUpTo == Slot(4))
    }
}
