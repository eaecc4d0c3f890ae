import DecreeClient
import DecreePaxos
import DecreeSQLite
import DecreeShardState
package import DecreeStorage

/// Applies logs to a temporary table, to find out what their entries did. It prints its progress.
package final class ScratchReplay {
    /// The storage environment for temporary tables. Its writes are not paced, and its caches are small.
    package static let environment: StorageEnvironment = {
        var limits = StorageLimits()
        limits.rowCacheBytesMax = 28 << 20
        limits.bytesPerBatchMax = 12 << 20
        limits.batchPageCacheBytesMax = 24 << 20
        return StorageEnvironment(vfs: LayeredVFS.plain, fileSystem: StorageEnvironment.onRealFileSystem().fileSystem, limits: limits)
    }()

    /// The table to replay on. Before each `run`, the caller fills it with the state that precedes the log.
    let table: BackupTable
    private var progress = ThrottledProgressLine()

    init(_ scratch: SQLScratch) throws { table = BackupTable(path: try scratch.path(), environment: Self.environment) }

    func run(_ log: BackupLog, through end: Slot, of shard: String, _ observer: BackupTable.ReplayObserver) throws {
        var observer = observer
        observer.onSlotApplied = { [self] slot in
            progress.print(
                "\(shard): has replayed \(log.slotBeforeFirstEntry.distance(to: slot)) of \(log.slotBeforeFirstEntry.distance(to: end)) entries"
            )
        }
        try table.rollForward(log, through: end, observer)
    }

    /// Replays the log, and returns the commands that were refused. The entries in `settling` cancel the writes still waiting at `end`.
    func refusals(in log: BackupLog, through end: Slot, settling: [SlottedEntry], of shard: String) throws -> RefusedCommandTable {
        var refusals = RefusedCommandTable()
        var observer = BackupTable.ReplayObserver()
        observer.onCommandsRefused = { refusals.add($1, at: $0) }
        try run(log, through: end, of: shard, observer)
        try table.replaySettlementEntries(settling, observer)
        try StoredTable(path: table.path).addDeferredCommandRefusals(to: &refusals)
        return refusals
    }
}
