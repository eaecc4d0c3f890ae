import Synchronization

/// The total memory that a node uses to buffer the requests and replies of all its clients, in bytes. A client's buffers count only above a
/// small size.
final class ClientMemoryTotals: Sendable {
    /// The memory limit for replies. It counts the replies that clients have not read yet, and the estimated replies to commands in flight.
    let replyMemoryLimit: NodeWideMemoryLimit
    /// The limit on requests that have been received, but can't be started yet.
    let requestMemoryLimit: NodeWideMemoryLimit
    private let totalUnsentReplyBytesMax: Int
    private let incompleteRequestByteTotal = Atomic<Int>(0)
    private let unsentReplyByteTotal = Atomic<Int>(0)

    init(_ limits: GatewayLimits) {
        totalUnsentReplyBytesMax = limits.totalUnsentReplyBytesMax
        replyMemoryLimit = NodeWideMemoryLimit(limits.totalUnsentReplyBytesMax / 3 * 2)
        requestMemoryLimit = NodeWideMemoryLimit(limits.totalBufferedRequestBytesMax)
    }

    var incompleteRequestBytes: Int { incompleteRequestByteTotal.load(ordering: .relaxed) }
    var unsentReplyBytes: Int { unsentReplyByteTotal.load(ordering: .relaxed) }

    /// Whether there is memory for another reply of `byteCount` bytes, for a client that already has `clientBufferedBytes` buffered. Above
    /// two thirds of the node's limit, a client gets no more than the limit divided by the number of clients.
    func hasCapacityForReply(of byteCount: Int, clientBufferedBytes own: Int, clientCount clients: Int) -> Bool {
        let bytes = unsentReplyBytes + byteCount
        return bytes <= replyMemoryLimit.bytesMax
            || bytes <= totalUnsentReplyBytesMax && own + byteCount <= totalUnsentReplyBytesMax / max(clients, 1)
    }

    /// Replaces one client's `earlier` usage in the totals with its current usage, `held`. Returns true if that has freed enough memory to
    /// wake the clients that are waiting for memory.
    func updateAndCheckIfFreed(_ held: ClientMemoryUsage, replacing earlier: ClientMemoryUsage) -> Bool {
        incompleteRequestByteTotal.add(held.incompleteRequestBytes - earlier.incompleteRequestBytes, ordering: .relaxed)
        unsentReplyByteTotal.add(held.unsentReplyBytes - earlier.unsentReplyBytes, ordering: .relaxed)
        let hasReplyCapacity = replyMemoryLimit.updateAndCheckIfFreed(
            held.unsentReplyBytes + held.expectedReplyBytes, replacing: earlier.unsentReplyBytes + earlier.expectedReplyBytes)
        return requestMemoryLimit.updateAndCheckIfFreed(held.bufferedRequestBytes, replacing: earlier.bufferedRequestBytes)
            || hasReplyCapacity
    }
}

/// How much memory one client's buffers use, in bytes. It counts against the node-wide limits.
struct ClientMemoryUsage: Hashable {
    /// The size of the replies that the client has not read yet.
    var unsentReplyBytes = 0
    /// The estimated size of the replies to the commands in flight.
    var expectedReplyBytes = 0
    /// The size of the received requests that can't be started yet.
    var bufferedRequestBytes = 0
    /// The size of a request that has arrived only in part.
    var incompleteRequestBytes = 0
}
