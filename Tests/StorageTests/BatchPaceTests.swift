import DecreeStorage
import Testing

@Suite struct BatchPaceTests {
    @Test func tablesWaitLongerOnlyWhileManyWait() {
        let pace = BatchPace()
        var waits = (0..<1000).map { _ in pace.beginWait() }
        #expect([0, 3, 4, 63, 999].map { waits[$0].intervalCount } == [1, 1, 2, 16, 20])
        waits.removeAll()
        #expect(pace.beginWait().intervalCount == 1)
    }
}
