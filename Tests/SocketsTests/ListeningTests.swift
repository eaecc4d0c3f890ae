import DecreeSharding
import DecreeSockets
import Glibc
import NIOCore
import NIOPosix
import Testing

@Suite struct ListeningTests {
    private let eventLoop = MultiThreadedEventLoopGroup.singleton.next()

    private func listen(_ host: String, _ port: Int) async throws -> [any Channel] {
        try await eventLoop.flatSubmit { [eventLoop] in
            let bootstrap = ServerBootstrap(group: eventLoop).serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            return SocketListeners.start(bootstrap, at: Address(host: host, port: port), eventLoop: eventLoop)
        }.get()
    }

    @Test func listenerOnAHostNameAcceptsOnItsIPv4Address() async throws {
        let channels = try await listen("localhost", 0)
        let port = try #require(channels.first { $0.localAddress?.protocol == .inet }?.localAddress?.port)
        let client = try await ClientBootstrap(group: eventLoop).connect(host: "127.0.0.1", port: port).get()
        try await client.close()
        for channel in channels { try await channel.close() }
    }

    @Test func errorExplainsThatAnAddressIsNotLocal() async throws {
        let error = await #expect(throws: IOError.self) { try await listen("203.0.113.5", 7001) }
        #expect(error.map { SocketListeners.reason($0) }?.contains("this machine does not have that address") == true)
    }

    @Test func listenFailsIfThePortIsInUseOnOneOfANamesAddresses() async throws {
        let other = try await listen("127.0.0.1", 0)
        let port = try #require(other.first?.localAddress?.port)
        let error = await #expect(throws: IOError.self) { try await listen("localhost", port) }
        #expect(error?.errnoCode == EADDRINUSE)
        for channel in other { try await channel.close() }
    }
}
