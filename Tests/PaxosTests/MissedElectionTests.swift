import DecreePaxos
import Testing

@Suite struct MissedElectionTests {
    @Test func candidateRetriesImmediatelyIfItsBallotIsTooLow() throws {
        var fixture = try Fixture()
        try fixture.elect(n3) { $0.to.node == n1 }
        fixture.restart(n3)
        try fixture.elect(n1) { $0.to.node == n3 }
        #expect(fixture[n1].leads == nil && !fixture[n1].status.isCandidate)
        fixture.tick(n1)
        try fixture.settle { $0.to.node == n3 }
        #expect(fixture[n1].leads == Ballot(round: 2, node: n1))
    }

    @Test func candidateRetriesLostFetchAtResponsiveAcceptor() throws {
        var fixture = try Fixture()
        try fixture.elect(n3) { $0.to.node == n1 }
        try fixture.live(3) { $0.to.node == n1 || $0.from.node == n1 }
        var asked: [NodeID] = []
        // The first fetch is lost, and the second one goes to the dead leader. Its timeout would be twice as long.
        let isLost: (Envelope) -> Bool = { envelope in
            guard case .fetch = envelope.message else { return envelope.to.node == n3 }
            asked.append(envelope.to.node)
            return asked.count < 3
        }
        fixture.pass(.milliseconds(1_000))
        var waited = TimeSpan.zero
        for _ in 0..<40 where fixture[n1].leads == nil {
            if asked.count == 2 { waited = waited + fixture.settings.heartbeatInterval }
            fixture.pass(fixture.settings.heartbeatInterval)
            fixture.tick(n1)
            try fixture.settle(losing: isLost)
        }
        #expect(asked.map(\.rawValue) == [2, 3, 2] && fixture[n1].leads != nil)
        #expect(waited < fixture.settings.fetchTimeout * 2)
    }
}
