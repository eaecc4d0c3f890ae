import DecreeInvariants
import DecreePaxos
import DecreeSQLite

/// A replica's open ledger, with the one connection that writes it.
struct LedgerFile: ~Copyable {
    let path: String
    let connection: Connection
    let identity: ReplicaIdentity
    let origin: Origin
    /// The acceptor's row, as of the last commit.
    private(set) var acceptor: Acceptor
    /// The row ids of the log's rows, as of the last commit.
    private(set) var segmentMap: SegmentMap
    var compaction: LogCompaction
    let readRowsStatement: Statement
    let deleteLongRowStatement: Statement
    private let writeRowStatement: Statement
    private let writeAcceptorStatement: Statement
    private var checkpointSchedule: CheckpointSchedule
    private var walLimit: WALLimit
    /// The connection's commit count when the write-ahead log was last truncated.
    private var commitCountAtTruncation = 0

    /// What a new ledger begins with.
    struct InitialState {
        let incarnation: Incarnation
        var stage = Stage.bootstrapping
        var tableGeneration: UInt64 = 1
        /// The backup from which the replica is restored, if any. The log begins after its slot.
        var origin = Origin.empty
        /// The stamp of the last entry that was applied at the origin.
        var stamp = Stamp.zero
    }

    /// Opens the ledger, and increments its boot count. `startNumber` is random, drawn for this start, and never 0. If there is no ledger,
    /// this creates one from `fresh`, or throws if that is nil. A ledger that fails the checks keeps its rows unchanged.
    init(
        path: String, environment: StorageEnvironment, owner: ReplicaOwner, fresh: InitialState?, startNumber: UInt32,
        nodeNames: [NodeID: String] = [:],
        hasTornTail: Bool = false
    ) throws(StorageError) {
        try DatabaseTemplate.createIfMissing(.ledger, at: path, environment.fileSystem, vfs: environment.vfs)
        let connection = try Database.open(path, .ledger, vfs: environment.vfs)
        let share = environment.writeBudget.fixedShareBytes
        if share < DatabaseKind.ledger.cacheBytes { try connection.limitCache(byteCount: share) }
        let found = try LedgerHeader(connection)
        try found?.identity.owner.checkMatches(owner, path: path)
        if hasTornTail { try Self.discardTornTail(connection) }
        let transaction = try connection.begin()
        let (identity, acceptor): (Identity, Acceptor)
        if let found {
            (identity, acceptor) = (try found.identity.recordNextBoot(number: startNumber, connection), found.acceptor)
        } else if let fresh {
            (identity, acceptor) = try Self.create(fresh, for: owner, startNumber: startNumber, environment.limits, connection)
        } else {
            throw .lostLedger(path)
        }
        try Self.write(nodeNames: nodeNames, connection)
        try transaction.commit()
        var segmentMap = try SegmentMap.read(connection)
        try segmentMap.findStalePositions(connection)
        let writeRow = try connection.prepare(LogRow.write)
        let writeAcceptor = try connection.prepare(Acceptor.write)
        let readRows = try connection.prepare(LogRow.selectSQL)
        let deleteRow = try connection.prepare(LogRow.deleteIfLongSQL)
        let compaction = try LogCompaction(connection, environment.limits)
        self.acceptor = acceptor
        self.segmentMap = segmentMap
        self.writeRowStatement = writeRow
        self.writeAcceptorStatement = writeAcceptor
        self.readRowsStatement = readRows
        self.deleteLongRowStatement = deleteRow
        self.compaction = compaction
        self.connection = connection
        checkpointSchedule = CheckpointSchedule(every: Stagger(node: owner.node).shorten(environment.limits.ledgerCheckpointFrames))
        walLimit = WALLimit(framesMax: environment.limits.ledgerWALFramesMax, environment)
        self.path = path
        self.identity = identity.replica
        self.origin = identity.origin
    }

    /// Stores the nodes' names. They are only for people who query the log, in which a ballot names its leader by number.
    private static func write(nodeNames: [NodeID: String], _ connection: borrowing Connection) throws(StorageError) {
        let statement = try connection.prepare("INSERT OR REPLACE INTO nodes (node_id, name) VALUES (?1, ?2)")
        for (node, name) in nodeNames { try statement.run(with: Int64(node.rawValue), name) }
    }

    private static func create(
        _ fresh: InitialState, for owner: ReplicaOwner, startNumber: UInt32, _ limits: StorageLimits, _ connection: borrowing Connection
    ) throws(StorageError) -> (Identity, Acceptor) {
        invariant(fresh.incarnation != .unknown, "an incarnation is not 0")
        let replica = ReplicaIdentity(node: owner.node, incarnation: fresh.incarnation, boot: Boot(count: 1, number: startNumber))
        let identity = Identity(owner: owner, replica: replica, origin: fresh.origin)
        try identity.insert(connection)
        let acceptor = Acceptor(
            chosenUpTo: fresh.origin.slot, compactedUpTo: fresh.origin.slot, compactedStamp: fresh.stamp, stage: fresh.stage,
            tableGeneration: fresh.tableGeneration)
        try acceptor.write(with: try connection.prepare(Acceptor.write))
        let segmentMap = SegmentMap(slots: limits.logSegmentSlots)
        try segmentMap.write(over: segmentMap, connection)
        return (identity, acceptor)
    }

    /// Copies what SQLite recovered into the database file, and restarts the write-ahead log. This removes the frames after a torn tail, so that they
    /// never mix with frames of this process.
    private static func discardTornTail(_ connection: borrowing Connection) throws(StorageError) {
        let checkpoint = try connection.checkpoint(.truncate)
        guard checkpoint.isComplete else { throw .locked(connection.path) }
    }

    /// Commits everything in the write in one transaction, and so with one sync. The same transaction compacts obsolete rows. Returns nil
    /// on success. If the write is blocked, it returns the cause, and nothing was written.
    mutating func commit(_ write: LedgerWrite) throws(StorageError) -> StallCause? {
        try attemptWrite { (file) throws(StorageError) in
            let step = try file.dueCompactionStep(atLeast: file.compaction.stepSlots.lowerBound, alongside: write.entries)
            let transaction = try file.connection.begin()
            var next = file.acceptor.applying(write)
            if let step { next.compact(step) }
            var segmentMap = file.segmentMap
            segmentMap.compact(through: next.compactedUpTo)
            for slotted in write.entries where slotted.slot > next.compactedUpTo {
                let place: Int64 = try segmentMap.allocateRowID(slotted.slot) { (places) throws(StorageError) in
                    try file.deleteLongRows(at: places)
                }
                try file.deleteLongRow(at: place, before: slotted.entry)
                try LogRow.write(slotted, at: place, with: file.writeRowStatement)
            }
            if let membership = write.membership {
                try Members.write(genesis: membership.genesis, file.connection)
                if let reporter = membership.reporter { try StoredRollbackReporter.write(reporter, file.connection) }
            }
            for memory in write.peers { try StoredPeers.write(memory, file.connection) }
            let record = GroupRecord(configurations: write.configurations, settings: write.settings)
            try record.write(file.connection)
            if write.membership != nil || record != GroupRecord() {
                next.membersChecksum = try Members.checksum(file.connection) ?? next.membersChecksum
            }
            if write.promise != nil, next == file.acceptor {
                // The core repeats a promise to test the disk, so this commit must sync. Delete the row first, since SQLite would not sync
                // for a row that is replaced by the same bytes.
                try file.connection.execute("DELETE FROM acceptor")
                try next.write(with: file.writeAcceptorStatement)
            }
            let deletes = file.compaction.isLowOnSpace
            if deletes { try file.deleteCompactedRows(&segmentMap, next, alongside: write.entries) }
            try file.writeStateAndCommit(transaction, next, segmentMap)
            if deletes { try file.compaction.refreshPageCounts(file.connection) }
        }
    }

    /// Runs `body`, unless a reader has made the write-ahead log too long. Returns nil if `body` has succeeded, and otherwise the temporary
    /// cause that blocked it.
    mutating func attemptWrite(_ body: (inout LedgerFile) throws(StorageError) -> Void) throws(StorageError) -> StallCause? {
        do throws(StorageError) {
            guard try walLimit.admitWrite(connection) else { return .reader([]) }
            try body(&self)
            return nil
        } catch {
            // An index that a person has added can make a write fail. Drop it and report a stall, so that the write is retried without the
            // index.
            if error.kind == .damaged || error.kind == .other, (try? ManualSchemaAdditions.drop(connection)) == true { return .lock([]) }
            guard let stallCause = StallCause(error) else { throw error }
            return stallCause
        }
    }

    /// Changes the acceptor's row in a synced transaction.
    mutating func updateAcceptor(_ change: (inout Acceptor) -> Void) throws(StorageError) {
        let transaction = try connection.begin()
        var next = acceptor
        change(&next)
        try writeStateAndCommit(transaction, next)
    }

    /// Records which generation of the table belongs to this ledger. The record is durable before that table's file is made.
    mutating func setTable(generation: UInt64) throws(StorageError) {
        try updateAcceptor { $0.tableGeneration = generation }
    }

    /// Writes the acceptor and the segment map where they have changed, and commits. If it throws, the file is unchanged.
    mutating func writeStateAndCommit(
        _ transaction: consuming Transaction, _ next: Acceptor, _ segmentMap: SegmentMap? = nil
    ) throws(StorageError) {
        invariant(next.promise >= acceptor.promise, "a promise never moves back")
        invariant(next.chosenUpTo >= acceptor.chosenUpTo, "what is chosen stays chosen")
        invariant(next.compactedUpTo >= acceptor.compactedUpTo, "what was given up does not come back")
        if next != acceptor { try next.write(with: writeAcceptorStatement) }
        var nextMap = segmentMap ?? self.segmentMap
        nextMap.compact(through: next.compactedUpTo)
        if nextMap.segments != self.segmentMap.segments { try nextMap.write(over: self.segmentMap, connection) }
        try transaction.commit()
        acceptor = next
        self.segmentMap = nextMap
    }

    /// Empties the write-ahead log, which speeds up the next start: a start reads and rewrites the whole log, and SQLite reads it again. A
    /// log of a few frames is left alone, since truncating it would cost more.
    mutating func truncateWAL() throws(StorageError) {
        guard connection.commitCount > commitCountAtTruncation, connection.framesInLog >= 16, try Database.truncateWAL(connection) else {
            return
        }
        commitCountAtTruncation = connection.commitCount
    }

    /// Whether a reader has kept the write-ahead log from starting over.
    var hasLongWAL: Bool { connection.framesInLog > 2 * DatabaseKind.ledger.checkpointFrames }

    /// On a full disk, a checkpoint is due at this many frames, since the write-ahead logs of all ledgers have to fit into the one reserve.
    private static let framesMaxOnFullDisk = 128

    /// Runs a checkpoint if one is due, or if `isWanted`. A full disk is no error here: nothing is lost, and a later call tries again.
    mutating func checkpointIfDue(isWanted: Bool = false) throws(StorageError) {
        let isCrowded = !compaction.hasFreeSpace && connection.framesInLog >= Self.framesMaxOnFullDisk
        do throws(StorageError) {
            let done = try isWanted || isCrowded ? checkpointSchedule.runNow(connection) : checkpointSchedule.runIfDue(connection)
            guard done != nil else { return }
            try compaction.refreshPageCounts(connection)
            compaction.hasReleasedPages = false
        } catch {
            if error.kind != .full { throw error }
        }
    }
}

extension Acceptor {
    fileprivate func applying(_ write: LedgerWrite) -> Acceptor {
        var next = self
        next.promise = write.promise ?? promise
        // An installed snapshot may have raised `chosenUpTo` before the core knows of it.
        next.chosenUpTo = max(write.chosenUpTo ?? .none, chosenUpTo)
        next.stage = write.membership?.stage ?? stage
        return next
    }
}
