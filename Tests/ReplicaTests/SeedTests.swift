import DecreeFuzzing
import Testing

@Suite("Whole shards from one seed")
struct SeedTests {
    @Test(arguments: Soak.sample(1...60, oneIn: 3))
    func fixedSeedsKeepAllClientGuarantees(seed: UInt64) {
        let world = RandomRun(seed: seed).run()
        #expect(world.failures.isEmpty, "\(world.report)")
    }

    @Test func randomSeedsKeepAllClientGuarantees() {
        for seed in TestSeeds.some(10) {
            let world = RandomRun(seed: seed).run()
            #expect(world.failures.isEmpty, "\(world.report)")
        }
    }

    @Test(arguments: [3, 17])
    func sameSeedGivesTheSameRun(seed: UInt64) {
        let first = RandomRun(seed: seed).run()
        let second = RandomRun(seed: seed).run()
        #expect(first.digest == second.digest)
        #expect(first.history.calls.count == second.history.calls.count)
    }
}
