import DecreeSQLite

/// Everything that a node's storage layer gets from outside: the file system (real or simulated), the limits, and the budgets of memory and
/// disk space that the node's replicas share. Passing it in lets the simulator run the real storage code.
package struct StorageEnvironment: Sendable {
    /// Receives the progress of a table's integrity check, before it begins and often while it runs. Returns false to abort the check.
    package typealias IntegrityCheckHandler = @Sendable (IntegrityCheckProgress) -> Bool

    /// The name of the SQLite virtual file system (VFS) that opens the databases. Nil is the operating system's.
    package let vfs: String?
    /// The VFS for the connection that writes a table. This VFS pauses between writes, so that the syncs of the Paxos logs don't queue
    /// behind them on the disk.
    let throttledWriteVFS: String?
    package let fileSystem: any StorageFileSystem
    package let limits: StorageLimits
    /// The cache memory that the node's tables share. If it is nil, each table is limited only by `limits.rowCacheBytesMax`.
    let cacheBudget: CacheBudget?
    /// Lengthens the delay between batches of writes while many tables are busy. Like the next three properties, it must be one instance
    /// that all tables of a node share.
    package var batchWritePacer = BatchWritePacer()
    package var writeMemoryBudget = WriteMemoryBudget(memoryLimit: nil)
    package var keyExpiryStatistics = KeyExpiryStatistics()
    package var snapshotRegistry = SnapshotRegistry()
    /// Receives the progress of the tables' integrity checks, and can abort them. If it is nil, each check runs to its end.
    package var onIntegrityCheckProgress: IntegrityCheckHandler?
    package var onOpeningStep: @Sendable (OpeningStep) -> Void = { _ in }

    /// The size limit of SQLite's page cache while a table writes a batch of changes.
    var batchPageCacheBytesMax: Int { min(limits.batchPageCacheBytesMax, 2 * writeMemoryBudget.bytesPerReplica) }

    package init(
        vfs: String?, throttledWriteVFS: String? = nil, fileSystem: any StorageFileSystem, limits: StorageLimits = StorageLimits(),
        cacheBudget: CacheBudget? = nil
    ) {
        self.vfs = vfs
        self.throttledWriteVFS = throttledWriteVFS ?? vfs
        self.fileSystem = fileSystem
        self.limits = limits
        self.cacheBudget = cacheBudget
    }

    package static func onRealFileSystem(limits: StorageLimits = StorageLimits(), cacheBudget: CacheBudget? = nil) -> StorageEnvironment {
        StorageEnvironment(
            vfs: LayeredVFS.plain, throttledWriteVFS: LayeredVFS.paced, fileSystem: FileSystem(), limits: limits, cacheBudget: cacheBudget)
    }
}
