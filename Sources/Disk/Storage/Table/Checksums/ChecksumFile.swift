import DecreeSQLite

/// Writes the `-sums` file that holds a table's page checksums. Its first record has the checksums of all pages at one checkpoint. A record
/// is appended for each later commit and checkpoint. So a batch costs only 8 bytes for each page that it writes, however large the table
/// is.
struct ChecksumFile: PageChecksumStore {
    /// The file is rewritten as a single record of all page checksums once it exceeds twice the size of that record by this many bytes.
    private static let slackBytes = 64 << 10
    /// The record of a checkpoint is synced only if the checkpoint has copied more pages than this. If a crash loses the record, the next
    /// startup merely reads those pages again. For a few pages that is cheaper than the sync.
    private static let unsyncedPagesMax = 256

    private let tablePath: String
    private let fileSystem: any StorageFileSystem
    private var end: ChecksumRecord.Position
    private var preparedCommit: (end: ChecksumRecord.Position, frameCount: Int)?
    /// The number of write-ahead log frames that were committed since the last checkpoint was recorded.
    private var framesSinceCheckpoint: Int

    /// Continues an existing file, and appends new records at the given position. Any bytes after that position will be overwritten.
    init(ofTable path: String, end: ChecksumRecord.Position, framesSinceCheckpoint: Int, _ fileSystem: any StorageFileSystem) {
        tablePath = path
        self.fileSystem = fileSystem
        self.end = end
        self.framesSinceCheckpoint = framesSinceCheckpoint
    }

    /// Creates the file with the `checksums` of all pages, and replaces any former one. It is not synced until the table's next commit.
    /// That is enough, since losing it costs only a check of all rows.
    init(ofTable path: String, _ checksums: [UInt32], _ fileSystem: any StorageFileSystem) throws(StorageError) {
        self.init(ofTable: path, end: ChecksumRecord.Position(), framesSinceCheckpoint: 0, fileSystem)
        if try fileSystem.byteCount(of: self.path) != nil { try fileSystem.delete(self.path) }
        end = try append(.base(checksums))
    }

    var path: String { tablePath + TableFiles.checksumsSuffix }

    mutating func prepare(_ versions: [PageVersion], pageCount: Int) throws(StorageError) {
        preparedCommit = (try append(.commit(versions, pageCount: pageCount)), versions.count)
        try fileSystem.sync(path)
    }

    mutating func commit() {
        guard let commit = preparedCommit.take() else { return }
        end = commit.end
        framesSinceCheckpoint += commit.frameCount
    }

    mutating func settle(_ map: PageMap) throws(StorageError) {
        do throws(StorageError) {
            if framesSinceCheckpoint > 0 {
                end = try append(.checkpoint)
                if exchange(&framesSinceCheckpoint, with: 0) > Self.unsyncedPagesMax { try fileSystem.sync(path) }
            }
            if end.offset > 8 * map.pageCount + Self.slackBytes { try writeBase(map) }
        } catch {
            // Ignore a full disk: the file is valid without this update, and the checkpoint must not fail because of it.
            guard error.kind == .full else { throw error }
            try fileSystem.delete(tablePath + TableFiles.partialChecksumsSuffix)
        }
    }

    private mutating func writeBase(_ map: PageMap) throws(StorageError) {
        let part = tablePath + TableFiles.partialChecksumsSuffix
        var next = ChecksumRecord.Position()
        try fileSystem.delete(part)
        try fileSystem.write(ChecksumRecord.base(map.stored).encode(at: &next), to: part, at: 0)
        try fileSystem.sync(part)
        try fileSystem.rename(part, to: path)
        end = next
        try fileSystem.syncDirectory(FileSystem.parentDirectory(of: path))
    }

    private func append(_ record: ChecksumRecord) throws(StorageError) -> ChecksumRecord.Position {
        var next = end
        try fileSystem.write(record.encode(at: &next), to: path, at: UInt64(end.offset))
        return next
    }
}
