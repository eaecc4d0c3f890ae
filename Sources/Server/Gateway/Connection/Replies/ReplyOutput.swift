import NIOCore

/// Replies on their way to a client: those written and not sent yet, and those sent that the channel still holds. Many replies may have to
/// wait, so they are kept in pieces. Each piece is sent as it is, and is not copied when further replies come.
final class ReplyOutput {
    /// Replies are written here. `cut` then turns them into a piece.
    var newest = ByteBuffer()
    /// What the channel last reported. Asking it would cost more than remembering.
    var isWritable = true
    /// Nil where everything has to go through the channel.
    var direct: DirectSender?
    private let chunkBytesMax: Int
    private var chunks = CircularBuffer<ByteBuffer>()
    private var chunkBytes = 0
    private var sentBytes = 0
    /// The bytes that the client had not taken at the last look, and everything sent since.
    private var untakenBytes = 0
    private var isTakingWatched = false

    init(chunkBytesMax: Int) { self.chunkBytesMax = chunkBytesMax }

    /// No reply waits to be sent.
    var isEmpty: Bool { chunkBytes + newest.readableBytes == 0 }

    /// The bytes of all replies that the client has not taken.
    var heldBytes: Int { chunkBytes + newest.readableBytes + untakenBytes }

    func cut() {
        guard newest.readableBytes > chunkBytesMax else { return }
        chunkBytes += newest.readableBytes
        chunks.append(newest)
        newest = ByteBuffer()
    }

    /// Returns how many bytes were given to the channel. Calls `taken` once the client has taken its backlog.
    func flush(_ context: ChannelHandlerContext, taken: @escaping () -> Void) -> Int {
        let earlier = sentBytes
        // A long reply is sent in pieces. So the channel holds little, and its writability shows which client is slow.
        while isWritable, let chunk = takeChunk() { send(chunk, context) }
        if isWritable, newest.readableBytes > 0 {
            send(newest, context)
            newest.clear()
        }
        // An idle client must not keep a large buffer.
        if newest.readableBytes == 0, newest.capacity > SharedBound.uncountedBytes { newest = ByteBuffer() }
        watchTaking(context, taken)
        return sentBytes - earlier
    }

    /// The number of bytes that the client has taken since it connected.
    func takenBytes(_ context: ChannelHandlerContext) -> Int {
        // A channel that does not report its buffer counts as empty.
        untakenBytes = (try? context.channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0
        return sentBytes - untakenBytes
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
        let directCount = direct?.send(bytes) ?? 0
        guard directCount < bytes.readableBytes else { return }
        var rest = bytes
        rest.moveReaderIndex(forwardBy: directCount)
        untakenBytes += rest.readableBytes
        context.writeAndFlush(NIOAny(rest), promise: nil)
    }

    /// Asking the channel takes time, so this happens only after much has been sent.
    private func watchTaking(_ context: ChannelHandlerContext, _ taken: @escaping () -> Void) {
        guard untakenBytes > SharedBound.uncountedBytes else { return }
        _ = takenBytes(context)
        guard untakenBytes > SharedBound.uncountedBytes, !isTakingWatched else { return }
        isTakingWatched = true
        afterAllSent(context) { [self] in
            isTakingWatched = false
            if context.channel.isActive { watchTaking(context, taken) }
            taken()
        }
    }
}
