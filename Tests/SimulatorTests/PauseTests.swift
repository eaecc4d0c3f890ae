import DecreeSimulator
import Testing

/// The leader's machine is paused, and its clocks do not count the pause. The leader believes that it still holds its lease, while another
/// replica leads.
@Suite struct PauseTests {
    private func violations(_ scenario: Scenario) -> [String] {
        (1...2 as ClosedRange<UInt64>).flatMap { (seed) -> [String] in
            let options = SimulationOptions(seed: seed, profile: .lan, scenario: scenario)
            return simulate(options).violations
        }
    }

    /// Shows the limit of leases. If this test found no stale read, the test below would prove nothing.
    @Test func leaseReadMayBeStaleAfterPauseThatStopsAllClocks() {
        let violations = violations(.pause)
        #expect(!violations.isEmpty && violations.allSatisfy { $0.hasPrefix("linearizability") }, "\(violations)")
    }

    @Test(arguments: [Scenario.pauseOfQuorumReads, .correctedPause])
    func noStaleReadAfterPauseWithQuorumReadsOrCorrectedClock(scenario: Scenario) {
        #expect(violations(scenario) == [])
    }
}
