import DecreeSimulator
import Testing

@Suite struct SettlingLeadershipTests {
    @Test func removedCandidatesReleaseTheirElectionPermits() {
        #expect(expectKept(SimulationOptions(seed: 1, profile: .lan, scenario: .removedShard)).statistics.faults["shards removed"] == 1)
    }

    /// The seed selects how severe the handicap is.
    @Test(arguments: [(.farLeader, 1), (.thinLink, 1), (.slowProcessors, 3)] as [(Scenario, UInt64)])
    func leadershipStabilizesDespiteSlowLinksOrCPUs(scenario: Scenario, seed: UInt64) {
        let statistics = expectKept(SimulationOptions(seed: seed, profile: .lan, scenario: scenario)).statistics
        #expect(statistics.leaderships >= 3, "the pause has cost an election, and leadership has returned")
    }
}
