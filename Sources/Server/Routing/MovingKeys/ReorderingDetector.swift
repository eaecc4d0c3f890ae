import DecreeReplica
import DecreeShardState

/// Detects commands that were reordered during a key move: a shard refuses a command because the keys have moved away, takes the keys back,
/// and then accepts a later command of the same connection. Retrying the refused command would apply it out of order.
struct ReorderingDetector {
    private struct Pipeline {
        var inFlightCount: Int = 0
        var firstRefusedArrivalNumber: UInt64 = .max
        var lastAcceptedArrivalNumber: UInt64 = 0
    }

    private var pipelines: [ConnectionID: Pipeline] = [:]

    /// Whether the command must keep its order. Clients' commands and an embedding program's writes must, and internal commands need not.
    static func mustKeepOrder(_ command: Command, of connection: ConnectionID) -> Bool {
        guard case .mutation(let mutation) = command else { return connection.isRealClientConnection }
        return connection.isRealClientConnection || mutation.isFromClient
    }

    mutating func recordSend(of connection: ConnectionID) { pipelines[connection, default: Pipeline()].inFlightCount += 1 }

    /// Records the reply to the command with this arrival number. After the connection's last outstanding reply, returns the number of its
    /// last accepted command if that one has overtaken a refused command. Returns nil in all other cases.
    mutating func recordReply(_ reply: ServiceReply, to number: UInt64, of connection: ConnectionID) -> UInt64? {
        guard var pipeline = pipelines[connection] else { return nil }
        pipeline.inFlightCount -= 1
        if reply == .keysElsewhere {
            pipeline.firstRefusedArrivalNumber = min(pipeline.firstRefusedArrivalNumber, number)
        } else if !reply.isDefiniteFailure {
            pipeline.lastAcceptedArrivalNumber = max(pipeline.lastAcceptedArrivalNumber, number)
        }
        pipelines[connection] = pipeline.inFlightCount > 0 ? pipeline : nil
        return pipeline.inFlightCount == 0 && pipeline.firstRefusedArrivalNumber < pipeline.lastAcceptedArrivalNumber
            ? pipeline.lastAcceptedArrivalNumber : nil
    }
}
