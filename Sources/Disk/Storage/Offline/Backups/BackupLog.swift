package import DecreePaxos
import DecreeReplica
import DecreeRows
package import DecreeSQLite

/// Chosen entries of one shard without a gap, in a plain SQLite file or in `LogSegments`. A file is open only during a call, and only a
/// page of entries is in memory.
///
/// Its owner knows up to which slot it counts. Rows behind that are written over.
package final class BackupLog {
    private let path: String
    private let environment: StorageEnvironment
    private let isDurable: Bool
    private var segments: LogSegments?
    /// The slot that the entries follow.
    package let start: Slot
    package private(set) var last: Slot
    /// The stamp of the last entry that this value has appended.
    package private(set) var lastStamp: Stamp = .zero

    private static let pageBytesMax: Int = 4 << 20
    /// A restore may read while a follower writes.
    private static let busyMilliseconds: Int32 = 30_000
    /// The columns of a ledger's table, where `place` is the slot.
    private static let schema: String = """
        CREATE TABLE IF NOT EXISTS log_rows (
            place INTEGER PRIMARY KEY, slot INTEGER NOT NULL, ballot_round INTEGER NOT NULL, ballot_node INTEGER NOT NULL,
            stamp INTEGER NOT NULL, kind INTEGER NOT NULL, payload BLOB NOT NULL, checksum INTEGER NOT NULL)
        """

    /// The file has the entries up to `last` already.
    package init(path: String, after start: Slot, through last: Slot? = nil, isDurable: Bool = false, environment: StorageEnvironment) {
        (self.path, self.environment, self.isDurable, self.start, self.last) = (path, environment, isDurable, start, last ?? start)
    }

    /// A durable log that may be copied while it grows. A copy of a SQLite file could have pages of different transactions.
    /// When `copyCount` has changed, further entries go into a new file.
    package convenience init(
        segments prefix: String, after start: Slot, through last: Slot, environment: StorageEnvironment,
        copyCount: @escaping () -> Int = { 0 }
    ) {
        self.init(path: "\(prefix).*.log", after: start, through: last, environment: environment)
        segments = LogSegments(prefix, environment.fileSystem, copyCount: copyCount)
    }

    /// Adds an answer of `DECREE LOG READ`, and returns up to which slot that node has entries. Nil if the bytes are no page that follows `last`.
    package func append(page bytes: [UInt8]) throws(StorageError) -> Slot? {
        guard let page = try? LogPage(bytes: bytes) else { return nil }
        guard let first = page.entries.first else { return min(page.availableUpTo, last) }
        guard first.slot == last.next else { return nil }
        try append(page.entries)
        return page.availableUpTo
    }

    /// The entries follow `last`.
    package func append(_ entries: [SlottedEntry]) throws(StorageError) {
        guard let end = entries.last else { return }
        if let segments { try segments.append(entries) } else { try insert(entries) }
        last = end.slot
        lastStamp = end.entry.stamp
    }

    private func insert(_ entries: [SlottedEntry]) throws(StorageError) {
        let connection: Connection = try connect()
        try connection.execute(isDurable ? "PRAGMA synchronous = FULL" : "PRAGMA synchronous = OFF; PRAGMA journal_mode = MEMORY")
        let transaction: DecreeSQLite.Transaction = try connection.begin()
        try connection.execute(Self.schema)
        let statement: Statement = try connection.prepare(LogRow.write)
        for row in entries { try LogRow.write(row, at: Int64(clamping: row.slot.rawValue), with: statement) }
        try transaction.commit()
    }

    /// It replaces those that begin at the same slot or later.
    package func add(_ correction: EntryTimes.Correction) throws(StorageError) {
        if let segments { return try segments.add(correction) }
        let connection: Connection = try connect()
        let first: UInt64 = correction.slots.lowerBound.rawValue
        let last: UInt64 = correction.slots.upperBound.rawValue
        try connection.execute(
            """
            PRAGMA synchronous = FULL; BEGIN;
            CREATE TABLE IF NOT EXISTS corrected_times (first_slot INTEGER PRIMARY KEY, last_slot INTEGER NOT NULL, time INTEGER NOT NULL);
            DELETE FROM corrected_times WHERE first_slot >= \(first);
            INSERT INTO corrected_times VALUES (\(first), \(last), \(correction.time)); COMMIT
            """)
    }

    package func times() throws(StorageError) -> EntryTimes {
        if let segments { return EntryTimes(corrections: try segments.corrections(through: last)) }
        guard try environment.fileSystem.byteCount(of: path) != nil else { return EntryTimes(corrections: []) }
        let connection: Connection = try connect()
        guard try connection.hasTable("corrected_times") else { return EntryTimes(corrections: []) }
        return EntryTimes(
            corrections: try connection.rows("SELECT first_slot, last_slot, time FROM corrected_times ORDER BY first_slot") {
                EntryTimes.Correction(slots: Slot($0.unsigned(0))...Slot(max($0.unsigned(0), $0.unsigned(1))), time: $0.unsigned(2))
            })
    }

    /// Passes the entries behind `first` and up to `end` to `body`, in their order.
    package func forEachPage(after first: Slot = .none, through end: Slot, _ body: ([SlottedEntry]) throws(StorageError) -> Void)
        throws(StorageError)
    {
        var reached: Slot = max(start, first)
        while reached < min(end, last) {
            let page: [SlottedEntry] = try page(after: reached, through: min(end, last))
            guard let row = page.last else { throw .damaged(path, "it lacks slot \(reached.next), or that is not what was written") }
            try body(page)
            reached = row.slot
        }
    }

    /// The last entry that the files have without a gap. `damage` is nil if they just end there.
    package func lastStored() throws(StorageError) -> (row: SlottedEntry?, damage: StorageError?) {
        var found: SlottedEntry?
        do throws(StorageError) {
            while found?.slot ?? start < last, let row = try page(after: found?.slot ?? start, through: last).last { found = row }
        } catch {
            guard error.kind == .damaged else { throw error }
            return (found, error)
        }
        return (found, nil)
    }

    /// Throws if a file is gone, or the first or the last entry.
    package func checkEnds() throws(StorageError) {
        try segments?.checkPresence()
        for slot in [start.next, last] where slot > start { try forEachPage(after: slot.advanced(by: -1), through: slot) { _ in } }
    }

    private func page(after first: Slot, through end: Slot) throws(StorageError) -> [SlottedEntry] {
        if let segments { return try segments.page(after: first, through: end) }
        guard try environment.fileSystem.byteCount(of: path) != nil else { return [] }
        let connection: Connection = try connect()
        let statement: Statement = try connection.prepare(LogRow.read)
        try statement.bind(first.next.rawValue, at: 1)
        var page: [SlottedEntry] = []
        var byteCount: Int = 0
        while byteCount < Self.pageBytesMax, try statement.step(), let row = LogRow.entry(statement),
            row.slot == first.next.advanced(by: page.count), row.slot <= end
        {
            page.append(row)
            byteCount += row.entry.byteCount
        }
        return page
    }

    /// A reader too has to roll back what a killed follower has left. SQLite opens a protected file for reading only.
    private func connect() throws(StorageError) -> Connection {
        try Database.connect(path, .readWrite, busyTimeout: Self.busyMilliseconds, vfs: environment.vfs)
    }
}
