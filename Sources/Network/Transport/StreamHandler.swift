import DecreePaxos
import DecreeWire
import NIOCore

/// Receives the events of a connection. Calls come on the event loop.
protocol StreamDelegate: AnyObject {
    func streamOpened(_ stream: StreamHandler)
    func stream(_ stream: StreamHandler, received frame: inout Frame) throws(WireError)
    func stream(_ stream: StreamHandler, failed error: WireError)
    /// Called once, for every stream that was opened.
    func streamClosed(_ stream: StreamHandler)
    func stream(_ stream: StreamHandler, read byteCount: Int)
}

/// One TCP connection, dialled by either side. It splits the bytes into frames, and closes the connection at the first invalid one.
final class StreamHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    /// Retained until the channel releases this handler.
    private let delegate: any StreamDelegate
    private var assembler: FrameAssembler
    private(set) var channel: (any Channel)?
    /// The time since the last valid frame. The delegate increases it on each tick, so a pause of this process does not count.
    var silentTime = TimeAmount.zero
    private(set) var hasValidFrame = false
    /// The node that sends on this connection. Nil until a valid frame has identified it.
    var sender: NodeID?
    var lastProbeNumber: UInt64?
    /// Whether bytes have arrived since this node last sent an echo.
    var owesEcho = false
    /// The names in the other side's certificate. Nil if the connection is not encrypted.
    var certifiedNames: [String]?
    private(set) var error: (any Error)?

    init(delegate: any StreamDelegate, assembler: FrameAssembler) {
        self.delegate = delegate
        self.assembler = assembler
    }

    /// The buffered bytes that are not consumed yet. If a frame's header was refused, they begin with that frame.
    var unconsumedBytes: ByteBuffer { assembler.unconsumedBytes }

    func close() { channel?.close(promise: nil) }

    func channelActive(context: ChannelHandlerContext) {
        channel = context.channel
        delegate.streamOpened(self)
    }

    func channelInactive(context: ChannelHandlerContext) {
        guard channel != nil else { return }
        channel = nil
        delegate.streamClosed(self)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        // Bytes after an error are ignored.
        guard context.channel.isActive else { return }
        let bytes = unwrapInboundIn(data)
        delegate.stream(self, read: bytes.readableBytes)
        assembler.append(bytes)
        do throws(WireError) {
            while var frame = try assembler.next() {
                try delegate.stream(self, received: &frame)
                hasValidFrame = true
                silentTime = .zero
            }
        } catch {
            delegate.stream(self, failed: error)
            context.close(promise: nil)
        }
    }

    /// Records the first error, and closes the channel. `channelInactive` then tells the delegate.
    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if self.error == nil { self.error = error }
        context.close(promise: nil)
    }
}
