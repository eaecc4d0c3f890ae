import DecreeInvariants
import NIOCore

/// A client's output buffer: the encoded replies that have not been sent yet, and a count of the sent bytes that the channel still holds.
/// The backlog may be large, so it is kept in chunks. Each chunk is sent as it is, and is not copied when further replies come.
final class ReplyOutput {
    /// The buffer to which new replies are written. `closeChunkIfFull` moves it to `chunks` once it is large.
    var openChunk = ByteBuffer()
    /// Whether the channel is writable, as it last reported. This is cached, since asking the channel costs more.
    var isWritable = true
    /// Writes directly to the socket. Nil if everything has to go through the channel, as with TLS.
    var directSender: DirectSender?
    private let chunkBytesMax: Int
    private var chunks = CircularBuffer<ByteBuffer>()
    private var chunkBytes = 0
    private var sentBytes = 0
    /// An upper bound of the bytes in the channel's buffer: what it held when it was last asked, and everything written to it since.
    private var channelBacklogBytes = 0
    private var isAwaitingDrain = false

    init(chunkBytesMax: Int) { self.chunkBytesMax = chunkBytesMax }

    /// Whether all replies have been passed to the socket or the channel.
    var isEmpty: Bool { chunkBytes + openChunk.readableBytes == 0 }

    /// The size of the replies that are still in memory, here or in the channel's buffer.
    var heldBytes: Int { chunkBytes + openChunk.readableBytes + channelBacklogBytes }

    func closeChunkIfFull() {
        guard openChunk.readableBytes > chunkBytesMax else { return }
        chunkBytes += openChunk.readableBytes
        chunks.append(openChunk)
        openChunk = ByteBuffer()
    }

    /// Sends replies while the channel is writable, and returns how many bytes it sent. If that leaves a large backlog in the channel,
    /// `taken` is called once that has drained.
    func flush(_ context: ChannelHandlerContext, taken: @escaping () -> Void) -> Int {
        invariant(chunks.isEmpty == (chunkBytes == 0), "the count of bytes follows the chunks")
        let earlier = sentBytes
        // A long reply is sent in chunks. So the channel holds little, and its writability shows which client is slow.
        while isWritable, let chunk = takeChunk() { send(chunk, context) }
        if isWritable, openChunk.readableBytes > 0 {
            send(openChunk, context)
            openChunk.clear()
        }
        // Free a large buffer once it is empty, so that an idle client does not keep it.
        if openChunk.readableBytes == 0, openChunk.capacity > SharedBound.uncountedBytes { openChunk = ByteBuffer() }
        notifyWhenDrained(context, taken)
        return sentBytes - earlier
    }

    /// Returns how many bytes the socket has accepted since the client connected, and refreshes `channelBacklogBytes`.
    func measureDeliveredBytes(_ context: ChannelHandlerContext) -> Int {
        // A channel that does not report its buffer counts as empty.
        channelBacklogBytes = (try? context.channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0
        return sentBytes - channelBacklogBytes
    }

    func afterAllSent(_ context: ChannelHandlerContext, _ body: @escaping () -> Void) {
        // An empty write completes after all writes before it.
        context.writeAndFlush(NIOAny(ByteBuffer())).assumeIsolated().whenComplete { _ in body() }
    }

    private func takeChunk() -> ByteBuffer? {
        guard !chunks.isEmpty else { return nil }
        guard chunks[chunks.startIndex].readableBytes > chunkBytesMax else {
            let chunk = chunks.removeFirst()
            chunkBytes -= chunk.readableBytes
            return chunk
        }
        chunkBytes -= chunkBytesMax
        return chunks[chunks.startIndex].readSlice(length: chunkBytesMax)
    }

    private func send(_ bytes: ByteBuffer, _ context: ChannelHandlerContext) {
        sentBytes += bytes.readableBytes
        let directCount = directSender?.send(bytes) ?? 0
        guard directCount < bytes.readableBytes else { return }
        var rest = bytes
        rest.moveReaderIndex(forwardBy: directCount)
        channelBacklogBytes += rest.readableBytes
        context.writeAndFlush(NIOAny(rest), promise: nil)
    }

    /// Calls `taken` once a large backlog in the channel has drained. Asking the channel for its backlog takes time, so that happens only
    /// after much has been written to it.
    private func notifyWhenDrained(_ context: ChannelHandlerContext, _ taken: @escaping () -> Void) {
        guard channelBacklogBytes > SharedBound.uncountedBytes else { return }
        _ = measureDeliveredBytes(context)
        guard channelBacklogBytes > SharedBound.uncountedBytes, !isAwaitingDrain else { return }
        isAwaitingDrain = true
        afterAllSent(context) { [self] in
            isAwaitingDrain = false
            if context.channel.isActive { notifyWhenDrained(context, taken) }
            taken()
        }
    }
}
