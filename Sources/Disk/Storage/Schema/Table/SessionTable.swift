import DecreeSQLite
import DecreeShardState

/// The SQL table `sessions`, which lets a retried write take effect only once. A session's row is written in the same transaction as the
/// rows that its commands changed.
struct SessionTable: ~Copyable {
    private let upsertStatement: Statement
    private let deleteStatement: Statement

    init(_ connection: borrowing Connection) throws(StorageError) {
        let upsert = try connection.prepare(
            """
            INSERT OR REPLACE INTO sessions (session, time_to_live, last_stamp, answered_below, results, checksum)
            VALUES (?1, ?2, ?3, ?4, ?5, ?6)
            """)
        let delete = try connection.prepare("DELETE FROM sessions WHERE session = ?1")
        self.upsertStatement = upsert
        self.deleteStatement = delete
    }

    borrowing func write(_ changes: SessionChanges) throws(StorageError) {
        for record in changes.changed {
            try upsertStatement.run(
                with: record.id.rawValue, record.timeToLive, record.lastStamp, record.answeredBelow, record.results, RowChecksum.of(record))
        }
        for id in changes.removed { try deleteStatement.run(with: id.rawValue) }
    }

    /// Returns all sessions. Throws if a row is damaged, since a session that has forgotten which commands it applied would apply a retry
    /// again.
    static func read(_ connection: borrowing Connection) throws(StorageError) -> [SessionRecord] {
        let rows = try self.readUnchecked(connection)
        if let damaged = rows.first(where: { RowChecksum.of($0.record) != $0.checksum }) {
            throw StorageError(.damaged, "\(connection.path): the row of session \(damaged.record.id) does not match its checksum")
        }
        return rows.map(\.record)
    }

    static func readUnchecked(_ connection: borrowing Connection) throws(StorageError) -> [(record: SessionRecord, checksum: UInt64)] {
        try connection.rows("SELECT session, time_to_live, last_stamp, answered_below, results, checksum FROM sessions") { row in
            let record = SessionRecord(
                id: SessionID(rawValue: row.unsigned(0)), timeToLive: row.unsigned(1), lastStamp: row.unsigned(2),
                answeredBelow: row.unsigned(3), results: row.bytes(4))
            return (record, row.unsigned(5))
        }
    }
}
