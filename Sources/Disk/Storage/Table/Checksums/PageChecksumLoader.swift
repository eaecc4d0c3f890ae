import DecreeHashing
import DecreePaxos
import DecreeSQLite

/// Loads or computes a table's page checksums before the table is opened. They reveal what a row's own checksum can't: a missing or
/// outdated row. They are stored beside the table, in its `-sums` file. If table and checksums disagree, a check of all rows decides which
/// of them is wrong (docs/internals/page-sums.md).
struct PageChecksumLoader {
    /// Why a table's page checksums have to be computed again.
    private enum RecomputeReason: Equatable {
        case noChecksums
        /// Release 0.6.0 computed the checksums, but stopped before it had checked the table's rows.
        case computedFromUncheckedTable
        case suspectedDamage(String)

        var suspectedDamage: String? { if case .suspectedDamage(let reason) = self { reason } else { nil } }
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
        let checksums = PageChecksums(PageMap(unknownBytes: UInt64(bytes.count)))
        _ = checksums.check(bytes, at: 0)
        let store = try ChecksumFile(ofTable: tablePath, checksums.stored, fileSystem)
        return PageChecksums(PageMap(checksums: checksums.stored), store: store)
    }

    /// Returns the page checksums of an existing table. If they are missing or in doubt, it checks all rows and computes them again. Throws
    /// `damaged` if that check fails, and `interrupted` if `environment.checkSupervisor` cancels it. The ledger has no entries up to `compactedUpTo`.
    func loadOrRecompute(
        as expected: TableState, _ log: WriteAheadLog, logBeginsAfter compactedUpTo: Slot = .none, noticed: (String) -> Void
    ) throws(StorageError) -> PageChecksums {
        fileSystem.prepareWALIndex(of: tablePath)
        if log.hasUnrecoverableTableCommits { try requireDamagedWALReaches(compactedUpTo) }
        func renew(_ cause: RecomputeReason) throws(StorageError) -> PageChecksums {
            if !log.committedFrames.isEmpty, compactedUpTo > .none { try requireOlderWALReaches(compactedUpTo) }
            return try self.checkRowsAndRecompute(as: expected, log, cause, noticed)
        }
        if let reason = try SuspectMarker(ofTable: tablePath, fileSystem).readReason() { return try renew(.suspectedDamage(reason)) }
        var bytes: [UInt8] = []
        // Write the file back while reading it. If an earlier process ended at a failed sync, the contents may be only in the kernel's
        // cache, and not on the disk.
        _ = try fileSystem.rewriteInPlaceIfExists(tablePath + TableFiles.pageChecksumsFileSuffix) { bytes += $0 }
        guard let history = bytes.withUnsafeBytes(ChecksumHistory.init) else {
            return try renew(bytes.first == ChecksumRecord.legacyUnverifiedRecordKind ? .computedFromUncheckedTable : .noChecksums)
        }
        guard let state = history.newestState(matching: try newestChecksums(of: history.pagesWrittenSinceCheckpoint, log)) else {
            return try renew(.suspectedDamage("its last commits do not match their sums"))
        }
        let store = ChecksumFile(
            ofTable: tablePath, appendPosition: state.lastRecordEnd, walFramesSinceCheckpoint: state.walFramesSinceCheckpoint, fileSystem)
        return PageChecksums(PageMap(checksums: state.pageChecksums, frames: log.committedFrames), store: store)
    }

    /// SQLite takes a damaged write-ahead log only up to the damage. If the file has the later commits, the table then looks like a sound
    /// but older one, and its next checkpoint would destroy what the ledger no longer has.
    private func requireDamagedWALReaches(_ slot: Slot) throws(StorageError) {
        guard let applied = try appliedSlot(withWAL: true), applied > .none, applied < slot else { return }
        throw .damaged(tablePath, "its -wal is damaged, and has lost commits that the log no longer has")
    }

    /// An older copy of the write-ahead log has the same effect, although all its frames are intact.
    private func requireOlderWALReaches(_ slot: Slot) throws(StorageError) {
        guard let applied = try appliedSlot(withWAL: true), applied < slot, try appliedSlot(withWAL: false) ?? .none > applied else {
            return
        }
        throw .damaged(tablePath, "its -wal is older than the file, and hides commits that the log no longer has")
    }

    /// Nil if the table's state row is missing or damaged.
    private func appliedSlot(withWAL: Bool) throws(StorageError) -> Slot? {
        do throws(StorageError) {
            let connection = try Database.connect(
                tablePath, withWAL ? .readOnly : .immutable, busyTimeout: Int32(Database.openBusyTimeoutMilliseconds), vfs: environment.vfs)
            return try TableState.read(connection)?.appliedUpTo
        } catch {
            guard error.isOfContents else { throw error }
            return nil
        }
    }

    /// Computes the page checksums by reading the whole file. The caller has to know that the file is intact.
    func computeFromFile() throws(StorageError) -> PageChecksums {
        try computeFromFile(Database.connect(tablePath, .immutable, vfs: environment.vfs))
    }

    private func computeFromFile(_ connection: borrowing Connection) throws(StorageError) -> PageChecksums {
        let byteCount = try fileSystem.byteCount(of: tablePath) ?? 0
        let checksums = PageChecksums(PageMap(unknownBytes: byteCount))
        for offset in stride(from: 0, to: byteCount, by: Self.readChunkBytes) {
            _ = checksums.check(try connection.readFile(at: Int(offset), count: Self.readChunkBytes), at: offset)
        }
        return checksums
    }

    /// Returns the current checksums of `pages` and of all pages in the write-ahead log. Like SQLite, it prefers a page's newest frame in
    /// the log to the main file.
    private func newestChecksums(of pages: Set<UInt32>, _ log: WriteAheadLog) throws(StorageError) -> [UInt32: UInt32] {
        var found = Dictionary(log.committedFrames.map { ($0.page, $0.checksum) }) { $1 }
        let inFile = pages.filter { found[$0] == nil }.sorted()
        if inFile.isEmpty { return found }
        let connection = try Database.connect(tablePath, .immutable, vfs: environment.vfs)
        for page in inFile {
            let bytes = try connection.readFile(at: (Int(page) - 1) * Self.pageBytes, count: Self.pageBytes)
            found[page] = bytes.withUnsafeBytes { PageChecksum.of($0, page: Int(page)) }
        }
        return found
    }

    /// Checks all rows, and then computes and stores new page checksums.
    private func checkRowsAndRecompute(as expected: TableState, _ log: WriteAheadLog, _ cause: RecomputeReason, _ noticed: (String) -> Void)
        throws(StorageError)
        -> PageChecksums
    {
        let connection = try Database.connect(
            tablePath, .readWrite, busyTimeout: Int32(Database.openBusyTimeoutMilliseconds), vfs: environment.vfs)
        // Don't checkpoint when this connection closes, so that a damaged table stays unchanged and its data can still be salvaged.
        try connection.skipCheckpointAtClosing()
        let version = try Schema.checkCompatibility(connection, .table, suspectsDamage: cause.suspectedDamage != nil)
        let tableBytes = Int(try connection.integer("PRAGMA page_count") ?? 0) * Self.pageBytes
        let meter = IntegrityCheckReporter(ofTable: tablePath, byteCount: tableBytes, progressHandler: environment.onIntegrityCheckProgress)
        let checksums = try meter.runCheck(connection) { () throws(StorageError) in
            var frames = log.frames
            if try normalizeSchemaIfNeeded(connection, version: version, noticed) {
                var longer = WriteAheadLog()
                _ = try fileSystem.rewriteInPlaceIfExists(tablePath + "-wal") { longer.parse($0) }
                frames = longer.frames
            }
            // Skip the check for a table without a state row, which a process leaves behind if it ends while creating the table.
            if version > 0, let state = try TableState.read(connection) {
                try state.checkMatches(expected, path: tablePath)
                if let problem = try TableCheck.problems(of: connection, beginning: meter.begin).first {
                    throw StorageError(.damaged, "\(tablePath) is damaged: \(problem)")
                }
                try TableCheck.requireExpectedPageSize(connection)
                let hasLostChecksums = cause == .noChecksums && version >= Schema.firstVersionWithPageChecksums
                if let reason = hasLostChecksums ? "its -sums is missing or damaged" : cause.suspectedDamage {
                    noticed("\(tablePath): \(reason), but the table is sound: all rows were checked, and it gets new sums")
                }
            }
            let pageCount = Int(try connection.integer("PRAGMA page_count") ?? 0)
            // Keep only as many frames of the write-ahead log as SQLite reports. The file can hold more: while another program keeps the
            // WAL index open, SQLite trusts that index and not the file.
            frames = Array(frames.prefix(max(0, try connection.checkpoint(.passive).frames)))
            meter.begin(.sums)
            var checksums = try computeFromFile(connection).stored
            checksums.apply(frames, pageCount: pageCount)
            return (ofPages: checksums, frames: frames)
        }
        return try saveChecksums(checksums.ofPages, checksums.frames)
    }

    /// Upgrades a pre-release schema, and drops indexes and other objects that users have added, so that the check of all rows can run.
    /// Returns whether it has changed the table.
    private func normalizeSchemaIfNeeded(_ connection: borrowing Connection, version: Int, _ noticed: (String) -> Void) throws(StorageError)
        -> Bool
    {
        // Upgrade a table from before the first release, since it lacks columns that the check reads.
        let isUnreleased = (1..<Schema.firstReleasedVersion).contains(version)
        if isUnreleased { try Schema.upgrade(connection, .table) }
        // Drop what users have added to the schema. A user's index may need a collation or a function that only their SQLite shell has, and
        // the check would mistake that for damage.
        let restored: [String] = try DerivedSchema.restore(in: connection, .table)
        restored.forEach(noticed)
        return try ManualSchemaAdditions.dropIfAny(connection) || isUnreleased || !restored.isEmpty
    }

    private func saveChecksums(_ checksums: [UInt32], _ frames: [PageVersion]) throws(StorageError) -> PageChecksums {
        let store = try ChecksumFile(ofTable: tablePath, checksums, fileSystem)
        try fileSystem.sync(store.path)
        try SuspectMarker(ofTable: tablePath, fileSystem).remove()
        try fileSystem.syncDirectory(FileSystem.parentDirectory(of: tablePath))
        return PageChecksums(PageMap(checksums: checksums, frames: frames), store: store)
    }
}
