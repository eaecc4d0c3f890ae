import DecreeReplica
import DecreeShardState

/// Detects that a shard has accepted a connection's command after refusing an earlier one because the keys had moved away. That happens if
/// the shard takes its keys back in between. Retrying the refused command would then apply it out of order.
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

    /// Records the reply to the command with this arrival number. Returns the number below which the connection's refused commands were
    /// overtaken, or nil if none were. Replies come in any order, so the result is nil until the connection's last reply.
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
