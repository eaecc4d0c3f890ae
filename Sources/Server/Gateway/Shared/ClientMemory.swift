import Synchronization

/// Accounts for the memory that a node holds for all its clients, in bytes. Small amounts are not counted.
final class ClientMemory: Sendable {
    /// The limit on replies that clients have not read yet, together with the estimated replies to commands in flight.
    let replyLimit: SharedBound
    /// The limit on buffered requests that can't be taken yet.
    let requestLimit: SharedBound
    private let outputBytesMax: Int
    private let incompleteRequestTotal = Atomic<Int>(0)
    private let unreadReplyTotal = Atomic<Int>(0)

    init(_ limits: GatewayLimits) {
        outputBytesMax = limits.outputBytesMax
        replyLimit = SharedBound(limits.outputBytesMax / 3 * 2)
        requestLimit = SharedBound(limits.waitingRequestBytesMax)
    }

    var unfinishedRequestBytes: Int { incompleteRequestTotal.load(ordering: .relaxed) }
    var waitingReplyBytes: Int { unreadReplyTotal.load(ordering: .relaxed) }

    /// Whether a client may get another `byteCount` bytes of replies, while `own` bytes are held for it already. The last third of the
    /// limit is for clients that hold little.
    func hasCapacity(for byteCount: Int, besides own: Int, clients: Int) -> Bool {
        let bytes = waitingReplyBytes + byteCount
        return bytes <= replyLimit.bytesMax || bytes <= outputBytesMax && own + byteCount <= outputBytesMax / max(clients, 1)
    }

    /// Replaces a client's contribution to the totals. Returns true if some clients that had to wait may continue.
    func update(_ held: HeldBytes, insteadOf earlier: HeldBytes) -> Bool {
        incompleteRequestTotal.add(held.unfinishedRequest - earlier.unfinishedRequest, ordering: .relaxed)
        unreadReplyTotal.add(held.replies - earlier.replies, ordering: .relaxed)
        let hasReplyCapacity = replyLimit.update(held.replies + held.expectedReplies, insteadOf: earlier.replies + earlier.expectedReplies)
        return requestLimit.update(held.waitingRequests, insteadOf: earlier.waitingRequests) || hasReplyCapacity
    }
}

/// What one client takes up of the shared limits, in bytes.
struct HeldBytes: Hashable {
    /// Replies that the client has not read yet.
    var replies = 0
    /// Replies to commands in flight, at their largest expected size.
    var expectedReplies = 0
    /// Requests that wait behind other requests.
    var waitingRequests = 0
    /// A request that has not arrived completely.
    var unfinishedRequest = 0
}
