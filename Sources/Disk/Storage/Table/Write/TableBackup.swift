import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// The file of a snapshot, right after its last page was copied.
struct TableCopy: Sendable {
    let state: TableState
    let checksums: PageChecksums
}

/// Why no snapshot was made. The replica goes on.
enum SnapshotFailure: Error {
    case lacksSpace(DiskShortage)
    case other(StorageError)
}

/// A snapshot that is being copied. The source is the table's own connection, so that commits can happen between two steps.
struct TableBackup: ~Copyable {
    enum Step: Sendable {
        case first, next
        /// Copies all that is left, once the file has this slot.
        case last(atLeast: Slot)
    }

    enum Progress: Sendable {
        case hasMore, needsLastBatch
        /// An obstacle holds up the last batch.
        case awaitsBatch
        case ended(Result<TableCopy, SnapshotFailure>)
    }

    let path: String
    /// The sums of the copy. They guard it until it has its hash.
    let checksums: PageChecksums
    private let backup: Backup
    private let destination: Connection

    /// This is 1 MiB. Other work of the table's writer waits for one step at most. The last step also copies what the last batch has added.
    static let pagesPerStep = 256

    /// `path` is free. The file there becomes a database only when the copy is complete.
    init(of table: borrowing Connection, to path: String, vfs: String?) throws(StorageError) {
        let checksums = PageChecksums(PageMap(checksums: []))
        let destination = try Connection(path: path, access: .readWrite, busyTimeout: 0, vfs: vfs, checksums: checksums)
        // No other connection sees the file before it is complete and synced.
        try destination.execute("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA cache_size = -4096")
        backup = try Backup(from: table, to: destination)
        self.destination = destination
        self.path = path
        self.checksums = checksums
    }

    var copiedPages: Int { backup.copiedPages }

    /// Returns true once the copy is the table as of its last commit.
    borrowing func step(pages: Int = pagesPerStep) throws(StorageError) -> Bool { try backup.step(pages: pages) }
}

extension TableFile {
    func pageCount() throws(StorageError) -> Int {
        Int(try connection.integer("PRAGMA page_count") ?? 0)
    }

    /// Call it outside of any transaction: SQLite does not copy while its own connection writes.
    mutating func stepBackup(_ step: TableBackup.Step, to path: String, _ environment: StorageEnvironment) throws(StorageError)
        -> TableBackup.Progress
    {
        if case .first = step {
            // SQLite would not say why it can't make the file.
            try environment.fileSystem.write([], to: path, at: 0)
            backup = try TableBackup(of: connection, to: path, vfs: environment.vfs)
        }
        guard let copied = backup?.copiedPages else {
            throw StorageError(.busy, "\(path): the table was replaced meanwhile, or its writes needed the room")
        }
        var pages: Int = TableBackup.pagesPerStep
        if case .last(let slot) = step {
            guard committedUpTo >= slot else { return .awaitsBatch }
            pages = Int(Int32.max)
        } else if try pageCount() <= copied + pages {
            return .needsLastBatch
        }
        let isDone: Bool? = try backup?.step(pages: pages)
        guard isDone == true, let copyChecksums = backup?.checksums else { return .hasMore }
        backup = nil
        return .ended(.success(TableCopy(state: state, checksums: copyChecksums)))
    }
}
