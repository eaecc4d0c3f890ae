import DecreeGateway
import Testing

/// When a client's requests are taken, and when its connection is read from and closed.
@Suite struct ClientFlowTests {
    private var flow = ClientFlow(outstandingMax: 2, waitingInputBytesMax: 100)

    /// Nil where the next request may be taken.
    private mutating func pause(hasNext: Bool = false, owedReplies: Int = 0) -> ClientFlow.Pause? {
        let reason = flow.reasonToPause(hasNext: hasNext, owedReplies: owedReplies)
        flow.pauses(for: reason ?? .input)
        return reason
    }

    @Test mutating func aCommandOfTheOtherKindWaitsForThoseUnderWay() {
        let begun = [flow.begin(.mutation), flow.begin(.mutation), flow.begin(.query)]
        #expect(begun == [true, true, false])
        var pauses = [pause(hasNext: true)]
        flow.completed()
        pauses.append(pause(hasNext: true))
        flow.completed()
        pauses.append(pause(hasNext: true))
        #expect(pauses == [.kind, .kind, nil])
        let hasBegun = flow.begin(.query)
        #expect(hasBegun)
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
        _ = flow.begin(.query)
        flow.completed(isRefused: true)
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
