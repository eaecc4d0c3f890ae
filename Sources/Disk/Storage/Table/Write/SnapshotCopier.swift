import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// The state and the page checksums of a snapshot's file, right after its last page was copied.
struct FinishedTableCopy: Sendable {
    let state: TableState
    let checksums: PageChecksums
}

/// Why a snapshot could not be made. Such a failure does not stop the replica.
enum SnapshotFailure: Error {
    case lacksSpace(DiskShortage)
    case other(StorageError)
}

/// A running copy of a table's file for a snapshot, by SQLite's backup API. Its source is the writer's own connection, so that a commit
/// between two steps does not restart the copy.
struct SnapshotCopier: ~Copyable {
    enum CopyStep: Sendable {
        case first, next
        /// The final step, which copies all remaining pages once the table's file has been written up to this slot.
        case last(atLeast: Slot)
    }

    enum StepResult: Sendable {
        /// More pages remain. `isBehind` means that the copy lags, so its next step should precede the writer's other work.
        case hasMorePages(isBehind: Bool)
        case needsBatchWriteBeforeLastStep
        /// The snapshot needs the newest changes, but a lock, a reader or a full disk has blocked their batch. The step has to be repeated.
        case awaitsStalledBatchWrite
        case ended(Result<FinishedTableCopy, SnapshotFailure>)
    }

    let destinationPath: String
    /// The page checksums of the copy. They detect damage to it until the hash of the finished snapshot has been computed.
    let checksums: PageChecksums
    private let sqliteBackup: SQLiteBackup
    private let destination: Connection

    /// The pages that one step copies: 1 MiB, so that the writer's other work does not wait long. Only the last step can be larger, since
    /// it also copies the pages of the batch just before it.
    static let pagesPerStep = 256
    var pace = SnapshotCopyPace()

    /// Begins copying `table` to `path`, which must be missing or empty. That file is a valid database only once the copy is complete.
    init(of table: borrowing Connection, to path: String, vfs: String?) throws(StorageError) {
        let checksums = PageChecksums(PageChecksumMap(checksums: []))
        let destination = try Connection(path: path, access: .readWrite, busyTimeout: 0, vfs: vfs, checksums: checksums)
        // The copy needs neither a journal nor syncs of its own, since no other connection sees it before it is complete and synced.
        try destination.execute("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA cache_size = -4096")
        sqliteBackup = try SQLiteBackup(from: table, to: destination)
        self.destination = destination
        self.destinationPath = path
        self.checksums = checksums
    }

    var copiedPageCount: Int { sqliteBackup.copiedPages }

    /// Copies the next pages. Returns true once the copy is complete. It then equals the table as of its last commit.
    borrowing func copyReturningIsDone(pages: Int = pagesPerStep) throws(StorageError) -> Bool { try sqliteBackup.step(pages: pages) }
}

extension TableFile {
    func pageCount() throws(StorageError) -> Int {
        Int(try connection.integer("PRAGMA page_count") ?? 0)
    }

    /// Copies the next pages of the table into a snapshot. It has to run between transactions, since SQLite does not copy while the source
    /// connection writes.
    mutating func copySnapshotStep(_ step: SnapshotCopier.CopyStep, to path: String, _ environment: StorageEnvironment) throws(StorageError)
        -> SnapshotCopier.StepResult
    {
        if case .first = step {
            // Create the file first: if that fails, the file system's error gives the reason, and SQLite's would not.
            try environment.fileSystem.write([], to: path, at: 0)
            snapshotCopier = try SnapshotCopier(of: connection, to: path, vfs: environment.vfs)
        }
        guard let copied = snapshotCopier?.copiedPageCount else {
            throw StorageError(.busy, "\(path): the table was replaced meanwhile, or its writes needed the room")
        }
        var pages = SnapshotCopier.pagesPerStep
        if case .last(let slot) = step {
            guard committedUpTo >= slot else { return .awaitsStalledBatchWrite }
            pages = Int(Int32.max)
        } else if try pageCount() <= copied + pages {
            return .needsBatchWriteBeforeLastStep
        }
        let isDone = try snapshotCopier?.copyReturningIsDone(pages: pages)
        // Start writeback for the newest pages only. A full sync would also write the earlier pages again, which each batch keeps changing.
        do throws(StorageError) {
            if isDone == false { try environment.fileSystem.startWriteback(path, upTo: UInt64(copied * DatabaseKind.pageBytes)) }
        } catch {
            // Fail only the copy and not the table, since the copy's file may just have been deleted.
            snapshotCopier = nil
            return .ended(.failure(.other(error)))
        }
        guard isDone == true, let copyChecksums = snapshotCopier?.checksums else {
            return .hasMorePages(isBehind: snapshotCopier?.pace.recordStepReturningIsBehind() == true)
        }
        snapshotCopier = nil
        return .ended(.success(FinishedTableCopy(state: state, checksums: copyChecksums)))
    }
}
