import DecreeSQLite

/// Lets tools read a ledger, table or snapshot without changing or creating any file, whether its node runs or not. The `Stored…` and
/// `…Verification` types of this folder are built on it.
///
/// A file with a write-ahead log (WAL) is opened read-only. Such a connection takes the usual read locks, but can't checkpoint or delete
/// the WAL. A file without a WAL is not in use, since a running node always has one. It is opened as immutable, because opening it in the
/// usual way would create a WAL.
enum ReadOnlyAccess {
    private static let readAttemptsMax = 10

    /// Runs `body` in one read transaction on the file, and returns its result. Returns nil if the file is missing or empty.
    static func withConnection<Result>(
        _ path: String, _ kind: DatabaseKind, _ body: (borrowing Connection) throws(StorageError) -> Result
    ) throws(StorageError) -> Result? {
        for _ in 0..<readAttemptsMax {
            // Do not open an empty file, since SQLite would delete its write-ahead log.
            guard try FileSystem().byteCount(of: path) ?? 0 > 0 else { return nil }
            if hasWAL(path) { return try runReadTransaction(path, .readOnly, kind, body) }
            // An immutable read takes no locks. If a write-ahead log exists afterwards, a node has started and may have changed the file
            // during the read, so discard the result or error and try again.
            let outcome = Swift.Result { () throws(StorageError) in try runReadTransaction(path, .immutable, kind, body) }
            if !hasWAL(path) { return try outcome.get() }
        }
        throw StorageError(.busy, "\(path): the node starts and stops too often for it to be read")
    }

    /// Whether the database has a write-ahead log. An empty `-wal` without a `-shm`, as in a copy of a stopped node, does not count: on a
    /// read-only disk, SQLite could not open it as a log.
    static func hasWAL(_ path: String) -> Bool {
        FileLookup.mayExist(path + "-wal") && (FileLookup.mayExist(path + "-shm") || (try? FileSystem().byteCount(of: path + "-wal")) != 0)
    }

    private static func runReadTransaction<Result>(
        _ path: String, _ access: Connection.Access, _ kind: DatabaseKind, _ body: (borrowing Connection) throws(StorageError) -> Result
    ) throws(StorageError) -> Result? {
        let connection = try Connection(path: path, access: access, busyTimeout: Int32(Database.busyTimeoutMilliseconds))
        try connection.execute("BEGIN")
        // Treat an unexpected file header as damage, as a node does, if the file is a ledger, or a table with page checksums.
        let isOfNode = kind == .ledger || FileLookup.mayExist(path + TableFiles.pageChecksumsFileSuffix)
        let version = try Schema.checkCompatibility(connection, kind, suspectsDamage: isOfNode)
        return version == 0 ? nil : try body(connection)
    }
}
