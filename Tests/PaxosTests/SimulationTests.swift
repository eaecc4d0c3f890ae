import DecreeFuzzing
import DecreePaxos
import Foundation
import Testing

/// Simulates whole groups of cores, each from one seed. They have to be safe during faults, and to make progress afterwards.
@Suite struct SimulationTests {
    /// The result of a run.
    struct Run: Equatable {
        var digest: UInt64
        var elections: Int
        var chosenUpTo: Slot
        var acknowledged: Int
        var events: Int
        var reads: Int
        var losses = 0
        var snapshots = 0
        var earlyChoices = 0
        var holdersChecked = 0
    }

    static func run(seed: UInt64, hasLosses: Bool = false, isDistant: Bool = false, trace: Int = 0) throws -> Run {
        let cluster = Cluster(seed: seed, hasLosses: hasLosses, isDistant: isDistant, traceMax: trace)
        do {
            try cluster.runThrough()
        } catch {
            let lines = cluster.trace.joined(separator: "\n")
            guard trace > 0 else { return try run(seed: seed, hasLosses: hasLosses, isDistant: isDistant, trace: 80) }
            throw Violation(description: "seed \(seed) at \(cluster.time / 1_000_000) ms: \(error)\n\(lines)")
        }
        return Run(
            digest: cluster.digest, elections: cluster.checks.elections, chosenUpTo: cluster.checks.chosenUpTo,
            acknowledged: cluster.checks.acknowledgedCount, events: cluster.eventCount, reads: cluster.readsAnswered,
            losses: cluster.lossCount, snapshots: cluster.snapshotCount, earlyChoices: cluster.earlyChoices,
            holdersChecked: cluster.holdersChecked)
    }

    @Test(arguments: [false, true]) func randomSimulationsKeepAllInvariants(hasLosses: Bool) throws {
        let seeds = TestSeeds.some(20)
        print("core simulation\(hasLosses ? " with losses" : ""): seeds \(seeds[0]) to \(seeds[seeds.count - 1])")
        let isVerbose = ProcessInfo.processInfo.environment["DECREE_TRACE"] != nil
        var failures = 0
        var total = Run(digest: 0, elections: 0, chosenUpTo: .none, acknowledged: 0, events: 0, reads: 0)
        for seed in seeds {
            if isVerbose { FileHandle.standardError.write(Data("seed \(seed)\n".utf8)) }
            do {
                let result = try Self.run(seed: seed, hasLosses: hasLosses)
                total.events += result.events
                total.elections += result.elections
                total.acknowledged += result.acknowledged
                total.reads += result.reads
                total.losses += result.losses
                total.snapshots += result.snapshots
            } catch {
                failures += 1
                Issue.record("\(error)")
                if failures >= 3 { return }
            }
        }
        print("core simulation: \(total)")
        #expect(total.elections > 0 && total.acknowledged > 0 && total.reads > 0)
        #expect((total.losses > 0) == hasLosses && (total.snapshots > 0) == hasLosses)
    }

    @Test(arguments: [false, true]) func simulationsWithMarksAndReadLeasesKeepAllInvariants(hasLosses: Bool) throws {
        let runs = try TestSeeds.some(15).map { try Self.run(seed: $0, hasLosses: hasLosses, isDistant: true) }
        #expect(runs.contains { $0.earlyChoices > 0 } && runs.contains { $0.holdersChecked > 0 })
    }

    /// Regression seeds. They reproduce a defect only as long as the simulation draws its random numbers in the same way. `CoreRuleTests`
    /// and `MembershipRuleTests` therefore state each of these rules directly.
    @Test(arguments: [2, 7, 9, 25, 38, 57, 80, 90, 2900, 2908, 2988, 4048, 22285] as [UInt64])
    func regressionSeedsPass(seed: UInt64) throws {
        let run = try Self.run(seed: seed)
        #expect(run.acknowledged > 0)
    }

    /// Regression seeds, and the defect that each one shows:
    /// - 870505914375: a learner never acknowledges the slots that its snapshot contains, and does not become a voter.
    /// - 500000000878: every replica waits for a snapshot from one that has lost its table and compacted its log, and nobody leads.
    /// - 500000001122: a learner installs a snapshot before its ledger says that it is not a member, and that write then comes last.
    @Test(arguments: [870_505_914_375, 500_000_000_878, 500_000_001_122] as [UInt64])
    func regressionSeedsWithDataLossPass(seed: UInt64) throws {
        let run = try Self.run(seed: seed, hasLosses: true)
        #expect(run.snapshots > 0)
    }

    @Test func theSameSeedGivesTheSameRun() throws {
        let first = try Self.run(seed: 7)
        #expect(try Self.run(seed: 7) == first)
        #expect(try Self.run(seed: 8).digest != first.digest)
    }
}
