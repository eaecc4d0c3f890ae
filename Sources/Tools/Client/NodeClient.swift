package import DecreeEncryption
package import DecreeRESP
import DecreeRESPWriter
package import DecreeSharding
package import Foundation
import NIOCore
import NIOPosix
package import NIOSSL
import Synchronization

/// The endpoint and credentials with which the operator's commands connect.
package struct NodeAccess: Sendable {
    /// The client address of any node.
    package let endpoint: String
    /// The user to log in as. Nil for the default user.
    package let user: String?
    package let password: String?
    /// The certificate of the cluster's authority. Nil for a cluster that does not encrypt.
    package let authorityPath: String?
    /// Nil unless the cluster requires client certificates.
    package let certificate: ClientCertificate?
    /// The name that a server's certificate may have if the server is reached by its IP address. The nodes of a hosted cluster share one.
    package let serverName: String?
    /// Route cache, shared by all copies of this value.
    package let routes = RouteTable()

    package init(
        endpoint: String, user: String? = nil, password: String? = nil, authorityPath: String? = nil, certificate: ClientCertificate? = nil,
        serverName: String? = nil
    ) {
        self.endpoint = endpoint
        self.user = user
        self.password = password
        self.authorityPath = authorityPath
        self.certificate = certificate
        self.serverName = serverName
    }

    package func at(_ other: String) -> NodeAccess {
        guard other != endpoint else { return self }
        return NodeAccess(
            endpoint: other, user: user, password: password, authorityPath: authorityPath, certificate: certificate, serverName: serverName)
    }
}

/// A `BlockingClient` with TLS, a login and the operator's error messages. It connects to a node, or to another server that speaks RESP.
package final class NodeClient: Sendable {
    package let address: Address
    /// The connection, held outside the lock of `client`, so that sending never waits for a reader.
    private let stream: ChannelStream
    private let client: Mutex<BlockingClient<ChannelStream>>
    /// The `AUTH` command. Nil without a password.
    private let loginCommand: [String]?
    private let needsLogin = Mutex<Bool>(true)
    private let passwordHint: String

    private static let connectTimeout = TimeAmount.seconds(1)

    package init(
        _ address: Address, _ access: NodeAccess, replyBytesMax: Int = 16 << 20,
        passwordHint: String = "Name a user with --user, and the password in DECREE_PASSWORD."
    ) throws(QueryError) {
        let inbox = Inbox()
        stream = ChannelStream(channel: try Self.connectedChannel(to: address, access, inbox), inbox: inbox)
        self.address = address
        self.passwordHint = passwordHint
        client = Mutex(BlockingClient(stream, replyBytesMax: replyBytesMax))
        // Before version 6, Redis's `AUTH` takes no user name.
        loginCommand = access.password.map { ["AUTH"] + (access.user.map { [$0] } ?? []) + [$0] }
    }

    deinit {
        stream.channel.close(promise: nil)
    }

    var isConnected: Bool { stream.channel.isActive }
    /// The error that closed the connection, as the library reported it.
    package var channelError: (any Error)? { stream.inbox.firstError.withLock { $0 } }

    /// Turns this into a relayed connection to another node of the same cluster. TLS and the login start over with that node.
    func relay(to node: String, _ access: NodeAccess, seconds: Int) throws(QueryError) {
        _ = try ask(["DECREE", "RELAY", node], timeoutSeconds: seconds)
        needsLogin.withLock { $0 = true }
        guard let tls = try Self.context(of: access, comparesHosts: false) else { return }
        let added: EventLoopFuture<Void> = stream.channel.eventLoop.submit { [stream] in
            let handler = try tls.authority.handler(tls.context, relayedTo: node)
            try stream.channel.pipeline.syncOperations.addHandler(handler, position: .before(stream.inbox))
        }
        do { try added.wait() } catch { throw failure(.closed) }
    }

    /// Returns the answer to one command. Throws if the node answers with an error; the text includes its code.
    package func ask(_ arguments: [String], timeoutSeconds: Int = 1) throws(QueryError) -> Reply {
        try request(arguments, timeoutSeconds: timeoutSeconds)
        do throws(QueryError) { return try answer(by: .now() + .seconds(timeoutSeconds)) } catch {
            guard loginCommand != nil, arguments != loginCommand, error.code == .noauth else { throw error }
        }
        // Log in again, since a new node may have received the cluster's users only between the login and the command.
        needsLogin.withLock { $0 = true }
        try request(arguments, timeoutSeconds: timeoutSeconds)
        return try answer(by: .now() + .seconds(timeoutSeconds))
    }

    /// Sends a command without waiting for its answer. It waits only for the login, if one is due.
    package func request(_ arguments: [String], timeoutSeconds: Int) throws(QueryError) {
        if let loginCommand, needsLogin.withLock({ exchange(&$0, with: false) }) {
            do throws(QueryError) { _ = try ask(loginCommand, timeoutSeconds: timeoutSeconds) } catch {
                if loginCommand.last == "", error.description.contains("WRONGPASS") {
                    throw QueryError(reply: "WRONGPASS this user needs a password: put it into the variable DECREE_PASSWORD")
                }
                guard error.description.contains("without any password configured") else { throw error }
            }
        }
        send(Reply.request(arguments))
    }

    /// Waits for the answer to `request`, and throws an error reply. It may be called again after a timeout.
    package func answer(by deadline: DispatchTime) throws(QueryError) -> Reply {
        let reply = try reply(by: deadline)
        guard case .error(let text) = reply else { return reply }
        // Replace the node's advice, which is meant for users of redis-cli.
        let error = QueryError(reply: text.replacing("connect with TLS, as redis-cli --tls does", with: "add --tls authority.pem"))
        throw error.code == .noauth ? QueryError("\(text) \(passwordHint)", error.kind) : error
    }

    package func send(_ bytes: [UInt8]) { stream.send(bytes) }

    /// The next reply. An error reply is returned, and not thrown.
    package func reply(by deadline: DispatchTime) throws(QueryError) -> Reply {
        do throws(ClientFailure) {
            return try client.withLock { (client) throws(ClientFailure) -> Reply in
                client.stream.deadline = deadline
                return try client.reply()
            }
        } catch {
            throw failure(error)
        }
    }

    /// The raw bytes received, without parsing replies. Nil on timeout.
    package func receive(by deadline: DispatchTime) throws(QueryError) -> [UInt8]? {
        do throws(ClientFailure) { return try stream.inbox.take(by: deadline, from: stream.channel) } catch {
            guard error == .timedOut else { throw failure(error) }
            return nil
        }
    }

    private func failure(_ failure: ClientFailure) -> QueryError {
        switch failure {
        case .timedOut: QueryError("\(address) does not answer in time", .timeout)
        case .closed: QueryError("\(address): it has closed the connection")
        case .failed(let reason):
            QueryError(
                "\(address): \(reason)",
                channelError.map { "\($0)".contains(/CERTIFICATE|UNKNOWN_CA|DECRYPT_ERROR/) } == true ? .certificateRefused : .disconnected)
        case .malformed(let reply): QueryError("\(address) answers '\(reply.start)': is it a Decree node?")
        case .tooLarge: QueryError("\(address) sent a reply that is too large")
        }
    }

    private static func connectedChannel(to address: Address, _ access: NodeAccess, _ inbox: Inbox) throws(QueryError) -> any Channel {
        let bootstrap = Self.bootstrap(to: address, try context(of: access), on: MultiThreadedEventLoopGroup.singleton, handler: inbox)
        do { return try bootstrap.connect(host: address.host, port: address.port).wait() } catch {
            throw QueryError("\(address): \(reason(error))")
        }
    }

    package struct TLS: Sendable {
        package let context: NIOSSLContext
        package let authority: Authority
        package let serverName: String?
    }

    /// Returns the NIO bootstrap for a connection. `handler` receives the node's bytes, after decryption if `context` is set.
    static func bootstrap(
        to address: Address, _ context: TLS?, on group: any EventLoopGroup, handler: any ChannelHandler & Sendable
    ) -> ClientBootstrap {
        ClientBootstrap(group: group)
            .connectTimeout(connectTimeout)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    if let context {
                        let name = address.hostName ?? context.serverName
                        try channel.pipeline.syncOperations.addHandler(try context.authority.handler(context.context, serverName: name))
                    }
                    try channel.pipeline.syncOperations.addHandler(handler)
                }
            }
    }

    /// The TLS context for `access`. Nil for a cluster that does not encrypt.
    package static func context(of access: NodeAccess, comparesHosts: Bool = true) throws(QueryError) -> TLS? {
        guard let path = access.authorityPath else { return nil }
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.minimumTLSVersion = .tlsv12
        if !comparesHosts { configuration.certificateVerification = .noHostnameVerification }
        access.certificate?.add(to: &configuration)
        do {
            let authority = Authority(try NIOSSLCertificate.fromPEMFile(path))
            authority.add(to: &configuration)
            return TLS(context: try NIOSSLContext(configuration: configuration), authority: authority, serverName: access.serverName)
        } catch {
            throw QueryError("\(path) has no certificate in PEM form that could be read")
        }
    }

    fileprivate static func reason(_ error: any Error) -> String {
        if let failure = TLSFailure(error) { return reason(for: failure) }
        switch error {
        case let error as NIOConnectionError:
            if let first = error.connectionErrors.first { return reason(first.error) }
            return "there is no such host"
        case let error as IOError: return String(cString: strerror(error.errnoCode))
        case ChannelError.connectTimeout: return "no answer in time"
        case let error as NIOSSLExtraError where error == .failedToValidateHostname:
            return "no encrypted connection: the node's certificate is not for this address; use one of its names, or issue it for this one"
        case is NIOSSLExtraError: return "no encrypted connection: TLS can't use this host name"
        case NIOSSLError.uncleanShutdown, is NIOSSLCloseTimedOutError, is ChannelError: return "it has closed the connection"
        case is NIOSSLError, is BoringSSLError: return handshakeAdvice("it has closed the connection")
        default: return "\(error)"
        }
    }

    private static func reason(for failure: TLSFailure) -> String {
        switch failure {
        case .alert("CERTIFICATE_REQUIRED"):
            "the node requires a client certificate: name a certificate with --certificate; decree certificates --client makes one"
        case .alert("UNKNOWN_CA"), .alert("CERTIFICATE_EXPIRED"), .alert("DECRYPT_ERROR"), .certificateRefused:
            "the node refuses this client's certificate: it has expired, or is not from the cluster's authority"
        case .untrustedCertificate:
            "no encrypted connection: the node's certificate has expired, or is not from this authority; decree check there says which"
        case .plainText: "no encrypted connection: it answers without TLS; check the port, or leave --tls out"
        case .alert(let name), .other(let name): handshakeAdvice(name.lowercased().replacing("_", with: " "))
        }
    }

    private static func handshakeAdvice(_ cause: String) -> String {
        "no encrypted connection (\(cause)): does the node use TLS 1.2 or 1.3 at this port?"
    }
}

extension Address {
    /// The host, unless it is an IP address.
    package var hostName: String? { (try? SocketAddress(ipAddress: host, port: 0)) == nil ? host : nil }

    /// A client address as a status reports it.
    package init(client: String) throws(QueryError) {
        do { try self.init(text: client) } catch { throw QueryError("no address: \(client)") }
    }
}

private struct ChannelStream: BlockingStream, Sendable {
    let channel: any Channel
    let inbox: Inbox
    var deadline: DispatchTime = .now()

    func send(_ bytes: [UInt8]) { channel.writeAndFlush(ByteBuffer(bytes: bytes), promise: nil) }
    func receive() throws(ClientFailure) -> [UInt8] { try inbox.take(by: deadline, from: channel) }
}

/// Queues a connection's input for the thread that waits for it. Reading pauses while that thread is far behind.
private final class Inbox: ChannelDuplexHandler, Sendable {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    private static let eventsMax: Int = 256

    private typealias Event = Result<ByteBuffer, ClientFailure>

    let firstError = Mutex<(any Error)?>(nil)
    private let events = Mutex<[Event]>([])
    private let count = DispatchSemaphore(value: 0)

    func take(by deadline: DispatchTime, from channel: any Channel) throws(ClientFailure) -> [UInt8] {
        guard count.wait(timeout: deadline) == .success else { throw .timedOut }
        let (event, count): (Event, Int) = events.withLock { ($0.removeFirst(), $0.count) }
        if count == Self.eventsMax / 2 { channel.read() }
        return Array(try event.get().readableBytesView)
    }

    func read(context: ChannelHandlerContext) { if events.withLock({ $0.count }) < Self.eventsMax { context.read() } }

    private func add(_ event: Event) {
        events.withLock { $0.append(event) }
        count.signal()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { add(.success(unwrapInboundIn(data))) }

    func channelInactive(context: ChannelHandlerContext) { add(.failure(.closed)) }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        firstError.withLock { $0 = $0 ?? error }
        add(.failure(.failed(NodeClient.reason(error))))
        context.close(promise: nil)
    }
}
