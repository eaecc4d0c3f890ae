/// Tracks how much one connection contributes to the node-wide totals of client memory (`ClientMemoryTotals`).
struct MemoryAccount {
    /// The expected size of the connection's next reply.
    var replyEstimate: ReplyEstimate
    /// Whether the reply to a write has exceeded the memory limit on replies. The connection then has to close: the write has taken effect,
    /// so its reply can't be replaced by an error.
    var isOverLimit: Bool = false
    /// The usage that the node-wide memory totals currently include for this connection.
    private(set) var reportedBytes = HeldBytes()

    init(replyEstimate: ReplyEstimate) { self.replyEstimate = replyEstimate }

    /// Updates the node-wide memory totals with this connection's current usage. Returns true if that has freed enough memory to wake the
    /// connections that wait for it.
    mutating func report(_ held: HeldBytes, to memory: ClientMemory) -> Bool {
        let earlier: HeldBytes = exchange(&reportedBytes, with: held)
        return memory.update(held, insteadOf: earlier)
    }
}
