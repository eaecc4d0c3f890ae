import DecreeSQLite

/// Where the databases are stored: in the operating system's files, or in a simulation of them.
package struct StorageEnvironment: Sendable {
    /// Gets the progress of a table's check before it begins, and often while it runs. Returns whether the check may go on.
    package typealias CheckSupervisor = @Sendable (CheckProgress) -> Bool

    /// The name of the SQLite virtual file system (VFS) that opens the databases. Nil is the operating system's.
    package let vfs: String?
    /// The VFS for a table's writer. It paces writes, so that ledgers don't wait for the disk.
    let pacedVFS: String?
    package let fileSystem: any StorageFileSystem
    package let limits: StorageLimits
    /// Without it each table keeps to `limits.cachedBytesMax` alone.
    let cacheBudget: CacheBudget?
    /// The tables of a node share one.
    package var batchPace = BatchPace()
    package var writeBudget = WriteBudget(memoryLimit: nil)
    package var expiredTotals = ExpiredTotals()
    package var snapshotRegistry = SnapshotRegistry()
    /// Without one, each check runs to its end.
    package var checkSupervisor: CheckSupervisor?

    /// The bytes that the pages of a batch may take while it is written.
    var batchPageBytes: Int { min(limits.batchPageBytes, 2 * writeBudget.share) }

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
