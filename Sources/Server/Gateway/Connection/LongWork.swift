import DecreeCommands
import DecreeRESP
import DecreeRESPWriter
import DecreeReplica
import DecreeRows
import NIOCore

/// What the worker has made of a long request. It is a class, so that the many requests without one pass only a nil reference.
final class ParsedRequest: Sendable {
    let result: Result<ParsedCommand, RequestError>

    init(_ parse: () throws(RequestError) -> ParsedCommand) { result = Result(catching: parse) }
}

/// What a connection gives to the `GatewayWorker`.
struct LongWork {
    private let worker: GatewayWorker
    private let gateway: Gateway

    /// Nil if the event loop has to do the work.
    init?(_ gateway: Gateway) {
        guard let worker: GatewayWorker = gateway.shared.worker, worker.hasCapacity else { return nil }
        self.worker = worker
        self.gateway = gateway
    }

    /// Parses the request that `scanner` has found in `input`. Returns false if it is none for the parser.
    func parse(_ input: ByteBuffer, _ scanner: RequestScanner, of client: ClientState, completion: @escaping (ParsedRequest) -> Void)
        -> Bool
    {
        @Sendable func withArguments<Value>(_ body: (Arguments) -> Value) -> Value {
            input.withUnsafeReadableBytes { scanner.withArguments(in: $0, body) }
        }
        guard client.transaction == nil, let command: DataCommand = withArguments({ (try? CommandTable.command(of: $0))?.data }) else {
            return false
        }
        let parser: CommandParser = gateway.parser
        let database: Database = client.database
        let encodings: EncodingBounds = gateway.options.encodings
        let parse: @Sendable () -> ParsedRequest = {
            withArguments { arguments in
                ParsedRequest { () throws(RequestError) in try parser.parse(command, arguments, in: database, encodings: encodings) }
            }
        }
        worker.run(for: gateway.eventLoop, parse, completion: completion)
        return true
    }

    func encode(_ answer: ReplyRing.Answer, for slot: ReplyRing.Slot, completion: @escaping (ByteBuffer) -> Void) {
        let form: ReplyForm = slot.form
        let version: ProtocolVersion = slot.version
        let encode: @Sendable () -> ByteBuffer = {
            var bytes = ByteBuffer()
            bytes.write(answer, in: form, as: version)
            return bytes
        }
        worker.run(for: gateway.eventLoop, encode, completion: completion)
    }
}

extension ReplyRing.Answer {
    func hasItems(atLeast count: Int) -> Bool {
        switch self {
        case .service(.outcome(let outcome)): outcome.itemCount(upTo: count) >= count
        case .transaction(let outcomes, _): Outcome.items(outcomes).itemCount(upTo: count) >= count
        case .reply(.array(let items)): items.count >= count
        case .reply(.strings(let strings)): strings.count >= count
        default: false
        }
    }
}

extension Outcome {
    /// It may stop counting at `limit`.
    fileprivate func itemCount(upTo limit: Int) -> Int {
        switch self {
        case .values(let values): return values.count
        case .integers(let numbers): return numbers.count
        case .page(_, let keys): return keys.count
        case .items(let parts), .transaction(let parts?):
            var count: Int = parts.count
            for part in parts {
                guard count < limit else { break }
                count += part.itemCount(upTo: limit - count)
            }
            return count
        default: return 0
        }
    }
}
