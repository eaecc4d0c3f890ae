/// The limits on a replica's files, caches and batches. The defaults suit a node. A simulation draws small limits at random, so that it
/// often reaches them.
package struct StorageLimits: Hashable, Sendable {
    /// A checkpoint is due when a commit leaves this many frames (of 4 KiB) in the file's write-ahead log.
    package var ledgerCheckpointFrames = DatabaseKind.ledger.checkpointFrames
    package var tableCheckpointFrames = DatabaseKind.table.checkpointFrames
    /// A long-running read transaction makes a write-ahead log grow. With this many frames in it, and less free space than
    /// `readerFreeBytesMin`, nothing more is written until the reader has left.
    package var ledgerWALFramesMax = 16_384
    package var tableWALFramesMax = 65_536
    /// The free space below which writes wait for a reader that keeps a write-ahead log too long. Nil means twice the reserve, which leaves
    /// the other shards space to go on.
    package var readerFreeBytesMin: UInt64?
    /// The delay before the retry of a batch that an open read transaction has blocked. Each attempt also waits for that reader, and
    /// proceeds as soon as it has left.
    package var readerRetryMilliseconds = Int64(Database.busyTimeoutMilliseconds)
    /// A table applies entries in memory first, and then writes them into its file in one batch. A batch is due at this many entries, or at this many
    /// bytes of entries or of the values that they have changed. As much again may gather while the batch is being written.
    package var unwrittenEntriesMax = 65_536
    package var unwrittenBytesMax = 32 << 20
    /// The size of the cache of recently used rows, and also of the cache of recently written collection elements. If there is a
    /// `CacheBudget`, the table's share of it replaces this limit.
    package var cachedBytesMax = 64 << 20
    /// The size up to which SQLite's page cache may grow while a batch is written, even beyond the table's share of the `CacheBudget`.
    package var batchPageBytes = DatabaseKind.table.cacheBytes
    /// The size of SQLite's page cache for a batch that changes no index. Changes of indexes add to it.
    package var batchPageBytesMin = 2 << 20
    /// The most pages that a read on the event loop may fetch from the kernel, which takes about 50 µs. With 0, such reads use only
    /// Decree's own memory.
    package var inlineReadPagesMax = 16
    /// Once reads have visited this many collection elements, which takes a few milliseconds, the table does its other work before the next
    /// read.
    package var elementsPerReadTurnMax: Int = 4096
    /// Recovery replays the log in chunks of at most this many bytes and entries. A start leaves the last chunk to the running replica, so
    /// that it serves sooner.
    package var replayBytesMax = 8 << 20
    package var replayEntriesMax = 16_384
    /// The maximum size of the log's rows. Beyond it, the ledger compacts even those that a slow follower still needs.
    package var logBytesMax = 256 << 20
    /// The size of a compaction step. A commit compacts only once at least the lower bound of slots is due. A step that deletes rows
    /// deletes at most the upper bound.
    package var compactionStepSlots = 256...1024
    /// The number of slots in a segment of the log. It applies to ledgers that are made from now on.
    package var logSegmentSlots = 1024
    /// A table's file returns free pages to the file system once more than this many, and more than a quarter of all pages, are free.
    package var tableFreePagesKept = 1024
    /// How many snapshots are kept, counted from the newest. Older ones are deleted.
    package var snapshotsMax = 2
    /// The time between two steps of the scrub, the background check of a table's pages. Each step reads 32 pages.
    package var scrubIntervalMilliseconds: Int64 = 100
    /// The space that the node keeps free on its disk. With less, it accepts only writes that free space.
    package var reserveBytes: UInt64 = 64 << 20
    var reserve: DiskReserve { DiskReserve(byteCount: reserveBytes) }

    /// The number of scrub passes without a change after which a table's file is closed. If it is set, an idle ledger also empties its
    /// write-ahead log. With nil neither happens.
    package var idleScrubPassesMax: Int?
    /// Whether a start closes the table's file right after opening it, to save memory. A table with a long write-ahead log stays open.
    package var closesTableAtStart = false
    /// Whether log entries without a command, which change no row, cause a batch. If not, they wait in memory for the next command, so that
    /// an election does not reopen a closed table.
    package var writesBatchesWithoutCommands = true

    /// How often a table checks, in each interval between two batches, whether its writes have paused so that it can write early. With 1,
    /// only a whole interval without writes counts as a pause.
    package var pauseChecksPerInterval = 1

    /// With more replicas than this, idle tables are closed, since their open files would be most of the node's memory.
    private static let openReplicasMax = 64
    private static let checkpointFramesMin = 256

    package init() {}

    /// Shrinks the batches to suit a small cache budget: fewer pages and fewer entries. `unwrittenBytesMax` stays, or each change of a long
    /// string would fill a batch.
    package mutating func fit(_ budget: CacheBudget) {
        batchPageBytes = min(batchPageBytes, budget.bytesPerCacheKind)
        unwrittenEntriesMax = min(unwrittenEntriesMax, budget.bytesPerCacheKind / 1024)
    }

    /// Limits a start's replay and caches to one replica's share of the memory. All replicas replay their logs at the same time, before the
    /// cache budget has been divided among them.
    package mutating func fit(_ budget: WriteBudget) {
        replayBytesMax = min(replayBytesMax, budget.shareBytes)
        cachedBytesMax = min(cachedBytesMax, budget.shareBytes)
    }

    package mutating func fit(replicaCount: Int) {
        if replicaCount > Self.openReplicasMax {
            idleScrubPassesMax = 3
            closesTableAtStart = true
            writesBatchesWithoutCommands = false
        } else {
            pauseChecksPerInterval = 5
        }
    }

    /// Sets the reserve, and limits batches and checkpoints to fit: on a full disk the reserve has to hold what a batch writes and what a checkpoint
    /// copies.
    package mutating func setReserve(_ byteCount: UInt64) {
        reserveBytes = byteCount
        let frames = max(Int(byteCount) / 4 / DatabaseKind.pageBytes, Self.checkpointFramesMin)
        ledgerCheckpointFrames = min(ledgerCheckpointFrames, frames)
        tableCheckpointFrames = min(tableCheckpointFrames, frames)
        unwrittenBytesMax = min(unwrittenBytesMax, Int(byteCount) / 2)
        unwrittenEntriesMax = min(unwrittenEntriesMax, Int(byteCount) / 1024)
    }
}
