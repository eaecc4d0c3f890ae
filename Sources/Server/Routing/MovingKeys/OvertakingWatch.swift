import DecreeReplica
import DecreeShardState

/// Notices when a later command of a connection overtakes one that a shard has refused because its keys were elsewhere. That happens if
/// the shard takes its keys back between the two. A retry of the refused command would then take effect out of order.
struct OvertakingWatch {
    private struct Pipeline {
        var inFlightCount: Int = 0
        var earliestRefused: UInt64 = .max
        var latestTaken: UInt64 = 0
    }

    private var pipelines: [ConnectionID: Pipeline] = [:]

    /// The node's own reads and the steps of transactions have no order among each other. An embedding program's writes do.
    static func needsOrder(_ command: Command, of connection: ConnectionID) -> Bool {
        guard case .mutation(let mutation) = command else { return connection.isRealClientConnection }
        return connection.isRealClientConnection || mutation.isFromClient
    }

    mutating func recordSend(of connection: ConnectionID) { pipelines[connection, default: Pipeline()].inFlightCount += 1 }

    /// `number` gives the command's order of arrival. With the connection's last reply, this returns the number below which its refused
    /// commands have been overtaken, if there are any. Replies can come in any order, so that is not known sooner.
    mutating func record(_ reply: ServiceReply, to number: UInt64, of connection: ConnectionID) -> UInt64? {
        guard var pipeline = pipelines[connection] else { return nil }
        pipeline.inFlightCount -= 1
        if reply == .keysElsewhere {
            pipeline.earliestRefused = min(pipeline.earliestRefused, number)
        } else if !reply.isDefiniteFailure {
            pipeline.latestTaken = max(pipeline.latestTaken, number)
        }
        pipelines[connection] = pipeline.inFlightCount > 0 ? pipeline : nil
        return pipeline.inFlightCount == 0 && pipeline.earliestRefused < pipeline.latestTaken ? pipeline.latestTaken : nil
    }
}
