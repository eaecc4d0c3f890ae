import DecreeGateway
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeShardState
import NIOCore

/// Commands from the node's own process. They take the same path as clients' commands. Confined to one event loop.
final class LocalCommands {
    /// The maximum number of commands in flight. It equals the combined limit of 64 client connections.
    private static let inFlightMax = 65_536

    private let router: Router
    private let gateway: Gateway
    private var inFlightRequests: [UInt64: (answer: EventLoopPromise<ServiceReply>, cancel: () -> Void)] = [:]

    enum Request: Sendable {
        case command(Command)
        case words([Bytes])
        case map(Command, isLocal: Bool)
    }

    init(_ router: Router, _ gateway: Gateway) {
        self.router = router
        self.gateway = gateway
    }

    /// Starts the request, and later fulfills `answer`. `number` identifies the request for `cancel`, and must be unique.
    func execute(_ request: Request, number: UInt64, answer: EventLoopPromise<ServiceReply>) {
        guard inFlightRequests.count < Self.inFlightMax else {
            return answer.succeed(
                .failed(.busy("\(inFlightRequests.count) commands of this process have no answer yet: nothing has happened")))
        }
        inFlightRequests[number] = (answer, {})
        let completion: (ServiceReply) -> Void = { [self] in inFlightRequests.removeValue(forKey: number)?.answer.succeed($0) }
        switch request {
        case .command(let command):
            let writes = if case .mutation = command { true } else { false }
            inFlightRequests[number]?.cancel = { completion(.failed(.cancelled(mayHaveWritten: writes))) }
            router.execute(.command(command), completion: completion)
        case .words(let words):
            let embedded = InProcessRequest(words, gateway, completion: completion)
            inFlightRequests[number]?.cancel = embedded.cancel
        case .map(let command, let isLocal): router.clusterMapGroupExecutor?.execute(command, isLocal: isLocal, completion: completion)
        }
    }

    func cancel(_ number: UInt64) {
        guard let request = inFlightRequests[number] else { return }
        request.cancel()
    }

    /// Fails the commands that are still in flight.
    func stop() {
        let left = inFlightRequests.sorted { $0.key < $1.key }
        inFlightRequests = [:]
        for (_, request) in left { request.answer.succeed(.failed(.indeterminate("the node stopped before it had an answer"))) }
    }
}
