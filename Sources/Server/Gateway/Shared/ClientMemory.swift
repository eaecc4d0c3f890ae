import Synchronization

/// The total memory that a node uses to buffer the requests and replies of all its clients, in bytes. A client's buffers count only above a
/// small size.
final class ClientMemory: Sendable {
    /// The limit on replies that clients have not read yet, together with the estimated replies to commands in flight.
    let replyLimit: SharedBound
    /// The limit on requests that have been received, but can't be started yet.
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

    /// Whether another reply of `byteCount` bytes can be buffered for a client that already has `own` bytes buffered. Once two thirds of
    /// the node's limit are used, that is allowed only within the client's equal share of the limit.
    func hasCapacity(for byteCount: Int, besides own: Int, clients: Int) -> Bool {
        let bytes = waitingReplyBytes + byteCount
        return bytes <= replyLimit.bytesMax || bytes <= outputBytesMax && own + byteCount <= outputBytesMax / max(clients, 1)
    }

    /// Updates the totals when a client's usage changes from `earlier` to `held`. Returns true if that has freed enough memory to wake the
    /// clients that wait for it.
    func update(_ held: HeldBytes, insteadOf earlier: HeldBytes) -> Bool {
        incompleteRequestTotal.add(held.unfinishedRequest - earlier.unfinishedRequest, ordering: .relaxed)
        unreadReplyTotal.add(held.replies - earlier.replies, ordering: .relaxed)
        let hasReplyCapacity = replyLimit.update(held.replies + held.expectedReplies, insteadOf: earlier.replies + earlier.expectedReplies)
        return requestLimit.update(held.waitingRequests, insteadOf: earlier.waitingRequests) || hasReplyCapacity
    }
}

/// How much memory one client's buffers use, in bytes. It counts against the node-wide limits.
struct HeldBytes: Hashable {
    /// The size of the replies that the client has not read yet.
    var replies = 0
    /// The estimated size of the replies to the commands in flight.
    var expectedReplies = 0
    /// The size of the received requests that can't be started yet.
    var waitingRequests = 0
    /// The size of a request that has arrived only in part.
    var unfinishedRequest = 0
}
