package import NIOCore

/// The first handler of an accepted connection. It detects from the first byte whether the other side uses TLS, and then removes itself.
package final class EncryptionDetector: ChannelInboundHandler, RemovableChannelHandler {
    package typealias InboundIn = ByteBuffer
    package typealias OutboundOut = ByteBuffer

    /// The first byte of a TLS handshake record. No client request and no node's frame begins with it.
    private static let handshake: UInt8 = 22

    private let acceptsPlain: Bool
    private let makeHandler: () -> any ChannelHandler
    private let refusedPlain: (any Channel) -> Void
    private var isDecided = false

    /// `refusedPlain` is called if TLS is required and the other side does not use it. It must close the connection.
    package init(acceptsPlain: Bool, makeHandler: @escaping () -> any ChannelHandler, refusedPlain: @escaping (any Channel) -> Void) {
        self.acceptsPlain = acceptsPlain
        self.makeHandler = makeHandler
        self.refusedPlain = refusedPlain
    }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !isDecided else { return context.fireChannelRead(data) }
        let bytes = unwrapInboundIn(data)
        guard let first = bytes.readableBytesView.first else { return }
        isDecided = true
        if first == Self.handshake {
            do { try context.pipeline.syncOperations.addHandler(makeHandler(), position: .after(self)) } catch {
                return context.close(promise: nil)
            }
        } else if !acceptsPlain {
            return refusedPlain(context.channel)
        }
        context.fireChannelRead(data)
        context.pipeline.syncOperations.removeHandler(self, promise: nil)
    }
}
