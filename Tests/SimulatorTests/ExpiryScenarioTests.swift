import Simulator
import Testing

@Suite struct ExpiryScenarioTests {
    private func expectKept(_ scenario: Scenario, seed: UInt64, _ profile: Profile, shardCount: Int) {
        var options = SimulationOptions(seed: seed, profile: profile, nodeCount: 3, shardCount: shardCount)
        options.scenario = scenario
        #expect(Simulation.run(options).violations == [], "\(options.replayCommand)")
    }

    @Test func expiryKeepsUpOverALongDistance() { expectKept(.expiryLoad, seed: 1, .wan, shardCount: 1) }

    @Test(arguments: 1...6 as ClosedRange<UInt64>) func aClockResetKeepsAllTTLs(seed: UInt64) {
        expectKept(.clockReset, seed: seed, seed == 1 ? .lan : .wan, shardCount: 2)
    }
}
