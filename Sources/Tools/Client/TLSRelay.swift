package import DecreeClusterFile
import DecreeSharding
import Foundation
import NIOCore
import NIOPosix

/// Lets `decree bench`, which has no TLS, reach a node that requires it. Each connection to a Unix socket is relayed over TLS to the node.
///
/// The socket is in a directory that only this user can enter, since it gives access to the cluster with the user's certificate.
package final class TLSRelay {
    private let directory: String
    private let listener: any Channel

    package var path: String { Self.socketPath(in: directory) }

    /// Throws if the node at `access.endpoint` can't be reached, or refuses the certificate.
    package init(_ access: NodeAccess) throws(ExitFailure) {
        guard let address = try? Address(text: access.endpoint) else {
            throw .usage("'\(access.endpoint)' is not an address: write host:port")
        }
        let context = try Self.contextAfterTestConnection(address, access)
        let directory = FileManager.default.temporaryDirectory.path + "/decree-\(UUID().uuidString.prefix(8))"
        guard mkdir(directory, 0o700) == 0 else { throw OutputFile.failure("make", directory) }
        let bootstrap = ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .serverChannelOption(.backlog, value: 4096)
            .childChannelInitializer { client in
                NodeClient.bootstrap(to: address, context, on: client.eventLoop, handler: Forwarder(to: client))
                    .connect(host: address.host, port: address.port)
                    .flatMap { node in client.pipeline.addHandler(Forwarder(to: node)) }
            }
        do { listener = try bootstrap.bind(unixDomainSocketPath: Self.socketPath(in: directory)).wait() } catch {
            rmdir(directory)
            throw .inputOutput("can't listen in \(directory): \(error)")
        }
        self.directory = directory
    }

    deinit {
        listener.close(promise: nil)
        unlink(Self.socketPath(in: directory))
        rmdir(directory)
    }

    private static func socketPath(in directory: String) -> String { directory + "/relay" }

    /// Tests the connection first, since the relay could only close a client's connection without giving a reason.
    private static func contextAfterTestConnection(_ address: Address, _ access: NodeAccess) throws(ExitFailure) -> NodeClient.TLS? {
        do throws(QueryError) {
            let client = try NodeClient(address, access)
            _ = try client.ask(["PING"], timeoutSeconds: 5)
        } catch {
            guard error.serverReplied else { throw .unavailable("\(error)") }
        }
        do throws(QueryError) { return try NodeClient.context(of: access) } catch { throw .unavailable("\(error)") }
    }
}

/// Copies one channel's input to another channel. The load generator bounds the data in flight.
private final class Forwarder: ChannelInboundHandler, Sendable {
    typealias InboundIn = ByteBuffer

    private let other: any Channel

    init(to other: any Channel) { self.other = other }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { other.write(unwrapInboundIn(data), promise: nil) }

    func channelReadComplete(context: ChannelHandlerContext) { other.flush() }

    func channelInactive(context: ChannelHandlerContext) { other.close(promise: nil) }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}
