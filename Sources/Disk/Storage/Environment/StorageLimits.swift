/// How large a replica's files may grow. The defaults suit a node. A simulation draws small limits at random, so that it often reaches them.
package struct StorageLimits: Hashable, Sendable {
    /// A checkpoint is due when a commit leaves this many frames (of 4 KiB) in the file's write-ahead log.
    package var ledgerCheckpointFrames = DatabaseKind.ledger.checkpointFrames
    package var tableCheckpointFrames = DatabaseKind.table.checkpointFrames
    /// A long-running read transaction makes a write-ahead log grow. With this many frames in it, and less free space than
    /// `readerFreeBytesMin`, nothing more is written until the reader has left.
    package var ledgerFramesMax = 16_384
    package var tableFramesMax = 65_536
    /// Nil stands for twice the reserve, so that the other shards can go on.
    package var readerFreeBytesMin: UInt64?
    /// The time between two attempts at a batch that a reader prevents. Each attempt also waits for the reader, and goes on once it has left.
    package var readerRetryMilliseconds = Int64(Database.busySliceMilliseconds)
    /// A table applies entries in memory first, and then writes them into its file in one batch. A batch is due at this many entries, or at this many
    /// bytes of entries or of the values that they have changed. As much again may gather while the batch is being written.
    package var unwrittenEntriesMax = 65_536
    package var unwrittenBytesMax = 32 << 20
    /// Rows that were used lately stay in memory, up to this many bytes. So do as many bytes of the elements that were written lately. The
    /// table's share of a `CacheBudget` replaces this limit.
    package var cachedBytesMax = 64 << 20
    /// While a batch is written, its pages may take this much, whatever the table's share is.
    package var batchPageBytes = DatabaseKind.table.cacheBytes
    /// The pages of a batch that changes no index take only this much.
    package var batchPageBytesMin = 2 << 20
    /// An inline read takes at most so many pages from the kernel, in about 50 µs. With 0 it leaves the file alone.
    package var inlinePagesMax = 16
    /// Once reads have looked at this many elements, the table's other work comes before the next read. They take a few milliseconds.
    package var readWorkMax: Int = 4096
    /// Recovery reads at most this many bytes and rows of the log at a time and applies them again. A start leaves the last such piece to the
    /// replica, which already serves.
    package var replayBytesMax = 8 << 20
    package var replayEntriesMax = 16_384
    /// The maximum size of the log's rows. Beyond it, the ledger compacts even those that a slow follower still needs.
    package var logBytesMax = 256 << 20
    /// A commit compacts rows once the lower bound of slots may go. Where rows are deleted, at most the upper bound goes at a time.
    package var compactionStepSlots = 256...1024
    /// The number of slots in a segment of the log. It applies to ledgers that are made from now on.
    package var logSegmentSlots = 1024
    /// A table's file returns free pages to the file system once more than this many, and more than a quarter of all pages, are free.
    package var tableFreePagesKept = 1024
    /// How many snapshots are kept, counted from the newest. Older ones are deleted.
    package var snapshotsMax = 2
    /// The time between two steps of the scrub. Each step reads 32 of the table's pages.
    package var scrubMilliseconds: Int64 = 100
    /// The space that the node keeps free on its disk. With less, it accepts only writes that free space.
    package var reserveBytes: UInt64 = 64 << 20
    var reserve: DiskReserve { DiskReserve(byteCount: reserveBytes) }

    /// The number of scrub passes without a change after which a table's file is closed. If it is set, an idle ledger also empties its
    /// write-ahead log. With nil neither happens.
    package var idlePassesMax: Int?
    /// A start closes the table at once, unless its write-ahead log is long.
    package var closesAtStart = false
    /// If not, entries that change no row wait in memory for the next command. So an election opens no table.
    package var writesWithoutCommands = true

    /// How often in each interval a table looks whether its writes have paused. With 1, only a whole interval counts as a pause.
    package var looksPerInterval = 1

    /// With more replicas, the open files of the idle ones would be most of a node's memory.
    private static let openReplicasMax = 64
    private static let checkpointFramesMin = 256

    package init() {}

    /// Smaller caches come with batches of fewer entries. The bound on bytes stays, or each change of a long string would fill a batch.
    package mutating func fit(_ budget: CacheBudget) {
        batchPageBytes = min(batchPageBytes, budget.byteCount)
        unwrittenEntriesMax = min(unwrittenEntriesMax, budget.byteCount / 1024)
    }

    /// All replicas replay their logs at once, before their caches have got their shares.
    package mutating func fit(_ budget: WriteBudget) {
        replayBytesMax = min(replayBytesMax, budget.share)
        cachedBytesMax = min(cachedBytesMax, budget.share)
    }

    package mutating func fit(replicaCount: Int) {
        if replicaCount > Self.openReplicasMax {
            idlePassesMax = 3
            closesAtStart = true
            writesWithoutCommands = false
        } else {
            looksPerInterval = 5
        }
    }

    /// Sets the reserve, and limits batches and checkpoints to fit: on a full disk the reserve has to hold what a batch writes and what a checkpoint
    /// copies.
    package mutating func keepFree(_ byteCount: UInt64) {
        reserveBytes = byteCount
        let frames = max(Int(byteCount) / 4 / DatabaseKind.pageBytes, Self.checkpointFramesMin)
        ledgerCheckpointFrames = min(ledgerCheckpointFrames, frames)
        tableCheckpointFrames = min(tableCheckpointFrames, frames)
        unwrittenBytesMax = min(unwrittenBytesMax, Int(byteCount) / 2)
        unwrittenEntriesMax = min(unwrittenEntriesMax, Int(byteCount) / 1024)
    }
}
