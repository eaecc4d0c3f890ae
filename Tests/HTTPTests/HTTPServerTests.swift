import DecreeHTTP
import DecreeSharding
import NIOCore
import NIOPosix
import Testing

/// Real connections on the loopback interface.
@Suite struct HTTPServerTests {
    private static func withServer(
        _ limits: HTTPLimits = HTTPLimits(), _ body: (Address) async throws -> Void
    ) async throws {
        let server = HTTPServer(limits: limits)
        let eventLoop = server.eventLoop
        let port = try await server.listen(at: Address(host: "127.0.0.1", port: 0)) { path in
            path == "/never"
                ? eventLoop.makePromise(of: HTTPAnswer.self).futureResult : eventLoop.makeSucceededFuture(.line("this is \(path)"))
        }.get()
        do { try await body(Address(host: "127.0.0.1", port: port)) } catch {
            await server.stop()
            throw error
        }
        await server.stop()
    }

    /// Sends the text, and returns everything that comes until the server closes.
    private func exchange(_ text: String, _ address: Address) async throws -> String {
        let eventLoop = MultiThreadedEventLoopGroup.singleton.next()
        let promise = eventLoop.makePromise(of: String.self)
        let channel = try await ClientBootstrap(group: eventLoop)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try channel.pipeline.syncOperations.addHandler(Reader(promise)) }
            }
            .connect(host: address.host, port: address.port).get()
        try? await channel.writeAndFlush(ByteBuffer(string: text))
        return try await promise.futureResult.get()
    }

    @Test(.timeLimit(.minutes(1))) func getAndHeadAreAnsweredOnOneConnection() async throws {
        try await Self.withServer { address in
            let text = try await exchange(
                "GET /a?b=c HTTP/1.1\r\nHost: h\r\n\r\nHEAD /d HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n", address)
            let parts = text.split(separator: "HTTP/1.1 200 OK\r\n")
            #expect(parts.first?.hasSuffix("\r\n\r\nthis is /a\n") == true, "\(text)")
            #expect(parts.last?.hasSuffix("\r\n\r\n") == true && parts.last?.contains("Content-Length: 11\r\n") == true, "\(text)")
        }
    }

    @Test(
        .timeLimit(.minutes(1)),
        arguments: [
            ("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 0\r\n\r\n", "405", "only GET and HEAD are answered here\n"),
            ("*1\r\n$4\r\nPING\r\n", "400", "this port speaks HTTP: send GET /\n"),
            ("GET /\(String(repeating: "x", count: 20_000)) HTTP/1.1\r\n", "431", "a request may have 16384 bytes\n"),
            ("GET / HTTP/1.1\r\nHost: h\r\nA: \(String(repeating: "x", count: 20_000))", "431", "a request may have 16384 bytes\n"),
        ])
    func invalidRequestGetsOneLineErrorAndIsClosed(request: String, status: String, line: String) async throws {
        try await Self.withServer { address in
            let text = try await exchange(request, address)
            #expect(text.hasPrefix("HTTP/1.1 \(status) ") && text.hasSuffix("\r\n\r\n\(line)"), "\(text)")
        }
    }

    @Test(.timeLimit(.minutes(1))) func silentAndSlowClientsAreClosed() async throws {
        var limits = HTTPLimits()
        (limits.idleTimeout, limits.requestTimeout) = (.milliseconds(20), .milliseconds(20))
        try await Self.withServer(limits) { address in
            for request in ["", "GET / HT", "GET /never HTTP/1.1\r\nHost: h\r\n\r\n"] {
                let text = try await exchange(request, address)
                #expect(text == "")
            }
        }
    }

    @Test(.timeLimit(.minutes(1))) func connectionsAboveLimitAreRefusedWithOneLine() async throws {
        var limits = HTTPLimits()
        limits.connectionsMax = 0
        try await Self.withServer(limits) { address in
            let text = try await exchange("", address)
            #expect(text.hasSuffix("\r\n\r\n0 connections are open already: close one\n"), "\(text)")
        }
    }

    @Test(.timeLimit(.minutes(1))) func listenErrorNamesPortInUse() async throws {
        try await Self.withServer { address in
            let other = HTTPServer()
            let respond: HTTPServer.RequestHandler = { [eventLoop = other.eventLoop] _ in eventLoop.makeSucceededFuture(.line("")) }
            let error = await #expect(throws: HTTPPortError.self) { _ = try await other.listen(at: address, respond: respond).get() }
            #expect(error?.description == "http port \(address) is in use by another process")
            await other.stop()
        }
    }

    @Test(.timeLimit(.minutes(1))) func fetchReturnsDocumentOrReasonForFailure() async throws {
        let eventLoop = MultiThreadedEventLoopGroup.singleton.next()
        try await Self.withServer { address in
            let document = try await HTTPFetch.get("/a", from: address, within: .seconds(10), on: eventLoop).get()
            #expect(document == Array("this is /a\n".utf8))
            let late = await #expect(throws: HTTPFetch.Failure.self) {
                _ = try await HTTPFetch.get("/never", from: address, within: .milliseconds(10), on: eventLoop).get()
            }
            #expect(late?.description == "no answer in time")
        }
        let refused = await #expect(throws: HTTPFetch.Failure.self) {
            // Nothing listens on port 1.
            _ = try await HTTPFetch.get("/a", from: Address(host: "127.0.0.1", port: 1), within: .seconds(10), on: eventLoop).get()
        }
        #expect(refused?.description == "Connection refused")
    }
}

private final class Reader: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let promise: EventLoopPromise<String>
    private var received = ByteBuffer()

    init(_ promise: EventLoopPromise<String>) { self.promise = promise }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { received.writeImmutableBuffer(unwrapInboundIn(data)) }
    func channelInactive(context: ChannelHandlerContext) { promise.succeed(String(buffer: received)) }
    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}
