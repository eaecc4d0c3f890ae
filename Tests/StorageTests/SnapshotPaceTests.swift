import DecreeStorage
import Testing

@Suite struct SnapshotPaceTests {
    @Test(arguments: [(0, 1), (200, 4), (65_536, 64)]) func snapshotCopyTakesMoreStepsAfterALargerBatch(changeCount: Int, steps: Int) {
        var pace = SnapshotCopyPace()
        pace.recordBatch(changeCount: changeCount)
        #expect((1...100).first { _ in !pace.recordStepReturningIsBehind() } == steps)
    }
}
