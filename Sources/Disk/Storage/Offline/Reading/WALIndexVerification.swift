package import DecreeSQLite

/// Lets tools check the WAL index (`-shm`) of a ledger or a table. SQLite trusts that index, and returns outdated rows if it is damaged.
package enum WALIndexVerification {
    /// Throws if the index does not match the file's `-wal`. SQLite rebuilds it only if no other program has the file open.
    package static func check(ofDatabase path: String, isNodeRunning: Bool) throws(StorageError) {
        // Do not open an empty file, since SQLite would delete its write-ahead log.
        guard ReadOnlyAccess.hasWAL(path), try FileSystem().byteCount(of: path) ?? 0 > 0 else { return }
        let connection = try Connection(path: path, access: .readOnly, busyTimeout: Int32(Database.busyTimeoutMilliseconds))
        let verdict = try connection.auditWALIndex()
        // A commit that the index lacks matters only while the node is running. A killed node never acknowledged that commit.
        guard verdict == .damaged || verdict == .lacksLastCommit && isNodeRunning else { return }
        let advice =
            isNodeRunning ? "ask again in a minute, or restart the node" : "end the programs that have the file open, and ask again"
        throw StorageError(.inputOutput, "\(path)-shm does not match its -wal, so an answer might be outdated: \(advice)")
    }
}
