package import DecreeSharding
import DecreeSockets
import Glibc
package import NIOCore
import NIOPosix

/// Answers `GET` and `HEAD` on one port. It has a thread of its own, so that requests do not delay the work that they report on.
package final class HTTPServer: Sendable {
    package typealias RequestHandler = @Sendable (_ path: String) -> EventLoopFuture<HTTPAnswer>

    private let group: MultiThreadedEventLoopGroup
    private let state: NIOLoopBoundBox<State>

    /// The server's open sockets and its limits. Confined to the event loop.
    final class State {
        let limits: HTTPLimits
        var listeners: [any Channel] = []
        var connections: [ObjectIdentifier: any Channel] = [:]

        init(limits: HTTPLimits) { self.limits = limits }
    }

    package var eventLoop: any EventLoop { group.next() }

    package init(limits: HTTPLimits = HTTPLimits()) {
        group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        state = .makeBoxSendingValue(State(limits: limits), eventLoop: group.next())
    }

    /// Opens the port, and returns its number. Port 0 picks a free one. Fails with `HTTPPortError`, after which it may be retried.
    /// `respond` is called on `eventLoop`.
    package func listen(at address: Address, access: HTTPAccess? = nil, respond: @escaping RequestHandler) -> EventLoopFuture<Int> {
        let state = state
        let eventLoop = eventLoop
        return eventLoop.flatSubmit {
            let bootstrap = ServerBootstrap(group: eventLoop)
                .serverChannelOption(.backlog, value: 64)
                .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
                .serverChannelInitializer { channel in
                    channel.eventLoop.makeCompletedFuture { try channel.pipeline.syncOperations.addHandler(AcceptPause { _ in }) }
                }
                .childChannelOption(.socketOption(.so_keepalive), value: 1)
                .childChannelInitializer { channel in
                    channel.eventLoop.makeCompletedFuture { try HTTPConnection.add(to: channel, state.value, access, respond: respond) }
                }
            return SocketListeners.start(bootstrap, at: address, eventLoop: eventLoop)
                .flatMapErrorThrowing { throw HTTPPortError(address: address, cause: $0) }
                .map { channels in
                    state.value.listeners = channels
                    return channels.first?.localAddress?.port ?? address.port
                }
        }
    }

    /// Closes the port and all connections, and ends the thread.
    package func stop() async {
        let state = state
        let eventLoop = eventLoop
        try? await eventLoop.flatSubmit {
            let channels = state.value.listeners + state.value.connections.values
            return EventLoopFuture.andAllComplete(channels.map { $0.close() }, on: eventLoop)
        }.get()
        try? await group.shutdownGracefully()
    }
}

package struct HTTPPortError: Error, CustomStringConvertible {
    package let description: String

    init(address: Address, cause: any Error) {
        let isTaken = (cause as? IOError)?.errnoCode == EADDRINUSE
        description =
            "http port \(address) " + (isTaken ? "is in use by another process" : "can't be opened: \(SocketListeners.reason(cause))")
    }
}
