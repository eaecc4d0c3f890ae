import DecreeLoops
import DecreePaxos
import DecreeRESP
import DecreeReplica
import DecreeRouting
import DecreeRows
import NIOCore

/// Builds the reply to `DECREE WAITS`, which lists the commands that wait at this node, oldest first (docs/internals/waiting.md).
enum WaitingCommandsReport {
    private static let listedCommandsMax: Int = 1000

    static func buildReply(_ gateway: Gateway, completion: @escaping (Reply) -> Void) {
        gateway.gather { gateway in
            longestWaitingCommands(of: gateway.service.waitingCommands + gateway.handlersByClientID.values.compactMap(waitingCommand))
        } completion: { loops in
            completion(.array(longestWaitingCommands(of: loops.flatMap(\.self)).map(reply)))
        }
    }

    private static func longestWaitingCommands(of waits: [WaitingCommand]) -> [WaitingCommand] {
        Array(waits.sorted { $0.timeWaited > $1.timeWaited }.prefix(listedCommandsMax))
    }

    /// Returns what a connection is waiting for, if it is in a blocking command or has requests that it can't start yet. Otherwise nil.
    private static func waitingCommand(of handler: ClientHandler) -> WaitingCommand? {
        guard let client = handler.client else { return nil }
        let age = TimeSpan(nanoseconds: (handler.gateway.eventLoop.now - client.lastRequestAt).nanoseconds)
        if let blocked = handler.waitingRequests.blockedCommand {
            return WaitingCommand(
                .connection, for: .elementForBlockingCommand, timeWaited: age, firstKey: blocked.keys.first, connection: client.connectionID
            )
        }
        switch handler.flowControl.pauseReason {
        case .awaitingEarlierCommands:
            return WaitingCommand(.connection, for: .earlierCommand, timeWaited: age, firstKey: nil, connection: client.connectionID)
        case .tooManyUnansweredCommands, .tooManyUnsentReplyBytes:
            return WaitingCommand(.connection, for: .queueCapacity, timeWaited: age, firstKey: nil, connection: client.connectionID)
        case .awaitingInput, .yieldingToOtherClients, .acceptsNoMoreRequests: return nil
        }
    }

    private static func reply(for wait: WaitingCommand) -> Reply {
        let fields: [(String, Reply?)] = [
            ("at", .text(wait.location.rawValue)),
            ("for", .text(wait.reason.rawValue)),
            ("milliseconds", .integer(Int64(wait.timeWaited.milliseconds))),
            ("client", wait.connection.flatMap { $0.isRealClientConnection ? .integer(Int64(clamping: $0.rawValue)) : nil }),
            ("node", wait.originNode.map { .integer(Int64($0.rawValue)) }),
            ("shard", wait.shardName.map(Reply.text)),
            ("db", wait.firstKey.map { .integer(Int64(Database(of: $0).number)) }),
            ("key", wait.firstKey.map { .bulk(Database.name(of: $0)) }),
        ]
        return .map(fields.flatMap { name, value in value.map { [.text(name), $0] } ?? [] })
    }
}

extension ClientState {
    var connectionID: ConnectionID { ConnectionID(rawValue: id) }
}
