import Paxos
import Testing

/// Tests groups whose nodes support three different feature levels.
@Suite struct MixedReleaseTests {
    private let nodes = (1...4).map { NodeID(rawValue: $0) }

    @Test func theLevelRisesOnlyAsFarAsTheOldestMemberAllows() throws {
        var fixture = try Fixture(supporting: .third)
        fixture.supportedLevels[2] = .replicatedSettings
        fixture.restart(nodes[2])
        try fixture.elect(nodes[0])
        try fixture.beat(nodes[0], times: 6)
        #expect(fixture.members.allSatisfy { fixture[$0].level == .replicatedSettings })
        fixture.supportedLevels[2] = .third
        fixture.restart(nodes[2])
        try fixture.beat(nodes[0], times: 6)
        #expect(fixture.members.allSatisfy { fixture[$0].level == .third })
    }

    /// The request is accepted at the old level, and has to wait for the entry that raises it.
    @Test func aNewcomerIsNotAddedIfTheLevelRisesBeyondItMeanwhile() throws {
        var settings = Settings()
        settings.alpha = 16
        let first = Array(nodes.prefix(3))
        var fixture = try Fixture(
            4, settings: settings, supporting: .replicatedSettings, drawing: Set(nodes), placed: first, firstMembers: first)
        try fixture.live(20)
        for node in first {
            fixture.supportedLevels[fixture.index(node)] = .third
            fixture.restart(node)
        }
        for _ in 0..<200 where !fixture.notices.contains(.raisesLevel(.third)) {
            try fixture.live(1) { envelope in
                guard case .accept(let accept) = envelope.message else { return false }
                return accept.entries.contains { $0.content == .settings(ReplicatedSettings(level: .third, alpha: 16)) }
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
        #expect(fixture[leader].level == .third)
        #expect(fixture[leader].configuration?.members.map(\.node) == first)
    }
}
