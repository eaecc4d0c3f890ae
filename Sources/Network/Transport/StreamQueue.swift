import DecreePaxos
import DecreeWire
import NIOCore

/// The frames that wait to be sent on one peer's stream. They are sent at the end of each event loop iteration, or pile up while there is
/// no connection.
struct StreamQueue {
    private let codec: FrameCodec
    private let peer: NodeID
    private let limits: TransportLimits
    private var buffer = ByteBuffer()
    /// Whether `buffer` has been sent. The buffer is cleared only before its next use, by which time the socket has released its memory.
    private var isSent = false
    private var openFrame: FrameCodec.OpenFrame?
    private var frameCount: UInt64 = 0
    private(set) var messageCount: UInt64 = 0

    init(codec: FrameCodec, peer: NodeID, limits: TransportLimits) {
        self.codec = codec
        self.peer = peer
        self.limits = limits
    }

    var byteCount: Int { isSent ? 0 : buffer.readableBytes }

    /// Returns false, and appends nothing, if the message is longer than allowed.
    /// - Parameter write: gets the frame's version.
    mutating func append(_ write: (inout ByteBuffer, UInt8) -> Void) -> Bool {
        guard appendSection(write) else { return false }
        messageCount += 1
        return true
    }

    /// Appends a link message. It is not added to `messageCount`, which counts only messages of replicas and clients.
    mutating func append(_ message: LinkMessage) {
        _ = appendSection { buffer, _ in buffer.writeSection(message) }
    }

    private mutating func appendSection(_ write: (inout ByteBuffer, UInt8) -> Void) -> Bool {
        if isSent { resetBuffer() }
        // Start a new frame if the wire version has changed, since a frame of the old version can't hold the newer fields.
        if openFrame?.version != codec.version(for: peer) { closeOpenFrame() }
        let frame = openFrame ?? codec.openFrame(to: peer, in: &buffer)
        openFrame = frame
        let start = buffer.writerIndex
        write(&buffer, frame.version)
        guard buffer.writerIndex - start <= limits.messageByteCountMax else {
            buffer.moveWriterIndex(to: start)
            return false
        }
        if buffer.writerIndex - frame.start >= limits.frameByteCountTarget { closeOpenFrame() }
        return true
    }

    /// Removes and returns all frames. The caller writes them only afterwards, since a failed write re-enters the connection synchronously.
    mutating func drain() -> (frames: UInt64, bytes: ByteBuffer) {
        closeOpenFrame()
        let drained = (frames: frameCount, bytes: buffer)
        isSent = true
        frameCount = 0
        messageCount = 0
        return drained
    }

    mutating func discardAll() -> UInt64 {
        defer {
            openFrame = nil
            frameCount = 0
            messageCount = 0
            resetBuffer()
        }
        return messageCount
    }

    private mutating func closeOpenFrame() {
        guard let frame = openFrame else { return }
        codec.closeFrame(frame, in: &buffer)
        frameCount += 1
        openFrame = nil
    }

    private mutating func resetBuffer() {
        // Reuse a buffer of ordinary size, and free one that a burst has grown.
        if buffer.capacity <= 2 * limits.frameByteCountTarget { buffer.clear() } else { buffer = ByteBuffer() }
        isSent = false
    }
}
