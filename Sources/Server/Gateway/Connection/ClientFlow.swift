/// Whether a client's connection takes its next request, waits, or is done. A plain value: `ClientHandler` tells it what happens on the channel,
/// and does what it says.
package struct ClientFlow {
    /// Why no further request is being taken.
    package enum Pause {
        /// There is no whole request.
        case input
        /// Commands of the other kind are to be answered first.
        case kind
        /// As many commands are outstanding as may be.
        case outstanding
        /// The client is behind with taking its replies, and there is no room for more.
        case output
        /// Many requests had waited, or an event loop is behind. The rest of them are taken a moment later.
        case yielding
        /// The client's last request has been taken.
        case end
    }

    private let outstandingMax: Int
    private let waitingInputBytesMax: Int

    package private(set) var pause = Pause.input
    /// Requests behind this one are not looked at.
    package private(set) var isLastTaken = false
    /// The client sends no more.
    package private(set) var isInputClosed = false
    package private(set) var isClosing = false
    /// Everything that the last read brought has been refused. The next read comes in a moment.
    private var isWaiting = false
    /// Commands of the last read, and those of them that were refused at once.
    private var takenCount = 0
    private var refusedCount = 0
    /// As of the beginning of the batch.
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

    /// True where the client is to wait a moment, since everything that it sent was refused: `hasWaited` ends it.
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

    /// Nil where nothing but a lack of room for replies can keep the next request from being looked at.
    package func reasonToPause(awaitsOtherKind: Bool, owedReplies: Int) -> Pause? {
        if takenCount - takenBefore >= outstandingMax { return .yielding }
        if isLastTaken { return .end }
        if awaitsOtherKind { return .kind }
        return owedReplies >= outstandingMax ? .outstanding : nil
    }

    /// `.input`: the next request is looked at.
    package mutating func pauses(for reason: Pause) { pause = reason }

    package mutating func took() { takenCount += 1 }

    package mutating func waitsForOtherKind() {
        if pause == .input { pause = .kind }
    }

    package mutating func refused() { refusedCount += 1 }

    // MARK: Reading and closing

    /// - Parameter allowsMore: whether the requests that wait, of all clients, leave room for more of this one.
    package func mayRead(waitingBytes: Int, allowsMore: () -> Bool) -> Bool {
        if isWaiting, pause != .end { return false }
        return switch pause {
        case .input: true
        case .kind, .outstanding, .yielding: waitingBytes < waitingInputBytesMax
        // A client that is being closed may send what it likes: it is dropped.
        case .end: true
        // Many a client reads no reply before it has written its last request: not to read from it would stop both.
        case .output: allowsMore()
        }
    }

    /// True once, when the connection is to be closed. `hasReplies`: some are owed, or have not been sent.
    package mutating func beginsClosing(hasReplies: Bool) -> Bool {
        let isOver = isLastTaken || isInputClosed && pause == .input
        guard isOver, !hasReplies, !isClosing else { return false }
        isClosing = true
        return true
    }
}
