import DecreeInvariants
import DecreePaxos
import DecreeSQLite

/// A replica's open ledger, the SQLite file with its Paxos promise and log. It holds the only connection that writes the file.
struct LedgerFile: ~Copyable {
    let path: String
    let connection: Connection
    let identity: ReplicaIdentity
    let restoreOrigin: BootstrapOrigin
    let endMarker: LedgerEndMarkerWriter
    /// The Paxos acceptor's stored state, such as its promise, as of the last commit.
    private(set) var acceptor: AcceptorRow
    /// The map from log slots to SQLite row ids, as of the last commit.
    private(set) var segmentMap: LogSegmentMap
    var compaction: LogCompaction
    let readRowsStatement: Statement
    let deleteLongRowStatement: Statement
    private let writeRowStatement: Statement
    private let writeAcceptorStatement: Statement
    private var checkpointSchedule: CheckpointSchedule
    private var walLimit: WALLimit
    var walTrimmer: WALTrimmer
    private var scrub = LedgerScrubber()
    private var commitCountAtWALTruncation = 0

    /// The contents of a newly created ledger.
    struct InitialState {
        let incarnation: Incarnation
        var bootstrapStage = Stage.bootstrapping
        var tableGeneration: UInt64 = 1
        /// The slot and hash of the backup from which the replica is restored, if any. The log begins after that slot.
        var restoreOrigin = BootstrapOrigin.empty
        /// The leader's timestamp in the last log entry that the restored backup contains.
        var lastRestoredStamp = Stamp.zero
    }

    /// Whether the ledger is created or exists already, with what is known about it before it is opened.
    enum OpenMode {
        case new(InitialState)
        /// An existing ledger: the highest slot in its log, and the `chosenUpTo` that its main file is known to have without the `-wal`.
        case existing(lastSlot: Slot, checkpointedChosenUpTo: Slot)
    }

    /// Opens or creates the ledger, and increments its count of boots. `startNumber` is a random number, never 0, that identifies this
    /// boot.
    init(
        path: String, environment: StorageEnvironment, owner: ReplicaOwner, start: OpenMode, startNumber: UInt32,
        nodeNames: [NodeID: String] = [:]
    ) throws(StorageError) {
        try DatabaseTemplate.createIfMissing(.ledger, at: path, environment.fileSystem, vfs: environment.vfs)
        if case .new = start { environment.fileSystem.prepareWALIndex(of: path) }
        let connection = try Database.open(path, .ledger, vfs: environment.vfs, onStep: environment.onOpeningStep)
        let share = environment.writeMemoryBudget.bytesPerReplicaAllowingForSplits
        if share < DatabaseKind.ledger.pageCacheBytes { try connection.limitPageCache(byteCount: share) }
        let found = try LedgerHeader(connection)
        let transaction = try connection.begin()
        let (identity, acceptor): (LedgerIdentity, AcceptorRow)
        var (lastSlot, checkpointedChosenUpTo) = (Slot.none, Slot.none)
        switch (start, found) {
        case (.existing(let last, let inFile), let found?):
            (identity, acceptor) = (try found.identity.recordNextBoot(number: startNumber, connection), found.acceptor)
            (lastSlot, checkpointedChosenUpTo) = (last, inFile)
        case (.new(let fresh), nil):
            (identity, acceptor) = try Self.create(fresh, for: owner, startNumber: startNumber, environment.limits, connection)
        default: throw StorageError(.inputOutput, "\(path) has changed during the start: start again")
        }
        try Self.write(nodeNames: nodeNames, connection)
        try transaction.commit()
        let position = LedgerPosition(bootCount: identity.replica.boot.count, acceptor, newestSlot: lastSlot)
        let endMarker = LedgerEndMarkerWriter(
            LedgerEndMarker(incarnation: identity.replica.incarnation, position: position, checkpointedChosenUpTo: checkpointedChosenUpTo),
            ofLedger: path,
            environment.fileSystem)
        var segmentMap = try LogSegmentMap.read(connection)
        try segmentMap.loadFreeBlocksWithLeftoverRows(connection)
        let writeRow = try connection.prepare(LogRow.upsertSQL)
        let writeAcceptor = try connection.prepare(AcceptorRow.upsertSQL)
        let readRows = try connection.prepare(LogRow.selectSQL)
        let deleteRow = try connection.prepare(LogRow.deleteIfPayloadIsLongSQL)
        let compaction = try LogCompaction(connection, environment.limits)
        self.endMarker = endMarker
        self.acceptor = acceptor
        self.segmentMap = segmentMap
        self.writeRowStatement = writeRow
        self.writeAcceptorStatement = writeAcceptor
        self.readRowsStatement = readRows
        self.deleteLongRowStatement = deleteRow
        self.compaction = compaction
        self.connection = connection
        checkpointSchedule = CheckpointSchedule(
            every: MaintenanceStagger(node: owner.node).staggeredThreshold(environment.limits.ledgerFramesPerCheckpoint))
        walLimit = WALLimit(frameLimitOnLowDiskSpace: environment.limits.ledgerWALFramesMax, environment)
        walTrimmer = WALTrimmer(ofDatabase: path, environment)
        self.path = path
        self.identity = identity.replica
        self.restoreOrigin = identity.restoreOrigin
    }

    /// Stores the nodes' names for people who query the log with SQL, since a ballot identifies its node only by number.
    private static func write(nodeNames: [NodeID: String], _ connection: borrowing Connection) throws(StorageError) {
        let statement = try connection.prepare("INSERT OR REPLACE INTO nodes (node_id, name) VALUES (?1, ?2)")
        for (node, name) in nodeNames { try statement.run(with: Int64(node.rawValue), name) }
    }

    private static func create(
        _ fresh: InitialState, for owner: ReplicaOwner, startNumber: UInt32, _ limits: StorageLimits, _ connection: borrowing Connection
    ) throws(StorageError) -> (LedgerIdentity, AcceptorRow) {
        invariant(fresh.incarnation != .unknown, "an incarnation is not 0")
        let replica = ReplicaIdentity(node: owner.node, incarnation: fresh.incarnation, boot: Boot(count: 1, number: startNumber))
        let identity = LedgerIdentity(owner: owner, replica: replica, restoreOrigin: fresh.restoreOrigin)
        try identity.insert(connection)
        let acceptor = AcceptorRow(
            chosenUpTo: fresh.restoreOrigin.slot, compactedUpTo: fresh.restoreOrigin.slot, lastCompactedEntryStamp: fresh.lastRestoredStamp,
            bootstrapStage: fresh.bootstrapStage,
            tableGeneration: fresh.tableGeneration)
        try acceptor.upsert(with: try connection.prepare(AcceptorRow.upsertSQL))
        let segmentMap = LogSegmentMap(slots: limits.slotsPerLogSegment)
        try segmentMap.write(over: segmentMap, connection)
        return (identity, acceptor)
    }

    /// Commits all of `write` in one transaction, and so with one sync. The same transaction compacts log entries that are no longer
    /// needed. Returns nil on success. If the write is blocked, it returns the cause, and nothing was written.
    mutating func commit(_ write: LedgerWrite) throws(StorageError) -> StallCause? {
        try attemptWrite { (file) throws(StorageError) in
            let step = try file.nextCompactionStepIfDue(slotCountMin: file.compaction.slotsPerStep.lowerBound, alongside: write.entries)
            let transaction = try file.connection.begin()
            var next = file.acceptor.applying(write)
            if let step { next.compact(step) }
            var segmentMap = file.segmentMap
            segmentMap.compact(through: next.compactedUpTo)
            for slotted in write.entries where slotted.slot > next.compactedUpTo {
                let place: Int64 = try segmentMap.allocateRowID(slotted.slot) { (places) throws(StorageError) in
                    try file.deleteLongLeftoverRows(at: places)
                }
                try file.deleteLeftoverRow(at: place, ifMuchLongerThan: slotted.entry)
                try LogRow.upsert(slotted, at: place, with: file.writeRowStatement)
            }
            if let membership = write.membership {
                try MembershipTables.write(genesis: membership.genesis, file.connection)
                if let reporter = membership.reporter { try RollbackEvidenceTable.write(reporter, file.connection) }
            }
            for memory in write.peers { try PeerBootTable.write(memory, file.connection) }
            if let granted = write.mayHaveGranted { try NoGrantsTable.write(mayHaveGranted: granted, file.connection) }
            let record = ConfigurationHistory(configurations: write.configurations, settings: write.settings)
            try record.write(file.connection)
            if write.membership != nil || record != ConfigurationHistory() {
                next.membersChecksum = try MembershipTables.checksum(file.connection) ?? next.membersChecksum
            }
            if write.promise != nil, next == file.acceptor {
                // Paxos writes an unchanged promise to test that the disk still works, so this commit must sync. Delete the row first,
                // since SQLite skips the sync if a row is replaced by the same bytes.
                try file.connection.execute("DELETE FROM acceptor")
                try next.upsert(with: file.writeAcceptorStatement)
            }
            let deletes = file.compaction.mustReclaimSpace
            if deletes { try file.deleteSomeLeftoverRows(&segmentMap, next, alongside: write.entries) }
            let newestSlot = write.entries.reduce(Slot.none) { max($0, $1.slot) }
            try file.writeMetadataAndCommit(transaction, next, segmentMap, newestSlot: newestSlot)
            if deletes { try file.compaction.refreshPageCounts(file.connection) }
        }
    }

    /// Runs `body`, unless a reader has made the write-ahead log too long. Returns nil if `body` has succeeded, and otherwise the temporary
    /// cause that blocked it.
    mutating func attemptWrite(_ body: (inout LedgerFile) throws(StorageError) -> Void) throws(StorageError) -> StallCause? {
        do throws(StorageError) {
            guard try walLimit.tryBringWALWithinLimit(connection) else { return .longRunningReader([]) }
            try body(&self)
            return nil
        } catch {
            // An index that a person has added can make a write fail. Drop it and report a stall, so that the write is retried without the
            // index.
            if error.kind == .damaged || error.kind == .other, (try? ManualSchemaAdditions.dropIfAny(connection)) == true {
                return .lockedByOtherProgram([])
            }
            guard let stallCause = StallCause(error) else { throw error }
            if stallCause == .diskFull { try walTrimmer.trimIfGrown(connection) }
            return stallCause
        }
    }

    /// Changes the stored Paxos acceptor state in a synced transaction.
    mutating func updateAcceptor(_ change: (inout AcceptorRow) -> Void) throws(StorageError) {
        let transaction = try connection.begin()
        var next = acceptor
        change(&next)
        try writeMetadataAndCommit(transaction, next)
    }

    /// Durably records which table file, by its generation number, is the replica's current one. This precedes the creation of that file.
    mutating func setCurrentTable(generation: UInt64) throws(StorageError) {
        try updateAcceptor { $0.tableGeneration = generation }
    }

    /// Writes the acceptor row and the segment map if they have changed, and commits `transaction`. If it throws, the file is unchanged.
    /// `newestSlot` is the highest slot whose row the transaction has written.
    mutating func writeMetadataAndCommit(
        _ transaction: consuming Transaction, _ next: AcceptorRow, _ segmentMap: LogSegmentMap? = nil, newestSlot: Slot = .none
    ) throws(StorageError) {
        invariant(next.promise >= acceptor.promise, "a promise never moves back")
        invariant(next.chosenUpTo >= acceptor.chosenUpTo, "what is chosen stays chosen")
        invariant(next.compactedUpTo >= acceptor.compactedUpTo, "what was given up does not come back")
        if next != acceptor { try next.upsert(with: writeAcceptorStatement) }
        var nextMap = segmentMap ?? self.segmentMap
        nextMap.compact(through: next.compactedUpTo)
        if nextMap.segments != self.segmentMap.segments { try nextMap.write(over: self.segmentMap, connection) }
        try transaction.commit()
        endMarker.recordCommit(next, newestSlot: newestSlot)
        acceptor = next
        self.segmentMap = nextMap
    }

    /// Truncates the write-ahead log to speed up the next startup, which reads and rewrites all of it before SQLite reads it again.
    mutating func truncateWAL() throws(StorageError) {
        guard connection.commitCount > commitCountAtWALTruncation, connection.walFrameCount >= Database.walFramesWorthTruncating,
            try Database.tryTruncateWAL(connection)
        else {
            return
        }
        commitCountAtWALTruncation = connection.commitCount
        endMarker.recordCheckpoint()
    }

    /// Throws if the next few rows of the log are damaged.
    mutating func verifyNextLogRows() throws(StorageError) { try scrub.step(connection, segmentMap) }

    /// Whether the write-ahead log is more than twice as long as checkpoints should keep it. That happens if a reader keeps SQLite from
    /// restarting it.
    var isWALOvergrown: Bool { connection.walFrameCount > 2 * DatabaseKind.ledger.walFramesPerCheckpoint }

    /// On a full disk, a checkpoint is due at this many frames, so that SQLite restarts the write-ahead log before its file has to grow.
    private static let walFramesMaxOnFullDisk = 128

    /// Runs a checkpoint if one is due or forced. A full disk is not an error here: nothing is lost, and a later call tries again.
    mutating func checkpointIfDue(force isWanted: Bool = false) throws(StorageError) {
        let isCrowded = !compaction.diskHasFreeSpace && connection.walFrameCount >= Self.walFramesMaxOnFullDisk
        do throws(StorageError) {
            let done = try isWanted || isCrowded ? checkpointSchedule.runNow(connection) : checkpointSchedule.runIfDue(connection)
            if !compaction.diskHasFreeSpace { try walTrimmer.trimIfGrown(connection) }
            guard let done else { return }
            if done.isComplete { endMarker.recordCheckpoint() }
            try compaction.refreshPageCounts(connection)
            compaction.hasVacuumedSinceCheckpoint = false
        } catch {
            if error.kind != .full { throw error }
        }
    }
}

extension AcceptorRow {
    fileprivate func applying(_ write: LedgerWrite) -> AcceptorRow {
        var next = self
        next.promise = write.promise ?? promise
        // Take the maximum, since installing a snapshot may have raised the stored `chosenUpTo` above the one that Paxos sends.
        next.chosenUpTo = max(write.chosenUpTo ?? .none, chosenUpTo)
        next.bootstrapStage = write.membership?.stage ?? bootstrapStage
        return next
    }
}
