import DecreeSQLite

/// Detects that an open database file or its write-ahead log was deleted or replaced. Otherwise SQLite would keep writing to the unlinked
/// file without any error, and those writes would be lost when the process ends.
struct FileReplacementDetector {
    private let path: String
    private let fileSystem: any StorageFileSystem
    private let databaseIdentity: FileIdentity?
    /// The identity of the `-wal` file when it was first seen. It is nil until that file exists.
    private var walIdentity: FileIdentity?

    /// Remembers the inodes of the database file and its `-wal`. The caller has just opened the database, so these are the files that
    /// SQLite uses.
    init(path: String, _ fileSystem: any StorageFileSystem) {
        self.path = path
        self.fileSystem = fileSystem
        databaseIdentity = fileSystem.fileIdentity(of: path)
        walIdentity = fileSystem.fileIdentity(of: path + "-wal")
    }

    /// Throws if the database file or its write-ahead log was deleted or replaced. If it was the write-ahead log, this first checkpoints
    /// it, so that no commit is lost. `connection` must therefore be the writing one, with no open transaction.
    mutating func checkNotReplaced(_ connection: borrowing Connection) throws(StorageError) {
        guard fileSystem.fileIdentity(of: path) == databaseIdentity else {
            // `fileIdentity` also returns nil if `stat` fails on an existing file. Call `byteCount` to throw that I/O error, rather than
            // wrongly report a deletion.
            _ = try fileSystem.byteCount(of: path)
            throw StorageError(
                .inputOutput,
                "\(path) was deleted or replaced while in use: what was written to it since is not in the file that has its name now")
        }
        let found = fileSystem.fileIdentity(of: path + "-wal")
        if walIdentity == nil { walIdentity = found }
        guard found != walIdentity else { return }
        let checkpoint = try connection.checkpoint(.truncate)
        let outcome =
            checkpoint.frames == checkpoint.copiedFrameCount
            ? "all of it has been saved; start again" : "\(checkpoint.copiedFrameCount) of \(checkpoint.frames) pages could be saved"
        throw StorageError(.inputOutput, "\(path)-wal was deleted or replaced while in use: \(outcome)")
    }
}
