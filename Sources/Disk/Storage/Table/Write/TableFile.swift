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
    /// The table's state, as of the last commit.
    private(set) var state: TableState
    private let rows: RowWriter
    private let sessions: SessionTable
    private let updateState: Statement
    /// A checkpoint has made the file durable up to this slot.
    private(set) var durableUpTo = Slot.none
    /// The last checkpoint could not copy everything, because the disk is full.
    private(set) var lacksSpace = false
    /// The last checkpoint could not copy everything, because a reader needs the former pages.
    private(set) var isLogPinned = false
    private var checkpoints: CheckpointSchedule
    /// A write-ahead log with fewer frames is not worth truncating. The reserve holds so many.
    let framesKept: Int
    /// The file does not shrink while it has no more free pages than this.
    let freePagesKept: Int
    /// The snapshot that is being made.
    var backup: TableBackup?
    private var scrub = TableScrub()
    /// How many passes of the scrub in a row have found the table unchanged.
    private var idlePasses = 0
    private var scrubbedUpTo = Slot.none
    /// Batches that are not written yet, in order, because an obstacle prevents the first.
    var waiting: [TableBatch] = []
    let gate: WALLimit
    /// The file may have elements of collections that were deleted.
    var hasRemovedCollections = true
    private var wasLastBatchFull = false
    private var watch: FileWatch
    private var cacheBytes = DatabaseKind.table.cacheBytes

    /// Opens the table. Throws `foreign` if it belongs to another replica. Throws `damaged` if it is not what the
    /// ledger's own table has to be; it can be made again then.
    init(path: String, checksums: PageChecksums, environment: StorageEnvironment, expected: TableState) throws(StorageError) {
        let connection = try Database.open(path, .table, vfs: environment.pacedVFS, checksums: checksums)
        let state = try Self.state(connection, expected)
        try self.init(connection, state, checksums, environment: environment)
    }

    /// What is kept of a table whose file is closed until its next use.
    struct Closed: Sendable {
        let path: String
        let state: TableState
        let checksums: PageChecksums
    }

    /// Throws `damaged` unless the file is as it was left.
    init(_ closed: Closed, environment: StorageEnvironment) throws(StorageError) {
        let changed = StorageError(.damaged, "\(closed.path) was deleted or replaced while its replica was idle")
        guard environment.fileSystem.fileNumber(of: closed.path) != nil else { throw changed }
        let connection = try Database.open(closed.path, .table, vfs: environment.pacedVFS, checksums: closed.checksums)
        guard try TableState.read(connection) == closed.state else { throw changed }
        connection.setBusyTimeout(milliseconds: Int32(Database.busySliceMilliseconds))
        try self.init(connection, closed.state, closed.checksums, environment: environment)
        durableUpTo = closed.state.appliedUpTo
        scrubbedUpTo = closed.state.appliedUpTo
        idlePasses = environment.limits.idlePassesMax ?? 0
    }

    private init(_ connection: consuming Connection, _ state: TableState, _ checksums: PageChecksums, environment: StorageEnvironment)
        throws(StorageError)
    {
        let connection = consume connection
        let rows = try RowWriter(connection)
        let sessions = try SessionTable(connection)
        let updateState = try connection.prepare(TableState.update)
        let path = connection.path
        self.path = path
        self.connection = connection
        self.state = state
        self.rows = rows
        self.sessions = sessions
        self.updateState = updateState
        self.checksums = checksums
        checkpoints = CheckpointSchedule(every: environment.limits.tableCheckpointFrames)
        framesKept = environment.limits.tableCheckpointFrames
        freePagesKept = environment.limits.tableFreePagesKept
        gate = WALLimit(framesMax: environment.limits.tableFramesMax, environment)
        watch = FileWatch(path: path, environment.fileSystem)
    }

    private static func state(
        _ connection: borrowing Connection, _ expected: TableState
    ) throws(StorageError) -> TableState {
        if let found = try TableState.read(connection) {
            try found.check(isOf: expected, path: connection.path)
            return found
        }
        let used = "SELECT EXISTS (SELECT 1 FROM key_values) OR EXISTS (SELECT 1 FROM sessions)"
        guard try connection.integer(used) == 0 else { throw .missingRow(id: 1, of: "state", in: connection.path) }
        let transaction = try connection.begin()
        try expected.insert(connection)
        try transaction.commit()
        return expected
    }

    /// The state machine's state other than the rows.
    func machine() throws(StorageError) -> StateMachine { try Self.machine(connection) }

    static func machine(_ connection: borrowing Connection) throws(StorageError) -> StateMachine {
        let records = try SessionTable.read(connection)
        let absentKeys = try AbsentKeyTable.read(connection)
        let deferred = try DeferredTable.read(connection).with(parts: try PartTable.read(connection))
        let libraries = FunctionLibraries(try LibraryTable.read(connection))
        let transfers = try KeyTransfers(TransferTable.read(connection))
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

    mutating func fitCache(byteCount: Int) throws(StorageError) {
        guard byteCount != cacheBytes else { return }
        cacheBytes = byteCount
        try connection.limitCache(byteCount: byteCount)
    }

    /// Throws if the file or its write-ahead log was deleted. Call it outside of any transaction.
    mutating func checkNames() throws(StorageError) { try watch.check(connection) }

    /// Returns the delay of the next step, in multiples of the usual interval. While the table does not change, each pass comes later than the one
    /// before.
    mutating func scrubSomePages() throws(StorageError) -> Int64 {
        guard try scrub.step(connection, checksums) else { return 1 }
        idlePasses = scrubbedUpTo == committedUpTo ? idlePasses + 1 : 0
        if idlePasses > 0 { connection.releaseCache() }
        scrubbedUpTo = committedUpTo
        return [1, 8, 64, 512][min(idlePasses, 3)]
    }

    /// Makes everything durable if the table has been idle for `passes`. Nil if its file has to stay open.
    mutating func prepareClosing(after passes: Int) throws(StorageError) -> Closed? {
        guard idlePasses >= passes, waiting.isEmpty, backup == nil else { return nil }
        try checkNames()
        guard try Database.truncateWAL(connection) else { return nil }
        return Closed(path: path, state: state, checksums: checksums)
    }

    /// Writes the whole batch in one transaction. If something prevents that, returns the obstacle; nothing was written then.
    mutating func write(_ batch: TableBatch) throws(StorageError) -> StallCause? {
        invariant(batch.state.generation == state.generation, "a batch is written into the table that it was applied to")
        invariant(batch.state.appliedUpTo > committedUpTo, "batches are written in their order, each once")
        do throws(StorageError) {
            guard try gate.isOpen(connection) else { return .reader([]) }
            let transaction = try connection.begin()
            try rows.write(batch.rows, removalPagesMax: batch.removalPagesMax, connection)
            try sessions.write(batch.machine.sessions)
            try batch.machine.write(connection)
            try RefusalTable.write(batch.refusals, at: batch.state.appliedUpTo, connection)
            try batch.state.update(with: updateState)
            try transaction.commit()
            state = batch.state
            wasLastBatchFull = batch.isFull
            if !batch.rows.removedCollections.isEmpty { hasRemovedCollections = true }
            return nil
        } catch {
            guard let stallCause = StallCause(error) else { throw error }
            return stallCause
        }
    }

    /// Makes a checkpoint if one is due, or if `isWanted`. If it copied everything, and the table is durable up to a higher slot than before, returns
    /// that slot.
    mutating func checkpoint(isWanted: Bool = false) throws(StorageError) -> Slot? {
        let checkpoint: Checkpoint?
        lacksSpace = false
        // Memory has room for only one further batch, so writes would stop during a checkpoint of several. Sharing one pays only in a small
        // table, whose batches write the same pages.
        let frames = connection.framesInLog
        let isEarly = exchange(&wasLastBatchFull, with: false) && frames >= framesKept / 4 && checksums.pageCount >= 8 * frames
        do throws(StorageError) {
            checkpoint = try isWanted || isEarly ? checkpoints.runNow(connection) : checkpoints.run(connection)
        } catch {
            // The log keeps what the file has no room for, and the next checkpoint finds it there.
            lacksSpace = error.kind == .full
            if lacksSpace { return nil }
            throw error
        }
        guard let checkpoint else { return nil }
        isLogPinned = !checkpoint.isComplete
        if isLogPinned { return nil }
        // Another program may have copied the frames.
        try checksums.settle()
        // The next open reads the whole log, so empty it. If a reader prevents that, a later checkpoint does it.
        if checkpoint.frames >= framesKept {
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
