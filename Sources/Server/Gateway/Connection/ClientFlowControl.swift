/// Flow control for one client's connection: decides when it starts its next request, reads from its socket, or closes. It does no I/O
/// itself: `ClientHandler` reports the channel's events to it, and acts on its decisions.
package struct ClientFlowControl {
    package enum PauseReason {
        /// Nothing holds the connection back: it starts its next request as soon as the input has a complete one.
        case awaitingInput
        /// The next command has to wait until earlier ones are answered. For example, a write waits for the reads before it.
        case awaitingEarlierCommands
        /// The connection has as many unanswered commands as its limits allow.
        case tooManyUnansweredCommands
        /// The client reads its replies too slowly, and the node's memory limit allows no more replies to be buffered for it.
        case tooManyUnsentReplyBytes
        /// The connection has started many requests in a row, or one of the node's event loops is overloaded. The connection continues a
        /// moment later, so that other clients get a turn.
        case yieldingToOtherClients
        /// The connection accepts no more requests, as after `QUIT`, and closes once its replies are sent.
        case acceptsNoMoreRequests
    }

    private let unansweredCommandsMax: Int
    private let pausedInputBytesMax: Int

    package private(set) var pauseReason = PauseReason.awaitingInput
    /// Whether the connection accepts no more requests, as after `QUIT` or a protocol error. Any further input is ignored.
    package private(set) var hasStoppedTakingRequests = false
    /// Whether the client has shut down its sending side.
    package private(set) var isInputClosed = false
    package private(set) var isClosing = false
    /// Whether reading from the socket is suspended for a moment, because every command of the last socket read was answered `-BUSY`.
    private var isThrottled = false
    /// How many requests were started since the last socket read. If all of them were answered `-BUSY`, the client is throttled.
    private var requestsSinceSocketRead = 0
    private var busyRepliesSinceSocketRead = 0
    /// The value of `requestsSinceSocketRead` when the connection's current turn began. The difference between the two is limited, so that
    /// other clients get a turn too.
    private var requestCountAtBatchStart = 0

    package init(unansweredCommandsMax: Int, pausedInputBytesMax: Int) {
        self.unansweredCommandsMax = unansweredCommandsMax
        self.pausedInputBytesMax = pausedInputBytesMax
    }

    // MARK: Input from the client's socket

    package mutating func recordSocketRead() {
        requestsSinceSocketRead = 0
        busyRepliesSinceSocketRead = 0
    }

    /// Starts throttling, and returns true, if every command of this socket read was answered `-BUSY`. The socket is then not read until
    /// `endThrottling`.
    package mutating func throttleIfAllRepliesWereBusy() -> Bool {
        guard requestsSinceSocketRead > 0, busyRepliesSinceSocketRead == requestsSinceSocketRead, !isThrottled else { return false }
        isThrottled = true
        return true
    }

    package mutating func endThrottling() { isThrottled = false }

    package mutating func inputClosed() { isInputClosed = true }

    package mutating func stopTakingRequests() { hasStoppedTakingRequests = true }

    // MARK: Starting the buffered requests

    package mutating func beginRequestBatch() { requestCountAtBatchStart = requestsSinceSocketRead }

    /// Returns why the connection can't start its next request, or nil if the limits that are checked here allow it. The caller checks
    /// further limits, such as the memory for replies.
    package func reasonToPause(awaitsEarlierCommands awaitsOtherKind: Bool, pendingReplies: Int) -> PauseReason? {
        if requestsSinceSocketRead - requestCountAtBatchStart >= unansweredCommandsMax { return .yieldingToOtherClients }
        if hasStoppedTakingRequests { return .acceptsNoMoreRequests }
        if awaitsOtherKind { return .awaitingEarlierCommands }
        return pendingReplies >= unansweredCommandsMax ? .tooManyUnansweredCommands : nil
    }

    /// Records why the connection does not start its next request. `.awaitingInput` means that nothing holds it back.
    package mutating func setPauseReason(_ reason: PauseReason) { pauseReason = reason }

    package mutating func recordRequestStarted() { requestsSinceSocketRead += 1 }

    package mutating func pauseForEarlierCommands() {
        if pauseReason == .awaitingInput { pauseReason = .awaitingEarlierCommands }
    }

    package mutating func countBusyReply() { busyRepliesSinceSocketRead += 1 }

    // MARK: Reading from the socket, and closing the connection

    /// Whether the gateway may read more input from the client's socket. `allowsMore` tells whether the node-wide limit on buffered
    /// requests allows more for this client.
    package func mayReadFromSocket(bufferedBytes waitingBytes: Int, allowsMore: () -> Bool) -> Bool {
        if isThrottled, pauseReason != .acceptsNoMoreRequests { return false }
        return switch pauseReason {
        case .awaitingInput: true
        case .awaitingEarlierCommands, .tooManyUnansweredCommands, .yieldingToOtherClients: waitingBytes < pausedInputBytesMax
        // Input of a client that is being closed is read without limit, since it is discarded.
        case .acceptsNoMoreRequests: true
        // Keep reading while memory allows. Many clients write their whole pipeline before they read any reply, so client and gateway would
        // deadlock if the gateway stopped reading.
        case .tooManyUnsentReplyBytes: allowsMore()
        }
    }

    /// Marks the connection as closing if it has no requests and no replies left. Returns true if this call has marked it, which happens
    /// only once. `hasReplies` is whether any reply is still pending or unsent.
    package mutating func beginClosingIfDone(hasReplies: Bool) -> Bool {
        let isOver = hasStoppedTakingRequests || isInputClosed && pauseReason == .awaitingInput
        guard isOver, !hasReplies, !isClosing else { return false }
        isClosing = true
        return true
    }
}
