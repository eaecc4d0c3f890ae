/// The flow control of a client's connection: decides whether it takes its next request, reads from its socket, or closes. This is a plain
/// value without I/O: `ClientHandler` reports the channel's events to it, and acts on its answers.
package struct ClientFlow {
    /// Why no further request is being taken.
    package enum Pause {
        /// The input holds no complete request. This is also the value while requests are being taken.
        case input
        /// The next command has to wait until earlier ones are answered, such as a write behind reads.
        case kind
        /// The connection has as many unanswered commands as its limits allow.
        case outstanding
        /// The client is behind with reading its replies, and the memory limit allows no more.
        case output
        /// The connection has taken a full batch of requests, or an event loop is overloaded. It continues a moment later, so that other
        /// clients get a turn.
        case yielding
        /// The client's last request has been taken.
        case end
    }

    private let outstandingMax: Int
    private let waitingInputBytesMax: Int

    package private(set) var pause = Pause.input
    /// Whether the connection has taken its last request. Any further input is ignored.
    package private(set) var isLastTaken = false
    /// Whether the client has shut down its sending side.
    package private(set) var isInputClosed = false
    package private(set) var isClosing = false
    /// Whether reading is suspended for a moment, because all commands from the last socket read were refused.
    private var isWaiting = false
    /// How many commands were taken since the last socket read. `refusedCount` counts the `-BUSY` answers since then.
    private var takenCount = 0
    private var refusedCount = 0
    /// The value of `takenCount` when the current batch of requests began.
    private var takenBefore = 0

    package init(outstandingMax: Int, waitingInputBytesMax: Int) {
        self.outstandingMax = outstandingMax
        self.waitingInputBytesMax = waitingInputBytesMax
    }

    // MARK: What comes in

    package mutating func received() {
        takenCount = 0
        refusedCount = 0
    }

    /// Returns true if the client has to be throttled now, because all commands from this socket read were refused. Reading is then
    /// suspended until `endThrottling`.
    package mutating func readCompleted() -> Bool {
        guard takenCount > 0, refusedCount == takenCount, !isWaiting else { return false }
        isWaiting = true
        return true
    }

    package mutating func hasWaited() { isWaiting = false }

    package mutating func inputClosed() { isInputClosed = true }

    package mutating func takeNoMore() { isLastTaken = true }

    // MARK: Taking requests

    package mutating func beginBatch() { takenBefore = takenCount }

    /// Returns why the next request can't be taken, or nil if this type knows no reason. The caller checks further limits, such as the
    /// memory for replies.
    package func reasonToPause(awaitsOtherKind: Bool, owedReplies: Int) -> Pause? {
        if takenCount - takenBefore >= outstandingMax { return .yielding }
        if isLastTaken { return .end }
        if awaitsOtherKind { return .kind }
        return owedReplies >= outstandingMax ? .outstanding : nil
    }

    /// Records why no request is being taken. `.awaitingInput` means that nothing holds the next request back.
    package mutating func pauses(for reason: Pause) { pause = reason }

    package mutating func took() { takenCount += 1 }

    package mutating func waitsForOtherKind() {
        if pause == .input { pause = .kind }
    }

    package mutating func refused() { refusedCount += 1 }

    // MARK: Reading and closing

    /// Whether the gateway may read more input from the client's socket. `allowsMore` tells whether the node-wide limit on buffered
    /// requests allows more for this client.
    package func mayRead(waitingBytes: Int, allowsMore: () -> Bool) -> Bool {
        if isWaiting, pause != .end { return false }
        return switch pause {
        case .input: true
        case .kind, .outstanding, .yielding: waitingBytes < waitingInputBytesMax
        // Input of a client that is being closed is read without limit, since it is discarded.
        case .end: true
        // Keep reading if possible: many clients read no reply before they have written their last request, so both sides would wait for
        // ever.
        case .output: allowsMore()
        }
    }

    /// Marks the connection as closing if it has no more requests and no replies left. Returns true only the one time that it does so.
    /// `hasReplies` says that replies are still owed or unsent.
    package mutating func beginsClosing(hasReplies: Bool) -> Bool {
        let isOver = isLastTaken || isInputClosed && pause == .input
        guard isOver, !hasReplies, !isClosing else { return false }
        isClosing = true
        return true
    }
}
