import DecreeSQLite

/// Detects that an open database file or its write-ahead log was deleted or replaced. Later writes would go into a file without a
/// name. They would be lost with the process, without any error.
struct FileWatch {
    private let path: String
    private let fileSystem: any StorageFileSystem
    private let file: FileNumber?
    /// Nil until there is a write-ahead log.
    private var log: FileNumber?

    /// The file is open, and its name still belongs to the file that was opened.
    init(path: String, _ fileSystem: any StorageFileSystem) {
        self.path = path
        self.fileSystem = fileSystem
        file = fileSystem.fileNumber(of: path)
        log = fileSystem.fileNumber(of: path + "-wal")
    }

    /// Throws if a name is gone or belongs to another file. If that is the write-ahead log's name, everything in the log is first copied into the
    /// database file, so that a deleted log costs nothing. Call it with the connection that writes, outside of any transaction.
    mutating func check(_ connection: borrowing Connection) throws(StorageError) {
        guard fileSystem.fileNumber(of: path) == file else {
            // This throws if the file is there, and can't be looked at.
            _ = try fileSystem.byteCount(of: path)
            throw StorageError(
                .inputOutput,
                "\(path) was deleted or replaced while in use: what was written to it since is not in the file that has its name now")
        }
        let found = fileSystem.fileNumber(of: path + "-wal")
        if log == nil { log = found }
        guard found != log else { return }
        let checkpoint = try connection.checkpoint(.truncate)
        let outcome =
            checkpoint.frames == checkpoint.copied
            ? "all of it has been saved; start again" : "\(checkpoint.copied) of \(checkpoint.frames) pages could be saved"
        throw StorageError(.inputOutput, "\(path)-wal was deleted or replaced while in use: \(outcome)")
    }
}
