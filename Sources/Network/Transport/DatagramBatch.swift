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
    private var openDatagram: ByteBuffer
    /// The open frame in `openDatagram`, once something has been appended.
    private var frame: FrameCodec.OpenFrame?
    /// Whether `openDatagram` has been sent. The buffer is cleared only before its next use, by which time the socket has released its memory.
    private var isSent = false

    init(codec: FrameCodec, peer: NodeID, byteCountMax: Int) {
        self.codec = codec
        self.peer = peer
        self.byteCountMax = byteCountMax
        openDatagram = allocator.buffer(capacity: 2 * byteCountMax)
    }

    /// Returns false, and appends nothing, if the message does not fit into a datagram.
    mutating func append(_ envelope: Envelope, shard: ShardID) -> Bool {
        envelope.message.entryByteCount < byteCountMax && append { $0.writeSection(envelope, shard: shard, version: $1) }
    }

    mutating func append(_ message: LinkMessage) -> Bool { append { bytes, _ in bytes.writeSection(message) } }

    mutating func append(_ message: NodeMessage) -> Bool { append { $0.writeSection(message, version: $1) } }

    private mutating func append(section write: (inout ByteBuffer, _ version: UInt8) -> Void) -> Bool {
        let frame = frameForAppending()
        let start = openDatagram.writerIndex
        write(&openDatagram, frame.version)
        return resolveOverflow(sectionAt: start)
    }

    /// Passes all datagrams to `send`, and empties the batch.
    mutating func drain(_ send: (ByteBuffer) -> Void) {
        for datagram in fullDatagrams { send(datagram) }
        fullDatagrams.removeAll(keepingCapacity: true)
        guard !isSent, let frame, openDatagram.readableBytes > FrameHeader.byteCount(of: frame.version) else { return }
        codec.closeFrame(frame, in: &openDatagram)
        send(openDatagram)
        isSent = true
    }

    /// Returns the frame for the next section, and opens one if needed.
    private mutating func frameForAppending() -> FrameCodec.OpenFrame {
        if isSent {
            openDatagram.clear()
            isSent = false
            frame = nil
        }
        let open = frame ?? codec.openFrame(to: peer, in: &openDatagram)
        frame = open
        return open
    }

    /// If the last section overflows the current datagram, moves it to a new one. If it fits in no datagram, removes it and returns false.
    private mutating func resolveOverflow(sectionAt start: Int) -> Bool {
        guard openDatagram.writerIndex > byteCountMax, let frame else { return true }
        let byteCount = openDatagram.writerIndex - start
        var next: (buffer: ByteBuffer, frame: FrameCodec.OpenFrame)?
        if FrameHeader.byteCount(of: frame.version) + byteCount <= byteCountMax {
            var buffer = allocator.buffer(capacity: 2 * byteCountMax)
            let opened = codec.openFrame(to: peer, in: &buffer)
            openDatagram.withUnsafeReadableBytes { _ = buffer.writeBytes(UnsafeRawBufferPointer(rebasing: $0[start...])) }
            next = (buffer, opened)
        }
        openDatagram.moveWriterIndex(to: start)
        guard let next else { return false }
        codec.closeFrame(frame, in: &openDatagram)
        fullDatagrams.append(openDatagram)
        openDatagram = next.buffer
        self.frame = next.frame
        return true
    }
}
