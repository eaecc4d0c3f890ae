import DecreeSQLite

/// Checks the write-ahead logs of the ledger and the table, and rewrites them in place before SQLite opens these databases.
///
/// A table's `-wal` is synced later, in the background, when SQLite has it open. Closing a file drops all of the process's POSIX locks on
/// it, but that is harmless here because SQLite takes no locks on a `-wal` file.
extension ReplicaDirectory {
    /// Rewrites and syncs the ledger's write-ahead log, and erases its torn tail. Throws if SQLite would lose synced commits from it.
    ///
    /// The rewrite is needed if an earlier process exited after a failed `fsync`. The kernel's page cache then holds the whole log with its
    /// pages marked clean, so another `fsync` would not write what the disk lacks. Rewriting the log makes the pages dirty again.
    static func prepareWAL(ofLedger ledgerPath: String, _ fileSystem: any StorageFileSystem) throws(StorageError) {
        let logPath = ledgerPath + "-wal"
        var log = WriteAheadLog()
        let exists: Bool = try fileSystem.rewriteInPlaceIfExists(logPath) { log.parse($0) }
        try checkNoSyncedCommitIsLost(log, ofLedger: ledgerPath, fileSystem)
        // Torn frames must never mix with new ones. They are erased in place, since a reader could keep a checkpoint from dropping them.
        for frame in (log.committedFrameCount..<log.ownFrameCount).reversed() {
            let zeros = [UInt8](repeating: 0, count: WriteAheadLog.frameHeaderBytes)
            try fileSystem.write(zeros, to: logPath, at: UInt64(WriteAheadLog.offset(ofFrame: frame)))
        }
        if exists { try fileSystem.sync(logPath) }
        try invalidateWALIndex(of: ledgerPath, fileSystem)
        fileSystem.prepareWALIndex(of: ledgerPath)
    }

    /// Zeroes the checksum of the WAL index (`-shm`), so that SQLite rebuilds the index from the log. By itself SQLite does so only if no
    /// other program has the file open, and an outdated index would hide commits. Opening the `-shm` here drops no lock, since this process
    /// has no connection yet.
    static func invalidateWALIndex(of path: String, _ fileSystem: any StorageFileSystem) throws(StorageError) {
        let headerChecksum: Range<UInt64> = 40..<48
        guard try fileSystem.byteCount(of: path + "-shm") ?? 0 >= headerChecksum.upperBound else { return }
        try fileSystem.write([UInt8](repeating: 0, count: headerChecksum.count), to: path + "-shm", at: headerChecksum.lowerBound)
    }

    /// Throws if SQLite would open the ledger without some of its synced commits.
    static func checkNoSyncedCommitIsLost(_ log: WriteAheadLog, ofLedger path: String, _ fileSystem: any StorageFileSystem)
        throws(StorageError)
    {
        if let frame = log.firstBadFrame, log.hasDamagedSyncedCommit {
            throw .ledgerDamaged(path, "its -wal is damaged at frame \(frame): synced commits stand behind it that SQLite would drop")
        }
        try checkWALIsNotLost(ofLedger: path, fileSystem)
    }

    static func checkWALIsNotLost(ofLedger path: String, _ fileSystem: any StorageFileSystem) throws(StorageError) {
        guard try hasLostWAL(path, fileSystem) else { return }
        let advice = StorageError.mustNotVote(path)
        throw StorageError(.damaged, "\(path)-wal is missing, and had synced commits; put it back if you can. Without it, \(advice)")
    }

    /// Whether the `-wal` is gone although its index in `-shm` counts frames that were not checkpointed. That is never SQLite's own doing,
    /// since it deletes the `-shm` before the `-wal`. Format: <https://www.sqlite.org/walformat.html#the_wal_index_header>.
    private static func hasLostWAL(_ path: String, _ fileSystem: any StorageFileSystem) throws(StorageError) -> Bool {
        guard try fileSystem.byteCount(of: path + "-wal") == nil, try fileSystem.byteCount(of: path + "-shm") != nil else { return false }
        let index = try fileSystem.read(path + "-shm", at: 0, count: 100)
        guard index.count == 100 else { return false }
        let (written, copied) = (index[16..<20], index[96..<100])
        return written != copied
    }

    /// Rewrites a table's write-ahead log in place, and returns the result of parsing its frames. The caller uses that to detect lost
    /// commits: after such a loss, the table's file may have pages that are newer than the last surviving commit.
    ///
    /// The sync runs in the background on `executor`. Nothing relies on it before a checkpoint, which syncs the log again.
    static func rewriteWALInPlace(
        ofTable path: String, _ fileSystem: any StorageFileSystem, executor: any StorageExecutor,
        failed: @escaping @Sendable (StorageError) -> Void
    ) throws(StorageError) -> WriteAheadLog {
        let logPath = path + "-wal"
        var log = WriteAheadLog()
        guard try fileSystem.rewriteInPlaceIfExists(logPath, { log.parse($0) }) else { return log }
        executor.enqueue {
            do throws(StorageError) {
                do throws(StorageError) {
                    try fileSystem.sync(logPath)
                } catch {
                    // When another table replaces this one, its log is deleted with it. The sync then fails, and that is no error.
                    if try fileSystem.byteCount(of: logPath) != nil { throw error }
                }
            } catch {
                failed(error)
            }
        }
        return log
    }
}
