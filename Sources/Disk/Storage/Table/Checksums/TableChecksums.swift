import DecreeHashing
import DecreeSQLite

/// Gives a table its sums before it is opened. Where table and sums disagree, a check of all rows decides which of them is wrong
/// (docs/internals/page-sums.md).
struct TableChecksums {
    /// Why a table gets new sums.
    private enum Cause: Equatable {
        case noChecksums
        /// Release 0.6.0 has stopped before its first check of the table.
        case unverifiedChecksums
        case suspicion(String)

        var suspicion: String? { if case .suspicion(let reason) = self { reason } else { nil } }
    }

    let path: String
    let environment: StorageEnvironment

    private static let pageBytes = DatabaseKind.pageBytes
    private static let chunkBytes = 64 * pageBytes

    private var files: any StorageFileSystem { environment.fileSystem }

    /// Makes the table's file, which is missing or empty.
    func create() throws(StorageError) -> PageChecksums {
        let bytes = try DatabaseTemplate.copy(.table, to: path, environment.fileSystem, vfs: environment.vfs)
        let checksums = PageChecksums(PageMap(unknownBytes: UInt64(bytes.count)))
        _ = checksums.check(bytes, at: 0)
        let store = try ChecksumFile(ofTable: path, checksums.stored, files)
        return PageChecksums(PageMap(checksums: checksums.stored), store: store)
    }

    /// Throws `damaged` if the table had to be checked, and is not sound. Throws `interrupted` if the medium's supervisor ends the check.
    func open(as expected: TableState, _ log: WriteAheadLog, noticed: (String) -> Void) throws(StorageError) -> PageChecksums {
        func renew(_ cause: Cause) throws(StorageError) -> PageChecksums { try self.renew(as: expected, log, cause, noticed) }
        if let reason = try SuspectMark(ofTable: path, files).reason() { return try renew(.suspicion(reason)) }
        var bytes: [UInt8] = []
        // An earlier process may have ended at a failed sync of this file.
        _ = try files.renew(path + TableFiles.checksumsSuffix) { bytes += $0 }
        guard let history = bytes.withUnsafeBytes(ChecksumHistory.init) else {
            return try renew(bytes.first == ChecksumRecord.uncheckedBaseKind ? .unverifiedChecksums : .noChecksums)
        }
        guard let state = history.state(matching: try newestChecksums(of: history.openPages, log)) else {
            return try renew(.suspicion("its last commits do not match their sums"))
        }
        let store = ChecksumFile(ofTable: path, end: state.end, openFrameCount: state.openFrameCount, files)
        return PageChecksums(PageMap(checksums: state.checksums, frames: log.committed), store: store)
    }

    /// Reads the whole file, which the caller has found sound.
    func compute() throws(StorageError) -> PageChecksums { try compute(Database.connect(path, .immutable, vfs: environment.vfs)) }

    private func compute(_ connection: borrowing Connection) throws(StorageError) -> PageChecksums {
        let byteCount = try files.byteCount(of: path) ?? 0
        let checksums = PageChecksums(PageMap(unknownBytes: byteCount))
        for offset in stride(from: 0, to: byteCount, by: Self.chunkBytes) {
            _ = checksums.check(try connection.readFile(at: Int(offset), count: Self.chunkBytes), at: offset)
        }
        return checksums
    }

    /// The sums of these pages, and of all in the write-ahead log, as SQLite would read them.
    private func newestChecksums(of pages: Set<UInt32>, _ log: WriteAheadLog) throws(StorageError) -> [UInt32: UInt32] {
        var found = Dictionary(log.committed.map { ($0.page, $0.checksum) }) { $1 }
        let inFile = pages.filter { found[$0] == nil }.sorted()
        if inFile.isEmpty { return found }
        let connection = try Database.connect(path, .immutable, vfs: environment.vfs)
        for page in inFile {
            let bytes = try connection.readFile(at: (Int(page) - 1) * Self.pageBytes, count: Self.pageBytes)
            found[page] = bytes.withUnsafeBytes { PageChecksum.of($0, page: Int(page)) }
        }
        return found
    }

    /// Checks all rows, and makes new sums.
    private func renew(as expected: TableState, _ log: WriteAheadLog, _ cause: Cause, _ noticed: (String) -> Void) throws(StorageError)
        -> PageChecksums
    {
        let connection = try Database.connect(path, .readWrite, busyTimeout: Int32(Database.busyOpeningMilliseconds), vfs: environment.vfs)
        // A damaged table stays as it is, for a salvage.
        try connection.skipCheckpointAtClosing()
        let version = try version(connection, isSuspect: cause.suspicion != nil)
        let tableBytes = Int(try connection.integer("PRAGMA page_count") ?? 0) * Self.pageBytes
        let meter = CheckMeter(ofTable: path, byteCount: tableBytes, supervisor: environment.checkSupervisor)
        let checksums = try meter.measure(connection) { () throws(StorageError) in
            var frames = log.frames
            if try prepareForCheck(connection, version: version) {
                var longer = WriteAheadLog()
                _ = try files.renew(path + "-wal") { longer.read($0) }
                frames = longer.frames
            }
            // A process that has ended while it made the table may have left it without a state.
            if version > 0, let state = try TableState.read(connection) {
                try state.check(isOf: expected, path: path)
                if let problem = try TableCheck.problems(of: connection, beginning: meter.begin).first {
                    throw StorageError(.damaged, "\(path) is damaged: \(problem)")
                }
                try TableCheck.requirePageSize(connection)
                let hasLostChecksums = cause == .noChecksums && version >= Schema.pageChecksumsVersion
                if let reason = hasLostChecksums ? "its -sums is missing or damaged" : cause.suspicion {
                    noticed("\(path): \(reason), but the table is sound: all rows were checked, and it gets new sums")
                }
            }
            let pageCount = Int(try connection.integer("PRAGMA page_count") ?? 0)
            // While another program keeps the log's index, SQLite goes by that.
            frames = Array(frames.prefix(max(0, try connection.checkpoint(.passive).frames)))
            meter.begin(.sums)
            var checksums = try compute(connection).stored
            checksums.apply(frames, pageCount: pageCount)
            return (ofPages: checksums, frames: frames)
        }
        return try store(checksums.ofPages, checksums.frames)
    }

    /// Returns whether it has changed the table.
    private func prepareForCheck(_ connection: borrowing Connection, version: Int) throws(StorageError) -> Bool {
        // The check reads columns that tables have only since the first release.
        let isUnreleased = (1..<Schema.firstReleasedVersion).contains(version)
        if isUnreleased { try Schema.upgrade(connection, .table) }
        // A person's index may need a collation or a function that only their shell has. The check would take that for damage.
        return try Additions.drop(connection) || isUnreleased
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

    private func store(_ checksums: [UInt32], _ frames: [PageVersion]) throws(StorageError) -> PageChecksums {
        let store = try ChecksumFile(ofTable: path, checksums, files)
        try files.sync(store.path)
        try SuspectMark(ofTable: path, files).remove()
        try files.syncDirectory(FileSystem.parent(of: path))
        return PageChecksums(PageMap(checksums: checksums, frames: frames), store: store)
    }
}
