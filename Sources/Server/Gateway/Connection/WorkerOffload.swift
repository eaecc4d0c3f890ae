import DecreeCommands
import DecreeRESP
import DecreeRESPWriter
import DecreeReplica
import DecreeRows
import NIOCore

/// The result of parsing a long request on the `GatewayWorker`. It is a class so that the optional parameter that carries it costs only a
/// nil pointer for ordinary requests.
final class WorkerParseResult: Sendable {
    let result: Result<ParsedCommand, RequestError>

    init(_ parse: () throws(RequestError) -> ParsedCommand) { result = Result(catching: parse) }
}

/// Moves the parsing of a long request, or the encoding of a long reply, from the event loop to the `GatewayWorker`.
struct WorkerOffload {
    private let worker: GatewayWorker
    private let gateway: Gateway

    /// Returns nil if the node has no worker thread, or its queue is full. The caller then has to parse or encode on the event loop.
    init?(_ gateway: Gateway) {
        guard let worker: GatewayWorker = gateway.shared.worker, worker.hasCapacity else { return nil }
        self.worker = worker
        self.gateway = gateway
    }

    /// Parses the request that `scanner` has found in `input`, on the worker thread. Returns false, and does nothing, if it is not a
    /// command on keys, or if the client is within `MULTI`.
    func parse(_ input: ByteBuffer, _ scanner: RequestScanner, of client: ClientState, completion: @escaping (WorkerParseResult) -> Void)
        -> Bool
    {
        @Sendable func withArguments<Value>(_ body: (Arguments) -> Value) -> Value {
            input.withUnsafeReadableBytes { scanner.withArguments(in: $0, body) }
        }
        guard client.transaction == nil, let command: DataCommand = withArguments({ (try? CommandTable.command(of: $0))?.dataCommand })
        else {
            return false
        }
        let parser = gateway.parser
        let database = client.database
        let encodings = gateway.options.encodingThresholds
        let parse: @Sendable () -> WorkerParseResult = {
            withArguments { arguments in
                WorkerParseResult { () throws(RequestError) in try parser.parse(command, arguments, in: database, encodings: encodings) }
            }
        }
        worker.run(for: gateway.eventLoop, parse, completion: completion)
        return true
    }

    func encode(_ answer: PendingReplyRing.Answer, for slot: PendingReplyRing.Slot, completion: @escaping (ByteBuffer) -> Void) {
        let form = slot.replyForm
        let version = slot.protocolVersion
        let encode: @Sendable () -> ByteBuffer = {
            var bytes = ByteBuffer()
            bytes.write(answer, in: form, as: version)
            return bytes
        }
        worker.run(for: gateway.eventLoop, encode, completion: completion)
    }
}

extension PendingReplyRing.Answer {
    func hasItemCount(atLeast count: Int) -> Bool {
        switch self {
        case .fromCommandService(.outcome(let outcome)): outcome.itemCount(upTo: count) >= count
        case .transaction(let outcomes, _): Outcome.items(outcomes).itemCount(upTo: count) >= count
        case .fromGateway(.array(let items)): items.count >= count
        case .fromGateway(.strings(let strings)): strings.count >= count
        default: false
        }
    }
}

extension Outcome {
    /// Counts the items in this command result, including nested ones. To save time, it stops counting nested items once it has reached
    /// `limit`.
    fileprivate func itemCount(upTo limit: Int) -> Int {
        switch self {
        case .values(let values): return values.count
        case .integers(let numbers): return numbers.count
        case .page(_, let keys): return keys.count
        case .items(let parts), .transaction(let parts?):
            var count = parts.count
            for part in parts {
                guard count < limit else { break }
                count += part.itemCount(upTo: limit - count)
            }
            return count
        default: return 0
        }
    }
}
