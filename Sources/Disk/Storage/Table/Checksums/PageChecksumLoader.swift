import DecreeHashing
import DecreeSQLite

/// Loads or computes a table's page checksums before the table is opened. They reveal what a row's own checksum can't: a missing or
/// outdated row. They are stored beside the table, in its `-sums` file (docs/internals/page-sums.md).
struct PageChecksumLoader {
    /// Where the checksums of an intact table come from.
    enum Origin: Sendable {
        /// The `-sums` file has them.
        case stored(ChecksumHistory.RecoveredState)
        /// All rows were found intact, and the page checksums must be recomputed. `doubt` is the reason to log, if there is one.
        case recomputed(doubt: String?)
    }

    let tablePath: String
    let environment: StorageEnvironment

    private static let pageBytes = DatabaseKind.pageBytes
    private static let readChunkBytes = 64 * pageBytes

    private var fileSystem: any StorageFileSystem { environment.fileSystem }

    /// Creates the table's file, which has to be missing or empty, and its `-sums` file. Returns its page checksums.
    func createTableAndChecksums() throws(StorageError) -> PageChecksums {
        let bytes = try DatabaseTemplate.createIfMissing(.table, at: tablePath, environment.fileSystem, vfs: environment.vfs)
        fileSystem.prepareWALIndex(of: tablePath)
        let checksums = PageChecksums(PageChecksumMap(unknownBytes: UInt64(bytes.count)))
        _ = checksums.check(bytes, at: 0)
        let store = try ChecksumFile(ofTable: tablePath, checksums.stored, fileSystem)
        return PageChecksums(PageChecksumMap(checksums: checksums.stored), store: store)
    }

    /// Returns the page checksums of an existing table, whose write-ahead log is `log`.
    func load(from origin: Origin, _ log: WriteAheadLog, noticed: (String) -> Void) throws(StorageError) -> PageChecksums {
        fileSystem.prepareWALIndex(of: tablePath)
        switch origin {
        case .stored(let state):
            // Rewrite the checksum file. If an earlier process exited after a failed sync, its contents may be only in the kernel's cache.
            _ = try fileSystem.rewriteInPlaceIfExists(tablePath + TableFiles.pageChecksumsFileSuffix)
            let store = ChecksumFile(
                ofTable: tablePath, appendPosition: state.lastRecordEnd, walFramesSinceCheckpoint: state.walFramesSinceCheckpoint,
                fileSystem)
            return PageChecksums(PageChecksumMap(checksums: state.pageChecksums, frames: log.committedFrames), store: store)
        case .recomputed(let doubt):
            let checksums = try recompute(log, noticed)
            if let doubt { noticed("\(tablePath): \(doubt), but the table is sound: all rows were checked, and it gets new sums") }
            return checksums
        }
    }

    /// Computes the page checksums by reading the whole file. The caller has to know that the file is intact.
    func computeFromFile() throws(StorageError) -> PageChecksums {
        try computeFromFile(Database.connect(tablePath, .immutable, vfs: environment.vfs))
    }

    private func computeFromFile(_ connection: borrowing Connection) throws(StorageError) -> PageChecksums {
        let byteCount = try fileSystem.byteCount(of: tablePath) ?? 0
        let checksums = PageChecksums(PageChecksumMap(unknownBytes: byteCount))
        for offset in stride(from: 0, to: byteCount, by: Self.readChunkBytes) {
            _ = checksums.check(try connection.readMainFile(at: Int(offset), count: Self.readChunkBytes), at: offset)
        }
        return checksums
    }

    private func recompute(_ log: WriteAheadLog, _ noticed: (String) -> Void) throws(StorageError) -> PageChecksums {
        // Make SQLite rebuild the WAL index. An open `sqlite3` shell may have kept an old index alive that lacks the last verified commit.
        try ReplicaDirectory.invalidateWALIndex(of: tablePath, fileSystem)
        let connection = try Database.connect(
            tablePath, .readWrite, busyTimeout: Int32(Database.openBusyTimeoutMilliseconds), vfs: environment.vfs)
        // Don't checkpoint when this connection closes, since the frames recorded below must stay in the write-ahead log.
        try connection.skipCheckpointAtClosing()
        let hasChanged = try Self.normalizeSchema(connection, version: Schema.checkCompatibility(connection, .table), noticed)
        let written = hasChanged ? try WriteAheadLog(path: tablePath + "-wal", fileSystem).frames : log.frames
        let pageCount = Int(try connection.integer("PRAGMA page_count") ?? 0)
        let frames = Array(written.prefix(max(0, try connection.checkpoint(.passive).frames)))
        let progress = IntegrityCheckReporter(
            ofTable: tablePath, byteCount: pageCount * Self.pageBytes, step: .sums, progressHandler: environment.onIntegrityCheckProgress)
        var checksums = try progress.runCheck(connection) { () throws(StorageError) in try computeFromFile(connection).stored }
        checksums.apply(frames, pageCount: pageCount)
        return try saveChecksums(checksums, frames)
    }

    /// Upgrades a pre-release schema, and drops indexes and other objects that users have added, so that the check of all rows can run.
    /// Returns whether it has changed the table.
    static func normalizeSchema(_ connection: borrowing Connection, version: Int, _ noticed: (String) -> Void) throws(StorageError) -> Bool
    {
        // Upgrade a table from before the first release, since it lacks columns that the check reads.
        let isUnreleased = (1..<Schema.firstReleasedVersion).contains(version)
        if isUnreleased { try Schema.upgrade(connection, .table) }
        // Drop what users have added to the schema. A user's index may need a collation or a function that only their SQLite shell has, and
        // the check would mistake that for damage.
        let restored = try ViewsAndTriggers.restore(in: connection, .table)
        restored.forEach(noticed)
        return try ManualSchemaAdditions.dropIfAny(connection) || isUnreleased || !restored.isEmpty
    }

    private func saveChecksums(_ checksums: [UInt32], _ frames: [PageVersion]) throws(StorageError) -> PageChecksums {
        let store = try ChecksumFile(ofTable: tablePath, checksums, fileSystem)
        try fileSystem.sync(store.path)
        try SuspectMarker(ofTable: tablePath, fileSystem).remove()
        try fileSystem.syncDirectory(FileSystem.parentDirectory(of: tablePath))
        return PageChecksums(PageChecksumMap(checksums: checksums, frames: frames), store: store)
    }
}
