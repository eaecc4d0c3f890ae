/// Tells whether a connection with a reply to send has to be queued with the `ConnectionScheduler`, or is about to be processed anyway.
/// These are three flags and not one enum, because several can be true at the same time.
struct ConnectionProcessingState {
    /// Whether the channel is in the middle of a socket read. The connection need not be queued then, since it is processed when the read
    /// completes.
    var isReadingFromSocket: Bool = false
    /// Whether the connection is in the loop that starts its buffered requests. Its replies are sent after that loop, so it need not be
    /// queued with the `ConnectionScheduler`.
    var isDispatchingRequests: Bool = false
    private var isQueuedWithScheduler: Bool = false

    /// Marks the connection as queued, and returns true if the caller has to queue it. Returns false if it is about to be processed anyway.
    mutating func tryMarkQueued() -> Bool {
        guard !isQueuedWithScheduler, !isReadingFromSocket, !isDispatchingRequests else { return false }
        isQueuedWithScheduler = true
        return true
    }

    mutating func markDequeued() { isQueuedWithScheduler = false }
}
