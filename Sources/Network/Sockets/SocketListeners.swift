package import DecreeSharding
import Glibc
package import NIOCore
package import NIOPosix

/// Listens on every address that a host name has on this machine: `localhost` has two, and a client may try only one of them.
package enum SocketListeners {
    /// Returns the listening channels, in the system's order of preference. Fails if no address can be bound, or one is in use.
    package static func start(
        _ bootstrap: ServerBootstrap, at address: Address, eventLoop: any EventLoop,
        lookUp: @escaping NameLookup.Function = NameLookup.blocking
    ) -> EventLoopFuture<[any Channel]> {
        eventLoop.assertInEventLoop()
        if let literal = NameLookup.literal(address) { return bind(bootstrap, to: [literal], eventLoop) }
        let addresses = eventLoop.makePromise(of: [SocketAddress].self)
        NameLookup.start(address, by: lookUp) { addresses.completeWith($0.mapError { $0 as any Error }) }
        return addresses.futureResult.assumeIsolated().flatMap { bind(bootstrap, to: $0, eventLoop) }.nonisolated()
    }

    private static func bind(
        _ bootstrap: ServerBootstrap, to addresses: [SocketAddress], _ eventLoop: any EventLoop
    ) -> EventLoopFuture<[any Channel]> {
        let channels = addresses.map { address -> EventLoopFuture<any Channel> in
            guard let inherited = InheritedSockets.descriptor(for: address) else { return bootstrap.bind(to: address) }
            let own = InheritedSockets.duplicate(inherited)
            return own < 0 ? eventLoop.makeFailedFuture(IOError(errnoCode: errno, reason: "fcntl")) : bootstrap.withBoundSocket(own)
        }
        return EventLoopFuture.whenAllComplete(channels, on: eventLoop).flatMapThrowing { results in
            let open = results.compactMap { try? $0.get() }
            let errors = results.compactMap { result in if case .failure(let error) = result { error } else { nil } }
            // Ignore an address that this machine lacks, such as an IPv6 one, unless no address could be bound.
            guard let error = errors.first(where: { !isAddressMissing($0) }) ?? (open.isEmpty ? errors.first : nil) else { return open }
            for channel in open { channel.close(promise: nil) }
            throw error
        }
    }

    /// Why an address can't be bound, worded for the end of an error message.
    package static func reason(_ error: any Error) -> String {
        (error as? IOError).map { reason($0.errnoCode) } ?? "\(error)"
    }

    /// Describes the `errno` value of a failed bind, worded for the end of an error message.
    package static func reason(_ code: Int32) -> String {
        guard code == EADDRNOTAVAIL else { return String(cString: strerror(code)) }
        return "this machine does not have that address; behind NAT add 'listen: 0.0.0.0' to the node in the cluster file"
    }

    private static func isAddressMissing(_ error: any Error) -> Bool {
        (error as? IOError).map { isAddressMissing($0.errnoCode) } ?? false
    }

    /// Whether an attempt to listen failed because this machine lacks the address.
    package static func isAddressMissing(_ code: Int32) -> Bool { code == EADDRNOTAVAIL || code == EAFNOSUPPORT }
}
