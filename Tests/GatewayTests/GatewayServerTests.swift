import DecreeGateway
import DecreeLoops
import DecreePaxos
import DecreeSharding
import Foundation
import NIOCore
import NIOPosix
import Synchronization
import Testing

/// Uses real sockets on 127.0.0.1.
@Suite struct GatewayServerTests {
    private func makeServer(on eventLoop: any EventLoop, port: Int) -> GatewayServer {
        let loops = LoopSet([eventLoop])
        return GatewayServer(
            Gateway(
                loop: Loop(0, of: loops), shared: SharedGatewayState(loops: loops, settings: ClusterSettings()), service: ScriptedService(),
                clientPortAddress: Address(host: "127.0.0.1", port: port), version: "0.1.0", wallClockMicroseconds: { 0 }))
    }

    private func node(port: Int, socket: UnixSocket? = nil) -> NodeDescription {
        let address = Address(host: "127.0.0.1", port: port)
        return NodeDescription(
            id: NodeID(rawValue: 1), name: "n", datacenter: "D", peer: address, client: address, http: nil, socket: socket)
    }

    /// Sends all bytes, then reads until the server closes the connection.
    private func converse(_ bytes: [UInt8], port: Int) async throws -> [UInt8] {
        try await converse(bytes, at: SocketAddress(ipAddress: "127.0.0.1", port: port))
    }

    private func converse(_ bytes: [UInt8], at address: SocketAddress) async throws -> [UInt8] {
        let channel = try await ClientBootstrap(group: .singletonMultiThreadedEventLoopGroup)
            .connect(to: address) { channel in
                channel.eventLoop.makeCompletedFuture {
                    try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
                }
            }
        return try await channel.executeThenClose { input, output in
            try await output.write(ByteBuffer(bytes: bytes))
            var received: [UInt8] = []
            for try await buffer in input { received += buffer.readableBytesView }
            return received
        }
    }

    /// Sends everything before it reads anything.
    private func countReplyBytes(to request: [UInt8], times count: Int, port: Int) async throws -> Int {
        let channel = try await ClientBootstrap(group: .singletonMultiThreadedEventLoopGroup)
            .channelOption(.autoRead, value: false)
            .connect(host: "127.0.0.1", port: port).get()
        let counter = ByteCounter()
        for _ in 0..<count { channel.write(ByteBuffer(bytes: request), promise: nil) }
        try await channel.writeAndFlush(ByteBuffer(string: "QUIT\r\n"))
        try await channel.pipeline.addHandler(counter)
        try await channel.setOption(.autoRead, value: true).get()
        try await channel.closeFuture.get()
        return counter.count.withLock { $0 }
    }

    @Test func serverRepliesInOrderOverTCPAndStopsListening() async throws {
        let eventLoop = MultiThreadedEventLoopGroup.singleton.next()
        let bound = try await eventLoop.flatSubmit {
            let server = makeServer(on: eventLoop, port: 0)
            let bound = NIOLoopBound(server, eventLoop: eventLoop)
            return server.listen(as: node(port: 0)).map { bound }
        }.get()
        let port = try await eventLoop.submit { bound.value.gateway.clientPortAddress.port }.get()
        #expect(port != 0)

        // The replies are larger than a socket's buffer, and all different. None may overtake the rest of a reply that had to wait.
        let values = (UInt8(0)..<8).map { [UInt8](repeating: $0, count: 100_000 << (Int($0) % 4)) }
        let writes = values.enumerated().flatMap { request([Array("SET".utf8), [UInt8($0.offset)], $0.element]) }
        let order = (0..<40).map { $0 * 3 % 8 }
        let reads = order.flatMap { request([Array("GET".utf8), [UInt8($0)]]) }
        let replies = order.flatMap { Array("$\(values[$0].count)\r\n".utf8) + values[$0] + Array("\r\n".utf8) }
        let received = try await converse(writes + reads + request("QUIT"), port: port)
        let oks = values.flatMap { _ in Array("+OK\r\n".utf8) }
        #expect(received.count == oks.count + replies.count + 5)
        // Compared outside the expectation, which would take long to compute the difference.
        let isInOrder = received == oks + replies + Array("+OK\r\n".utf8)
        #expect(isInOrder)
        #expect(
            try await converse(Array("*1\r\n$2147483648\r\n".utf8), port: port)
                == Array("-ERR Protocol error: invalid bulk length\r\n".utf8))

        // Several client libraries write a whole pipeline before they read. This one is larger than the buffers of the sockets.
        let change = request([Array("SET".utf8), [0], [UInt8](repeating: 9, count: 20_000), Array("GET".utf8)])
        #expect(try await countReplyBytes(to: change, times: 1000, port: port) > 999 * 20_000)

        let failure = await #expect(throws: GatewayListenError.self) {
            try await eventLoop.flatSubmit { makeServer(on: eventLoop, port: port).listen(as: node(port: port)) }.get()
        }
        #expect(failure?.description == "client port 127.0.0.1:\(port) is in use by another process")

        try await eventLoop.flatSubmit { bound.value.stop() }.get()
        await #expect(throws: (any Error).self) { try await converse(request("QUIT"), port: port) }
    }

    @Test func aUnixSocketReplacesOnlyAStaleSocketAndLeavesNoFile() async throws {
        let files = FileManager.default
        let folder = "/tmp/decree-socket-\(UUID().uuidString)"
        try files.createDirectory(atPath: folder, withIntermediateDirectories: false)
        defer { try? files.removeItem(atPath: folder) }
        let eventLoop = MultiThreadedEventLoopGroup.singleton.next()
        let servers = try await eventLoop.submit { NIOLoopBound([0, 0].map { makeServer(on: eventLoop, port: $0) }, eventLoop: eventLoop) }
            .get()
        func listen(_ index: Int, at name: String) async throws {
            let line = node(port: 0, socket: UnixSocket(path: "\(folder)/\(name)", mode: 0o660))
            try await eventLoop.flatSubmit { servers.value[index].listen(as: line) }.get()
        }
        try #require(mknod(folder + "/stale", S_IFSOCK | 0o600, 0) == 0)
        try "kept".write(toFile: folder + "/file", atomically: false, encoding: .utf8)
        try await listen(0, at: "stale")
        for (name, cause) in [("stale", "another process listens"), ("file", "no socket"), ("no/folder", "No such file")] {
            let failure = await #expect(throws: GatewayListenError.self) { try await listen(1, at: name) }
            #expect(failure?.description.contains(cause) == true)
        }
        var status = stat()
        try #require(lstat(folder + "/stale", &status) == 0)
        #expect(status.st_mode == S_IFSOCK | 0o660)
        let reply = try await converse(Array("CLIENT INFO\r\nQUIT\r\n".utf8), at: SocketAddress(unixDomainSocketPath: folder + "/stale"))
        let line = String(decoding: reply, as: UTF8.self)
        #expect(line.contains("addr=\(folder)/stale:0 laddr=\(folder)/stale:0 ") && line.contains(" flags=U "), "\(line)")
        try await listen(0, at: "moved")
        #expect(try files.contentsOfDirectory(atPath: folder).sorted() == ["file", "moved"])
        for index in 0...1 { try await eventLoop.flatSubmit { servers.value[index].stop() }.get() }
        #expect(try files.contentsOfDirectory(atPath: folder) == ["file"])
    }

    /// A client whose machine has failed sends nothing more. Without probes its connection would stay open for hours.
    @Test(.timeLimit(.minutes(1))) func idleClientsGetKeepaliveProbeWithinAMinute() async throws {
        let eventLoop = MultiThreadedEventLoopGroup.singleton.next()
        let bound = try await eventLoop.flatSubmit {
            let server = makeServer(on: eventLoop, port: 0)
            let bound = NIOLoopBound(server, eventLoop: eventLoop)
            return server.listen(as: node(port: 0)).map { bound }
        }.get()
        let port = try await eventLoop.submit { bound.value.gateway.clientPortAddress.port }.get()
        let client = try await ClientBootstrap(group: .singletonMultiThreadedEventLoopGroup).connect(host: "127.0.0.1", port: port).get()
        let ports = [port, try #require(client.localAddress?.port)].map { ":" + hexadecimal($0) }
        // The kernel lists each socket's timer. Type 2 is keepalive, in hundredths of a second.
        var seconds: Int?
        while seconds == nil {
            try await Task.sleep(for: .milliseconds(2))
            let own = connections().map { $0.split(separator: " ") }.first { $0[1].hasSuffix(ports[0]) && $0[2].hasSuffix(ports[1]) }
            guard let timer = own?[5].split(separator: ":"), timer[0] == "02" else { continue }
            seconds = Int(timer[1], radix: 16).map { $0 / 100 }
        }
        #expect(seconds.map { $0 <= 60 } == true, "\(String(describing: seconds)) s")
        try await client.close()
        try await eventLoop.flatSubmit { bound.value.stop() }.get()
    }

    /// Reads `/proc/net/tcp` in chunks, because the file does not report its length.
    private func connections() -> [Substring] {
        let file = FileHandle(forReadingAtPath: "/proc/net/tcp")
        var bytes = Data()
        while let chunk = file?.availableData, !chunk.isEmpty { bytes += chunk }
        return String(decoding: bytes, as: UTF8.self).split(separator: "\n").dropFirst().map { $0 }
    }

    private func hexadecimal(_ port: Int) -> String {
        let digits = String(port, radix: 16, uppercase: true)
        return String(repeating: "0", count: 4 - digits.count) + digits
    }
}

private final class ByteCounter: ChannelInboundHandler, Sendable {
    typealias InboundIn = ByteBuffer
    let count = Mutex(0)

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let byteCount = unwrapInboundIn(data).readableBytes
        count.withLock { $0 += byteCount }
    }
}
