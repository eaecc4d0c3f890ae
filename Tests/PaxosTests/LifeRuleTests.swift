import DecreePaxos
import Testing

/// Tests which incarnations and boots of a replica may send and receive messages.
@Suite struct LifeRuleTests {
    private let ballot = Ballot(round: 7, node: n2)
    private var prepare: Message { .prepare(Prepare(ballot: ballot, from: Slot(1), releasedBallot: nil)) }

    private func makeBench() throws -> Fixture {
        var fixture = try Fixture()
        for node in fixture.members { fixture.restart(node) }
        // All grants have expired, so a promise depends only on the sender.
        fixture.pass(fixture.settings.electionTimeout * 2)
        return fixture
    }

    private func identity(_ node: NodeID, incarnation: Incarnation? = nil, boot: UInt64) -> ReplicaIdentity {
        ReplicaIdentity(node: node, incarnation: incarnation ?? Fixture.incarnation(node), boot: Boot(rawValue: boot))
    }

    private func send(from sender: ReplicaIdentity, to receiver: ReplicaIdentity, _ fixture: inout Fixture) {
        fixture.mail = []
        fixture.step(n1, .received(Envelope(from: sender, to: receiver, configuration: 1, message: prepare)))
    }

    /// Its ledger says that every member is ready, but not yet that the group is bootstrapped.
    @Test func singleMemberGroupResumesBootstrapAfterRestart() throws {
        var fixture = try Fixture(1, isBootstrapped: false)
        fixture.tick(n1)
        try fixture.sync(n1)
        #expect(fixture.ledgers[0].membership.stage == .ready)
        fixture.restart(n1)
        fixture.tick(n1)
        try fixture.settle()
        #expect(fixture[n1].stage == .bootstrapped)
        try fixture.elect(n1)
        #expect(fixture[n1].leads != nil)
    }

    private func isCorrected(_ fixture: Fixture) -> Bool {
        fixture.mail.contains { if case .introduction = $0.message { $0.to.node == n2 } else { false } }
    }

    @Test func messageToAnEarlierBootOrOtherIncarnationIsIgnored() throws {
        var fixture = try makeBench()
        let boot = fixture.identity(n1).boot.rawValue
        send(from: fixture.identity(n2), to: identity(n1, boot: boot - 1), &fixture)
        #expect(fixture[n1].promised == .zero)
        #expect(isCorrected(fixture))
        send(from: fixture.identity(n2), to: identity(n1, incarnation: Incarnation(rawValue: 999), boot: boot), &fixture)
        #expect(fixture[n1].promised == .zero)
        #expect(isCorrected(fixture))
        send(from: fixture.identity(n2), to: identity(n1, boot: boot), &fixture)
        #expect(fixture[n1].promised == ballot)
    }

    @Test func messageFromAnEarlierBootIsIgnored() throws {
        var fixture = try makeBench()
        fixture.handle(.fetch(Fetch(from: Slot(1), through: Slot(1))), from: n2, at: n1)
        send(from: identity(n2, boot: fixture.identity(n2).boot.rawValue - 1), to: fixture.identity(n1), &fixture)
        #expect(fixture[n1].promised == .zero)
    }

    @Test func messageFromAnotherIncarnationOfAMemberIsIgnored() throws {
        var fixture = try makeBench()
        send(from: identity(n2, incarnation: Incarnation(rawValue: 999), boot: 1), to: fixture.identity(n1), &fixture)
        #expect(fixture[n1].promised == .zero)
        #expect(isCorrected(fixture))
    }
}
