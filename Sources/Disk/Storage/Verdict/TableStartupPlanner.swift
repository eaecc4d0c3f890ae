import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// How a starting replica gets a usable table: by creating, opening or rebuilding it.
enum TableStartupPlan: Sendable {
    enum Source: Sendable {
        case ownSnapshot(SnapshotDescriptor)
        /// An empty table, into which the whole log is replayed from slot 1.
        case log
        /// A copy of the damaged table's intact rows. The stored hashes have proven that no row is missing.
        case salvagedRows(RepairScratchFile, TableState)
        /// An empty table, until a peer sends a snapshot. With `mayBeRepaired`, the damaged table is repaired if no snapshot arrives.
        case peer(mayBeRepaired: Bool)
    }

    /// Nothing was ever chosen, so the table begins empty.
    case create
    case open(UsableTable)
    /// The table is missing or unusable, and is rebuilt in a new file.
    case rebuild(from: Source, because: String)
}

/// Decides whether the ledger's current table can be used, and if not, from what to rebuild it. It changes no file of the replica.
struct TableStartupPlanner {
    let startupPlanner: StartupPlanner
    let ledger: LedgerContents

    private var acceptor: AcceptorRow { ledger.header.acceptor }
    private var fileSystem: any StorageFileSystem { startupPlanner.environment.fileSystem }
    private var tableFiles: TableFiles { TableFiles(startupPlanner.directory, fileSystem) }
    private var path: String { ReplicaDirectory.tablePath(startupPlanner.directory, generation: acceptor.tableGeneration) }

    private var expectedState: TableState {
        let identity = ledger.header.identity
        return TableState(owner: identity.owner, incarnation: identity.replica.incarnation, fileGeneration: acceptor.tableGeneration)
    }

    /// Decides how to get a usable table. `log` is a connection to the ledger, and `damage` what the caller has found in the table.
    func decide(_ log: borrowing Connection, damage: String? = nil) throws(StorageError) -> TableStartupPlan {
        guard let examiner = try makeTableExaminer() else {
            // A missing table is no loss if nothing was ever chosen: the first startup ended before it created the file.
            if acceptor.chosenUpTo == .none, try tableFiles.nextGeneration(above: 0) <= acceptor.tableGeneration { return .create }
            let former = try tableFiles.generationsOnDisk().max().map {
                ", and \(ReplicaDirectory.tablePath(startupPlanner.directory, generation: $0)) was given up"
            }
            return try rebuild(because: "\(path) is missing" + (former ?? ""), mayBeRepaired: false, log)
        }
        if let damage { return try rebuild(because: damage, mayBeRepaired: true, log) }
        let table: UsableTable
        do throws(StorageError) { table = try examiner.examine(as: expectedState) } catch {
            guard error.kind == .damaged else { throw error }
            return try rebuild(because: error.description, mayBeRepaired: true, log)
        }
        try requireLogReaches(table.appliedUpTo, of: path)
        guard let problem = try logGapDescription(table.appliedUpTo, log) else { return .open(table) }
        let verdict = try rebuild(because: problem, mayBeRepaired: examiner.isFileAheadOfWAL, log)
        // Keep an empty table that already waits for a peer's snapshot. Rebuilding it would only create another one at each startup.
        if case .rebuild(.peer(mayBeRepaired: false), _) = verdict, table.appliedUpTo == .none { return .open(table) }
        return verdict
    }

    /// Returns an examiner for the current table file, or nil if that file is missing. Throws if a table has applied slots beyond the log.
    func makeTableExaminer() throws(StorageError) -> TableExaminer? {
        let generations = try tableFiles.generationsOnDisk()
        // Check newer table files only in a single-member group. In a larger group they may be peers' snapshots that are not installed yet.
        for later in generations.sorted() where later > acceptor.tableGeneration && ledger.isOnlyMember {
            try requireLogReaches(
                TableExaminer(path: ReplicaDirectory.tablePath(startupPlanner.directory, generation: later), startupPlanner))
        }
        guard generations.contains(acceptor.tableGeneration) else { return nil }
        let examiner = try TableExaminer(path: path, startupPlanner)
        try requireLogReaches(examiner)
        return examiner
    }

    /// Returns why the log can't be replayed onto a table at `slot`, or nil if it can. A gap after the log's start counts only in a
    /// single-member group, since a peer's snapshot can otherwise bridge it.
    private func logGapDescription(_ slot: Slot, _ log: borrowing Connection) throws(StorageError) -> String? {
        guard slot >= acceptor.compactedUpTo else {
            return "\(path) is too old: it stands at slot \(slot), and the log begins behind slot \(acceptor.compactedUpTo)"
        }
        guard ledger.isOnlyMember, let gap = try ledger.firstGap(after: slot, log) else { return nil }
        return "\(log.path) has no intact row at slot \(gap), and \(path) stands at slot \(slot)"
    }

    private func rebuild(because reason: String, mayBeRepaired: Bool, _ log: borrowing Connection) throws(StorageError) -> TableStartupPlan
    {
        if let offer = try newestUsableSnapshot(log) { return .rebuild(from: .ownSnapshot(offer), because: reason) }
        if try ledger.firstGap(after: .none, log) == nil { return .rebuild(from: .log, because: reason) }
        // Prefer a peer's snapshot to a repair: it arrives sooner, and the replica can vote meanwhile.
        guard ledger.isOnlyMember else { return .rebuild(from: .peer(mayBeRepaired: mayBeRepaired), because: reason) }
        guard mayBeRepaired, let source = try tryRepair(log) else { throw .soleReplicaDamaged(reason, inReplica: startupPlanner.directory) }
        return .rebuild(from: source, because: reason)
    }

    /// Copies the damaged table's intact rows. Returns nil unless they are provably complete, and the log can roll them forward.
    func tryRepair(generation: UInt64? = nil, _ log: borrowing Connection) throws(StorageError) -> TableStartupPlan.Source? {
        let generation = generation ?? acceptor.tableGeneration
        let path = ReplicaDirectory.tablePath(startupPlanner.directory, generation: generation)
        let own = TableState(owner: expectedState.owner, incarnation: expectedState.incarnation, fileGeneration: generation)
        let copy = try RepairScratchFile(.table, in: startupPlanner.scratchDirectory, fileSystem)
        let repair = TableRepair(expectedState: own, tablePath: path, environment: startupPlanner.environment)
        guard let proven = try repair.copyIfProvablyComplete(to: copy.path, reaching: acceptor.compactedUpTo) else { return nil }
        try requireLogReaches(proven.appliedUpTo, of: path)
        return try logGapDescription(proven.appliedUpTo, log) == nil ? .salvagedRows(copy, proven) : nil
    }

    /// Returns the newest intact snapshot onto which the log can be replayed. Only snapshots that a quorum has confirmed count, since
    /// others may share the table's damage.
    private func newestUsableSnapshot(_ log: borrowing Connection) throws(StorageError) -> SnapshotDescriptor? {
        let folder = ReplicaDirectory.snapshotsPath(startupPlanner.directory)
        guard try fileSystem.names(in: startupPlanner.directory).contains("snapshots") else { return nil }
        for offer in try SnapshotFolder.confirmedSnapshots(in: folder, fileSystem) where offer.slot >= max(acceptor.compactedUpTo, Slot(1))
        {
            let path = "\(folder)/\(offer.slot.rawValue).sqlite"
            try requireLogReaches(offer.slot, of: path)
            if try logGapDescription(offer.slot, log) == nil, try isIntact(offer, at: path) { return offer }
        }
        return nil
    }

    private func isIntact(_ offer: SnapshotDescriptor, at path: String) throws(StorageError) -> Bool {
        guard try SnapshotHash.ofFile(path, byteCount: offer.byteCount, fileSystem) == offer.fileHash else { return false }
        do throws(StorageError) {
            let state = try VerifiedSnapshotMetadata(path: path, vfs: startupPlanner.environment.vfs).tableState
            return state.owner.cluster == expectedState.owner.cluster && state.owner.shard == expectedState.owner.shard
                && state.appliedUpTo == offer.slot
        } catch {
            guard error.isAboutContents else { throw error }
            return false
        }
    }

    /// Throws if the table has applied slots beyond the log. Any intact state row, with or without the `-wal`, is enough to show that.
    private func requireLogReaches(_ table: TableExaminer) throws(StorageError) {
        for state in table.intactStateRows where state.incarnation == expectedState.incarnation {
            try requireLogReaches(state.appliedUpTo, of: table.path)
        }
    }

    private func requireLogReaches(_ slot: Slot, of path: String) throws(StorageError) {
        guard slot > ledger.position.lastSlot else { return }
        throw .ledgerBehindTable(
            ReplicaDirectory.ledgerPath(startupPlanner.directory), lastSlot: ledger.position.lastSlot, than: path, at: slot)
    }
}
