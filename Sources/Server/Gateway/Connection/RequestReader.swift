import DecreeCommands
import DecreeRESP
import NIOCore

/// Buffers a connection's input, and turns each complete request into an `Action`.
///
/// This is a class because it is reentrant: a command may close its own connection, which discards the input while that command is being
/// interpreted.
final class RequestReader {
    var currentRequest = CurrentRequestMetrics()

    private let gateway: Gateway
    private var input = ByteBuffer()
    private var scanner: RequestScanner
    /// The parsed form of the long request at the start of the input, once the worker thread has finished parsing it.
    private var parsedLongRequest: WorkerParseResult?
    private(set) var isParsingOnWorker: Bool = false

    init(_ gateway: Gateway) {
        self.gateway = gateway
        scanner = RequestScanner(limits: gateway.limits.requestParsingLimits)
    }

    var bufferedBytes: Int { input.readableBytes }

    func append(_ bytes: inout ByteBuffer) {
        if input.readableBytes == 0 {
            input = bytes
        } else {
            if input.readerIndex > input.readableBytes { input.discardReadBytes() }
            input.writeBuffer(&bytes)
        }
    }

    func discardInput() { input = ByteBuffer() }

    func takeBufferedInput() -> ByteBuffer { exchange(&input, with: ByteBuffer()) }

    enum NextRequest {
        /// The input holds no complete request, or the request is long and is being parsed on the worker thread.
        case incompleteOrBeingParsed
        /// The request was empty, and gets no reply.
        case emptyRequest
        /// The request was a short read that the fast path has already answered. Its reply is in the output buffer, or is held.
        case answeredInline
        case action(Action)
    }

    func parseNextRequest(_ interpreter: CommandInterpreter, for handler: ClientHandler) -> NextRequest {
        guard input.readableBytes > 0 else { return .incompleteOrBeingParsed }
        scanner.isUnauthenticated = interpreter.client.user == nil
        let taken: NextRequest = input.withUnsafeReadableBytes { bytes in
            do throws(ProtocolError) {
                switch try scanner.scan(bytes) {
                case .incomplete: return .incompleteOrBeingParsed
                case .empty: return .emptyRequest
                case .request: break
                }
            } catch {
                gateway.counters.protocolErrors += 1
                return .action(.replyAndClose(.error("ERR Protocol error: \(error.text)")))
            }
            let byteCount = scanner.position
            if byteCount >= gateway.limits.requestBytesMinForOffload, beginParsingOnWorker(for: interpreter.client, handler) {
                return .incompleteOrBeingParsed
            }
            return scanner.withArguments(in: bytes) { interpret($0, byteCount: byteCount, interpreter, handler) }
        }
        if case .incompleteOrBeingParsed = taken { return taken }
        // The request may have closed its connection and so discarded the input, hence the `min`.
        input.moveReaderIndex(forwardBy: min(scanner.position, input.readableBytes))
        scanner.reset()
        return taken
    }

    /// Hands a long request to the worker thread for parsing, and returns whether the worker accepted it. The request stays in the input.
    /// Its ACL check and its statistics follow when it is started, after parsing.
    private func beginParsingOnWorker(for client: ClientState, _ handler: ClientHandler) -> Bool {
        guard parsedLongRequest == nil, let work = WorkerOffload(gateway) else { return false }
        isParsingOnWorker = work.parse(input, scanner, of: client) { [self] request in
            parsedLongRequest = request
            isParsingOnWorker = false
            handler.scheduleProcessing()
        }
        return isParsingOnWorker
    }

    private func interpret(_ arguments: Arguments, byteCount: Int, _ interpreter: CommandInterpreter, _ handler: ClientHandler)
        -> NextRequest
    {
        let client = interpreter.client
        currentRequest.countWorkUnits(of: arguments, byteCount: byteCount, isInTransaction: client.transaction != nil)
        client.lastRequestAt = currentRequest.startedAt
        let reads = handler.inlineReadPath
        let action = interpreter.interpret(arguments, parsed: parsedLongRequest.take(), inlineReadPath: reads)
        if gateway.hasMonitors, client.lastCommand?.flags.contains(.admin) == false { gateway.sendToMonitors(arguments, of: client) }
        guard let action else {
            currentRequest.startedAt = gateway.latencyRecorder.recordInlineReplyReturningNow(
                arguments, since: currentRequest.startedAt, client, readFromShard: reads.shardOfLastRead, isHeld: reads.isLastReplyHeld)
            return .answeredInline
        }
        handler.waitingRequests.keepArgumentsForACLRecheck(arguments, of: action, gateway)
        if case .reply(.error(let text)) = action {
            gateway.latencyRecorder.countErrorReply(text.utf8, command: client.lastCommand?.statisticsIndex)
        }
        if action.isAnsweredByGateway {
            currentRequest.startedAt = gateway.latencyRecorder.recordInlineReplyReturningNow(
                arguments, since: currentRequest.startedAt, client)
        } else if gateway.latencyRecorder.slowLogSettings.slowerThanMicroseconds != nil {
            currentRequest.copyForSlowLog(of: arguments, discardsEarlierCopies: handler.replies.pendingReplies.isEmpty)
        }
        return .action(action)
    }
}
