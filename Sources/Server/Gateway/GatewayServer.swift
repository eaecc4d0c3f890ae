package import DecreeEncryption
import DecreeLoops
package import DecreeSharding
import DecreeSockets
import Glibc
package import NIOCore
import NIOPosix
import Synchronization

/// Listens for clients, and distributes their connections among the gateways of all event loops. It is confined to the event loop of
/// `gateway`.
package final class GatewayServer {
    package let gateway: Gateway
    private let eventLoop: any EventLoop
    private let group: any EventLoopGroup
    private let encryption: Encryption?
    private let log: (String) -> Void
    private var channels: [ListenerKind: [any Channel]] = [:]
    /// The address with which each open TCP listener was configured. A configured port 0 is not replaced by the actual port here, so that
    /// an unchanged configuration compares as equal.
    private var addresses: [ListenerKind: Address] = [:]
    private var unixSocket: (settings: UnixSocket, file: SocketFile)?
    private var stopPromise: EventLoopPromise<Void>?

    /// `group` holds the event loops among which accepted connections are distributed. By default, all go to the loop of `gateway`.
    package init(
        _ gateway: Gateway, group: (any EventLoopGroup)? = nil, encryption: Encryption? = nil, log: @escaping (String) -> Void = { _ in }
    ) {
        self.gateway = gateway
        self.encryption = encryption
        gateway.shared.clientPortSupportsTLS.store(encryption != nil, ordering: .relaxed)
        self.group = group ?? gateway.eventLoop
        self.log = log
        eventLoop = gateway.eventLoop
    }

    /// Opens, moves and closes listeners until they match the node's entry in the cluster file. Existing connections stay open. Port 0
    /// means any free port, which `gateway.clientPortAddress` then holds. Fails with `GatewayListenError` if a listener can't be opened.
    package func listen(as node: NodeDescription) -> EventLoopFuture<Void> {
        eventLoop.preconditionInEventLoop()
        let client = node.listenAddress(for: node.client)
        let sentinel = node.sentinel.map(node.listenAddress)
        var outdated: [ListenerKind] = []
        if addresses[.client] != client { outdated.append(.client) }
        if addresses[.sentinel] != sentinel { outdated.append(.sentinel) }
        if unixSocket?.settings != node.socket { outdated.append(.socket) }
        // Open the Unix socket last, so that no socket file is left behind if opening a TCP port fails.
        return close(outdated).assumeIsolated()
            .flatMap { self.open(.client, at: client) }
            .flatMap { self.open(.sentinel, at: sentinel) }
            .flatMap { self.open(node.socket) }
            .nonisolated()
    }

    private func open(_ listener: ListenerKind, at address: Address?) -> EventLoopFuture<Void> {
        guard let address, addresses[listener] == nil else { return eventLoop.makeSucceededVoidFuture() }
        // Set these options on the listener, from which accepted sockets inherit them. Setting them on each socket would account for a
        // fifth of the cost of a new connection.
        let bootstrap = makeBootstrap(listener, encryption: encryption)
            .serverChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            // Detect clients whose machine or network is gone: the kernel starts probing after one idle minute, and closes the connection
            // after three.
            .serverChannelOption(.socketOption(.so_keepalive), value: 1)
            .serverChannelOption(.tcpOption(.init(rawValue: TCP_KEEPIDLE)), value: 60)
            .serverChannelOption(.tcpOption(.init(rawValue: TCP_KEEPINTVL)), value: 20)
            .serverChannelOption(.tcpOption(.init(rawValue: TCP_KEEPCNT)), value: 6)
            .serverChannelOption(.tcpOption(.init(rawValue: TCP_USER_TIMEOUT)), value: 180_000)
        return SocketListeners.start(bootstrap, at: address, eventLoop: eventLoop)
            .flatMapErrorThrowing { throw GatewayListenError(listener: "\(listener) port \(address)", cause: $0) }
            .assumeIsolated()
            .map { [self] (opened: [any Channel]) -> Void in
                channels[listener] = opened
                addresses[listener] = address
                let bound = Address(host: address.host, port: opened.first?.localAddress?.port ?? address.port)
                if listener == .client { gateway.onEveryLoop { $0.clientPortAddress = bound } }
            }
            .nonisolated()
    }

    /// Opens the Unix socket. As in Redis, it has no TLS: its file permissions decide who may connect.
    private func open(_ settings: UnixSocket?) -> EventLoopFuture<Void> {
        guard let settings, unixSocket == nil else { return eventLoop.makeSucceededVoidFuture() }
        let file: SocketFile
        do { file = try SocketFile(binding: settings) } catch {
            return eventLoop.makeFailedFuture(GatewayListenError(listener: "socket \(settings.path)", cause: error))
        }
        unixSocket = (settings, file)
        return makeBootstrap(.socket, encryption: nil).withBoundSocket(file.descriptor).assumeIsolated()
            .map { self.channels[.socket] = [$0] }
            .nonisolated()
    }

    private func close(_ listeners: [ListenerKind]) -> EventLoopFuture<Void> {
        if listeners.contains(.socket) { unixSocket.take()?.file.remove() }
        for listener in listeners { addresses[listener] = nil }
        let closing = listeners.flatMap { channels.removeValue(forKey: $0) ?? [] }
        return EventLoopFuture.andAllComplete(closing.map { $0.close() }, on: eventLoop)
    }

    private func makeBootstrap(_ listener: ListenerKind, encryption: Encryption?) -> ServerBootstrap {
        let gateways = gateway.members
        let log = NIOLoopBound(log, eventLoop: eventLoop)
        return ServerBootstrap(group: eventLoop, childGroup: group)
            // Use a long accept backlog, because a client that finds it full retries only after a second. The kernel caps it at
            // `net.core.somaxconn`.
            .serverChannelOption(.backlog, value: 16_384)
            // Accept many clients in one go: a busy loop polls the listener only every few milliseconds, and by default would accept four
            // each time.
            .serverChannelOption(.maxMessagesPerRead, value: 256)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try channel.pipeline.syncOperations.addHandler(AcceptPause(log: log.value)) }
            }
            // A client that has sent its last request, and shut down its sending side, still gets its replies.
            .childChannelOption(.allowRemoteHalfClosure, value: true)
            .childChannelOption(
                .writeBufferWaterMark,
                value: .init(low: gateway.limits.channelWriteBufferBytes / 2, high: gateway.limits.channelWriteBufferBytes)
            )
            // The gateway reads a little from each client at a time, so that one client's backlog does not delay the others for long. The
            // event loop reports the socket as readable again while input is left.
            .childChannelOption(.maxMessagesPerRead, value: 1)
            .childChannelOption(.recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: Self.bytesPerSocketRead))
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    if let encryption {
                        try channel.pipeline.syncOperations.addHandler(Self.makeEncryptionDetector(encryption, gateways.current))
                    }
                    try channel.pipeline.syncOperations.addHandler(
                        ClientHandler(gateway: gateways.current, listenerKind: listener, isOnlyChannelHandler: encryption == nil))
                }
            }
    }

    private static let bytesPerSocketRead = 4096

    private static func makeEncryptionDetector(_ encryption: Encryption, _ gateway: Gateway) -> EncryptionDetector {
        EncryptionDetector(acceptsPlaintext: encryption.settings.acceptsPlaintext, makeHandler: encryption.handlerForClient) { channel in
            gateway.counters.refusedPlaintextConnections += 1
            let line = "-ERR this node takes only encrypted connections: connect with TLS, as redis-cli --tls does\r\n"
            channel.writeAndFlush(ByteBuffer(string: line)).whenComplete { _ in channel.close(promise: nil) }
        }
    }

    /// Stops accepting clients and requests, sends the outstanding replies (for at most `limits.shutdownTimeout`), and closes all
    /// connections.
    package func stop() -> EventLoopFuture<Void> {
        eventLoop.preconditionInEventLoop()
        if let promise = stopPromise { return promise.futureResult }
        let promise = eventLoop.makePromise(of: Void.self)
        stopPromise = promise
        let gateway = gateway
        let accepting = close(ListenerKind.allCases)
        accepting.assumeIsolated().whenComplete { _ in
            gateway.askEveryLoop({ $0.stop(completion: $1) }, completion: { _ in promise.succeed() })
        }
        return promise.futureResult
    }
}

package struct GatewayListenError: Error, CustomStringConvertible {
    package let description: String

    init(listener: String, cause: any Error) {
        switch cause {
        case let error as IOError where error.errnoCode == EADDRINUSE: description = "\(listener) is in use by another process"
        default: description = "\(listener) can't be opened: \(SocketListeners.reason(cause))"
        }
    }
}
