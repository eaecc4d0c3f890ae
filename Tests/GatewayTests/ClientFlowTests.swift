import DecreeGateway
import Testing

/// Flow control: when a client's requests are processed, and when its connection is read from or closed.
@Suite struct ClientFlowTests {
    private var flow = ClientFlowControl(unansweredCommandsMax: 2, pausedInputBytesMax: 100)

    /// The reason to pause, or nil if the next request may be processed.
    private mutating func pause(pendingReplies: Int = 0) -> ClientFlowControl.PauseReason? {
        let reason = flow.reasonToPause(awaitsEarlierCommands: false, pendingReplies: pendingReplies)
        flow.setPauseReason(reason ?? .awaitingInput)
        return reason
    }

    @Test func readWaitsForEarlierWritesInFlight() {
        var order = PipelineOrder()
        var begun = [
            order.tryBeginCommand(.mutation, sequence: 0), order.tryBeginCommand(.mutation, sequence: 1),
            order.tryBeginCommand(.query, sequence: 2),
        ]
        for _ in 0..<2 {
            order.commandCompleted()
            begun.append(order.tryBeginCommand(.query, sequence: 2))
        }
        #expect(begun == [true, true, false, false, true])
        #expect(flow.reasonToPause(awaitsEarlierCommands: true, pendingReplies: 0) == .awaitingEarlierCommands)
    }

    @Test mutating func clientPausesAfterMaximumRequestsPerBatch() {
        var pauses: [ClientFlowControl.PauseReason?] = []
        flow.beginRequestBatch()
        for _ in 0..<3 {
            pauses.append(pause())
            flow.recordRequestStarted()
        }
        #expect(pauses == [nil, nil, .yieldingToOtherClients])
        flow.beginRequestBatch()
        pauses = [pause(), pause(pendingReplies: 2)]
        #expect(pauses == [nil, .tooManyUnansweredCommands])
    }

    @Test mutating func clientIsThrottledIfEveryReplyWasABusyError() {
        flow.recordSocketRead()
        flow.recordRequestStarted()
        flow.countBusyReply()
        let waits = [flow.throttleIfAllRepliesWereBusy(), flow.throttleIfAllRepliesWereBusy()]
        #expect(waits == [true, false])
        #expect(!flow.mayReadFromSocket(bufferedBytes: 0) { true })
        flow.endThrottling()
        #expect(flow.mayReadFromSocket(bufferedBytes: 0) { true })
    }

    @Test mutating func backloggedClientIsReadOnlyWhileSharedBufferHasSpace() {
        flow.setPauseReason(.tooManyUnsentReplyBytes)
        #expect(flow.mayReadFromSocket(bufferedBytes: 1000) { true } && !flow.mayReadFromSocket(bufferedBytes: 0) { false })
        flow.setPauseReason(.tooManyUnansweredCommands)
        #expect(flow.mayReadFromSocket(bufferedBytes: 99) { false } && !flow.mayReadFromSocket(bufferedBytes: 100) { true })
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
