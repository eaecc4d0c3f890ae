import DecreePaxos
import DecreeWire
import NIOCore

/// Packs the small messages that one event loop iteration sends to one peer, for all shards, into as few datagrams as possible.
struct DatagramBatch {
    private let codec: FrameCodec
    private let peer: NodeID
    private let byteCountMax: Int
    private let allocator = ByteBufferAllocator()
    private var fullDatagrams: [ByteBuffer] = []
    /// The datagram that is being filled. It is empty if nothing has been appended in this iteration. Its memory is reused after sending.
    private var current: ByteBuffer
    /// The open frame in `current`, once something has been appended.
    private var frame: FrameCodec.OpenFrame?
    /// Whether `current` has been sent. The buffer is cleared only before its next use, by which time the socket has released its memory.
    private var isSent = false

    init(codec: FrameCodec, peer: NodeID, byteCountMax: Int) {
        self.codec = codec
        self.peer = peer
        self.byteCountMax = byteCountMax
        current = allocator.buffer(capacity: 2 * byteCountMax)
    }

    /// Returns false, and appends nothing, if the message does not fit into a datagram.
    mutating func append(_ envelope: Envelope, shard: ShardID) -> Bool {
        envelope.message.entryByteCount < byteCountMax && append { $0.writeSection(envelope, shard: shard, version: $1) }
    }

    mutating func append(_ message: LinkMessage) -> Bool { append { bytes, _ in bytes.writeSection(message) } }

    mutating func append(_ message: NodeMessage) -> Bool { append { bytes, _ in bytes.writeSection(message) } }

    private mutating func append(section write: (inout ByteBuffer, _ version: UInt8) -> Void) -> Bool {
        let frame = frameForAppending()
        let start = current.writerIndex
        write(&current, frame.version)
        return fit(sectionAt: start)
    }

    /// Passes all datagrams to `send`, and empties the batch.
    mutating func drain(_ send: (ByteBuffer) -> Void) {
        for datagram in fullDatagrams { send(datagram) }
        fullDatagrams.removeAll(keepingCapacity: true)
        guard !isSent, let frame, current.readableBytes > FrameHeader.byteCount(of: frame.version) else { return }
        codec.closeFrame(frame, in: &current)
        send(current)
        isSent = true
    }

    /// Returns the frame for the next section, and opens one if needed.
    private mutating func frameForAppending() -> FrameCodec.OpenFrame {
        if isSent {
            current.clear()
            isSent = false
            frame = nil
        }
        let open = frame ?? codec.openFrame(to: peer, in: &current)
        frame = open
        return open
    }

    /// If the last section overflows the current datagram, moves it to a new one. If it fits in no datagram, removes it and returns false.
    private mutating func fit(sectionAt start: Int) -> Bool {
        guard current.writerIndex > byteCountMax, let frame else { return true }
        let byteCount = current.writerIndex - start
        var next: (buffer: ByteBuffer, frame: FrameCodec.OpenFrame)?
        if FrameHeader.byteCount(of: frame.version) + byteCount <= byteCountMax {
            var buffer = allocator.buffer(capacity: 2 * byteCountMax)
            let opened = codec.openFrame(to: peer, in: &buffer)
            current.withUnsafeReadableBytes { _ = buffer.writeBytes(UnsafeRawBufferPointer(rebasing: $0[start...])) }
            next = (buffer, opened)
        }
        current.moveWriterIndex(to: start)
        guard let next else { return false }
        codec.closeFrame(frame, in: &current)
        fullDatagrams.append(current)
        current = next.buffer
        self.frame = next.frame
        return true
    }
}
