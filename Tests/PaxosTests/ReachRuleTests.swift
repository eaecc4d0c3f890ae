import DecreePaxos
import Testing

/// Tests links on which heartbeats get through, but streams do not.
@Suite struct ReachRuleTests {
    private func makeBench() throws -> Fixture {
        var fixture = try Fixture()
        for index in fixture.groups.indices { fixture.groups[index].preferredLeader = n1 }
        setStreams([], &fixture)
        try fixture.elect(n1)
        try fixture.live(40)
        return fixture
    }

    /// Each pair in `missing` is a link without streams.
    private func setStreams(_ missing: [(NodeID, NodeID)], _ fixture: inout Fixture) {
        for node in fixture.members {
            let lost = missing.flatMap { $0.0 == node ? [$0.1] : $0.1 == node ? [$0.0] : [] }
            fixture.step(node, .streamsChanged(with: fixture.members.filter { $0 != node && !lost.contains($0) }))
        }
    }

    private func leaderships(_ fixture: Fixture) -> Int { fixture.notices.count { if case .leads = $0 { true } else { false } } }

    @Test func leaderWithoutTCPConnectionsYieldsUntilTheyReturn() throws {
        var fixture = try makeBench()
        setStreams([(n1, n2), (n1, n3)], &fixture)
        try fixture.live(60)
        let leader = try #require(fixture.leaderOfAll())
        #expect(leader != n1)
        // n1 is the preferred leader, but must not become leader again without streams.
        try fixture.live(200)
        #expect(fixture.leaderOfAll() == leader && leaderships(fixture) == 2)
        setStreams([], &fixture)
        try fixture.live(60)
        #expect(fixture.leaderOfAll() == n1 && leaderships(fixture) == 3)
    }

    @Test func leadershipMovesToTheNodeWithStreamsToAllPeers() throws {
        var fixture = try makeBench()
        setStreams([(n1, n2)], &fixture)
        try fixture.live(60)
        #expect(fixture.leaderOfAll() == n3)
        try fixture.live(200)
        #expect(fixture.leaderOfAll() == n3 && leaderships(fixture) == 2)
    }

    /// A handover that waited for entries without a stream to a quorum would wait forever.
    @Test func handoverWithoutTCPConnectionsDoesNotWaitForUnchosenEntries() throws {
        var fixture = try makeBench()
        setStreams([(n1, n2), (n1, n3)], &fixture)
        fixture.propose(["large"], at: n1)
        try fixture.live(60) { envelope in
            if case .accept = envelope.message { envelope.from.node == n1 } else { false }
        }
        #expect(fixture.leaderOfAll().map { $0 != n1 } ?? false)
    }

    @Test func leaderStaysIfNoPeerHasMoreTCPConnections() throws {
        var fixture = try makeBench()
        setStreams([(n1, n2), (n1, n3), (n2, n3)], &fixture)
        try fixture.live(100)
        #expect(fixture.leaderOfAll() == n1 && leaderships(fixture) == 1)
    }

    /// When a connection is restored, one end notices before the other.
    @Test func shortStreamOutageCausesNoHandover() throws {
        var fixture = try makeBench()
        for _ in 0..<5 {
            setStreams([(n1, n2), (n1, n3)], &fixture)
            try fixture.live(20)
            setStreams([], &fixture)
            try fixture.live(2)
        }
        #expect(fixture.leaderOfAll() == n1 && leaderships(fixture) == 1)
    }
}
