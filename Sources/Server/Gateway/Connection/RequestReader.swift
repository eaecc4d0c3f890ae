import Commands
import NIOCore
import RESP

/// Buffers a connection's input, and turns its requests into actions.
///
/// This is a class because a command may close its own connection, which discards the input, while its request is being interpreted.
final class RequestReader {
    var current: CurrentRequest = CurrentRequest()

    private let gateway: Gateway
    private var input: ByteBuffer = ByteBuffer()
    private var scanner: RequestScanner
    /// The long request at the start of the input, once the worker has parsed it.
    private var parsed: ParsedRequest?

    init(_ gateway: Gateway) {
        self.gateway = gateway
        scanner = RequestScanner(limits: gateway.limits.request)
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

    /// Drops the buffered input, and frees its memory.
    func discardInput() { input = ByteBuffer() }

    /// Nil if the input holds no whole request, or the worker has begun to parse it.
    func nextAction(_ interpreter: CommandInterpreter, for handler: ClientHandler) -> Action? {
        while input.readableBytes > 0 {
            var progress: RequestScanner.Progress = .incomplete
            var action: Action?
            var failure: ProtocolError?
            scanner.isRestricted = interpreter.client.user == nil
            input.withUnsafeReadableBytes { bytes in
                do throws(ProtocolError) {
                    progress = try scanner.scan(bytes)
                    guard case .request = progress else { return }
                    let byteCount: Int = scanner.position
                    if byteCount >= gateway.limits.longRequestBytes, beginParsing(for: interpreter.client, handler) {
                        progress = .incomplete
                        return
                    }
                    action = scanner.withArguments(in: bytes) { interpret($0, byteCount: byteCount, interpreter, handler) }
                } catch {
                    failure = error
                }
            }
            if let failure {
                gateway.counters.protocolErrors += 1
                return .lastReply(.error("ERR Protocol error: \(failure.text)"))
            }
            if case .incomplete = progress { return nil }
            input.moveReaderIndex(forwardBy: scanner.position)
            scanner.reset()
            if let action { return action }
        }
        return nil
    }

    /// Returns true if the worker parses the request. The request stays in the input, and is checked and counted only when it is taken.
    private func beginParsing(for client: ClientState, _ handler: ClientHandler) -> Bool {
        guard parsed == nil, let work: LongWork = LongWork(gateway) else { return false }
        let hasBegun: Bool = work.parse(input, scanner, of: client) { [self] request in
            parsed = request
            handler.barrier = nil
            handler.scheduleProcessing()
        }
        if hasBegun { handler.barrier = .parsing }
        return hasBegun
    }

    private func interpret(_ arguments: Arguments, byteCount: Int, _ interpreter: CommandInterpreter, _ handler: ClientHandler) -> Action {
        current.countWork(of: arguments, byteCount: byteCount, isInTransaction: interpreter.client.transaction != nil)
        interpreter.client.lastRequestAt = current.startedAt
        let action: Action = interpreter.interpret(arguments, parsed: parsed.take())
        handler.waiting.keepArguments(arguments, of: action, gateway)
        if gateway.hasMonitors, interpreter.client.lastCommand?.flags.contains(.admin) == false {
            gateway.show(arguments, of: interpreter.client)
        }
        if case .reply(.error(let text)) = action { gateway.clock.countError(text.utf8, command: interpreter.client.lastCommand?.ordinal) }
        if action.isAnswered {
            current.startedAt = gateway.clock.answeredAtOnce(arguments, since: current.startedAt, interpreter.client)
        } else if gateway.clock.slowLog.thresholdMicroseconds != nil {
            current.keepCopy(of: arguments, isOnlyRequest: handler.replies.ring.isEmpty)
        }
        return action
    }
}
