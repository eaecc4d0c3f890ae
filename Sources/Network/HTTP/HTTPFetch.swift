package import DecreeSharding
import Glibc
package import NIOCore
import NIOHTTP1
import NIOPosix

/// Fetches a document from another node's HTTP port, on a connection of its own. Time and size are bounded.
package enum HTTPFetch {
    /// Why the fetch failed, in a few words.
    package struct Failure: Error, Hashable, Sendable, CustomStringConvertible {
        package let description: String
    }

    private static let documentBytesMax = 8 << 20

    /// Sends a GET request, and returns the response's body. `makeTLSHandler` makes the connection's TLS handler.
    package static func get(
        _ path: String, from address: Address, within time: TimeAmount, on eventLoop: any EventLoop,
        makeTLSHandler: (@Sendable () throws -> any ChannelHandler)? = nil
    ) -> EventLoopFuture<[UInt8]> {
        let promise = eventLoop.makePromise(of: [UInt8].self)
        let deadline = eventLoop.scheduleTask(in: time) { promise.fail(Failure(description: "no answer in time")) }
        promise.futureResult.whenComplete { _ in deadline.cancel() }
        let bootstrap = ClientBootstrap(group: eventLoop).connectTimeout(time).channelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
                if let makeTLSHandler { try channel.pipeline.syncOperations.addHandler(try makeTLSHandler()) }
                try channel.pipeline.syncOperations.addHTTPClientHandlers()
                try channel.pipeline.syncOperations.addHandler(ResponseBodyReader(bytesMax: documentBytesMax, promise))
            }
        }
        bootstrap.connect(host: address.host, port: address.port).whenComplete { result in
            switch result {
            case .failure(let error): promise.fail(Failure(description: failureText(error)))
            case .success(let channel):
                promise.futureResult.whenComplete { _ in channel.close(promise: nil) }
                let headers = HTTPHeaders([("Host", address.description), ("Connection", "close")])
                channel.write(HTTPClientRequestPart.head(.init(version: .http1_1, method: .GET, uri: path, headers: headers)), promise: nil)
                channel.writeAndFlush(HTTPClientRequestPart.end(nil), promise: nil)
            }
        }
        return promise.futureResult
    }

    private static func failureText(_ error: any Error) -> String {
        let cause = (error as? NIOConnectionError)?.connectionErrors.first?.error ?? error
        if let code = (cause as? IOError)?.errnoCode { return String(cString: strerror(code)) }
        if case ChannelError.connectTimeout = cause { return "no answer in time" }
        return "can't be reached"
    }
}

private final class ResponseBodyReader: ChannelInboundHandler {
    typealias InboundIn = HTTPClientResponsePart

    private let bytesMax: Int
    private let promise: EventLoopPromise<[UInt8]>
    private var document: [UInt8] = []

    init(bytesMax: Int, _ promise: EventLoopPromise<[UInt8]>) {
        self.bytesMax = bytesMax
        self.promise = promise
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .head(let head) where head.status != .ok: fail("answers with status \(head.status.code)")
        case .head: break
        case .body(let chunk) where document.count + chunk.readableBytes > bytesMax: fail("answers with more than \(bytesMax) bytes")
        case .body(let chunk): document += chunk.readableBytesView
        case .end: promise.succeed(document)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { fail("does not answer like a Decree node") }

    func channelInactive(context: ChannelHandlerContext) { fail("closed the connection") }

    private func fail(_ text: String) { promise.fail(HTTPFetch.Failure(description: text)) }
}
