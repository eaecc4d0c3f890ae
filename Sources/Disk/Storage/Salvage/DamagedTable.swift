import DecreePaxos
package import DecreeSQLite
import Glibc

/// The input of a salvage: the file of a table, a snapshot or a backup, with what could be read of its `state` row. Any of its bytes may be
/// wrong. The file is never changed.
package struct DamagedTable {
    private typealias StateRow = (state: TableState, isIntact: Bool, machineHash: Int64?)

    package let path: String
    let pages: RawPages
    /// The last slot that the table has applied, according to its state row. If that row is damaged, the highest slot that wrote a key.
    let estimatedAppliedSlot: Slot
    /// The table's state row. Nil if it is lost, or does not match its checksum.
    let state: TableState?
    /// The cluster, node and shard that the state row names. The row's checksum does not cover them, so they are taken even from a row that
    /// fails it.
    package let owner: ReplicaOwner?
    /// The state row's hash of all keys. It is read even from a damaged row: if the salvaged keys have this hash, they are complete.
    let recordedKeyRowsHash: UInt64?
    /// The state row's hash of the sessions, libraries and other small tables. Nil in files from before release 0.6.0.
    let recordedAuxiliaryTablesHash: Int64?
    let belongsToWitness: Bool

    /// The columns of the SQL table `state` in their stored order, except for the last one, `machine_hash`, which is read separately.
    private static let stateRowColumnNames = [
        "id", "cluster", "node", "node_id", "shard", "shard_id", "incarnation", "generation", "applied_up_to", "key_count", "largest_id",
        "rows_hash", "stamp", "is_copy", "time", "other_databases", "ttl_counts", "state_checksum",
    ]

    package init(path: String) throws(StorageError) { try self.init(path: path, FileSystem()) }

    init(path: String, _ fileSystem: any StorageFileSystem, progress: IntegrityCheckReporter? = nil) throws(StorageError) {
        var file = try RawPages(path: path, fileSystem)
        file.progress = progress
        // SQLite puts the `-wal` beside the target of a symbolic link.
        let resolved = realpath(path, nil)
        defer { free(resolved) }
        let walPath = (resolved.map { String(cString: $0) } ?? path) + "-wal"
        var pages = try file.overlaid(with: WriteAheadLog(path: walPath, fileSystem), at: walPath)
        var found = try Self.findStateRow(in: pages)
        // Ignore the write-ahead log if the main file alone is at a later slot. A damaged log may be readable only up to a point before the
        // last checkpoint, and applying it would then put older pages over newer ones.
        if let logged = found, let copied = try Self.findStateRow(in: file), copied.isIntact,
            copied.state.appliedUpTo > logged.state.appliedUpTo
        {
            pages = file
            found = copied
        }
        var lastWrite: UInt64 = 0
        if found?.isIntact != true {
            var scan = try RecordScanner(pages)
            try scan.visitUsedPages { (record, _) throws(StorageError) in
                let kind = RecordKind(record)
                if kind == .keyRow { lastWrite = max(lastWrite, record.keyModifiedSlot) }
                if kind == .stateRow, found?.isIntact != true { found = try Self.decodeStateRow(of: record) }
            }
        }
        self.path = path
        self.pages = pages
        state = found?.isIntact == true ? found?.state : nil
        owner = found?.state.owner
        recordedKeyRowsHash = found?.state.keyRowsChecksum
        recordedAuxiliaryTablesHash = found?.machineHash
        // Also require zero keys, as in any witness's table. Otherwise one flipped bit in the witness flag could make a salvage skip data.
        belongsToWitness = found.map { $0.state.incarnation.isWitness && $0.state.keyCount == 0 } ?? false
        estimatedAppliedSlot = found.flatMap { $0.isIntact ? $0.state.appliedUpTo : nil } ?? Slot(lastWrite)
    }

    /// Returns the table's state row, or nil if it is lost or damaged. It works even if all other pages are damaged.
    static func intactStateRow(in pages: RawPages) throws(StorageError) -> TableState? {
        try findStateRow(in: pages).flatMap { $0.isIntact ? $0.state : nil }
    }

    private static func findStateRow(in pages: RawPages) throws(StorageError) -> StateRow? {
        let page = try BTreePage(RecordScanner.stateTableRootPage, of: pages)
        for cell in page.isWellFormed ? page.cells : page.cellsFoundByScanning() {
            if let record = try page.record(of: cell, in: pages), RecordKind(record) == .stateRow { return try decodeStateRow(of: record) }
        }
        return nil
    }

    /// Decodes a raw state record by inserting it into an in-memory SQL table with as many columns, so that `TableState` can read and check
    /// it.
    private static func decodeStateRow(of record: RawRecord) throws(StorageError) -> StateRow? {
        let names = stateRowColumnNames.prefix(record.columns.count)
        let connection = try Database.connect(":memory:", .readWrite, vfs: nil)
        try connection.execute("CREATE TABLE state (\(names.joined(separator: ", ")))")
        let insert = try connection.prepare("INSERT INTO state VALUES (\(names.map { _ in "?" }.joined(separator: ", ")))")
        try record.bind(to: insert, columnCount: names.count, keepsTextType: true)
        try insert.run()
        let machineHash = record.isNull(stateRowColumnNames.count) ? nil : record.integer(stateRowColumnNames.count)
        do throws(StorageError) { return try TableState.readUnchecked(connection).map { ($0.state, $0.isIntact, machineHash) } } catch {
            guard error.isAboutContents else { throw error }
            return nil
        }
    }
}
