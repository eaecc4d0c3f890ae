import DecreeGateway
import Testing

/// When a client's requests are taken, and when its connection is read from and closed.
@Suite struct ClientFlowTests {
    private var flow = ClientFlow(outstandingMax: 2, waitingInputBytesMax: 100)

    /// Nil where the next request may be taken.
    private mutating func pause(owedReplies: Int = 0) -> ClientFlow.PauseReason? {
        let reason = flow.reasonToPause(awaitsOtherKind: false, owedReplies: owedReplies)
        flow.setPauseReason(reason ?? .awaitingInput)
        return reason
    }

    @Test func aCommandOfTheOtherKindWaitsForThoseInFlight() {
        var order = PipelineOrder()
        var begun = [order.begin(.mutation, sequence: 0), order.begin(.mutation, sequence: 1), order.begin(.query, sequence: 2)]
        for _ in 0..<2 {
            order.commandCompleted()
            begun.append(order.begin(.query, sequence: 2))
        }
        #expect(begun == [true, true, false, false, true])
        #expect(flow.reasonToPause(awaitsOtherKind: true, owedReplies: 0) == .awaitingEarlierCommands)
    }

    @Test mutating func aTurnTakesSoManyRequestsAndNoMore() {
        var pauses: [ClientFlow.PauseReason?] = []
        flow.beginBatch()
        for _ in 0..<3 {
            pauses.append(pause())
            flow.countTakenRequest()
        }
        #expect(pauses == [nil, nil, .yielding])
        flow.beginBatch()
        pauses = [pause(), pause(owedReplies: 2)]
        #expect(pauses == [nil, .tooManyOutstanding])
    }

    @Test mutating func whoIsRefusedEverythingWaitsAMoment() {
        flow.inputReceived()
        flow.countTakenRequest()
        flow.countRefusal()
        let waits = [flow.readCompleted(), flow.readCompleted()]
        #expect(waits == [true, false])
        #expect(!flow.mayRead(waitingBytes: 0) { true })
        flow.endThrottling()
        #expect(flow.mayRead(waitingBytes: 0) { true })
    }

    @Test mutating func theSharedRoomDecidesWhetherAClientWithHeldRepliesIsReadFrom() {
        flow.setPauseReason(.replyBacklog)
        #expect(flow.mayRead(waitingBytes: 1000) { true } && !flow.mayRead(waitingBytes: 0) { false })
        flow.setPauseReason(.tooManyOutstanding)
        #expect(flow.mayRead(waitingBytes: 99) { false } && !flow.mayRead(waitingBytes: 100) { true })
    }

    @Test mutating func theConnectionIsClosedOnceAfterItsLastReply() {
        var closes = [flow.beginClosingIfDone(hasReplies: false)]
        flow.inputClosed()
        closes += [
            flow.beginClosingIfDone(hasReplies: true), flow.beginClosingIfDone(hasReplies: false),
            flow.beginClosingIfDone(hasReplies: false),
        ]
        #expect(closes == [false, false, true, false])
    }
}
