import Simulator
import Testing

private func wholeNodes(seed: UInt64, profile: Profile) -> SimulationOptions {
    var options = SimulationOptions(seed: seed, profile: profile)
    options.isWholeNode = true
    return options
}

@Suite("Whole nodes with gateways and scripts")
struct WholeNodeTests {
    @Test func aShardThatCameFromASplitIsSplitAgain() {
        let options = wholeNodes(seed: 9, profile: .wan)
        let result = Simulation.run(options)
        #expect(result.violations == [], "\(options.replayCommand)")
        #expect(result.statistics.faults["keys moved again", default: 0] > 0)
        #expect(result.statistics.commandsAcknowledged > 300)
    }

    @Test(arguments: [10_002]) func backupsUnderLoadHaveWholeTransactions(seed: UInt64) {
        let options = wholeNodes(seed: seed, profile: .wan)
        let result = Simulation.run(options)
        #expect(result.violations == [], "\(options.replayCommand)")
        #expect(result.statistics.faults["backup with decisions", default: 0] > 0)
    }

    /// Scripts, clients and the gateway's timers all run from the seed.
    @Test func oneSeedIsOneRun() {
        var options = wholeNodes(seed: 5, profile: .wan)
        options.omissions.loadMilliseconds = 2_000
        let first = Simulation.run(options)
        options.keepsTranscript = true
        let second = Simulation.run(options)
        #expect(first.violations == [], "\(options.replayCommand)")
        #expect(first.digest == second.digest)
        #expect(first.statistics == second.statistics)
        #expect(first.statistics.pairs.metCount > 10)
    }
}
