import DecreeFuzzing
import DecreeRandomness
import Testing

/// Tests of clusters that have been through a random history of changes (docs/internals/cluster-tests.md).
extension ClusterTests {
    @Test(.timeLimit(.minutes(20)), arguments: TestSeeds.some(UInt64(Rescue.Way.allCases.count)))
    func aRescueAfterAnyHistoryKeepsAcknowledgedWrites(seed: UInt64) async throws {
        try await Self.runHistory(seed: seed, oldProgram: seed.isMultiple(of: 3) ? DecreeExecutable.released : nil)
    }

    @Test(.timeLimit(.minutes(20)), .enabled(if: DecreeExecutable.released != nil, "see make test-upgrade"))
    func upgradeAfterRandomOperationsKeepsAcknowledgedWrites() async throws {
        try await Self.runHistory(seed: TestSeeds.first &+ 7, oldProgram: DecreeExecutable.released)
    }

    private static func runHistory(seed: UInt64, oldProgram: String?) async throws {
        try await withCluster(try Cluster(nodeCount: Deployment.machineCount)) { cluster in
            var random = SplitMix64(seed: seed)
            let isDistant = random.number(below: 3) == 0
            let deployment = try Deployment(
                cluster, layout: Layout(nodeCount: random.number(below: 4) == 0 ? 3 : 1), isDistant: isDistant,
                readOnly: cluster.nodes.indices.filter { _ in random.number(below: 3) > 0 })
            deployment.oldProgram = oldProgram
            var history = History(deployment: deployment, random: SplitMix64(seed: random.next()))
            var events = isDistant ? ["60 ms"] : []
            defer {
                deployment.close()
                print("past: DECREE_SEED=\(seed), \(deployment.journal.acknowledgedCount) writes: \(events.joined(separator: ", "))")
            }
            func take(_ step: History.Step) throws {
                events.append("\(step)")
                try history.take(step)
            }

            // Consecutive seeds cover all ways. Sometimes the rescued cluster gets a history too.
            let ways = Rescue.Way.allCases
            let rounds = [(ways[Int(seed % UInt64(ways.count))], 6), (ways[random.number(below: ways.count)], 2)]
            try history.begin()
            for (way, stepCount) in rounds.prefix(random.number(below: 3) == 0 ? 2 : 1) {
                deployment.journal.start(seed: random.next())
                try Health(deployment: deployment).expectGreen()
                while way == .instant, deployment.oldProgram != nil { try take(history.draw()) }
                let rescue = try Rescue(way, deployment, seed: random.next())
                let marked = random.number(below: stepCount)
                for number in 0..<stepCount {
                    try take(history.draw())
                    if number == marked { try rescue.markInstant() }
                }
                if deployment.layout.nodes.count == 1 { try take(.grow) }
                if deployment.oldProgram != nil { try take(.upgrade) }
                events.append("\(way)")
                try rescue.run()
            }
            cluster.expect(cluster.crashLines().isEmpty, "\(cluster.crashLines())")
            cluster.expectNoTableHasDiffered()
        }
    }
}
