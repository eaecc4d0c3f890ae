import DecreeFuzzing
import DecreeSimulator
import Testing

@Suite("Whole clusters over simulated disks")
struct SeedTests {
    /// A seed gives a different run as soon as any code draws one more random number. So no seed here is a regression test for a specific
    /// bug.
    @Test(arguments: Profile.allCases) func invariantsHoldInEachProfile(profile: Profile) {
        expectKept(SimulationOptions(seed: 2, profile: profile))
    }

    @Test func invariantsHoldWithFiveNodesAndFourShards() {
        expectKept(SimulationOptions(seed: 4, profile: .chaos, nodeCount: 5, shardCount: 4))
    }

    /// Shards get their keys from another one under load and faults.
    @Test(arguments: [(Profile.wan, 25), (.disk, 50)] as [(Profile, UInt64)])
    func invariantsHoldWhileKeysMove(profile: Profile, seed: UInt64) {
        let options = SimulationOptions(seed: seed, profile: profile, shardCount: 3)
        let first = expectKept(options)
        #expect(first.statistics.faults["keys moved"] == 2)
        #expect(simulate(options).digest == first.digest, "one seed is one run")
    }

    @Test func invariantsHoldWhenShardMapIsStale() {
        let statistics = expectKept(SimulationOptions(seed: 10_048, profile: .lan, shardCount: 2)).statistics
        #expect(statistics.faults["refused for a stale map", default: 0] > 0)
    }

    @Test func invariantsHoldForTestSeeds() {
        for (seed, profile) in zip(TestSeeds.first..., Profile.allCases) { expectKept(SimulationOptions(seed: seed, profile: profile)) }
    }

    /// Keeping a transcript must not change the run. Otherwise a failure would print a different run from the one that failed.
    @Test(arguments: [Profile.wan, .disk])
    func sameSeedGivesSameRun(profile: Profile) {
        var options = SimulationOptions(seed: 2, profile: profile)
        let first = simulate(options)
        options.keepsTranscript = true
        let second = simulate(options)
        #expect(first.digest == second.digest)
        #expect(first.statistics == second.statistics)
        #expect(simulate(SimulationOptions(seed: 4, profile: .lan, nodeCount: 3, shardCount: 1)).digest != first.digest)
    }

    /// The seed decides whether the others are up, one of them is down, or all restart.
    @Test(arguments: 1...4 as ClosedRange<UInt64>) func rolledBackDirectoryIsDetectedAndLosesNothing(seed: UInt64) {
        let options = SimulationOptions(seed: seed, profile: .lan, scenario: .olderCopy)
        #expect(expectKept(options).statistics.faults["older copy noticed"] == 1)
    }

    @Test func groupReplacesLostReplicaAutomatically() {
        var statistics = SimulationStatistics()
        for seed in UInt64(90_002)...90_005 {
            let options = SimulationOptions(seed: seed, profile: .lan, scenario: .olderCopy)
            let result = expectKept(options)
            statistics.add(result.statistics)
        }
        #expect(statistics.faults["replacement left to the group", default: 0] > 0)
    }

    /// Logs are compacted, so that nodes which were away need snapshots. Lost directories are replaced, and lost tables are rebuilt.
    @Test func diskProfileCoversSnapshotsReplacementsAndRepairs() {
        var statistics = SimulationStatistics()
        for seed in [UInt64(39), 48] { statistics.add(simulate(SimulationOptions(seed: seed, profile: .disk)).statistics) }
        for name in ["snapshot installed", "replacement begun", "storage repairs itself"] {
            #expect(statistics.faults[name, default: 0] > 0, "no \(name)")
        }
    }

    @Test func chaosRunHasEnoughCommandsFaultsAndElections() {
        let statistics = simulate(SimulationOptions(seed: 3, profile: .chaos)).statistics
        #expect(statistics.commandsAcknowledged > 50)
        #expect(statistics.localReads > 10)
        #expect(statistics.starts > 3 && statistics.leaderships > 1 && statistics.faults.count > 3)
    }

    @Test func witnessSkipsOnlySlotsThatNoFullReplicaNeeds() {
        let options = SimulationOptions(seed: 1, profile: .lan, scenario: .witness)
        #expect(expectKept(options).statistics.faults["witness skips slots", default: 0] > 0)
    }
}

/// Each of these seeds once exposed a bug. It reproduces that situation only as long as the simulator draws the same numbers.
@Suite("Seeds that have found faults")
struct FoundSeedTests {
    /// In this run a member of a new shard is lost before the level is raised.
    @Test func keysMoveOnceALostMemberIsReplaced() {
        #expect(expectKept(SimulationOptions(seed: 334_799_044_589, profile: .wan)).statistics.faults["keys moved"] == 3)
    }
}
