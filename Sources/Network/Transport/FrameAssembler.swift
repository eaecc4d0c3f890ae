import DecreeWire
import NIOCore

/// Puts a stream's frames together. It holds only what has arrived of a frame, and reserves no memory for what is announced. It refuses a
/// frame by its header, before the payload has arrived.
struct FrameAssembler {
    private let codec: FrameCodec
    private let frameByteCountMax: Int
    private(set) var pending = ByteBuffer()

    init(codec: FrameCodec, frameByteCountMax: Int) {
        self.codec = codec
        self.frameByteCountMax = frameByteCountMax
    }

    mutating func append(_ bytes: ByteBuffer) {
        guard pending.readableBytes > 0 else {
            pending = bytes
            return
        }
        var bytes = bytes
        pending.discardReadBytes()
        pending.writeBuffer(&bytes)
    }

    /// Nil until the next frame is complete. After an error, the stream can't be read any further.
    mutating func next() throws(WireError) -> Frame? {
        guard pending.readableBytes >= FrameHeader.byteCountMax else { return nil }
        let header = try codec.header(of: pending, frameByteCountMax: frameByteCountMax)
        guard pending.readableBytes >= header.frameByteCount else { return nil }
        return try codec.readFrame(from: &pending, header: header)
    }
}
