/// Tracks how much one connection contributes to the node-wide totals of client memory (`ClientMemoryTotals`).
struct ConnectionMemoryAccount {
    /// The expected size of the connection's next reply.
    var replySizeEstimate: ReplySizeEstimate
    /// Whether the reply to a write has exceeded the memory limit on replies. The connection then has to close: the write has taken effect,
    /// so its reply can't be replaced by an error.
    var hasExceededReplyLimit: Bool = false
    /// The usage that the node-wide memory totals currently include for this connection.
    private(set) var lastReportedUsage = ClientMemoryUsage()

    init(replySizeEstimate: ReplySizeEstimate) { self.replySizeEstimate = replySizeEstimate }

    /// Updates the node-wide memory totals with this connection's current usage. Returns true if that has freed enough memory to wake the
    /// connections that wait for it.
    mutating func reportAndCheckIfFreed(_ held: ClientMemoryUsage, to memory: ClientMemoryTotals) -> Bool {
        let earlier = exchange(&lastReportedUsage, with: held)
        return memory.updateAndCheckIfFreed(held, replacing: earlier)
    }
}
