import DecreeSQLite

/// Reads and writes `LedgerState.mayHaveGranted`, which is true unless the SQL table `no_grants` has a row. So a ledger that was migrated
/// or repaired errs on the safe side.
enum NoGrantsTable {
    static func write(mayHaveGranted: Bool, _ connection: borrowing Connection) throws(StorageError) {
        try connection.execute(mayHaveGranted ? "DELETE FROM no_grants" : "INSERT OR REPLACE INTO no_grants VALUES (1)")
    }

    static func readMayHaveGranted(_ connection: borrowing Connection) throws(StorageError) -> Bool {
        try connection.integer("SELECT id FROM no_grants") != 1
    }
}
