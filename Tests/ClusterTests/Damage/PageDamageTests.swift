import DecreeFuzzing
import Foundation
import Synchronization
import Testing

extension ClusterTests.Damaged {
    /// `DECREE_DAMAGES` is the number of trials. Even seeds run on a single node, and odd ones on three.
    @Test(.timeLimit(.minutes(600)), arguments: [1, 3]) func aBadPageInATableFileCausesNoWrongReply(nodeCount: Int) async throws {
        let count = ProcessInfo.processInfo.environment["DECREE_DAMAGES"].flatMap { UInt64($0) } ?? 10
        let seeds = (0..<count).map { TestSeeds.first &+ $0 }.filter { $0.isMultiple(of: 2) == (nodeCount == 1) }
        guard !seeds.isEmpty else { return }
        try await withCluster(try PageSpecimen.cluster(nodeCount: nodeCount)) { origin in
            let specimen = try PageSpecimen(origin)
            let control = Self.runTrial(of: specimen, seed: nil, origin)
            guard control == [.unnoticed, .backupRestored] else { return origin.fail("without damage: \(control.map(\.rawValue))") }
            let open = Mutex(seeds[...])
            let outcomes = Mutex<[PageTrial.Outcome]>([])
            // A trial mostly waits for timers.
            let workers = (0..<min(3 * ProcessInfo.processInfo.activeProcessorCount, 1 + seeds.count / 4)).map { _ in
                Worker("trials") {
                    while let seed = open.withLock({ $0.popFirst() }) {
                        let found = Self.runTrial(of: specimen, seed: seed, origin)
                        outcomes.withLock { $0 += found }
                    }
                }
            }
            for worker in workers { worker.join() }
            let all = outcomes.withLock { $0 }
            print("\(seeds.count) damages at \(nodeCount == 1 ? "a single node" : "the leader of three"): DECREE_SEED=\(TestSeeds.first)")
            for outcome in PageTrial.Outcome.allCases { print("  \(all.count { $0 == outcome })\t\(outcome.rawValue)") }
        }
    }

    private static func runTrial(of specimen: PageSpecimen, seed: UInt64?, _ origin: Cluster) -> Set<PageTrial.Outcome> {
        guard let cluster = try? PageSpecimen.cluster(nodeCount: specimen.nodeCount) else {
            origin.fail("no directory")
            return [.stuck]
        }
        var trial = PageTrial(specimen, in: cluster, seed: seed)
        trial.run()
        let name = seed.map { "DECREE_SEED=\($0) DECREE_DAMAGES=1" } ?? "the control"
        for finding in cluster.close() { origin.fail("\(name) (\(trial.story)), in \(cluster.directory): \(finding.text)") }
        return trial.outcomes
    }
}
