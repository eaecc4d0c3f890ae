import DecreeSQLite

/// Rewrites the write-ahead logs of the ledger and the table in place, before SQLite opens these databases.
///
/// A table's `-wal` is synced later, in the background, when SQLite has it open. Closing a file drops all of the process's POSIX locks on
/// it, but that is harmless here because SQLite takes no locks on a `-wal` file.
extension ReplicaDirectory {
    /// Rewrites and syncs the ledger's write-ahead log, and erases its torn tail.
    ///
    /// The rewrite is needed if an earlier process exited after a failed `fsync`. The kernel's page cache then holds the whole log with its
    /// pages marked clean, so another `fsync` would not write what the disk lacks. Rewriting the log makes the pages dirty again.
    static func prepareWAL(of source: ClosedLedgerFiles, _ fileSystem: any StorageFileSystem) throws(StorageError) {
        let (ledgerPath, log) = (source.path, source.wal)
        let logPath = ledgerPath + "-wal"
        if source.usesWALLink { try fileSystem.copy(source.walPath, to: logPath) }
        let exists = try fileSystem.rewriteInPlaceIfExists(logPath)
        // Erase the torn frames, so that they can't mix with new ones. A checkpoint is not enough, since a reader could block it.
        for frame in (log.committedFrameCount..<log.frameCountSinceRestart).reversed() {
            let zeros = [UInt8](repeating: 0, count: WriteAheadLog.frameHeaderBytes)
            try fileSystem.write(zeros, to: logPath, at: UInt64(WriteAheadLog.offset(ofFrame: frame)))
        }
        if exists { try fileSystem.sync(logPath) }
        if source.usesWALLink { try fileSystem.syncDirectory(FileSystem.parentDirectory(of: logPath)) }
    }

    /// Rewrites a table's write-ahead log in place.
    ///
    /// The sync runs in the background on `executor`. Nothing relies on it before a checkpoint, which syncs the log again.
    static func rewriteWALInPlace(
        ofTable path: String, _ fileSystem: any StorageFileSystem, executor: any StorageExecutor,
        failed: @escaping @Sendable (StorageError) -> Void
    ) throws(StorageError) {
        let logPath = path + "-wal"
        guard try fileSystem.rewriteInPlaceIfExists(logPath) else { return }
        executor.enqueue {
            do throws(StorageError) {
                do throws(StorageError) {
                    try fileSystem.sync(logPath)
                } catch {
                    // If another table has replaced this one, its write-ahead log is deleted. The sync then fails, which is harmless.
                    if try fileSystem.byteCount(of: logPath) != nil { throw error }
                }
            } catch {
                failed(error)
            }
        }
    }
}
