import DecreeSQLite

/// Everything that a node's stores get from outside: the file system (the operating system's, or a simulated one), the limits, and the
/// budgets of memory and disk space that the node's replicas share. Passing it in lets the simulator run the real stores.
package struct StorageEnvironment: Sendable {
    /// Gets the progress of a table's check before it begins, and often while it runs. Returns whether the check may go on.
    package typealias CheckSupervisor = @Sendable (CheckProgress) -> Bool

    /// The name of the SQLite virtual file system (VFS) that opens the databases. Nil is the operating system's.
    package let vfs: String?
    /// The VFS for the connection that writes a table. It pauses between its writes, so that the ledgers' syncs don't queue behind them on
    /// the disk.
    let pacedVFS: String?
    package let fileSystem: any StorageFileSystem
    package let limits: StorageLimits
    /// The cache memory that the node's tables share. If it is nil, each table is limited only by `limits.cachedBytesMax`.
    let cacheBudget: CacheBudget?
    /// Spaces out the batches of the node's tables. All tables of a node must share this instance, as well as the three below.
    package var batchPace = BatchPace()
    package var writeBudget = WriteBudget(memoryLimit: nil)
    package var expiredTotals = ExpiredTotals()
    package var snapshotRegistry = SnapshotRegistry()
    /// Watches the integrity checks of tables, and may abort them. If it is nil, each check runs to its end.
    package var checkSupervisor: CheckSupervisor?

    /// The most memory that SQLite's page cache may use while a batch is written.
    var batchPageBytes: Int { min(limits.batchPageBytes, 2 * writeBudget.shareBytes) }

    package init(
        vfs: String?, pacedVFS: String? = nil, fileSystem: any StorageFileSystem, limits: StorageLimits = StorageLimits(),
        cacheBudget: CacheBudget? = nil
    ) {
        self.vfs = vfs
        self.pacedVFS = pacedVFS ?? vfs
        self.fileSystem = fileSystem
        self.limits = limits
        self.cacheBudget = cacheBudget
    }

    package static func operatingSystem(limits: StorageLimits = StorageLimits(), cacheBudget: CacheBudget? = nil) -> StorageEnvironment {
        StorageEnvironment(
            vfs: LayeredVFS.plain, pacedVFS: LayeredVFS.paced, fileSystem: FileSystem(), limits: limits, cacheBudget: cacheBudget)
    }
}
