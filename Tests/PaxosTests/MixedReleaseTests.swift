import DecreePaxos
import Testing

/// Tests groups whose nodes support three different feature levels.
@Suite struct MixedReleaseTests {
    private let nodes = (1...4).map { NodeID(rawValue: $0) }

    @Test func theLevelRisesOnlyAsFarAsTheOldestMemberAllows() throws {
        var fixture = try Fixture(supporting: .v3)
        fixture.supportedLevels[2] = .v2
        fixture.restart(nodes[2])
        try fixture.elect(nodes[0])
        try fixture.beat(nodes[0], times: 6)
        #expect(fixture.members.allSatisfy { fixture[$0].level == .v2 })
        fixture.supportedLevels[2] = .v3
        fixture.restart(nodes[2])
        try fixture.beat(nodes[0], times: 6)
        #expect(fixture.members.allSatisfy { fixture[$0].level == .v3 })
    }

    /// The request is accepted at the old level, and has to wait for the entry that raises it.
    @Test func aNewcomerIsNotAddedIfTheLevelRisesBeyondItMeanwhile() throws {
        var settings = Settings()
        settings.alpha = 16
        let first = Array(nodes.prefix(3))
        var fixture = try Fixture(
            4, settings: settings, supporting: .v2, drawing: Set(nodes), placed: first, firstMembers: first)
        try fixture.live(20)
        for node in first {
            fixture.supportedLevels[fixture.index(node)] = .v3
            fixture.restart(node)
        }
        for _ in 0..<200 where !fixture.notices.contains(.raisesLevel(.v3)) {
            try fixture.live(1) { envelope in
                guard case .accept(let accept) = envelope.message else { return false }
                return accept.entries.contains { $0.content == .settings(ReplicatedSettings(level: .v3, alpha: 16)) }
            }
        }
        let leader = try #require(fixture.leaderOfAll())
        // The newcomer introduces itself at its start.
        fixture.restart(nodes[3])
        fixture.tick(nodes[3])
        try fixture.settle { $0.from.node != nodes[3] }
        fixture.step(leader, .membersWanted(nodes))
        #expect(fixture.notices.last == .membersWanted(nodes, nil))
        try fixture.live(20)
        #expect(fixture[leader].level == .v3)
        #expect(fixture[leader].configuration?.members.map(\.node) == first)
    }
}
