import DequeModule

/// A queue of data in flight in one direction. Chunks arrive in the order in which they were sent, each at its own due time.
package struct RelayQueue {
    package struct Chunk: Hashable {
        package var due: UInt64
        package var bytes: [UInt8]
    }

    private var chunks: Deque<Chunk> = []
    package private(set) var byteCount = 0
    private var lastDueTime: UInt64 = 0

    package init() {}

    package var nextDueTime: UInt64? { chunks.first?.due }

    /// Appends a chunk. Its due time is postponed if needed, so that it never overtakes an earlier chunk.
    package mutating func append(_ bytes: [UInt8], due: UInt64) {
        lastDueTime = max(lastDueTime, due)
        byteCount += bytes.count
        chunks.append(Chunk(due: lastDueTime, bytes: bytes))
    }

    package mutating func take(by now: UInt64) -> Chunk? {
        guard let first = chunks.first, first.due <= now else { return nil }
        chunks.removeFirst()
        byteCount -= first.bytes.count
        return first
    }

    /// Puts back the bytes that the kernel did not accept. They are sent first, after a moment.
    package mutating func requeueAtFront(_ bytes: [UInt8], due: UInt64) {
        byteCount += bytes.count
        chunks.prepend(Chunk(due: due, bytes: bytes))
    }
}
