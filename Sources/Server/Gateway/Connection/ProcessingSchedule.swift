/// Decides whether a connection has to be queued with the `ConnectionScheduler`. The three conditions overlap: a queued connection may
/// be read from, and a read takes requests.
struct ProcessingSchedule {
    /// The channel is delivering a read, and the end of that read processes the connection.
    var isReading: Bool = false
    /// The connection is taking requests, and is processed after the last of them.
    var isTakingRequests: Bool = false
    private var isQueued: Bool = false

    /// Returns false if the connection is about to be processed anyway.
    mutating func enqueue() -> Bool {
        guard !isQueued, !isReading, !isTakingRequests else { return false }
        isQueued = true
        return true
    }

    mutating func beginProcessing() { isQueued = false }
}
