import DecreeSimulator
import Testing

private func wholeNodes(seed: UInt64, profile: Profile) -> SimulationOptions {
    var options = SimulationOptions(seed: seed, profile: profile)
    options.isWholeNode = true
    return options
}

@Suite("Whole nodes with gateways and scripts")
struct WholeNodeTests {
    @Test func chainedShardSplitsLoseNoKeys() {
        let options = wholeNodes(seed: 9, profile: .wan)
        let result = expectKept(options)
        #expect(result.statistics.faults["keys moved again", default: 0] > 0)
        #expect(result.statistics.commandsAcknowledged > 300)
    }

    /// The seed has two shards from the start, and restores its cluster.
    @Test func backupsUnderLoadHaveWholeTransactions() {
        var options = wholeNodes(seed: 10_491, profile: .wan)
        options.shardCount = 2
        options.omissions.loadMilliseconds = 2_000
        options.omissions.commands = [
            "values", "appends", "jobs", "windows", "leases", "watches", "listing", "strays", "libraries", "users", "sizes", "feeds",
            "messages", "tokens",
        ]
        let result = expectKept(options)
        #expect(result.statistics.faults["backup with decisions", default: 0] > 0)
        #expect(result.statistics.faults["cluster restored"] == 1)
    }

    /// The seed removes a shard's source, and the shard through which its first keys left it.
    @Test func backupsSucceedAfterShardRemovals() {
        let options = wholeNodes(seed: 31_845, profile: .lan)
        let result = expectKept(options)
        #expect(result.statistics.faults["backup under load", default: 0] >= 3)
    }

    /// A new leader applies the steps of the former one, while a script waits at the head of its queue.
    @Test func longCommandStepsDoNotPileUpBehindScript() {
        let options = wholeNodes(seed: 20_012, profile: .lan)
        expectKept(options)
    }

    @Test func pipelinesAcrossShardsKeepTheirOrderWithinEachShard() {
        var options = wholeNodes(seed: 70_000, profile: .wan)
        options.shardCount = 2
        options.omissions.loadMilliseconds = 4_000
        options.omissions.commands = SimulationOmissions.commandNames.filter { $0 != "order" }
        expectKept(options)
    }

    @Test func aPipelineKeepsItsOrderWhileItsReplicaMoves() {
        var options = wholeNodes(seed: 200_006, profile: .wan)
        options.nodeCount = 5
        options.shardCount = 1
        options.omissions.onlyStrikes = []
        options.omissions.smallLimits = true
        options.omissions.commands = SimulationOmissions.commandNames.filter { $0 != "moves" }
        #expect(expectKept(options).statistics.faults["pipeline during a move", default: 0] > 0)
    }

    @Test func writesSharingAnEntryStayCorrectUnderLocksAndSplits() {
        var options = wholeNodes(seed: 300_000, profile: .wan)
        options.nodeCount = 3
        options.shardCount = 2
        options.omissions.loadMilliseconds = 5_000
        options.omissions.commands = SimulationOmissions.commandNames.filter { $0 != "shares" }
        #expect(expectKept(options).statistics.commandsAcknowledged > 100)
    }

    @Test func crossShardScriptSeesPipelinedWritesInOrder() {
        var options = wholeNodes(seed: 400_000, profile: .lan)
        options.nodeCount = 3
        options.shardCount = 2
        options.omissions.loadMilliseconds = 3_000
        options.omissions.onlyStrikes = []
        options.omissions.commands = SimulationOmissions.commandNames.filter { $0 != "pointers" }
        #expect(expectKept(options).statistics.commands["EVAL", default: 0] > 10)
    }

    @Test(arguments: [400_001, 400_003] as [UInt64]) func lostShardDoesNotServeKeysThatMovedAway(seed: UInt64) {
        var options = wholeNodes(seed: seed, profile: .lan)
        options.shardCount = 3
        options.omissions.loadMilliseconds = 500
        options.omissions.onlyStrikes = []
        options.omissions.commands = SimulationOmissions.commandNames
        #expect(expectKept(options).statistics.faults["group lost"] == 1)
    }

    @Test func subscribersGetEveryMessageOrAnError() {
        var options = wholeNodes(seed: 100_022, profile: .chaos)
        options.nodeCount = 3
        options.shardCount = 1
        options.omissions.loadMilliseconds = 9_000
        options.omissions.commands = SimulationOmissions.commandNames.filter { $0 != "subscribers" }
        let result = expectKept(options)
        #expect(result.statistics.faults["subscriber told of a loss", default: 0] > 0)
    }

    /// Scripts, clients and the gateway's timers all run from the seed.
    @Test func sameSeedGivesSameWholeNodeRun() {
        var options = wholeNodes(seed: 5, profile: .wan)
        options.omissions.loadMilliseconds = 2_000
        let first = simulate(options)
        options.keepsTranscript = true
        let second = simulate(options)
        #expect(first.violations == [], "\(options.replayCommand)")
        #expect(first.digest == second.digest)
        #expect(first.statistics == second.statistics)
        #expect(first.statistics.pairs.metCount > 10)
    }
}
