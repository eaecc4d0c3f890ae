import DecreeHashing
import DecreeSQLite

/// Gives a table its sums before it is opened. Where table and sums disagree, a check of all rows decides which of them is wrong
/// (docs/internals/page-sums.md).
struct TableSums {
    let path: String
    let medium: StorageMedium

    private static let pageBytes = DatabaseKind.pageBytes
    private static let pieceBytes = 64 * pageBytes

    private var files: any StorageFileSystem { medium.fileSystem }

    /// Makes the table's file, which is missing or empty.
    func create() throws(StorageError) -> PageSums {
        let bytes = try DatabaseTemplate.copy(.table, to: path, medium)
        let sums = PageSums(PageMap(unknownBytes: UInt64(bytes.count)), isVerified: true)
        _ = sums.check(bytes, at: 0)
        let store = try SumFile(ofTable: path, sums.stored, isVerified: true, files)
        return PageSums(PageMap(sums: sums.stored), isVerified: true, store: store)
    }

    /// Throws `damaged` if the table had to be checked, and is not sound.
    func open(as expected: TableState, _ log: WriteAheadLog, noticed: (String) -> Void) throws(StorageError) -> PageSums {
        func renew(because reason: String?) throws(StorageError) -> PageSums { try self.renew(as: expected, log, because: reason, noticed) }
        if let reason = try SuspectMark(ofTable: path, files).reason() { return try renew(because: reason) }
        var bytes: [UInt8] = []
        // An earlier process may have ended at a failed sync of this file.
        _ = try files.renew(path + SumFile.suffix) { bytes += $0 }
        guard let history = bytes.withUnsafeBytes(SumHistory.init) else { return try renew(because: nil) }
        // Unknown sums can't tell whether a log that was cut has left pages of two states.
        if !history.isVerified, log.losesCommitsOfTable { return try renew(because: "SQLite has dropped commits of its -wal") }
        guard let state = history.state(matching: try newestSums(of: history.openPages, log)) else {
            return try renew(because: "its last commits do not match their sums")
        }
        let store = SumFile(ofTable: path, end: state.end, openFrameCount: state.openFrameCount, isVerified: history.isVerified, files)
        return PageSums(PageMap(sums: state.sums, frames: log.committed), isVerified: history.isVerified, store: store)
    }

    /// Reads the whole file, which the caller has found sound.
    func compute() throws(StorageError) -> PageSums {
        let connection = try Database.connect(path, .immutable, vfs: medium.vfs)
        let byteCount = try files.byteCount(of: path) ?? 0
        let sums = PageSums(PageMap(unknownBytes: byteCount), isVerified: true)
        for offset in stride(from: 0, to: byteCount, by: Self.pieceBytes) {
            _ = sums.check(try connection.readFile(at: Int(offset), count: Self.pieceBytes), at: offset)
        }
        return sums
    }

    /// The sums of these pages, and of all in the write-ahead log, as SQLite would read them.
    private func newestSums(of pages: Set<UInt32>, _ log: WriteAheadLog) throws(StorageError) -> [UInt32: UInt32] {
        var found = Dictionary(log.committed.map { ($0.page, $0.sum) }) { $1 }
        let inFile = pages.filter { found[$0] == nil }.sorted()
        if inFile.isEmpty { return found }
        let connection = try Database.connect(path, .immutable, vfs: medium.vfs)
        for page in inFile {
            let bytes = try connection.readFile(at: (Int(page) - 1) * Self.pageBytes, count: Self.pageBytes)
            found[page] = bytes.withUnsafeBytes { PageChecksum.of($0, page: Int(page)) }
        }
        return found
    }

    /// Makes new sums. `reason` is nil if there were none.
    private func renew(as expected: TableState, _ log: WriteAheadLog, because reason: String?, _ noticed: (String) -> Void)
        throws(StorageError) -> PageSums
    {
        let connection = try Database.connect(path, .readWrite, busyTimeout: Int32(Database.busyOpeningMilliseconds), vfs: medium.vfs)
        // A damaged table stays as it is, for a salvage.
        try connection.skipCheckpointAtClosing()
        let version = try version(connection, isSuspect: reason != nil)
        var frames = log.frames
        // A person's index may need a collation or a function that only their shell has. The check would take that for damage.
        if try Additions.drop(connection) {
            var longer = WriteAheadLog()
            _ = try files.renew(path + "-wal") { longer.read($0) }
            frames = longer.frames
        }
        let pageCount = Int(try connection.integer("PRAGMA page_count") ?? 0)
        let isUpgrade = reason == nil && version < Schema.pageSumsVersion
        let isChecked = !isUpgrade || log.losesCommitsOfTable || pageCount * Self.pageBytes <= medium.limits.upgradeCheckBytesMax
        // The check reads the columns of this release's tables, and of the snapshots of all releases.
        if isUpgrade, version < Schema.firstReleasedVersion { return try store([], pageCount, log.committed, isVerified: false) }
        // A process that has ended while it made the table may have left it without a state.
        if isChecked, version > 0, let state = try TableState.read(connection) {
            try state.check(isOf: expected, path: path)
            if let problem = try TableCheck.problems(of: connection).first {
                throw StorageError(.damaged, "\(path) is damaged: \(problem)")
            }
            try TableCheck.requirePageSize(connection)
            let cause = reason ?? "its -sums is missing or damaged"
            if !isUpgrade { noticed("\(path): \(cause), but the table is sound: all rows were checked, and it gets new sums") }
        }
        // While another program keeps the log's index, SQLite goes by that.
        frames = Array(frames.prefix(max(0, try connection.checkpoint(.passive).frames)))
        return try store(isChecked ? try compute().stored : [], pageCount, frames, isVerified: isChecked)
    }

    /// One bad bit in the header makes a table look like a file of another program, or of a newer release.
    private func version(_ connection: borrowing Connection, isSuspect: Bool) throws(StorageError) -> Int {
        do throws(StorageError) {
            return try Schema.check(connection, .table)
        } catch {
            guard isSuspect, error.kind == .foreign || error.kind == .newerVersion else { throw error }
            // No release records a migration without its checksum. A zeroed sector does.
            let gaps = (try? connection.integer("SELECT count(*) FROM migrations WHERE ifnull(length(checksum), 0) = 0")) ?? 0
            if error.kind == .newerVersion, gaps > 0 {
                throw StorageError(.damaged, "\(path) is damaged: its record of migrations has gaps")
            }
            let newest = Int64(DatabaseKind.table.migrations.count)
            let isOfHeader = error.kind == .foreign || (try? connection.integer("PRAGMA user_version")) != newest
            guard isOfHeader, (try? connection.integer("SELECT count(*) FROM migrations, state")) == newest else { throw error }
            throw StorageError(.damaged, "\(path) is damaged: its header has changed")
        }
    }

    private func store(_ ofFile: [UInt32], _ pageCount: Int, _ frames: [PageVersion], isVerified: Bool) throws(StorageError) -> PageSums {
        var sums = ofFile
        sums.apply(frames, pageCount: pageCount)
        let store = try SumFile(ofTable: path, sums, isVerified: isVerified, files)
        try files.sync(store.path)
        try SuspectMark(ofTable: path, files).remove()
        try files.syncDirectory(FileSystem.parent(of: path))
        return PageSums(PageMap(sums: sums, frames: frames), isVerified: isVerified, store: store)
    }
}
