import NIOCore
import NIOHTTP1

/// Handles one client's HTTP connection, and answers its requests in order.
final class HTTPConnection: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundOut = HTTPServerResponsePart

    private let state: HTTPServer.State
    private let respond: HTTPServer.RequestHandler
    private let sizeLimiter: RequestSizeLimiter
    /// The access rules; nil if the client needs no login.
    private var access: HTTPAccess?
    private var request: HTTPRequestHead?
    /// Complete requests that are not answered yet, oldest first. `sizeLimiter` limits their total size.
    private var queuedRequests: [HTTPRequestHead] = []
    private var isAnswering = false
    /// Whether the final response, which says why the connection closes, has been sent.
    private var isClosing = false
    private var closeTimer: Scheduled<Void>?

    static func add(to channel: any Channel, _ state: HTTPServer.State, _ access: HTTPAccess?, respond: @escaping HTTPServer.RequestHandler)
        throws
    {
        let sizeLimiter = RequestSizeLimiter(bytesMax: state.limits.requestBytesMax)
        let connection = HTTPConnection(state, sizeLimiter, respond)
        connection.access = access
        if let makeTLSHandler = access?.makeTLSHandler {
            let shared = NIOLoopBound<HTTPConnection>(connection, eventLoop: channel.eventLoop)
            try channel.pipeline.syncOperations.addHandler(makeTLSHandler { shared.value.access = nil })
        }
        try channel.pipeline.syncOperations.addHandlers([
            HTTPResponseEncoder(), sizeLimiter, ByteToMessageHandler(HTTPRequestDecoder()), connection,
        ])
    }

    private init(_ state: HTTPServer.State, _ sizeLimiter: RequestSizeLimiter, _ respond: @escaping HTTPServer.RequestHandler) {
        self.state = state
        self.respond = respond
        self.sizeLimiter = sizeLimiter
    }

    func channelActive(context: ChannelHandlerContext) {
        guard state.connections.count < state.limits.connectionsMax else {
            return sendLastAnswer(
                context, with: .line("\(state.limits.connectionsMax) connections are open already: close one", status: 503))
        }
        state.connections[ObjectIdentifier(context.channel)] = context.channel
        close(context, after: state.limits.idleTimeout)
        sizeLimiter.onRequestStart = { [self] in close(context, after: state.limits.requestTimeout) }
    }

    func channelInactive(context: ChannelHandlerContext) {
        closeTimer?.cancel()
        sizeLimiter.onRequestStart = {}
        state.connections[ObjectIdentifier(context.channel)] = nil
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .head(let head): request = head
        // GET and HEAD normally have no body. One that comes anyway is ignored, but counts towards the request's size.
        case .body: break
        case .end:
            guard let request = request.take() else { return }
            queuedRequests.append(request)
            answerNextRequest(context)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        switch error {
        case is RequestSizeLimiter.SizeLimitExceeded:
            sendLastAnswer(context, with: .line("a request may have \(state.limits.requestBytesMax) bytes", status: 431))
        case is HTTPParserError: sendLastAnswer(context, with: .line("this port speaks HTTP: send GET /", status: 400))
        default: context.close(promise: nil)
        }
    }

    private func answerNextRequest(_ context: ChannelHandlerContext) {
        guard !isAnswering, !isClosing, !queuedRequests.isEmpty else { return }
        isAnswering = true
        let request = queuedRequests.removeFirst()
        guard request.method == .GET || request.method == .HEAD else {
            let line = HTTPAnswer.line("only GET and HEAD are answered here", status: 405, fields: [.init("Allow", "GET, HEAD")])
            return sendLastAnswer(context, with: line)
        }
        let path = request.uri.prefix { $0 != "?" }
        if let refusal = access?.refusal(of: String(path), authorization: request.headers.first(name: "Authorization")) {
            return write(refusal, context, hasBody: request.method == .GET, isLast: true)
        }
        let context = NIOLoopBound(context, eventLoop: context.eventLoop)
        respond(String(path)).hop(to: context.value.eventLoop).assumeIsolated().whenComplete { [self] result in
            guard context.value.channel.isActive, !isClosing else { return }
            let answer = (try? result.get()) ?? .line("internal error: the node's log may say why", status: 500)
            write(answer, context.value, hasBody: request.method == .GET, isLast: !request.isKeepAlive)
        }
    }

    /// Sends the connection's last answer.
    private func sendLastAnswer(_ context: ChannelHandlerContext, with answer: HTTPAnswer) {
        guard !isClosing else { return }
        isClosing = true
        close(context, after: state.limits.requestTimeout)
        write(answer, context, hasBody: true, isLast: true)
    }

    private func write(_ answer: HTTPAnswer, _ context: ChannelHandlerContext, hasBody: Bool, isLast: Bool) {
        var headers = HTTPHeaders([
            ("Content-Type", answer.contentType), ("Content-Length", "\(answer.body.count)"), ("Cache-Control", "no-store"),
            ("X-Content-Type-Options", "nosniff"),
        ])
        for field in answer.fields { headers.add(name: field.name, value: field.value) }
        if isLast { headers.add(name: "Connection", value: "close") }
        let head = HTTPResponseHead(version: .http1_1, status: .init(statusCode: answer.status), headers: headers)
        context.write(wrapOutboundOut(.head(head)), promise: nil)
        if hasBody { context.write(wrapOutboundOut(.body(.byteBuffer(ByteBuffer(bytes: answer.body)))), promise: nil) }
        let context = NIOLoopBound(context, eventLoop: context.eventLoop)
        context.value.writeAndFlush(wrapOutboundOut(.end(nil))).assumeIsolated().whenComplete { [self] _ in
            guard !isLast else { return context.value.close(promise: nil) }
            isAnswering = false
            if queuedRequests.isEmpty {
                close(context.value, after: state.limits.idleTimeout)
                sizeLimiter.reset()
            } else {
                answerNextRequest(context.value)
            }
        }
    }

    /// Schedules the closing of the connection, and cancels the previous deadline.
    private func close(_ context: ChannelHandlerContext, after time: TimeAmount) {
        closeTimer?.cancel()
        let channel = context.channel
        closeTimer = context.eventLoop.scheduleTask(in: time) { channel.close(promise: nil) }
    }
}

/// Limits the total bytes of a request and of the pipelined requests behind it.
final class RequestSizeLimiter: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    struct SizeLimitExceeded: Error {}

    private let bytesMax: Int
    private var byteCount = 0
    var onRequestStart: () -> Void = {}

    init(bytesMax: Int) { self.bytesMax = bytesMax }

    func reset() { byteCount = 0 }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let isExceeded = byteCount > bytesMax
        if byteCount == 0 { onRequestStart() }
        byteCount += unwrapInboundIn(data).readableBytes
        if byteCount <= bytesMax {
            context.fireChannelRead(data)
        } else if !isExceeded {
            context.fireErrorCaught(SizeLimitExceeded())
        }
    }
}
