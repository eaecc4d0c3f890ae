import DecreePaxos
import DecreeSQLite

/// Copies the live rows of a damaged ledger into a new one, parsing the pages without SQLite (docs/internals/salvage.md). The copy is used
/// only if it provably has the promise, the members and every entry that is not known to be chosen. It may lack chosen entries.
struct LedgerSalvage {
    /// The ledger's SQL tables that must be copied completely: all except the log, and those that a startup can do without.
    private static let metadataTableNames: [String] = [
        "identity", "acceptor", "genesis", "configurations", "replicated_settings", "log_places", "log_segments", "starts", "peer_starts",
        "older_copy",
    ]

    private var treeScan: OrderedTreeScan
    private let endMarker: LedgerEndMarker?
    /// Whether the possibly damaged file header gives a newer schema version. If not, the rows' checksums still have to prove the version.
    private let claimsNewerVersion: Bool
    private var rootPagesByTable: [String: Int] = [:]

    /// Copies the ledger at `path` to the new file `copyPath`, without a sync. Returns the copy's header, or nil if vital rows may be lost.
    static func copyIfProvablyComplete(
        _ pages: RawPages, of path: String, endMarker: LedgerEndMarker?, to copyPath: String, _ environment: StorageEnvironment
    )
        throws(StorageError) -> LedgerHeader?
    {
        var pages = pages
        let byteCount = pages.pageNumbers.count { _ in true } * RawPages.pageBytes
        pages.progress = IntegrityCheckReporter(
            ofTable: path, byteCount: byteCount, step: .repair, progressHandler: environment.onIntegrityCheckProgress)
        try pages.progress?.beginRepair(needing: UInt64(byteCount), beside: copyPath, environment)
        let claimsNewerVersion = try pages.read(1).bigEndianInteger(at: 60, width: 4) > DatabaseKind.ledger.migrations.count
        var salvage = LedgerSalvage(treeScan: try OrderedTreeScan(pages), endMarker: endMarker, claimsNewerVersion: claimsNewerVersion)
        try environment.fileSystem.write(try DatabaseTemplate.bytes(.ledger, vfs: environment.vfs), to: copyPath, at: 0)
        let connection = try Database.connect(copyPath, .readWrite, vfs: environment.vfs)
        try connection.execute("PRAGMA synchronous = OFF")
        let transaction = try connection.begin()
        let header: LedgerHeader?
        do throws(StorageError) { header = try salvage.copyAllRows(connection) } catch {
            // Treat an SQL error as a failed salvage, since damaged rows can make any statement fail.
            guard error.kind == .damaged || error.kind == .other else { throw error }
            return nil
        }
        try transaction.commit()
        return header
    }

    private mutating func copyAllRows(_ connection: borrowing Connection) throws(StorageError) -> LedgerHeader? {
        try findRootPages(connection)
        if claimsNewerVersion, try !hasOnlyKnownMigrations() { return nil }
        for table in Self.metadataTableNames where try !tryCopyAllRows(table, connection) { return nil }
        guard let header = try LedgerHeader(connection),
            try BootHistoryTable.read(connection).last?.count == header.identity.replica.boot.count
        else { return nil }
        return try tryCopyLog(header, connection) ? header : nil
    }

    private mutating func hasOnlyKnownMigrations() throws(StorageError) -> Bool {
        guard let root = rootPagesByTable["migrations"] else { return false }
        var (count, isWhole) = (0, true)
        try treeScan.walk(from: root) { if $0 == nil { isWhole = false } else { count += 1 } }
        return isWhole && count == DatabaseKind.ledger.migrations.count
    }

    /// Finds each SQL table's root page. If the stored schema is lost, or differs in only one number, a new ledger's root pages are used.
    private mutating func findRootPages(_ connection: borrowing Connection) throws(StorageError) {
        var found: [String: Int] = [:]
        try treeScan.walk(from: 1) { if let row = $0, row.text(0) == "table" { found[row.text(1)] = Int(row.integer(3)) } }
        let usual = try connection.rows("SELECT name, rootpage FROM sqlite_schema WHERE type = 'table'") {
            ($0.text(0), Int($0.integer(1)))
        }
        rootPagesByTable = usual.count { found[$0] ?? $1 != $1 } <= 1 ? Dictionary(uniqueKeysWithValues: usual) : found
    }

    /// Copies all rows of one SQL table into the new ledger. Returns false if any row may be missing.
    private mutating func tryCopyAllRows(_ table: String, _ connection: borrowing Connection) throws(StorageError) -> Bool {
        guard let root = rootPagesByTable[table] else { return false }
        let parameters = try connection.rows("PRAGMA table_info(\(table))") { _ in "?" }
        let insert = try connection.prepare("INSERT INTO \(table) VALUES (\(parameters.joined(separator: ", ")))")
        try connection.execute("DELETE FROM \(table)")
        var isWhole = true
        try treeScan.walk(from: root) { (row) throws(StorageError) in
            guard let row, row.columns.count == parameters.count else { return isWhole = false }
            try row.bind(to: insert, keepsTextType: true)
            try insert.run()
        }
        return isWhole
    }

    /// Copies the log's intact, uncompacted rows. Returns false if an undecided entry (one not known to be chosen) may be missing.
    private mutating func tryCopyLog(_ header: LedgerHeader, _ connection: borrowing Connection) throws(StorageError) -> Bool {
        guard let root = rootPagesByTable["log_rows"] else { return false }
        let insert = try connection.prepare(LogRow.upsertSQL)
        var rowCount: Int64 = 0
        var coverage = LostRowTracker(header, knownLastSlot: endMarker?.knownLastSlot(of: header.identity.replica))
        try treeScan.walk(from: root) { (row) throws(StorageError) in
            guard let row, let place = row.rowID.map(Int64.init) else { return coverage.addUnreadableRows() }
            let entry = LogRow.decodeEntry(payload: row.bytes(6)) { row.unsignedInteger(Int($0) + 1) }
            if let entry, coverage.isCurrentEntry(entry.slot, at: place) {
                try LogRow.upsert(entry, at: place, with: insert)
                rowCount += 1
            }
            coverage.addRow(of: entry?.slot, at: place)
        }
        // Fail if two rows had the same slot: one of them is outdated, and there is no telling which.
        guard try connection.integer("SELECT count(*) FROM log_rows") == rowCount else { return false }
        return coverage.hasAllUndecidedEntries
    }
}

/// Works out which slots the unreadable rows of a damaged log may have held. The caller adds the rows in the order of their ids.
private struct LostRowTracker {
    private let header: LedgerHeader
    private let knownLastSlot: Slot?
    private var nextRowID: Int64 = 0
    private var followsUnreadableRows = false
    private var isInOrder = true
    private var unreadableRowIDs: [Range<Int64>] = []
    private var lastSlot: Slot
    /// The number of intact rows for slots that are not known to be chosen, up to `knownLastSlot`.
    private var undecidedRowCount: Int = 0

    init(_ header: LedgerHeader, knownLastSlot: Slot?) {
        self.knownLastSlot = knownLastSlot
        self.header = header
        lastSlot = header.acceptor.chosenUpTo
    }

    func isCurrentEntry(_ slot: Slot, at place: Int64) -> Bool {
        slot > header.acceptor.compactedUpTo && header.segmentMap.rowID(of: slot) == place
    }

    mutating func addUnreadableRows() { followsUnreadableRows = true }

    /// Records the row with the id `place`. `slot` is the slot of its entry, or nil if the row does not match its checksum.
    mutating func addRow(of slot: Slot?, at place: Int64) {
        let size = header.segmentMap.slotsPerSegment
        if let slot, let knownLastSlot, slot > header.acceptor.chosenUpTo, slot <= knownLastSlot, isCurrentEntry(slot, at: place) {
            undecidedRowCount += 1
        }
        // No checksum covers a row's id, so trust it only if it matches the row's slot or directly follows the previous id.
        guard let slot,
            isCurrentEntry(slot, at: place)
                || slot <= header.acceptor.compactedUpTo && Int64(clamping: slot.rawValue) % size == place % size
        else {
            guard place == nextRowID, slot == nil else { return addUnreadableRows() }
            unreadableRowIDs.append(place..<place + 1)
            return nextRowID += 1
        }
        guard place >= nextRowID, place < .max else { return isInOrder = false }
        if exchange(&followsUnreadableRows, with: false) { unreadableRowIDs.append(nextRowID..<place) }
        nextRowID = place + 1
        lastSlot = max(lastSlot, slot)
    }

    /// Whether all undecided entries (those not known to be chosen) were salvaged, so that none was in an unreadable row. Without
    /// `knownLastSlot`, any later slot may have been accepted. The exception is a single-member group, whose log has no gaps and so ends at
    /// the first slot that certainly has no row.
    var hasAllUndecidedEntries: Bool {
        if let knownLastSlot, header.acceptor.chosenUpTo.advanced(by: undecidedRowCount) >= knownLastSlot { return true }
        guard isInOrder else { return false }
        let (map, first) = (header.segmentMap, header.acceptor.chosenUpTo.next)
        let unknown = unreadableRowIDs + (followsUnreadableRows ? [nextRowID..<Int64.max] : [])
        for segment in map.segments(from: first) {
            let start = max(first, map.firstSlot(of: segment))
            let places = map.rowID(of: start, in: segment)..<map.rowIDs(of: segment).upperBound
            guard let lost = unknown.first(where: places.overlaps) else { continue }
            let slot = start.advanced(by: Int(max(lost.lowerBound, places.lowerBound) - places.lowerBound))
            return knownLastSlot.map { slot > $0 } ?? (header.configurationHistory.hasSingleMember && slot > lastSlot.next)
        }
        return true
    }
}
