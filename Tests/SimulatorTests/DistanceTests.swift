import DecreePaxos
import DecreeSimulator
import Testing

@Suite("Early learning and read leases")
struct DistanceTests {
    @Test(arguments: [ReadMode.lease, .everywhere], [false, true])
    func followersLearnEarlyButServeReadsOnlyWithReadLeases(reads: ReadMode, isWholeNode: Bool) {
        var options = SimulationOptions(seed: 2, profile: .wan, nodeCount: 3, shardCount: 1)
        options.reads = reads
        options.isWholeNode = isWholeNode
        options.omissions.noise = true
        options.omissions.onlyStrikes = []
        options.omissions.loadMilliseconds = 3_000
        let statistics = expectKept(options).statistics
        #expect(statistics.earlyChoices > 10)
        #expect(reads == .everywhere ? statistics.holderReads > 10 : statistics.holderReads == 0)
    }

    /// The seed decides whether the holder dies, is cut off, or gets no entries.
    @Test(arguments: [9, 4, 8] as [UInt64]) func readLeaseholderFailurePausesWritesAtMostOnce(seed: UInt64) {
        let options = SimulationOptions(seed: seed, profile: .wan, scenario: .failingHolder)
        #expect(expectKept(options).statistics.holderReads > 0)
    }
}
