import DecreePaxos
import Testing

/// Tests groups whose nodes support different feature levels.
@Suite struct MixedReleaseTests {
    private let nodes = (1...4).map { NodeID(rawValue: $0) }

    @Test func theLevelRisesOnlyAsFarAsTheOldestMemberAllows() throws {
        var fixture = try Fixture(supporting: .v8)
        fixture.supportedLevels[2] = .v7
        fixture.restart(nodes[2])
        try fixture.elect(nodes[0])
        try fixture.beat(nodes[0], times: 6)
        #expect(fixture.members.allSatisfy { fixture[$0].level == .v7 })
        fixture.supportedLevels[2] = .v8
        fixture.restart(nodes[2])
        try fixture.beat(nodes[0], times: 6)
        #expect(fixture.members.allSatisfy { fixture[$0].level == .v8 })
    }

    /// The request is accepted at the old level, and has to wait for the entry that raises it.
    @Test func joiningNodeIsNotAddedIfFeatureLevelRisesBeyondItsRelease() throws {
        var settings = Settings()
        settings.alpha = 16
        let first = Array(nodes.prefix(3))
        var fixture = try Fixture(
            4, settings: settings, supporting: .v7, drawing: Set(nodes), placed: first, firstMembers: first)
        try fixture.live(20)
        for node in first {
            fixture.supportedLevels[fixture.index(node)] = .v8
            fixture.restart(node)
        }
        for _ in 0..<200 where !fixture.notices.contains(.raisingFeatureLevel(.v8)) {
            try fixture.live(1) { envelope in
                guard case .accept(let accept) = envelope.message else { return false }
                return accept.entries.contains { $0.content == .settings(ReplicatedSettings(level: .v8, alpha: 16)) }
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
        #expect(fixture[leader].level == .v8)
        #expect(fixture[leader].configuration?.members.map(\.node) == first)
    }
}
