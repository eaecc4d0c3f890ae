import DecreeSimulator
import Testing

@Suite struct SettlingLeadershipTests {
    @Test(arguments: [Scenario.farLeader, .thinLink, .slowProcessors]) func leadershipSettles(scenario: Scenario) {
        let statistics = expectKept(SimulationOptions(seed: 1, profile: .lan, scenario: scenario)).statistics
        #expect(statistics.leaderships >= 3, "the pause has cost an election, and leadership has returned")
    }
}
