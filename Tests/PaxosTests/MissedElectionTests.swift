import Paxos
import Testing

private let n1 = NodeID(rawValue: 1)
private let n3 = NodeID(rawValue: 3)

@Suite struct MissedElectionTests {
    @Test func aBallotThatIsTooLowCostsNoTimeout() throws {
        var fixture = try Fixture()
        try fixture.elect(n3) { $0.to.node == n1 }
        fixture.restart(n3)
        try fixture.elect(n1) { $0.to.node == n3 }
        #expect(fixture[n1].leads == nil && !fixture[n1].status.isCandidate)
        fixture.tick(n1)
        try fixture.settle { $0.to.node == n3 }
        #expect(fixture[n1].leads == Ballot(round: 2, node: n1))
    }
}
