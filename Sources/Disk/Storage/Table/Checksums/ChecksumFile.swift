import DecreeSQLite

/// Writes the `-sums` file that holds a table's page checksums. Its first record has the checksums of all pages at one checkpoint. A record
/// is appended for each later commit and checkpoint. So a batch costs only 8 bytes for each page that it writes, however large the table
/// is.
struct ChecksumFile: PageChecksumStore {
    /// The file is compacted into one record of all page checksums once its size exceeds twice that record's size plus this many bytes.
    private static let rewriteThresholdSlackBytes = 64 << 10
    /// A checkpoint's record is synced only if the checkpoint copied more pages than this. If a crash loses an unsynced record, the next
    /// startup just reads those pages again, which for a few pages is cheaper than a sync.
    private static let syncThresholdInWALFrames = 256

    var tablePath: String
    private let fileSystem: any StorageFileSystem
    private var appendPosition: ChecksumRecord.FilePosition
    private var preparedCommit: (end: ChecksumRecord.FilePosition, frameCount: Int)?
    /// The number of write-ahead log frames that were committed since the last checkpoint was recorded.
    private var walFramesSinceCheckpoint: Int

    /// Continues an existing file, and appends new records at the given position. Any bytes after that position will be overwritten.
    init(
        ofTable path: String, appendPosition: ChecksumRecord.FilePosition, walFramesSinceCheckpoint: Int,
        _ fileSystem: any StorageFileSystem
    ) {
        tablePath = path
        self.fileSystem = fileSystem
        self.appendPosition = appendPosition
        self.walFramesSinceCheckpoint = walFramesSinceCheckpoint
    }

    /// Creates the file with the `checksums` of all pages, and replaces any former one. It is not synced until the table's next commit.
    /// That is enough, since losing it costs only a check of all rows.
    init(ofTable path: String, _ checksums: [UInt32], _ fileSystem: any StorageFileSystem) throws(StorageError) {
        self.init(ofTable: path, appendPosition: ChecksumRecord.FilePosition(), walFramesSinceCheckpoint: 0, fileSystem)
        if try fileSystem.byteCount(of: self.path) != nil { try fileSystem.delete(self.path) }
        appendPosition = try append(.allPageChecksums(checksums))
    }

    /// Reads the whole `-sums` file of a table. The result is empty if there is no such file.
    static func bytes(ofTable tablePath: String, _ fileSystem: any StorageFileSystem) throws(StorageError) -> [UInt8] {
        let path = tablePath + TableFiles.pageChecksumsFileSuffix
        guard let byteCount = try fileSystem.byteCount(of: path) else { return [] }
        return try fileSystem.readPastBadSectors(path, at: 0, count: Int(byteCount))
    }

    var path: String { tablePath + TableFiles.pageChecksumsFileSuffix }

    mutating func prepare(_ versions: [PageVersion], pageCount: Int) throws(StorageError) {
        preparedCommit = (try append(.commit(versions, pageCount: pageCount)), versions.count)
        try fileSystem.sync(path)
    }

    mutating func commit() {
        guard let commit = preparedCommit.take() else { return }
        appendPosition = commit.end
        walFramesSinceCheckpoint += commit.frameCount
    }

    mutating func recordFullCheckpoint(_ map: PageChecksumMap) throws(StorageError) {
        do throws(StorageError) {
            if walFramesSinceCheckpoint > 0 {
                appendPosition = try append(.checkpoint)
                if exchange(&walFramesSinceCheckpoint, with: 0) > Self.syncThresholdInWALFrames { try fileSystem.sync(path) }
            }
            if appendPosition.offset > 8 * map.pageCount + Self.rewriteThresholdSlackBytes { try rewriteWithAllChecksums(map) }
        } catch {
            // Ignore a full disk: the file is valid without this update, and the checkpoint must not fail because of it.
            guard error.kind == .full else { throw error }
            try fileSystem.delete(tablePath + TableFiles.unfinishedChecksumsFileSuffix)
        }
    }

    private mutating func rewriteWithAllChecksums(_ map: PageChecksumMap) throws(StorageError) {
        let part = tablePath + TableFiles.unfinishedChecksumsFileSuffix
        var next = ChecksumRecord.FilePosition()
        try fileSystem.delete(part)
        try fileSystem.write(ChecksumRecord.allPageChecksums(map.stored).encode(at: &next), to: part, at: 0)
        try fileSystem.sync(part)
        try fileSystem.rename(part, to: path)
        appendPosition = next
        try fileSystem.syncDirectory(FileSystem.parentDirectory(of: path))
    }

    private func append(_ record: ChecksumRecord) throws(StorageError) -> ChecksumRecord.FilePosition {
        var next = appendPosition
        try fileSystem.write(record.encode(at: &next), to: path, at: UInt64(appendPosition.offset))
        return next
    }
}
