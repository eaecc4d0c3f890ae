/// Tells whether a connection with a reply to send has to be queued with the `ConnectionScheduler`, or is about to be processed anyway.
/// These are three flags and not one enum, because several can be true at the same time.
struct ProcessingSchedule {
    /// Whether the channel is in the middle of a socket read. The connection need not be queued then, since it is processed when the read
    /// completes.
    var isReading: Bool = false
    /// Whether the connection is starting its buffered requests. It need not be queued then, since it is processed after the last of them.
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
