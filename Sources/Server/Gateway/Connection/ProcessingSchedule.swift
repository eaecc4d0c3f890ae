/// Decides whether a connection has to be queued with the `ConnectionScheduler`, or will be processed anyway. The three flags are not one
/// enum because they overlap: a queued connection may be read from, and a read takes requests.
struct ProcessingSchedule {
    /// Whether the channel is delivering input. The connection is processed when that read completes.
    var isReading: Bool = false
    /// Whether the connection is taking requests from its input. It is processed after the last of them.
    var isTakingRequests: Bool = false
    private var isQueued: Bool = false

    /// Marks the connection as queued, and returns true if the caller has to queue it. Returns false if it is about to be processed anyway.
    mutating func markQueuedIfNeeded() -> Bool {
        guard !isQueued, !isReading, !isTakingRequests else { return false }
        isQueued = true
        return true
    }

    mutating func beginProcessing() { isQueued = false }
}
