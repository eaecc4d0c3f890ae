import DecreeLoops
import DecreePaxos
import DecreeRESP
import DecreeReplica
import DecreeRouting
import DecreeRows
import NIOCore

/// Builds the reply to `DECREE WAITS`, which lists the commands that wait at this node, oldest first (docs/internals/waiting.md).
enum WaitList {
    private static let entriesMax: Int = 1000

    static func gatherReply(_ gateway: Gateway, completion: @escaping (Reply) -> Void) {
        gateway.gather { gateway in
            oldest(of: gateway.service.waits + gateway.handlers.values.compactMap(currentWait))
        } completion: { loops in
            completion(.array(oldest(of: loops.flatMap(\.self)).map(reply)))
        }
    }

    private static func oldest(of waits: [Wait]) -> [Wait] { Array(waits.sorted { $0.age > $1.age }.prefix(entriesMax)) }

    /// Returns what a connection is waiting for, if it is in a blocking command or has requests that it can't start yet. Otherwise nil.
    private static func currentWait(of handler: ClientHandler) -> Wait? {
        guard let client = handler.client else { return nil }
        let age = TimeSpan(nanoseconds: (handler.gateway.eventLoop.now - client.lastRequestAt).nanoseconds)
        if let blocked = handler.waitingRequests.blockedCommand {
            return Wait(.connection, for: .elements, age: age, key: blocked.keys.first, connection: client.connectionID)
        }
        switch handler.flow.pauseReason {
        case .awaitingEarlierCommands: return Wait(.connection, for: .earlierCommand, age: age, key: nil, connection: client.connectionID)
        case .tooManyOutstanding, .replyBacklog:
            return Wait(.connection, for: .capacity, age: age, key: nil, connection: client.connectionID)
        case .awaitingInput, .yielding, .lastRequestTaken: return nil
        }
    }

    private static func reply(for wait: Wait) -> Reply {
        let fields: [(String, Reply?)] = [
            ("at", .text(wait.place.rawValue)),
            ("for", .text(wait.reason.rawValue)),
            ("milliseconds", .integer(Int64(wait.age.milliseconds))),
            ("client", wait.connection.flatMap { $0.isClient ? .integer(Int64(clamping: $0.rawValue)) : nil }),
            ("node", wait.node.map { .integer(Int64($0.rawValue)) }),
            ("shard", wait.shard.map(Reply.text)),
            ("db", wait.key.map { .integer(Int64(Database(of: $0).number)) }),
            ("key", wait.key.map { .bulk(Database.name(of: $0)) }),
        ]
        return .map(fields.flatMap { name, value in value.map { [.text(name), $0] } ?? [] })
    }
}

extension ClientState {
    var connectionID: ConnectionID { ConnectionID(rawValue: id) }
}
