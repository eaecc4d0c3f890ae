import DecreePaxos
import Testing

/// Elections among survivors whose answers take longer than a candidate usually waits.
@Suite struct FarElectionTests {
    /// The leader n1 has died. Only the last node lacks its last entry.
    private func survivors(of count: UInt16 = 3, roundTrip: Int64) throws -> SlowLinks {
        var fixture = try Fixture(count)
        try fixture.elect(n1)
        for text in ["a", "b"] {
            fixture.propose([text], at: n1)
            try fixture.settle { $0.to.node.rawValue == count }
        }
        var links = SlowLinks(fixture, bytesPerMillisecond: 1000, delay: .milliseconds(roundTrip / 2))
        links.down = [n1]
        return links
    }

    private func leader(_ fixture: Fixture) -> Ballot? { fixture.groups.dropFirst().first(where: \.isReadable)?.leads }

    @Test(arguments: [3, 5] as [UInt16], [420, 600, 1000, 1900] as [Int64])
    func distantSurvivorsElectAStableLeader(count: UInt16, roundTrip: Int64) throws {
        var links = try survivors(of: count, roundTrip: roundTrip)
        try #require(try links.run(milliseconds: 15 * Int(roundTrip)) { leader($0) != nil })
        let elected = leader(links.fixture)
        #expect(try !links.run(milliseconds: 5000) { leader($0) != elected })
    }

    @Test func nearbySurvivorsElectALeaderAfterOneElectionTimeout() throws {
        var links = try survivors(roundTrip: 2)
        #expect(try links.run(milliseconds: 400) { leader($0) != nil })
    }

    @Test func missingPromisesDoNotExtendTheCandidacyTimeout() throws {
        var fixture = try Fixture()
        for _ in 0..<5 {
            try fixture.elect(n2) { if case .promise = $0.message { true } else { false } }
            try #require(fixture[n2].status.isCandidate)
            fixture.pass(fixture.settings.candidacyTimeout)
            fixture.tick(n2)
            #expect(!fixture[n2].status.isCandidate)
        }
    }

    @Test func stepDownTimeoutShrinksWhenRoundTripsAreShortAgain() throws {
        var far = try survivors(roundTrip: 1000)
        try #require(try far.run(milliseconds: 15_000) { leader($0) != nil })
        var fixture = far.fixture
        let node = try #require(leader(fixture)).node
        try fixture.beat(node, times: 5)
        try #require(fixture[node].leads != nil)
        fixture.pass(fixture.settings.electionTimeout * 2 + fixture.settings.heartbeatInterval)
        fixture.tick(node)
        #expect(fixture[node].leads == nil)
    }
}
