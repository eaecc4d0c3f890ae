import DecreeGateway
import Testing

/// When a client's requests are taken, and when its connection is read from and closed.
@Suite struct ClientFlowTests {
    private var flow = ClientFlow(outstandingMax: 2, waitingInputBytesMax: 100)

    /// Nil where the next request may be taken.
    private mutating func pause(owedReplies: Int = 0) -> ClientFlow.Pause? {
        let reason = flow.reasonToPause(awaitsOtherKind: false, owedReplies: owedReplies)
        flow.pauses(for: reason ?? .input)
        return reason
    }

    @Test func aCommandOfTheOtherKindWaitsForThoseInFlight() {
        var order = PipelineOrder()
        var begun = [order.begin(.mutation, sequence: 0), order.begin(.mutation, sequence: 1), order.begin(.query, sequence: 2)]
        for _ in 0..<2 {
            order.completed()
            begun.append(order.begin(.query, sequence: 2))
        }
        #expect(begun == [true, true, false, false, true])
        #expect(flow.reasonToPause(awaitsOtherKind: true, owedReplies: 0) == .kind)
    }

    @Test mutating func aTurnTakesSoManyRequestsAndNoMore() {
        var pauses: [ClientFlow.Pause?] = []
        flow.beginBatch()
        for _ in 0..<3 {
            pauses.append(pause())
            flow.took()
        }
        #expect(pauses == [nil, nil, .yielding])
        flow.beginBatch()
        pauses = [pause(), pause(owedReplies: 2)]
        #expect(pauses == [nil, .outstanding])
    }

    @Test mutating func whoIsRefusedEverythingWaitsAMoment() {
        flow.received()
        flow.took()
        flow.refused()
        let waits = [flow.readCompleted(), flow.readCompleted()]
        #expect(waits == [true, false])
        #expect(!flow.mayRead(waitingBytes: 0) { true })
        flow.hasWaited()
        #expect(flow.mayRead(waitingBytes: 0) { true })
    }

    @Test mutating func theSharedRoomDecidesWhetherAClientWithHeldRepliesIsReadFrom() {
        flow.pauses(for: .output)
        #expect(flow.mayRead(waitingBytes: 1000) { true } && !flow.mayRead(waitingBytes: 0) { false })
        flow.pauses(for: .outstanding)
        #expect(flow.mayRead(waitingBytes: 99) { false } && !flow.mayRead(waitingBytes: 100) { true })
    }

    @Test mutating func theConnectionIsClosedOnceAfterItsLastReply() {
        var closes = [flow.beginsClosing(hasReplies: false)]
        flow.inputClosed()
        closes += [flow.beginsClosing(hasReplies: true), flow.beginsClosing(hasReplies: false), flow.beginsClosing(hasReplies: false)]
        #expect(closes == [false, false, true, false])
    }
}
