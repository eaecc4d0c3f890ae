/// The limits on a replica's files, caches and batches of writes. The defaults are for production. The simulator picks small limits at
/// random, so that its runs often reach them.
package struct StorageLimits: Hashable, Sendable {
    /// A checkpoint is due when a commit leaves this many frames (of 4 KiB) in the file's write-ahead log.
    package var ledgerFramesPerCheckpoint = DatabaseKind.ledger.walFramesPerCheckpoint
    package var tableFramesPerCheckpoint = DatabaseKind.table.walFramesPerCheckpoint
    /// The length limit of the ledger's write-ahead log, in frames. A long-running reader makes that log grow. Once it is this long and
    /// free disk space is below `freeBytesMinForWALGrowth`, writes wait until the reader has finished.
    package var ledgerWALFramesMax = 16_384
    package var tableWALFramesMax = 65_536
    /// The free disk space below which writes wait rather than extend a write-ahead log that a reader has made too long. Nil means twice
    /// `diskReserveBytes`, which leaves the other shards enough space to keep writing.
    package var freeBytesMinForWALGrowth: UInt64?
    /// The delay before a table retries a batch of writes that an open read transaction has blocked. Each attempt also waits for that
    /// transaction, and proceeds as soon as it ends.
    package var blockedBatchRetryMilliseconds = Int64(Database.busyTimeoutMilliseconds)
    /// A table applies log entries in memory first, and later writes them to its file in one batch. A batch is due at `entriesPerBatchMax`
    /// entries, or once the entries or the changed values reach `bytesPerBatchMax`. A second batch can fill while the first is being
    /// written.
    package var entriesPerBatchMax = 65_536
    package var bytesPerBatchMax = 32 << 20
    /// The size of the cache of recently used rows, and also of the cache of recently written collection elements. If there is a
    /// `CacheBudget`, the table's share of it replaces this limit.
    package var rowCacheBytesMax = 64 << 20
    /// The size up to which SQLite's page cache may grow while a table writes a batch, even beyond the table's share of the `CacheBudget`.
    package var batchPageCacheBytesMax = DatabaseKind.table.pageCacheBytes
    /// The minimum size of SQLite's page cache while a table writes a batch. It grows with each index change, which can touch any page.
    package var batchPageCacheBytesMin = 2 << 20
    /// The most database pages that a read command may fetch from the kernel while it runs on the event loop. The default takes about 50
    /// µs. With 0, the event loop answers only from this process's caches.
    package var pagesPerEventLoopReadMax = 16
    /// After read commands have visited this many collection elements, which takes a few milliseconds, the table yields to its other queued
    /// work before it runs the next read.
    package var elementsReadBeforeYield: Int = 4096
    /// At startup, the log is replayed into the table in chunks of at most this many bytes and entries. The last chunk is applied only once
    /// the replica is running, so that it starts to serve sooner.
    package var logReplayChunkBytesMax = 8 << 20
    package var logReplayChunkEntriesMax = 16_384
    /// The maximum total size of the Paxos log. Beyond it, the ledger compacts even entries that a slow follower still needs.
    package var logBytesMax = 256 << 20
    /// The fewest and the most slots in one step of log compaction. A commit compacts the log only if at least `lowerBound` slots can be
    /// removed. `upperBound` limits only a step that also deletes their rows.
    package var slotsPerCompactionStep = 256...1024
    /// The number of slots in a log segment, the unit in which the ledger reuses row ids. An existing ledger keeps the number that it was
    /// created with.
    package var slotsPerLogSegment = 1024
    /// A table's file returns free pages to the file system once more than this many, and more than a quarter of all pages, are free.
    package var tableFreePagesBeforeVacuum = 1024
    /// How many snapshots are kept, counted from the newest. Older ones are deleted.
    package var snapshotsKeptMax = 2
    /// The time between two steps of the scrub, the background check of a table's pages. Each step reads 32 pages.
    package var scrubIntervalMilliseconds: Int64 = 100
    /// The disk space that the node keeps free. With less, it accepts only commands that free space, such as deletes.
    package var diskReserveBytes: UInt64 = 64 << 20
    var diskReserve: DiskReserve { DiskReserve(byteCount: diskReserveBytes) }

    /// The number of scrub passes (background checks of all pages) without a write after which a table's file is closed. Nil turns that off.
    package var scrubPassesBeforeIdleTableCloses: Int?
    /// Whether idle ledgers and tables empty their write-ahead logs, which the next start would have to read and rewrite.
    package var truncatesIdleWALs = false
    /// Whether a starting node closes each table's file right after opening it, to save memory. A table with a long write-ahead log stays
    /// open.
    package var closesTableFileAfterStartup = false
    /// Whether log entries without a command, such as a new leader's no-op, make a table write to its file. If not, they stay in memory
    /// until the next command, so that an election does not reopen an idle table's closed file.
    package var flushesTableForNoOpEntries = true

    /// How many times per batch delay a table checks whether clients have stopped writing, in which case it writes its batch early. With 1,
    /// it notices only a pause that lasts the whole delay.
    package var writePauseChecksPerBatchDelay = 1

    /// With more replicas than this, idle tables are closed, since their open files would be most of the node's memory.
    private static let alwaysOpenTablesMax = 64
    private static let framesPerCheckpointMin = 256

    package init() {}

    /// Shrinks the tables' batches of writes to suit a small cache budget: a smaller page cache and fewer entries. `bytesPerBatchMax` stays
    /// as it is, since otherwise a single change of a long string would fill a batch.
    package mutating func shrinkToFit(_ budget: CacheBudget) {
        batchPageCacheBytesMax = min(batchPageCacheBytesMax, budget.bytesPerCacheKind)
        entriesPerBatchMax = min(entriesPerBatchMax, budget.bytesPerCacheKind / 1024)
    }

    /// Limits the log replay at startup, and the row cache, to one replica's share of the memory. All replicas replay their logs at the
    /// same time, before the cache budget has been divided among them.
    package mutating func shrinkToFit(_ budget: WriteMemoryBudget) {
        logReplayChunkBytesMax = min(logReplayChunkBytesMax, budget.bytesPerReplica)
        rowCacheBytesMax = min(rowCacheBytesMax, budget.bytesPerReplica)
    }

    package mutating func tune(forReplicaCount replicaCount: Int) {
        truncatesIdleWALs = true
        if replicaCount > Self.alwaysOpenTablesMax {
            scrubPassesBeforeIdleTableCloses = 3
            closesTableFileAfterStartup = true
            flushesTableForNoOpEntries = false
        } else {
            writePauseChecksPerBatchDelay = 5
        }
    }

    /// Sets the disk space that is held back for a full disk. It also shrinks batches of writes and checkpoints, since on a full disk both
    /// have to fit into that space.
    package mutating func setDiskReserve(_ byteCount: UInt64) {
        diskReserveBytes = byteCount
        let frames = max(Int(byteCount) / 4 / DatabaseKind.pageBytes, Self.framesPerCheckpointMin)
        ledgerFramesPerCheckpoint = min(ledgerFramesPerCheckpoint, frames)
        tableFramesPerCheckpoint = min(tableFramesPerCheckpoint, frames)
        bytesPerBatchMax = min(bytesPerBatchMax, Int(byteCount) / 2)
        entriesPerBatchMax = min(entriesPerBatchMax, Int(byteCount) / 1024)
    }
}
