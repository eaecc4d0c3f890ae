/// A write transaction (`BEGIN IMMEDIATE`). It is rolled back unless it is committed.
package struct Transaction: ~Copyable {
    private let database: DatabaseHandle

    init(_ database: DatabaseHandle) throws(StorageError) {
        try database.begin()
        self.database = database
    }

    /// On return the transaction is in the write-ahead log, and synced if the connection's `synchronous` is `FULL`. If this throws, the
    /// transaction is rolled back.
    package consuming func commit() throws(StorageError) {
        try database.commit()
    }

    deinit {
        // After a commit this does nothing.
        database.rollBack()
    }
}
