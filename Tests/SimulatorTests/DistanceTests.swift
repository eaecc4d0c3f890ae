import Paxos
import Simulator
import Testing

@Suite("Early learning and read leases")
struct DistanceTests {
    private func run(_ options: SimulationOptions) -> SimulationStatistics {
        let result = Simulation.run(options)
        #expect(result.violations == [], "\(options.replayCommand)")
        return result.statistics
    }

    @Test(arguments: [ReadMode.lease, .everywhere], [false, true])
    func followersLearnEarlyAndReadOnlyWithTheSetting(reads: ReadMode, isWholeNode: Bool) {
        var options = SimulationOptions(seed: 2, profile: .wan, nodeCount: 3, shardCount: 1)
        options.reads = reads
        options.isWholeNode = isWholeNode
        options.omissions.noise = true
        options.omissions.onlyStrikes = []
        options.omissions.loadMilliseconds = 3_000
        let statistics = run(options)
        #expect(statistics.earlyChoices > 10)
        #expect(reads == .everywhere ? statistics.holderReads > 10 : statistics.holderReads == 0)
    }

    /// The seed decides whether the holder dies, is cut off, or gets no entries.
    @Test(arguments: [9, 4, 8] as [UInt64]) func aFailingHolderPausesWritesOnce(seed: UInt64) {
        var options = SimulationOptions(seed: seed, profile: .wan)
        options.scenario = .failingHolder
        #expect(run(options).holderReads > 0)
    }
}
