import DecreeSQLite

/// Detects that an open database file or its write-ahead log was deleted or replaced. Later writes would go into a file without a
/// name. They would be lost with the process, without any error.
struct FileReplacementDetector {
    private let path: String
    private let fileSystem: any StorageFileSystem
    private let databaseIdentity: FileIdentity?
    /// The identity of the `-wal` file when it was first seen. It is nil until that file exists.
    private var walIdentity: FileIdentity?

    /// Remembers which files have the database's names now. The caller has just opened the database, so they are the files in use.
    init(path: String, _ fileSystem: any StorageFileSystem) {
        self.path = path
        self.fileSystem = fileSystem
        databaseIdentity = fileSystem.fileIdentity(of: path)
        walIdentity = fileSystem.fileIdentity(of: path + "-wal")
    }

    /// Throws if the database file or its write-ahead log was deleted or replaced. In the log's case it first copies all of the log into
    /// the database file, so that no commit is lost. That checkpoint needs the connection that writes, outside of any transaction.
    mutating func checkNotReplaced(_ connection: borrowing Connection) throws(StorageError) {
        guard fileSystem.fileIdentity(of: path) == databaseIdentity else {
            // The lookup also fails if the file exists but `stat` fails. `byteCount` then throws that error, which is the accurate one.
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
            checkpoint.frames == checkpoint.copied
            ? "all of it has been saved; start again" : "\(checkpoint.copied) of \(checkpoint.frames) pages could be saved"
        throw StorageError(.inputOutput, "\(path)-wal was deleted or replaced while in use: \(outcome)")
    }
}
