import DecreeNode
import DecreePaxos
import DecreeStatus
import Testing

@Suite("A node's start")
struct StartTests {
    private func time(_ milliseconds: Int64) -> Instant { .zero + .milliseconds(milliseconds) }

    @Test func phasesOfParallelReplicasAddUpToTheWholeStart() {
        let timeline = StartTimeline(beginningAt: time(0))
        timeline.beginOpening([0, 1], at: time(10))
        timeline.enter(.migration, replica: 0, progress: "a/ledger.sqlite", at: time(15))
        timeline.enter(.election, replica: 1, at: time(20))
        #expect(
            timeline.status(unopenedCount: 0, at: time(30)).text == "is starting, after 30 ms in the phase migration; a/ledger.sqlite")
        timeline.enter(.catchingUp, replica: 0, at: time(45))
        #expect(!timeline.enter(nil, replica: 1, at: time(52)))
        #expect(timeline.enter(nil, replica: 0, at: time(60)))
        // A replica that is reopened later does not belong to the start.
        #expect(!timeline.enter(.checks, replica: 0, at: time(100)))
        let phases = "process 10 ms, opening 5 ms, migration 30 ms, checks 0 ms, replay 0 ms, election 7 ms, catching up 8 ms"
        #expect(timeline.status(unopenedCount: 0, at: time(500)).text == "has started in 60 ms: \(phases)")
    }

    @Test func commandsOpenTheirReplicasBeforePeersDoAndTheRestGoesInOrder() {
        var order = OpeningOrder()
        order.record(.command, for: 4)
        for ordinal in [5, 4, 3, 2, 1, 0] { order.add(ordinal) }
        for ordinal in [2, 4, 3] { order.record(.peer, for: ordinal) }
        order.record(.command, for: 9)
        #expect((0..<7).map { _ in order.takeNext() } == [4, 3, 2, 0, 1, 5, nil])
    }
}
