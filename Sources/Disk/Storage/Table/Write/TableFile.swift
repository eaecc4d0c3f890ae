import DecreeInvariants
import DecreePaxos
import DecreeRows
import DecreeSQLite
import DecreeShardState

/// A table's open file, with the one connection that writes it and makes its checkpoints.
struct TableFile: ~Copyable {
    let path: String
    let connection: Connection
    let checksums: PageChecksums
    /// The contents of the file's `state` row, such as the applied slot, as of the last commit.
    private(set) var state: TableState
    private let rowWriter: RowWriter
    private let sessionTable: SessionTable
    private let updateStateStatement: Statement
    /// A checkpoint has made the file durable up to this slot.
    private(set) var durableUpTo = Slot.none
    /// Whether the last checkpoint could not copy everything, because the disk is full.
    private(set) var didCheckpointHitFullDisk = false
    /// Whether the last checkpoint could not copy everything, because a reader still needs the older pages.
    private(set) var isWALPinnedByReader = false
    private var checkpointSchedule: CheckpointSchedule
    /// The fewest frames at which a checkpoint also truncates the write-ahead log. The node's disk space reserve is large enough for a log
    /// of that length.
    let walTruncationThresholdFrames: Int
    /// The file is shrunk only if it has more free pages than this.
    let freePageShrinkThreshold: Int
    /// The copy of this file into a snapshot, while one is in flight.
    var snapshotCopier: SnapshotCopier?
    private var scrub = TableScrubber()
    private var idleWALTruncation = IdleWALTruncation()
    /// The number of consecutive scrub passes (background checks of all pages) during which nothing was written.
    private var scrubPassesWithoutChange = 0
    private var committedSlotAtLastScrub = Slot.none
    /// The batches that have yet to be written, in order. They stay here while a file lock, a reader or a full disk blocks the first.
    var pendingBatches: [TableBatch] = []
    let walLimit: WALLimit
    var walTrimmer: WALTrimmer
    /// Whether the file may still have elements of removed collections. It starts as true, so that the file is checked for them once after
    /// opening.
    var mayHaveOrphanedElements = true
    private var wasLastBatchFull = false
    private var replacementDetector: FileReplacementDetector
    private var pageCacheBytes = DatabaseKind.table.pageCacheBytes

    /// Opens the table. Throws `foreign` if it belongs to another replica. Throws `damaged` if it is not the table that the ledger has
    /// recorded (`expected`); the caller can then rebuild it.
    init(path: String, checksums: PageChecksums, environment: StorageEnvironment, expected: TableState) throws(StorageError) {
        let connection = try Database.open(
            path, .table, vfs: environment.throttledWriteVFS, checksums: checksums, onStep: environment.onOpeningStep)
        let state = try Self.readOrCreateState(connection, expected)
        try self.init(connection, state, checksums, environment: environment)
    }

    /// What is needed to reopen the file of an idle table, which stays closed until its next use.
    struct ClosedFileState: Sendable {
        let path: String
        let state: TableState
        let checksums: PageChecksums
    }

    /// Reopens the file of an idle table. Throws `damaged` if the file has changed since it was closed.
    init(_ closed: ClosedFileState, environment: StorageEnvironment) throws(StorageError) {
        let changed = StorageError(.damaged, "\(closed.path) was deleted or replaced while its replica was idle")
        guard environment.fileSystem.fileIdentity(of: closed.path) != nil else { throw changed }
        let connection = try Database.open(closed.path, .table, vfs: environment.throttledWriteVFS, checksums: closed.checksums)
        guard try TableState.read(connection) == closed.state else { throw changed }
        connection.setBusyTimeout(milliseconds: Int32(Database.busyTimeoutMilliseconds))
        try self.init(connection, closed.state, closed.checksums, environment: environment)
        durableUpTo = closed.state.appliedUpTo
        committedSlotAtLastScrub = closed.state.appliedUpTo
        scrubPassesWithoutChange = environment.limits.scrubPassesBeforeIdleTableCloses ?? 0
    }

    private init(_ connection: consuming Connection, _ state: TableState, _ checksums: PageChecksums, environment: StorageEnvironment)
        throws(StorageError)
    {
        let connection = consume connection
        let rows = try RowWriter(connection)
        let sessions = try SessionTable(connection)
        let updateState = try connection.prepare(TableState.updateSQL)
        let path = connection.path
        self.path = path
        self.connection = connection
        self.state = state
        self.rowWriter = rows
        self.sessionTable = sessions
        self.updateStateStatement = updateState
        self.checksums = checksums
        checkpointSchedule = CheckpointSchedule(every: environment.limits.tableFramesPerCheckpoint)
        walTruncationThresholdFrames = environment.limits.tableFramesPerCheckpoint
        freePageShrinkThreshold = environment.limits.tableFreePagesBeforeVacuum
        walLimit = WALLimit(frameLimitOnLowDiskSpace: environment.limits.tableWALFramesMax, environment)
        walTrimmer = WALTrimmer(ofDatabase: path, environment)
        replacementDetector = FileReplacementDetector(path: path, environment.fileSystem)
    }

    private static func readOrCreateState(
        _ connection: borrowing Connection, _ expected: TableState
    ) throws(StorageError) -> TableState {
        if let found = try TableState.read(connection) {
            try found.checkMatches(expected, path: connection.path)
            return found
        }
        let used = "SELECT EXISTS (SELECT 1 FROM key_values) OR EXISTS (SELECT 1 FROM sessions)"
        guard try connection.integer(used) == 0 else { throw .missingRow(id: 1, of: "state", in: connection.path) }
        let transaction = try connection.begin()
        try expected.insert(connection)
        try transaction.commit()
        return expected
    }

    /// Reads the state machine from the file: sessions, libraries, transfers and everything else other than the rows.
    func readStateMachine() throws(StorageError) -> StateMachine { try Self.readStateMachine(connection) }

    static func readStateMachine(_ connection: borrowing Connection) throws(StorageError) -> StateMachine {
        let records = try SessionTable.read(connection)
        let absentKeys = try WatchedAbsentKeyTable.read(connection)
        let deferred = try DeferredCommandTable.read(connection).with(parts: try CrossShardTransactionTable.read(connection))
        let libraries = FunctionLibraries(try FunctionLibraryTable.read(connection))
        let transfers = try KeyTransfers(KeyTransferTable.read(connection))
        do throws(CodingError) {
            return StateMachine(
                sessions: try Sessions(records: records), libraries: libraries, transfers: transfers, absentKeys: absentKeys,
                deferred: deferred)
        } catch {
            throw StorageError(.damaged, "\(connection.path): the sessions can't be read: \(error)")
        }
    }

    var committedUpTo: Slot { state.appliedUpTo }

    func usedBytes() throws(StorageError) -> Int {
        let free = try connection.integer("PRAGMA freelist_count")
        return (try pageCount() - Int(free ?? 0)) * DatabaseKind.pageBytes
    }

    mutating func resizePageCache(byteCount: Int) throws(StorageError) {
        guard byteCount != pageCacheBytes else { return }
        pageCacheBytes = byteCount
        try connection.limitPageCache(byteCount: byteCount)
    }

    /// Throws if the file or its write-ahead log was deleted or replaced while open. It has to run between transactions, since it may make
    /// a checkpoint.
    mutating func checkFilesWereNotReplaced() throws(StorageError) { try replacementDetector.checkNotReplaced(connection) }

    /// Verifies the checksums of the next few pages. Returns the delay before the next call, in multiples of `scrubIntervalMilliseconds`.
    /// While the table does not change, the delay between two passes over the file grows.
    mutating func scrubStepReturningDelayFactor() throws(StorageError) -> Int64 {
        guard try scrub.checkPagesReturningIsDone(connection, checksums) else { return 1 }
        scrubPassesWithoutChange = committedSlotAtLastScrub == committedUpTo ? scrubPassesWithoutChange + 1 : 0
        if scrubPassesWithoutChange > 0 {
            try connection.rebuildWALIndexIfDamaged()
            connection.releasePageCache()
        }
        committedSlotAtLastScrub = committedUpTo
        return [1, 8, 64, 512][min(scrubPassesWithoutChange, 3)]
    }

    /// Empties the write-ahead log of an idle table. Returns the slot up to which the table is now durable, or nil if that has not advanced.
    mutating func truncateWALIfIdle(afterScrubIntervals intervals: Int64) throws(StorageError) -> Slot? {
        guard idleWALTruncation.isDue(committedUpTo: committedUpTo, after: intervals), pendingBatches.isEmpty, snapshotCopier == nil,
            connection.walFrameCount >= Database.walFramesWorthTruncating
        else { return nil }
        try checkFilesWereNotReplaced()
        let durable = try checkpoint(isForced: true)
        if try Database.tryTruncateWAL(connection) { idleWALTruncation.truncatedUpTo = committedUpTo }
        return durable
    }

    /// If the table is idle, empties its write-ahead log and returns what is needed to reopen the file after closing. Returns nil if the
    /// file has to stay open. Idle means that nothing was written during `passes` background checks of all pages.
    mutating func prepareToCloseIfIdle(forScrubPasses passes: Int) throws(StorageError) -> ClosedFileState? {
        guard scrubPassesWithoutChange >= passes, pendingBatches.isEmpty, snapshotCopier == nil else { return nil }
        try checkFilesWereNotReplaced()
        guard try Database.tryTruncateWAL(connection) else { return nil }
        return ClosedFileState(path: path, state: state, checksums: checksums)
    }

    /// Writes the whole batch in one transaction, and returns nil. If a lock, a reader or a full disk prevents that, it writes nothing and
    /// returns the cause.
    mutating func write(_ batch: TableBatch) throws(StorageError) -> StallCause? {
        invariant(batch.state.fileGeneration == state.fileGeneration, "a batch is written into the table that it was applied to")
        invariant(batch.state.appliedUpTo > committedUpTo, "batches are written in their order, each once")
        do throws(StorageError) {
            guard try walLimit.tryBringWALWithinLimit(connection) else { return .longRunningReader([]) }
            let transaction = try connection.begin()
            try rowWriter.write(batch.rowChanges, removalPagesMax: batch.elementDeletionPageBudget, connection)
            try sessionTable.write(batch.auxiliaryStateChanges.sessions)
            try batch.auxiliaryStateChanges.write(connection)
            try RefusedCommandTable.write(batch.refusedCommands, at: batch.state.appliedUpTo, connection)
            try batch.state.updateRow(with: updateStateStatement)
            try transaction.commit()
            state = batch.state
            wasLastBatchFull = batch.hasReachedSizeLimit
            snapshotCopier?.pace.recordBatch(changeCount: batch.rowChanges.changedKeyAndElementCount)
            if !batch.rowChanges.removedCollectionIDs.isEmpty { mayHaveOrphanedElements = true }
            return nil
        } catch {
            guard let stallCause = StallCause(error) else { throw error }
            if stallCause == .diskFull { try trimWALIfGrown() }
            return stallCause
        }
    }

    mutating func trimWALIfGrown() throws(StorageError) { try walTrimmer.trimIfGrown(connection) }

    /// Makes a checkpoint if one is due or forced. Returns the slot up to which the table is now durable, or nil if that has not advanced.
    mutating func checkpoint(isForced isWanted: Bool = false) throws(StorageError) -> Slot? {
        let checkpoint: Checkpoint?
        didCheckpointHitFullDisk = false
        // In a large table, checkpoint right after each full batch. One checkpoint for several full batches would take so long that the
        // next batch fills up and clients' writes stall. It would save work only in a small table, where batches write the same pages.
        let frames = connection.walFrameCount
        let isEarly =
            exchange(&wasLastBatchFull, with: false) && frames >= walTruncationThresholdFrames / 4 && checksums.pageCount >= 8 * frames
        do throws(StorageError) {
            checkpoint = try isWanted || isEarly ? checkpointSchedule.runNow(connection) : checkpointSchedule.runIfDue(connection)
        } catch {
            // A full disk is not fatal: the write-ahead log keeps the frames, and the next checkpoint copies them.
            didCheckpointHitFullDisk = error.kind == .full
            if didCheckpointHitFullDisk { return nil }
            throw error
        }
        guard let checkpoint else { return nil }
        isWALPinnedByReader = !checkpoint.isComplete
        if isWALPinnedByReader { return nil }
        // Record the checkpoint explicitly. If another program has copied the frames, `checksums` has not seen that happen.
        try checksums.recordFullCheckpoint()
        // Truncate a long write-ahead log, since the next opening reads all of it. If a reader prevents that, a later checkpoint does it.
        if checkpoint.frames >= walTruncationThresholdFrames {
            do throws(StorageError) {
                _ = try connection.checkpoint(.truncate)
            } catch {
                if error.kind != .full { throw error }
            }
        }
        guard committedUpTo > durableUpTo else { return nil }
        durableUpTo = committedUpTo
        return durableUpTo
    }
}
