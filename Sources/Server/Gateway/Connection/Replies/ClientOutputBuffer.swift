import DecreeInvariants
import NIOCore

/// A client's output buffer: the encoded replies that have not been sent yet. It also counts the bytes that still wait in the NIO channel's
/// buffer. The replies are kept in chunks, so that a large backlog is not copied when more replies are appended.
final class ClientOutputBuffer {
    /// The buffer to which new replies are written. `startNewChunkIfFull` moves it to `fullChunks` once it is large.
    var currentChunk = ByteBuffer()
    /// Whether the channel is writable, as it last reported. This is cached, since asking the channel costs more.
    var isChannelWritable = true
    /// Writes directly to the socket. Nil if everything has to go through the channel, as with TLS.
    var directSocketWriter: DirectSocketWriter?
    private let chunkBytesMax: Int
    private var fullChunks = CircularBuffer<ByteBuffer>()
    private var bytesInFullChunks = 0
    private var totalFlushedBytes = 0
    /// An upper bound on the bytes in the channel's write buffer: its size when it was last measured, plus everything written to it since.
    private var channelBacklogBytes = 0
    private var isAwaitingDrain = false

    init(chunkBytesMax: Int) { self.chunkBytesMax = chunkBytesMax }

    /// Whether all replies have been passed to the socket or the channel.
    var isEmpty: Bool { bytesInFullChunks + currentChunk.readableBytes == 0 }

    /// The size of the replies that are still in memory, here or in the channel's buffer.
    var bytesInMemory: Int { bytesInFullChunks + currentChunk.readableBytes + channelBacklogBytes }

    func startNewChunkIfFull() {
        guard currentChunk.readableBytes > chunkBytesMax else { return }
        bytesInFullChunks += currentChunk.readableBytes
        fullChunks.append(currentChunk)
        currentChunk = ByteBuffer()
    }

    /// Sends replies while the channel is writable, and returns how many bytes it sent. If that leaves a large backlog in the channel's
    /// write buffer, `onDrained` is called once the socket has accepted it.
    func flush(_ context: ChannelHandlerContext, onDrained taken: @escaping () -> Void) -> Int {
        invariant(fullChunks.isEmpty == (bytesInFullChunks == 0), "the count of bytes follows the chunks")
        let earlier = totalFlushedBytes
        // Send a long reply one chunk at a time. That keeps the channel's buffer small, so that a channel which stays unwritable means a
        // slow client.
        while isChannelWritable, let chunk = takeFullChunk() { send(chunk, context) }
        if isChannelWritable, currentChunk.readableBytes > 0 {
            send(currentChunk, context)
            currentChunk.clear()
        }
        // Free a large buffer once it is empty, so that an idle client does not keep it.
        if currentChunk.readableBytes == 0, currentChunk.capacity > NodeWideMemoryLimit.exemptBytesPerClient { currentChunk = ByteBuffer() }
        notifyWhenDrained(context, taken)
        return totalFlushedBytes - earlier
    }

    /// Returns how many bytes the socket has accepted since the client connected, and refreshes `channelBacklogBytes`.
    func measureBytesWrittenToSocket(_ context: ChannelHandlerContext) -> Int {
        // If the channel can't report the size of its write buffer, assume that the buffer is empty.
        channelBacklogBytes = (try? context.channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0
        return totalFlushedBytes - channelBacklogBytes
    }

    func afterAllSent(_ context: ChannelHandlerContext, _ body: @escaping () -> Void) {
        // Wait for an empty write, which completes only after all earlier writes have.
        context.writeAndFlush(NIOAny(ByteBuffer())).assumeIsolated().whenComplete { _ in body() }
    }

    private func takeFullChunk() -> ByteBuffer? {
        guard !fullChunks.isEmpty else { return nil }
        guard fullChunks[fullChunks.startIndex].readableBytes > chunkBytesMax else {
            let chunk = fullChunks.removeFirst()
            bytesInFullChunks -= chunk.readableBytes
            return chunk
        }
        bytesInFullChunks -= chunkBytesMax
        return fullChunks[fullChunks.startIndex].readSlice(length: chunkBytesMax)
    }

    private func send(_ bytes: ByteBuffer, _ context: ChannelHandlerContext) {
        totalFlushedBytes += bytes.readableBytes
        let directCount = directSocketWriter?.send(bytes) ?? 0
        guard directCount < bytes.readableBytes else { return }
        var rest = bytes
        rest.moveReaderIndex(forwardBy: directCount)
        channelBacklogBytes += rest.readableBytes
        context.writeAndFlush(NIOAny(rest), promise: nil)
    }

    /// If the channel's write buffer holds a large backlog, calls `taken` once the socket has accepted that backlog. Measuring the buffer
    /// is slow, so it is measured only after many bytes have been written to the channel.
    private func notifyWhenDrained(_ context: ChannelHandlerContext, _ taken: @escaping () -> Void) {
        guard channelBacklogBytes > NodeWideMemoryLimit.exemptBytesPerClient else { return }
        _ = measureBytesWrittenToSocket(context)
        guard channelBacklogBytes > NodeWideMemoryLimit.exemptBytesPerClient, !isAwaitingDrain else { return }
        isAwaitingDrain = true
        afterAllSent(context) { [self] in
            isAwaitingDrain = false
            if context.channel.isActive { notifyWhenDrained(context, taken) }
            taken()
        }
    }
}
