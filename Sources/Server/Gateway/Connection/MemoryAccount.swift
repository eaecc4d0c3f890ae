/// Tracks how much one connection contributes to the node's totals in `ClientMemory`.
struct MemoryAccount {
    /// The expected size of the connection's next reply.
    var replyEstimate: ReplyEstimate
    /// Whether the reply to a mutation has exceeded the memory limit. No error can replace that reply, so the connection has to close.
    var isOverLimit: Bool = false
    /// The bytes that the node's totals include for this connection.
    private(set) var reportedBytes = HeldBytes()

    init(replyEstimate: ReplyEstimate) { self.replyEstimate = replyEstimate }

    /// Replaces the connection's contribution to the totals. Returns true if connections that wait for memory may continue.
    mutating func report(_ held: HeldBytes, to memory: ClientMemory) -> Bool {
        let earlier: HeldBytes = exchange(&reportedBytes, with: held)
        return memory.update(held, insteadOf: earlier)
    }
}
