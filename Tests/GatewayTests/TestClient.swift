import DecreeGateway
import DecreeLoops
import DecreeRESP
import DecreeRESPWriter
import DecreeSharding
import NIOCore
import NIOEmbedded

/// A client on the other end of an embedded channel.
final class TestClient {
    let service: ScriptedService
    let gateway: Gateway
    let channel: EmbeddedChannel

    convenience init(limits: GatewayLimits = GatewayLimits(), settings: ClusterSettings = ClusterSettings(), worker: GatewayWorker? = nil)
        throws
    {
        let eventLoop = EmbeddedEventLoop()
        let loops = LoopSet([eventLoop])
        var limits = limits
        // Otherwise the gateway raises a small limit until the longest value fits.
        if limits.commandBytesMax != GatewayLimits().commandBytesMax { limits.commandBytesHardMax = limits.commandBytesMax }
        try self.init(
            Loop(0, of: loops), SharedGatewayState(loops: loops, settings: settings, limits: limits, worker: worker), on: eventLoop)
    }

    /// Makes the gateway of one loop, and connects to it.
    init(_ loop: Loop, _ shared: SharedGatewayState, on eventLoop: EmbeddedEventLoop) throws {
        let service = ScriptedService()
        gateway = Gateway(
            loop: loop, shared: shared, service: service, clientPortAddress: Address(host: "127.0.0.1", port: 7001),
            version: "0.1.0", wallClockMicroseconds: { 1_700_000_000_000_042 })
        self.service = service
        channel = try Self.connect(to: gateway, on: eventLoop)
    }

    /// Connects another client to the same gateway.
    init(beside other: TestClient) throws {
        service = other.service
        gateway = other.gateway
        channel = try Self.connect(to: gateway, on: other.channel.embeddedEventLoop)
    }

    private static func connect(to gateway: Gateway, on loop: EmbeddedEventLoop) throws -> EmbeddedChannel {
        let channel = EmbeddedChannel(handler: ClientHandler(gateway: gateway), loop: loop)
        channel.connect(to: try SocketAddress(ipAddress: "127.0.0.1", port: 50_000), promise: nil)
        loop.run()
        return channel
    }

    var isConnected: Bool { channel.isActive }

    func send(_ bytes: some Sequence<UInt8>) throws {
        try channel.writeInbound(ByteBuffer(bytes: bytes))
        channel.embeddedEventLoop.run()
    }

    func send(_ text: String) throws { try send(Array(text.utf8)) }

    /// Everything that the gateway has sent since the last call.
    func received() throws -> String { String(decoding: try receivedBytes(), as: UTF8.self) }

    func receivedBytes() throws -> [UInt8] {
        channel.embeddedEventLoop.run()
        var bytes: [UInt8] = []
        while let buffer = try channel.readOutbound(as: ByteBuffer.self) { bytes += buffer.readableBytesView }
        return bytes
    }

    /// Sets whether the channel accepts output.
    func setWritable(_ isWritable: Bool) {
        channel.isWritable = isWritable
        channel.pipeline.fireChannelWritabilityChanged()
        channel.embeddedEventLoop.run()
    }

    func countReads() throws -> ReadCounter {
        let counter = ReadCounter()
        try channel.pipeline.syncOperations.addHandler(counter, position: .first)
        return counter
    }

    /// Sends a command, and returns everything that the gateway has sent.
    func ask(_ words: String...) throws -> String {
        try send(request(words))
        return try received()
    }
}

/// Counts the reads that reach the socket.
final class ReadCounter: ChannelOutboundHandler {
    typealias OutboundIn = ByteBuffer
    var count = 0

    func read(context: ChannelHandlerContext) {
        count += 1
        context.read()
    }
}

/// A command as a RESP array.
func request(_ words: [String]) -> [UInt8] { request(words.map { Array($0.utf8) }) }

func request(_ words: String...) -> [UInt8] { request(words) }

func request(_ words: [[UInt8]]) -> [UInt8] { Reply.strings(words).bytes(as: .resp2) }
