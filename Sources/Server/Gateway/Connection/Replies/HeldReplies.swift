import DecreeCommands
import DecreeRESP
import DecreeRESPWriter
import DecreeReplica
import DecreeRows
import DecreeShardState
import DequeModule
import NIOCore

/// The encoded replies to a connection's inline reads, while they wait for a round to confirm the leader (docs/internals/reads.md). It also
/// keeps the reads, in case they have to be repeated. While it holds any, the connection has no other command in flight.
final class HeldReplies {
    /// Consecutive reads of one shard that wait for the same confirmation.
    struct Run {
        /// Nil if these reads only wait for earlier ones.
        let confirmation: ReadConfirmation?
        let shard: Int
        let version: ProtocolVersion
        let startedAt: NIODeadline
        fileprivate(set) var readCount: Int = 0
        fileprivate var replyByteCount: Int = 0
        fileprivate var keyByteCount: Int = 0
        fileprivate var otherReadCount: Int = 0
    }

    struct ReadToRepeat {
        let query: Query
        let form: ReplyForm
        let version: ProtocolVersion
        let startedAt: NIODeadline
    }

    /// In `keys`, this length stands for the next of `otherReads`.
    private static let otherReadMarker: UInt16 = .max

    private(set) var readCount: Int = 0
    /// The reads whose replies were discarded, and that admission control has not let through yet. No later request starts before them.
    var readsToRepeat: Deque<ReadToRepeat> = []
    private var earlierRuns: Deque<Run> = []
    /// Kept out of `earlierRuns`, since each read changes it.
    private var lastRun: Run?
    private var replies = ByteBuffer()
    /// A length for each read, and for a `GET` its key. So a held `GET` allocates nothing.
    private var keys = ByteBuffer()
    private var otherReads: Deque<(query: Query, form: ReplyForm)> = []
    private var observedConfirmation: ReadConfirmation?

    var isEmpty: Bool { readCount == 0 }
    var byteCount: Int { replies.readableBytes + keys.readableBytes }
    var firstRun: Run? { earlierRuns.first ?? lastRun }

    /// Says what the next replies wait for.
    func beginRunIfNew(awaiting confirmation: ReadConfirmation?, shard: Int, _ version: ProtocolVersion, at now: NIODeadline) {
        if lastRun?.confirmation === confirmation, lastRun?.shard == shard, lastRun?.version == version { return }
        let next = Run(confirmation: confirmation, shard: shard, version: version, startedAt: now)
        if let former = exchange(&lastRun, with: next) { earlierRuns.append(former) }
    }

    func append(string: UnsafeRawBufferPointer?, of key: Key, _ version: ProtocolVersion) {
        let start = replies.writerIndex
        if let string { replies.writeBulk(string) } else { replies.write(.null, as: version) }
        countRead(replyByteCount: replies.writerIndex - start, keyByteCount: keys.writeInteger(UInt16(key.count)) + keys.writeBytes(key))
    }

    func append(_ reply: Reply, to query: Query, in form: ReplyForm, _ version: ProtocolVersion) {
        let start = replies.writerIndex
        replies.write(reply, as: version)
        otherReads.append((query, form))
        lastRun?.otherReadCount += 1
        countRead(replyByteCount: replies.writerIndex - start, keyByteCount: keys.writeInteger(Self.otherReadMarker))
    }

    private func countRead(replyByteCount: Int, keyByteCount: Int) {
        readCount += 1
        lastRun?.readCount += 1
        lastRun?.replyByteCount += replyByteCount
        lastRun?.keyByteCount += keyByteCount
    }

    /// Has `notify` called once the first run's confirmation is no longer pending, unless that has been arranged already.
    func whenFirstRunSettles(_ notify: @escaping () -> Void) {
        guard let confirmation = firstRun?.confirmation, confirmation !== observedConfirmation else { return }
        observedConfirmation = confirmation
        if confirmation.state == .pending { confirmation.whenSettled(notify) } else { notify() }
    }

    /// Moves the replies of the first run to `output`.
    func releaseFirstRun(to output: ClientOutputBuffer) {
        guard let run = earlierRuns.popFirst() ?? lastRun.take() else { return }
        replies.withUnsafeReadableBytes { _ = output.currentChunk.writeBytes(UnsafeRawBufferPointer(rebasing: $0[..<run.replyByteCount])) }
        output.startNewChunkIfFull()
        replies.drop(run.replyByteCount)
        keys.drop(run.keyByteCount)
        otherReads.removeFirst(run.otherReadCount)
        readCount -= run.readCount
    }

    /// Discards all replies, and moves their reads to `readsToRepeat`.
    func discardReplies() {
        let runs = exchange(&earlierRuns, with: []) + [lastRun.take()].compactMap(\.self)
        var (keys, otherReads) = (exchange(&keys, with: ByteBuffer()), exchange(&otherReads, with: []))
        replies = ByteBuffer()
        readCount = 0
        observedConfirmation = nil
        for run in runs {
            func add(_ query: Query, _ form: ReplyForm) {
                readsToRepeat.append(ReadToRepeat(query: query, form: form, version: run.version, startedAt: run.startedAt))
            }
            for _ in 0..<run.readCount {
                if let length = keys.readInteger(as: UInt16.self), length != Self.otherReadMarker {
                    add(.get(key: keys.readBytes(length: Int(length)) ?? []), .value)
                } else if let (query, form) = otherReads.popFirst() {
                    add(query, form)
                }
            }
        }
    }
}

extension ByteBuffer {
    /// Removes bytes from the front. Their memory is reused once they outweigh the rest, and an idle client keeps no large buffer.
    fileprivate mutating func drop(_ byteCount: Int) {
        moveReaderIndex(forwardBy: byteCount)
        if readableBytes == 0, capacity > NodeWideMemoryLimit.exemptBytesPerClient {
            self = ByteBuffer()
        } else if readerIndex > readableBytes {
            discardReadBytes()
        }
    }
}
