package import DecreePaxos
import DecreeReplica
import DecreeRows
package import DecreeSQLite

/// A backup's copy of one shard's log: consecutive chosen entries, in a plain SQLite file or in `LogSegmentFiles`. A file is open only
/// during a call, and only one batch of entries (a few megabytes) is in memory.
///
/// The caller keeps track of the last valid slot, and passes it when it opens the log. Stored entries beyond that slot are overwritten.
package final class BackupLog {
    private let path: String
    private let environment: StorageEnvironment
    private let isDurable: Bool
    private var segments: LogSegmentFiles?
    /// The slot just before the log's first entry.
    package let slotBeforeFirstEntry: Slot
    package private(set) var lastSlot: Slot
    /// The stamp of the last entry appended through this instance, or zero if there is none.
    package private(set) var lastStamp: Stamp = .zero

    private static let entryBatchBytesMax: Int = 4 << 20
    /// How long to wait for SQLite's lock, since a restore may read the file while `decree backup --follow` writes it.
    private static let busyTimeoutMilliseconds: Int32 = 30_000
    /// The backup's log has the same columns as a ledger's `log_rows`. Here the row id (the column `place`) is simply the slot.
    private static let createLogTableSQL: String = """
        CREATE TABLE IF NOT EXISTS log_rows (
            place INTEGER PRIMARY KEY, slot INTEGER NOT NULL, ballot_round INTEGER NOT NULL, ballot_node INTEGER NOT NULL,
            stamp INTEGER NOT NULL, kind INTEGER NOT NULL, payload BLOB NOT NULL, checksum INTEGER NOT NULL)
        """

    /// Opens a log in one SQLite file, which already has the entries up to `last`. Without `last`, the log is empty.
    package init(path: String, after start: Slot, through last: Slot? = nil, isDurable: Bool = false, environment: StorageEnvironment) {
        (self.path, self.environment, self.isDurable, self.slotBeforeFirstEntry, self.lastSlot) = (
            path, environment, isDurable, start, last ?? start
        )
    }

    /// Opens a durable log in append-only segment files. Unlike a SQLite file, these stay consistent if an operator copies the backup's
    /// directory while they grow. `copyCount` returns how many such copies have begun. A new segment starts whenever that count rises.
    package convenience init(
        segments prefix: String, after start: Slot, through last: Slot, environment: StorageEnvironment,
        copyCount: @escaping () -> Int = { 0 }
    ) {
        self.init(path: "\(prefix).*.log", after: start, through: last, environment: environment)
        segments = LogSegmentFiles(prefix, environment.fileSystem, externalCopiesStarted: copyCount)
    }

    /// Appends the entries in a reply to `DECREE LOG READ`, and returns the last slot that the replying node has available. Returns nil if
    /// the reply is malformed, or does not begin right after `lastSlot`.
    package func append(logReadReply bytes: [UInt8]) throws(StorageError) -> Slot? {
        guard let page = try? LogPage(bytes: bytes) else { return nil }
        guard let first = page.entries.first else { return min(page.lastAvailableSlot, lastSlot) }
        guard first.slot == lastSlot.next else { return nil }
        try append(page.entries)
        return page.lastAvailableSlot
    }

    /// Appends consecutive entries, the first of which has to come right after `lastSlot`.
    package func append(_ entries: [SlottedEntry]) throws(StorageError) {
        guard let end = entries.last else { return }
        if let segments { try segments.append(entries) } else { try insertIntoSQLiteFile(entries) }
        lastSlot = end.slot
        lastStamp = end.entry.stamp
    }

    private func insertIntoSQLiteFile(_ entries: [SlottedEntry]) throws(StorageError) {
        let connection: Connection = try connect()
        try connection.execute(isDurable ? "PRAGMA synchronous = FULL" : "PRAGMA synchronous = OFF; PRAGMA journal_mode = MEMORY")
        let transaction: DecreeSQLite.Transaction = try connection.begin()
        try connection.execute(Self.createLogTableSQL)
        let statement: Statement = try connection.prepare(LogRow.upsertSQL)
        for row in entries { try LogRow.upsert(row, at: Int64(clamping: row.slot.rawValue), with: statement) }
        try transaction.commit()
    }

    /// Stores the corrected write time for a range of entries whose timestamps lie in the future. It replaces any stored corrections that
    /// begin at the same slot or later.
    package func addStampCorrection(_ correction: EntryWriteTimes.FutureStampCorrection) throws(StorageError) {
        if let segments { return try segments.addStampCorrection(correction) }
        let connection: Connection = try connect()
        let first = correction.correctedSlots.lowerBound.rawValue
        let last = correction.correctedSlots.upperBound.rawValue
        try connection.execute(
            """
            PRAGMA synchronous = FULL; BEGIN;
            CREATE TABLE IF NOT EXISTS corrected_times (first_slot INTEGER PRIMARY KEY, last_slot INTEGER NOT NULL, time INTEGER NOT NULL);
            DELETE FROM corrected_times WHERE first_slot >= \(first);
            INSERT INTO corrected_times VALUES (\(first), \(last), \(correction.correctedUnixMilliseconds)); COMMIT
            """)
    }

    package func entryWriteTimes() throws(StorageError) -> EntryWriteTimes {
        if let segments { return EntryWriteTimes(stampCorrections: try segments.stampCorrections(through: lastSlot)) }
        guard try environment.fileSystem.byteCount(of: path) != nil else { return EntryWriteTimes(stampCorrections: []) }
        let connection: Connection = try connect()
        guard try connection.hasTable("corrected_times") else { return EntryWriteTimes(stampCorrections: []) }
        return EntryWriteTimes(
            stampCorrections: try connection.rows("SELECT first_slot, last_slot, time FROM corrected_times ORDER BY first_slot") {
                EntryWriteTimes.FutureStampCorrection(
                    correctedSlots: Slot($0.unsigned(0))...Slot(max($0.unsigned(0), $0.unsigned(1))),
                    correctedUnixMilliseconds: $0.unsigned(2))
            })
    }

    /// Passes the entries after `first` and up to `end` to `body`, in order, a few megabytes at a time.
    package func forEachEntryBatch(after first: Slot = .none, through end: Slot, _ body: ([SlottedEntry]) throws(StorageError) -> Void)
        throws(StorageError)
    {
        var reached = first
        while let page = try nextEntryBatch(after: reached, through: end) {
            try body(page)
            reached = page[page.count - 1].slot
        }
    }

    /// Returns the next few megabytes of the entries after `first` and up to `end`. Nil if there are none.
    package func nextEntryBatch(after first: Slot, through end: Slot) throws(StorageError) -> [SlottedEntry]? {
        let reached = max(slotBeforeFirstEntry, first)
        guard reached < min(end, lastSlot) else { return nil }
        let page = try readEntryBatch(after: reached, through: min(end, lastSlot))
        guard !page.isEmpty else { throw .damaged(path, "it lacks slot \(reached.next), or that is not what was written") }
        return page
    }

    /// Reads the log from its start, and returns the last entry before any gap or damage. `damage` is the error that stopped the reading,
    /// or nil if the files simply ended.
    package func lastReadableEntry() throws(StorageError) -> (row: SlottedEntry?, damage: StorageError?) {
        var found: SlottedEntry?
        do throws(StorageError) {
            while found?.slot ?? slotBeforeFirstEntry < lastSlot,
                let row = try readEntryBatch(after: found?.slot ?? slotBeforeFirstEntry, through: lastSlot).last
            {
                found = row
            }
        } catch {
            guard error.kind == .damaged else { throw error }
            return (found, error)
        }
        return (found, nil)
    }

    /// The total size of the segment files in bytes, or 0 if the log is in a SQLite file.
    package func segmentByteCount() throws(StorageError) -> UInt64 { try segments?.byteCount() ?? 0 }

    /// A cheap check of the log: throws if a segment file, the first entry or the last entry is missing.
    package func checkFirstAndLastEntry() throws(StorageError) {
        try segments?.checkSegmentsExist()
        for slot in [slotBeforeFirstEntry.next, lastSlot] where slot > slotBeforeFirstEntry {
            try forEachEntryBatch(after: slot.advanced(by: -1), through: slot) { _ in }
        }
    }

    private func readEntryBatch(after first: Slot, through end: Slot) throws(StorageError) -> [SlottedEntry] {
        if let segments { return try segments.readEntryBatch(after: first, through: end) }
        guard try environment.fileSystem.byteCount(of: path) != nil else { return [] }
        let connection: Connection = try connect()
        let statement: Statement = try connection.prepare(LogRow.selectSQL)
        try statement.bind(first.next.rawValue, at: 1)
        var page: [SlottedEntry] = []
        var byteCount = 0
        while byteCount < Self.entryBatchBytesMax, try statement.step(), let row = LogRow.decodeEntry(statement),
            row.slot == first.next.advanced(by: page.count), row.slot <= end
        {
            page.append(row)
            byteCount += row.entry.byteCount
        }
        return page
    }

    /// Opens the file read-write even for reading, because SQLite may have to roll back a transaction that a killed
    /// `decree backup --follow` left open. If the file is write-protected, SQLite falls back to read-only.
    private func connect() throws(StorageError) -> Connection {
        try Database.connect(path, .readWrite, busyTimeout: Self.busyTimeoutMilliseconds, vfs: environment.vfs)
    }
}
