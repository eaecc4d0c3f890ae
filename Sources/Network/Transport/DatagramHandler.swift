import NIOCore
import NIOPosix

/// Receives the events of a node's datagram socket. Calls come on the event loop.
protocol DatagramDelegate: AnyObject {
    func received(datagram: ByteBuffer)
    func datagramErrorCaught()
    func datagramSocketClosed()
}

final class DatagramHandler: ChannelInboundHandler {
    typealias InboundIn = AddressedEnvelope<ByteBuffer>

    /// Retained until the channel releases this handler.
    private let delegate: any DatagramDelegate
    /// How many datagrams have been read in this event loop iteration.
    private var datagramsRead = 0
    private var hasReadBacklog = false

    init(delegate: any DatagramDelegate) { self.delegate = delegate }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        datagramsRead += 1
        delegate.received(datagram: unwrapInboundIn(data).data)
    }

    /// Allows more read calls in the next iteration if this one read a full batch. With a thousand Paxos groups, one iteration sends more
    /// datagrams than one call can read. The answers would otherwise wait in the socket for longer and longer, until leaders step down.
    func channelReadComplete(context: ChannelHandlerContext) {
        defer { datagramsRead = 0 }
        guard hasReadBacklog != (datagramsRead >= DatagramSocket.datagramsPerRead) else { return }
        hasReadBacklog.toggle()
        let calls = UInt(hasReadBacklog ? DatagramSocket.readCallsMax : 1)
        try? context.channel.syncOptions?.setOption(.maxMessagesPerRead, value: calls)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { delegate.datagramErrorCaught() }

    func channelInactive(context: ChannelHandlerContext) { delegate.datagramSocketClosed() }
}

/// The node's one datagram socket.
enum DatagramSocket {
    fileprivate static let datagramsPerRead = 32
    fileprivate static let readCallsMax = 32
    /// The buffer size for each datagram. A longer one is truncated, and fails its checksum.
    private static let datagramBufferBytes = 2048
    /// The size of the kernel's socket buffers. They have to be large, so that bursts from many shards are not lost.
    private static let socketBufferBytes = 4 << 20

    static func bind(
        to address: SocketAddress, eventLoop: any EventLoop, handler: @escaping @Sendable () -> DatagramHandler
    ) -> EventLoopFuture<any Channel> {
        DatagramBootstrap(group: eventLoop)
            .channelOption(.datagramVectorReadMessageCount, value: datagramsPerRead)
            // Start with one read call per iteration. A second call would nearly always find nothing, and the next poll reports any
            // leftover data.
            .channelOption(.maxMessagesPerRead, value: 1)
            .channelOption(.recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: datagramsPerRead * datagramBufferBytes))
            .channelOption(.socketOption(.so_rcvbuf), value: socketBufferBytes)
            .channelOption(.socketOption(.so_sndbuf), value: socketBufferBytes)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try channel.pipeline.syncOperations.addHandler(handler()) }
            }
            .bind(to: address)
    }
}
