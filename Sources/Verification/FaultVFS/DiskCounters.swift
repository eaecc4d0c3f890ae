/// What SQLite uses a file for.
package enum FileKind: Hashable, Sendable {
    case database
    case writeAheadLog
    /// A rollback journal: SQLite makes one while it switches a new file to its write-ahead log.
    case journal
    /// A temporary file, or a directory.
    case other
}

/// Counts the operations on a disk since it was made, including those that failed.
package struct DiskCounters: Hashable, Sendable {
    package struct File: Hashable, Sendable {
        package var writes = 0
        package var bytesWritten = 0
        package var syncs = 0

        fileprivate mutating func count(_ operation: Operation) {
            if operation.action == .sync { syncs += 1 }
            guard operation.action == .write else { return }
            writes += 1
            bytesWritten += operation.byteCount
        }
    }

    package var database = File()
    package var writeAheadLog = File()
    /// The syncs of all files and directories.
    package var syncs = 0

    mutating func count(_ operation: Operation) {
        if operation.action == .sync || operation.action == .syncDirectory { syncs += 1 }
        if operation.file == .database { database.count(operation) }
        if operation.file == .writeAheadLog { writeAheadLog.count(operation) }
    }
}
