import DecreeSimulator
import Testing

/// The seed decides the distance: 100, 60, 20 or 2 ms.
@Suite struct ProgressTests {
    private func expectProgress(_ scenario: Scenario, seed: UInt64) {
        let options = SimulationOptions(seed: seed, profile: .wan, scenario: scenario)
        expectKept(options)
    }

    @Test func noCommandIsRefusedWithoutFaults() { expectProgress(.contention, seed: 4) }

    @Test func pipelinesAreServedAtEveryNode() { expectProgress(.pipelines, seed: 4) }

    @Test func greedyClientDoesNotStarveOthers() { expectProgress(.fairness, seed: 7) }

    @Test func shardWithoutQuorumBlocksOnlyItsOwnClients() { expectProgress(.lostShard, seed: 5) }
}
