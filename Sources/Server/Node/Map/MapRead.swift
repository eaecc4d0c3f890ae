import DecreeClusterFile
import DecreeReplica
import DecreeShardState

/// One read of the map, which takes up to three queries. The caller executes `command` and passes the reply on, until the read is done.
struct MapRead {
    enum Progress {
        case needsQuery
        /// The read has finished. The map is nil if its table is empty.
        case done(ClusterMap?)
    }

    private enum Phase {
        case head
        case lists(HeaderRows)
        case rows(HeaderRows)
    }

    private struct HeaderRows {
        let epoch: Int
        let values: [String: String]
    }

    let isLocal: Bool
    private let knownMap: ClusterMap?
    private var phase: Phase = .head
    private var keys: [String] = [MapRows.epochKey, MapRows.pendingChangeKey, MapRows.backupTimeKey]

    /// Starts a read. If the map still has the epoch of `knownMap`, its rows are not read again.
    init(knownMap: ClusterMap?, isLocal: Bool) {
        self.knownMap = knownMap
        self.isLocal = isLocal
    }

    var command: Command { MapRows.query(keys) }

    /// Handles the reply to `command`. If it has the last backup's time, `recordBackupTime` gets that, in milliseconds since 1970.
    mutating func received(_ reply: ServiceReply, recordBackupTime: (UInt64) -> Void) throws(ExitFailure) -> Progress {
        var values = try MapRows.values(of: keys, in: reply)
        switch phase {
        case .head:
            if let time = values[MapRows.backupTimeKey].flatMap({ UInt64($0) }) { recordBackupTime(time) }
            guard let epoch = values[MapRows.epochKey].flatMap({ Int($0) }) else { return .done(nil) }
            if let knownMap, knownMap.epoch == epoch {
                return .done(ClusterMap(epoch: epoch, rows: knownMap.rows, change: values[MapRows.pendingChangeKey]))
            }
            phase = .lists(HeaderRows(epoch: epoch, values: values))
            keys = ClusterRows.lists
            return .needsQuery
        case .lists(let head):
            phase = .rows(head)
            keys = ClusterRows(values: values).listedKeys + ClusterRows.lists + [MapRows.epochKey]
            return .needsQuery
        case .rows(let head):
            guard values.removeValue(forKey: MapRows.epochKey) == head.values[MapRows.epochKey] else {
                throw .unavailable("the map is changing: try again")
            }
            return .done(ClusterMap(epoch: head.epoch, rows: ClusterRows(values: values), change: head.values[MapRows.pendingChangeKey]))
        }
    }
}
