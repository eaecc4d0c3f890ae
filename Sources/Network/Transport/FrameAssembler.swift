import DecreeWire
import NIOCore

/// Reassembles the frames of a stream. It buffers only the bytes that have arrived, and reserves no memory for a frame's announced length.
/// It refuses a frame by its header, before the payload has arrived.
struct FrameAssembler {
    private let codec: FrameCodec
    private let frameByteCountMax: Int
    private(set) var unconsumedBytes = ByteBuffer()

    init(codec: FrameCodec, frameByteCountMax: Int) {
        self.codec = codec
        self.frameByteCountMax = frameByteCountMax
    }

    mutating func append(_ bytes: ByteBuffer) {
        guard unconsumedBytes.readableBytes > 0 else {
            unconsumedBytes = bytes
            return
        }
        var bytes = bytes
        unconsumedBytes.discardReadBytes()
        unconsumedBytes.writeBuffer(&bytes)
    }

    /// The next frame, or nil until it is complete. After an error, the stream can't be read any further.
    mutating func next() throws(WireError) -> Frame? {
        guard unconsumedBytes.readableBytes >= FrameHeader.byteCountMax else { return nil }
        let header = try codec.header(of: unconsumedBytes, frameByteCountMax: frameByteCountMax)
        guard unconsumedBytes.readableBytes >= header.frameByteCount else { return nil }
        return try codec.readFrame(from: &unconsumedBytes, header: header)
    }
}
