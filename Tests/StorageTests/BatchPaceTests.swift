import DecreeStorage
import Testing

@Suite struct BatchPaceTests {
    @Test func batchDelayGrowsWithTheNumberOfPendingBatches() {
        let pace = BatchWritePacer()
        var waits = (0..<1000).map { _ in pace.registerPendingBatch() }
        #expect([0, 3, 4, 63, 999].map { waits[$0].batchDelayFactor } == [1, 1, 2, 16, 20])
        waits.removeAll()
        #expect(pace.registerPendingBatch().batchDelayFactor == 1)
    }
}
