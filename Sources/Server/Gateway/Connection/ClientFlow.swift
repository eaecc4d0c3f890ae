/// The flow control of a client's connection: decides whether it takes its next request, reads from its socket, or closes. This is a plain
/// value without I/O: `ClientHandler` reports the channel's events to it, and acts on its answers.
package struct ClientFlow {
    /// Why no further request is being taken.
    package enum PauseReason {
        /// The input holds no complete request. This is also the value while requests are being taken.
        case awaitingInput
        /// The next command has to wait until earlier ones are answered, such as a write behind reads.
        case awaitingEarlierCommands
        /// The connection has as many unanswered commands as its limits allow.
        case tooManyOutstanding
        /// The client is behind with reading its replies, and the memory limit allows no more.
        case replyBacklog
        /// The connection has taken a full batch of requests, or an event loop is overloaded. It continues a moment later, so that other
        /// clients get a turn.
        case yielding
        /// The client's last request has been taken.
        case lastRequestTaken
    }

    private let outstandingMax: Int
    private let waitingInputBytesMax: Int

    package private(set) var pauseReason = PauseReason.awaitingInput
    /// Whether the connection has taken its last request. Any further input is ignored.
    package private(set) var hasTakenLastRequest = false
    /// Whether the client has shut down its sending side.
    package private(set) var isInputClosed = false
    package private(set) var isClosing = false
    /// Whether reading is suspended for a moment, because all commands from the last socket read were refused.
    private var isThrottled = false
    /// How many commands were taken since the last socket read. `refusedCount` counts the `-BUSY` answers since then.
    private var takenCount = 0
    private var refusedCount = 0
    /// The value of `takenCount` when the current batch of requests began.
    private var takenCountBeforeBatch = 0

    package init(outstandingMax: Int, waitingInputBytesMax: Int) {
        self.outstandingMax = outstandingMax
        self.waitingInputBytesMax = waitingInputBytesMax
    }

    // MARK: What comes in

    package mutating func inputReceived() {
        takenCount = 0
        refusedCount = 0
    }

    /// Returns true if the client has to be throttled now, because all commands from this socket read were refused. Reading is then
    /// suspended until `endThrottling`.
    package mutating func readCompleted() -> Bool {
        guard takenCount > 0, refusedCount == takenCount, !isThrottled else { return false }
        isThrottled = true
        return true
    }

    package mutating func endThrottling() { isThrottled = false }

    package mutating func inputClosed() { isInputClosed = true }

    package mutating func stopTakingRequests() { hasTakenLastRequest = true }

    // MARK: Taking requests

    package mutating func beginBatch() { takenCountBeforeBatch = takenCount }

    /// Returns why the next request can't be taken, or nil if this type knows no reason. The caller checks further limits, such as the
    /// memory for replies.
    package func reasonToPause(awaitsOtherKind: Bool, owedReplies: Int) -> PauseReason? {
        if takenCount - takenCountBeforeBatch >= outstandingMax { return .yielding }
        if hasTakenLastRequest { return .lastRequestTaken }
        if awaitsOtherKind { return .awaitingEarlierCommands }
        return owedReplies >= outstandingMax ? .tooManyOutstanding : nil
    }

    /// Records why no request is being taken. `.awaitingInput` means that nothing holds the next request back.
    package mutating func setPauseReason(_ reason: PauseReason) { pauseReason = reason }

    package mutating func countTakenRequest() { takenCount += 1 }

    package mutating func pauseForEarlierCommands() {
        if pauseReason == .awaitingInput { pauseReason = .awaitingEarlierCommands }
    }

    package mutating func countRefusal() { refusedCount += 1 }

    // MARK: Reading and closing

    /// Whether the gateway may read more input from the client's socket. `allowsMore` tells whether the node-wide limit on buffered
    /// requests allows more for this client.
    package func mayRead(waitingBytes: Int, allowsMore: () -> Bool) -> Bool {
        if isThrottled, pauseReason != .lastRequestTaken { return false }
        return switch pauseReason {
        case .awaitingInput: true
        case .awaitingEarlierCommands, .tooManyOutstanding, .yielding: waitingBytes < waitingInputBytesMax
        // Input of a client that is being closed is read without limit, since it is discarded.
        case .lastRequestTaken: true
        // Keep reading if possible: many clients read no reply before they have written their last request, so both sides would wait for
        // ever.
        case .replyBacklog: allowsMore()
        }
    }

    /// Marks the connection as closing if it has no more requests and no replies left. Returns true only the one time that it does so.
    /// `hasReplies` says that replies are still owed or unsent.
    package mutating func beginClosingIfDone(hasReplies: Bool) -> Bool {
        let isOver = hasTakenLastRequest || isInputClosed && pauseReason == .awaitingInput
        guard isOver, !hasReplies, !isClosing else { return false }
        isClosing = true
        return true
    }
}
