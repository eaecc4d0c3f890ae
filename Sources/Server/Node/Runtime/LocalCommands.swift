import DecreeReplica
import DecreeRouting
import DecreeShardState
import NIOCore

/// Commands from the node's own process. They take the same path as clients' commands. Confined to one event loop.
final class LocalCommands {
    /// As many as 64 connections may have.
    private static let waitingMax = 65_536

    private let router: Router
    private var waiting: [UInt64: EventLoopPromise<ServiceReply>] = [:]
    private var lastNumber: UInt64 = 0

    enum Target: Sendable {
        case shards
        case map(isLocal: Bool)
    }

    init(_ router: Router) { self.router = router }

    func execute(_ command: Command, at target: Target, answer: EventLoopPromise<ServiceReply>) {
        guard waiting.count < Self.waitingMax else {
            return answer.succeed(.failed(.busy("\(waiting.count) commands of this process have no answer yet: nothing has happened")))
        }
        lastNumber += 1
        let number = lastNumber
        waiting[number] = answer
        let completion: (ServiceReply) -> Void = { [self] in waiting.removeValue(forKey: number)?.succeed($0) }
        switch target {
        case .shards: router.execute(.command(command), completion: completion)
        case .map(let isLocal): router.map?.execute(command, isLocal: isLocal, completion: completion)
        }
    }

    /// Fails the commands that are still in flight.
    func stop() {
        let left = waiting.sorted { $0.key < $1.key }
        waiting = [:]
        for (_, answer) in left { answer.succeed(.failed(.indeterminate("the node has stopped before it had an answer"))) }
    }
}
