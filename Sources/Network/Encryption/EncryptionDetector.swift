package import NIOCore

/// The first handler of an accepted connection. It detects from the first byte whether the other side uses TLS, and then removes itself.
package final class EncryptionDetector: ChannelInboundHandler, RemovableChannelHandler {
    package typealias InboundIn = ByteBuffer
    package typealias OutboundOut = ByteBuffer

    /// The first byte of a TLS handshake record. No client request and no node's frame begins with it.
    private static let handshakeRecordType: UInt8 = 22

    private let acceptsPlaintext: Bool
    private let makeHandler: () -> any ChannelHandler
    private let rejectPlain: (any Channel) -> Void
    private var hasDetectedProtocol = false

    /// `rejectPlain` is called if TLS is required and the other side does not use it. It must close the connection.
    package init(acceptsPlaintext: Bool, makeHandler: @escaping () -> any ChannelHandler, rejectPlain: @escaping (any Channel) -> Void) {
        self.acceptsPlaintext = acceptsPlaintext
        self.makeHandler = makeHandler
        self.rejectPlain = rejectPlain
    }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !hasDetectedProtocol else { return context.fireChannelRead(data) }
        let bytes = unwrapInboundIn(data)
        guard let first = bytes.readableBytesView.first else { return }
        hasDetectedProtocol = true
        if first == Self.handshakeRecordType {
            do { try context.pipeline.syncOperations.addHandler(makeHandler(), position: .after(self)) } catch {
                return context.close(promise: nil)
            }
        } else if !acceptsPlaintext {
            return rejectPlain(context.channel)
        }
        context.fireChannelRead(data)
        context.pipeline.syncOperations.removeHandler(self, promise: nil)
    }
}
