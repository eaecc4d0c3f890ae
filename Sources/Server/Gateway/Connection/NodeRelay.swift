import DecreeRESP
import DecreeSharding
import DecreeSockets
import NIOCore
import NIOPosix
import Synchronization

/// Implements `DECREE RELAY`, which turns this node into a proxy: it copies bytes between a client and another node's client port. This is
/// the channel handler of the connection to that other node.
///
/// The relay adds no credentials. The client does its own TLS handshake and login with the other node, so it has only the rights that it
/// gets there. For backpressure, each socket is read only while the opposite one is writable.
final class NodeRelay: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    /// The most relays that a node runs at a time. Each needs a file descriptor that the limit on clients does not count.
    private static let concurrentRelaysMax: Int = 256
    private static let connectTimeout: TimeAmount = .seconds(1)

    private let client: ClientHandler
    private let otherNodeChannel: any Channel
    private var isReadFromNodeDeferred: Bool = false
    private var hasForwardedHalfClose: Bool = false

    private init(_ client: ClientHandler, _ node: any Channel) {
        self.client = client
        self.otherNodeChannel = node
    }

    /// Connects to the other node, and then answers the `DECREE RELAY` request. `sequence` is the position of that reply. A failure closes
    /// the client's connection, since its input may already hold requests that are meant for the other node.
    static func open(to address: Address, for client: ClientHandler, _ sequence: Int) {
        let shared = client.gateway.shared
        func fail(_ text: String) {
            shared.relayedConnectionCount.subtract(1, ordering: .relaxed)
            client.commandCompleted(sequence, withGatewayReply: .error(text))
            client.closeGracefully()
        }
        guard shared.relayedConnectionCount.add(1, ordering: .relaxed).newValue <= concurrentRelaysMax else {
            return fail("BUSY this node relays \(concurrentRelaysMax) connections already")
        }
        guard let bootstrap = ClientBootstrap(validatingGroup: client.gateway.eventLoop) else {
            return fail("ERR this node has no sockets")
        }
        bootstrap.connectTimeout(connectTimeout).connect(host: address.host, port: address.port).assumeIsolated().whenComplete { result in
            do { try NodeRelay(client, result.get()).beginRelaying(sequence) } catch {
                fail("UNAVAILABLE \(address): \(failureReason(error))")
            }
        }
    }

    private func beginRelaying(_ sequence: Int) throws {
        try otherNodeChannel.pipeline.syncOperations.addHandler(self)
        otherNodeChannel.closeFuture.assumeIsolated().whenComplete { [client] _ in
            client.gateway.shared.relayedConnectionCount.subtract(1, ordering: .relaxed)
            client.closeGracefully()
        }
        client.commandCompleted(sequence, withGatewayReply: .ok)
        client.handleRelayOpened(self)
    }

    private static func failureReason(_ error: any Error) -> String {
        switch error {
        case let error as NIOConnectionError: error.connectionErrors.first.map { failureReason($0.error) } ?? "there is no such host"
        case ChannelError.connectTimeout: "no answer in time"
        default: SocketListeners.reason(error)
        }
    }

    // MARK: - Forwarding from the client to the other node

    var canForwardClientInput: Bool { otherNodeChannel.isWritable }

    func send(_ bytes: ByteBuffer) { otherNodeChannel.writeAndFlush(bytes, promise: nil) }

    func close() { otherNodeChannel.close(promise: nil) }

    func forwardHalfCloseAndResumeReading() {
        if client.flowControl.isInputClosed, !exchange(&hasForwardedHalfClose, with: true) {
            // Pass the client's half-close on once all its bytes are sent. An empty write completes after all writes before it.
            otherNodeChannel.writeAndFlush(ByteBuffer()).whenComplete { [otherNodeChannel] _ in
                otherNodeChannel.close(mode: .output, promise: nil)
            }
        }
        if exchange(&isReadFromNodeDeferred, with: false) { otherNodeChannel.read() }
    }

    // MARK: - Forwarding from the other node to the client

    func read(context: ChannelHandlerContext) {
        if client.replies.output.isChannelWritable, client.replies.output.isEmpty { context.read() } else { isReadFromNodeDeferred = true }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !client.flowControl.hasStoppedTakingRequests else { return }
        client.replies.push(unwrapInboundIn(data))
        client.scheduleProcessing()
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) { client.scheduleProcessing() }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { close() }
}
