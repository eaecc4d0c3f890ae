/// Checks write-ahead logs, and rewrites them in place, before SQLite opens their databases. Only the sync of a table's log comes later. SQLite
/// holds its locks on other files, so opening and closing a `-wal` file without SQLite drops none.
extension ReplicaDirectory {
    /// Makes the ledger's write-ahead log durable. Throws if SQLite would lose synced commits from it. Returns whether the log has a torn tail.
    ///
    /// An earlier process may have ended at a failed sync. The page cache then holds the whole log, with its pages marked clean, but the file on the
    /// disk has a hole. Once the log is rewritten it has none, whatever happens to the next process.
    static func renewLog(of ledgerPath: String, _ fileSystem: any StorageFileSystem) throws(StorageError) -> Bool {
        let logPath = ledgerPath + "-wal"
        var log = WriteAheadLog()
        if try fileSystem.renew(logPath, { log.read($0) }) { try fileSystem.sync(logPath) }
        guard let frame = log.firstBad, log.losesSyncedCommits else { return log.hasTornTail }
        throw StorageError(
            .damaged,
            "\(ledgerPath)-wal is damaged at frame \(frame): synced commits stand behind it that SQLite would drop; "
                + StorageError.mustNotVote(ledgerPath))
    }

    /// Reads a table's write-ahead log. If SQLite would lose commits from it, the table's file may have pages that are newer than the commits that
    /// remain.
    ///
    /// The sync runs on `executor` meanwhile. Nothing relies on it before a checkpoint, which syncs the log again.
    static func renewedLog(
        ofTable path: String, _ fileSystem: any StorageFileSystem, executor: any StorageExecutor,
        failed: @escaping @Sendable (StorageError) -> Void
    ) throws(StorageError) -> WriteAheadLog {
        let logPath = path + "-wal"
        var log = WriteAheadLog()
        guard try fileSystem.renew(logPath, { log.read($0) }) else { return log }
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
