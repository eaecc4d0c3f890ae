import DecreeSimulator
import Testing

@Suite struct ExpiryScenarioTests {
    private func play(_ scenario: Scenario, seed: UInt64, _ profile: Profile, shardCount: Int) {
        let options = SimulationOptions(seed: seed, profile: profile, nodeCount: 3, shardCount: shardCount, scenario: scenario)
        expectKept(options)
    }

    @Test func keyExpiryKeepsUpWithLoadOverWAN() { play(.expiryLoad, seed: 1, .wan, shardCount: 1) }

    @Test(arguments: 1...6 as ClosedRange<UInt64>) func aClockResetKeepsAllTTLs(seed: UInt64) {
        play(.clockReset, seed: seed, seed == 1 ? .lan : .wan, shardCount: 2)
    }
}
