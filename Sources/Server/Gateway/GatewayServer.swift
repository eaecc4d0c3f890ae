package import Encryption
import Glibc
import Loops
package import NIOCore
import NIOPosix
package import Sharding
import Sockets

/// Accepts clients on one gateway's event loop, where every call is made, and deals them out to the gateways of all loops.
package final class GatewayServer {
    package let gateway: Gateway
    private var address: Address
    private let eventLoop: any EventLoop
    private let group: any EventLoopGroup
    private let encryption: Encryption?
    private let log: (String) -> Void
    private var serverChannels: [any Channel] = []
    private var stopped: EventLoopPromise<Void>?

    /// Binds the gateway's `address`. Port 0 takes any free port, which `gateway.address` then names. `group` has the loops of all
    /// gateways, if there are several.
    package init(
        _ gateway: Gateway, group: (any EventLoopGroup)? = nil, encryption: Encryption? = nil, log: @escaping (String) -> Void = { _ in }
    ) {
        self.gateway = gateway
        self.encryption = encryption
        self.group = group ?? gateway.eventLoop
        self.log = log
        address = gateway.address
        eventLoop = gateway.eventLoop
    }

    /// Fails with `GatewayError` if the port can't be opened.
    package func start() -> EventLoopFuture<Void> {
        eventLoop.preconditionInEventLoop()
        let gateways = gateway.members
        let log = NIOLoopBound(log, eventLoop: eventLoop)
        let address = address
        let encryption = encryption
        let bootstrap = ServerBootstrap(group: eventLoop, childGroup: group)
            .serverChannelOption(.backlog, value: 1024)
            // A busy loop comes by only every few milliseconds, and by default would take four new clients each time.
            .serverChannelOption(.maxMessagesPerRead, value: 256)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try channel.pipeline.syncOperations.addHandler(AcceptPause(log: log.value)) }
            }
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            // If a client's machine or network has gone, the kernel probes it after a minute, and closes the connection within three.
            .childChannelOption(.socketOption(.so_keepalive), value: 1)
            .childChannelOption(.tcpOption(.init(rawValue: TCP_KEEPIDLE)), value: 60)
            .childChannelOption(.tcpOption(.init(rawValue: TCP_KEEPINTVL)), value: 20)
            .childChannelOption(.tcpOption(.init(rawValue: TCP_KEEPCNT)), value: 6)
            .childChannelOption(.tcpOption(.init(rawValue: TCP_USER_TIMEOUT)), value: 180_000)
            // A client that has sent its last request, and shut down its sending side, still gets its replies.
            .childChannelOption(.allowRemoteHalfClosure, value: true)
            .childChannelOption(
                .writeBufferWaterMark,
                value: .init(low: gateway.limits.heldOutputBytes / 2, high: gateway.limits.heldOutputBytes)
            )
            // The gateway reads a little from each client at a time, so that one client's backlog does not delay the others for long. The
            // event loop announces the rest again.
            .childChannelOption(.maxMessagesPerRead, value: 1)
            .childChannelOption(.recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: Self.readByteCount))
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    if let encryption {
                        try channel.pipeline.syncOperations.addHandler(Self.detector(encryption, gateways.current))
                    }
                    try channel.pipeline.syncOperations.addHandler(
                        ClientHandler(gateway: gateways.current, isOnlyHandler: encryption == nil))
                }
            }
        return Listening.start(bootstrap, at: address, eventLoop: eventLoop)
            .flatMapErrorThrowing { throw GatewayError(address: address, cause: $0) }
            .assumeIsolated()
            .map { [self] channels in
                serverChannels = channels
                let bound = Address(host: address.host, port: channels.first?.localAddress?.port ?? address.port)
                gateway.onEveryLoop { $0.address = bound }
            }
            .nonisolated()
    }

    /// Listens at another address, and keeps the connections. After a failure it listens nowhere.
    package func move(to next: Address) -> EventLoopFuture<Void> {
        let closed = serverChannels.map { $0.close() }
        address = next
        serverChannels = []
        return EventLoopFuture.andAllComplete(closed, on: eventLoop).assumeIsolated().flatMap { self.start() }.nonisolated()
    }

    private static let readByteCount = 4096

    private static func detector(_ encryption: Encryption, _ gateway: Gateway) -> EncryptionDetector {
        EncryptionDetector(acceptsPlain: encryption.settings.acceptsPlain, makeHandler: encryption.handlerForClient) { channel in
            gateway.counters.refusedPlain += 1
            let line = "-ERR this node takes only encrypted connections: connect with TLS, as redis-cli --tls does\r\n"
            channel.writeAndFlush(ByteBuffer(string: line)).whenComplete { _ in channel.close(promise: nil) }
        }
    }

    /// Accepts no more clients and requests, sends the outstanding replies (for at most `limits.stopTime`), and closes.
    package func stop() -> EventLoopFuture<Void> {
        eventLoop.preconditionInEventLoop()
        if let stopped { return stopped.futureResult }
        let promise = eventLoop.makePromise(of: Void.self)
        stopped = promise
        let gateway = gateway
        let accepting = EventLoopFuture.andAllComplete(serverChannels.map { $0.close() }, on: eventLoop)
        accepting.assumeIsolated().whenComplete { _ in
            gateway.askEveryLoop({ $0.stop(completion: $1) }, completion: { _ in promise.succeed() })
        }
        return promise.futureResult
    }
}

/// The port for clients can't be opened.
package struct GatewayError: Error, CustomStringConvertible {
    package let description: String

    init(address: Address, cause: any Error) {
        switch cause {
        case let error as IOError where error.errnoCode == EADDRINUSE: description = "client port \(address) is in use by another process"
        default: description = "client port \(address) can't be opened: \(Listening.reason(cause))"
        }
    }
}
