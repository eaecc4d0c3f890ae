import DequeModule
import Glibc

/// One client: a socket, the bytes to send, and the operations that wait for replies.
final class LoadConnection {
    struct PendingOperation {
        /// When the operation was due, and when it was really sent.
        var dueAt: UInt64
        var sentAt: UInt64
        var operation: OperationSource.PlannedOperation
        /// Set on the last operation of a batch. Without batches, each operation is a batch of one.
        var batchEnd: BatchEnd?
        var failure: Response.Failure?
    }

    /// The reply that completes a batch.
    enum BatchEnd {
        case ownReply
        case replicaWait
        /// Like `replicaWait`, but the reply to `ReplicaWait.prelude` arrives first.
        case prelude
    }

    enum State {
        case closed
        case connecting
        case open
    }

    let index: Int
    var endpoint: Int
    var state = State.closed
    var socket: Int32 = -1
    var output = ByteQueue(capacity: 4096)
    var input = ByteQueue(capacity: 16_384)
    /// The operations that wait for replies, oldest first.
    var pending: Deque<PendingOperation>
    /// The number of pending operations that have received their own reply, and wait for the end of their batch.
    var answeredCount: Int = 0
    private let pipeline: Int
    /// The number of outstanding replies to the commands sent on connecting. These replies arrive before all others.
    var greetingRepliesLeft = 0
    var awaitsWritable = false
    var needsFlush = false
    var isPaused = false
    /// Whether the connection is in the queue of those that could take another operation.
    var isIdle = false

    init(index: Int, endpoint: Int, pipeline: Int) {
        self.index = index
        self.endpoint = endpoint
        self.pipeline = pipeline
        pending = Deque(minimumCapacity: pipeline)
    }

    var isFull: Bool { pending.count == pipeline }

    enum IOResult {
        case complete
        /// The kernel accepts no more bytes for now.
        case partial
        case broken
    }

    func send() -> IOResult {
        while output.count > 0 {
            let bytes = output.bytes
            let count = Glibc.send(socket, bytes.baseAddress, bytes.count, Int32(MSG_NOSIGNAL))
            guard count > 0 else { return errno == EAGAIN || errno == EINTR ? .partial : .broken }
            output.removeFirst(count)
        }
        return .complete
    }

    /// Reads what has arrived. Returns `partial` if there may be more.
    func receive() -> IOResult {
        let freeSpace = input.freeSpace(4096)
        let count = recv(socket, freeSpace.baseAddress, freeSpace.count, 0)
        guard count > 0 else { return count < 0 && (errno == EAGAIN || errno == EINTR) ? .complete : .broken }
        input.commit(count)
        return count == freeSpace.count ? .partial : .complete
    }

    func close() {
        if socket >= 0 { Glibc.close(socket) }
        socket = -1
        state = .closed
        output.removeAll()
        input.removeAll()
        greetingRepliesLeft = 0
        awaitsWritable = false
    }
}
