import DecreeNode
import DecreePaxos
import Testing

@Suite struct ReopeningBackoffTests {
    @Test func replicaReopensAtMostOncePerOversizedBatch() {
        var pace = ReopeningBackoff()
        let claims = [0, 0, 7, 7, 7, 9].map { pace.tryReopening(forBatchAfter: Slot($0)) }
        #expect(claims == [true, false, true, false, false, true])
    }
}
