import DecreeSQLite
import DecreeShardState

/// The SQL table `deferred`: logged commands that have not taken effect yet. These are commands so large that they are applied in several
/// steps, and the commands that wait for them.
enum DeferredCommandTable: AuxiliaryStateTable {
    static let damageMessage: String = "the row of a deferred command does not match its checksum"

    static func write(_ records: [DeferredCommands.Record], _ connection: borrowing Connection) throws(StorageError) {
        guard !records.isEmpty else { return }
        let put = try connection.prepare("INSERT OR REPLACE INTO deferred (id, checksum, bytes) VALUES (?1, ?2, ?3)")
        let remove = try connection.prepare("DELETE FROM deferred WHERE id = ?1")
        for record in records {
            guard let bytes = record.bytes else {
                try remove.run(with: record.id)
                continue
            }
            try put.binding(bytes, at: 3) { () throws(StorageError) in
                try put.run(with: record.id, RowChecksum.of(deferredCommand: record.id, bytes))
            }
        }
    }

    static func readIfIntact(_ connection: borrowing Connection) throws(StorageError) -> DeferredCommands? {
        guard try connection.hasTable("deferred") else { return DeferredCommands() }
        let rows = try connection.rowsIfAllValid("SELECT id, checksum, bytes FROM deferred") { row in
            let id = row.unsigned(0)
            let bytes = row.bytes(2)
            return RowChecksum.of(deferredCommand: id, bytes) == row.unsigned(1) ? (id, bytes) : nil
        }
        return rows.flatMap { try? DeferredCommands(records: Dictionary($0) { $1 }) }
    }
}
