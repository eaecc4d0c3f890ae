import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// Where a starting replica gets its table from.
enum TableVerdict: Sendable {
    enum Source: Sendable {
        case ownSnapshot(SnapshotOffer)
        /// An empty table, which the log fills from slot 1 on.
        case log
        /// A copy of the damaged table's intact rows, which are proven to be all.
        case ownRows(ScratchCopy, TableState)
        /// An empty table, until a peer's snapshot comes. With `mayBeRepaired`, its own rows are tried if none does.
        case peer(mayBeRepaired: Bool)
    }

    /// Nothing was ever chosen, so the table begins empty.
    case create
    case open(ExaminedTable)
    /// The table gets a new generation.
    case rebuild(from: Source, because: String)
}

/// Decides whether the table that a ledger names can be used, and what else replaces it. It changes no file of the replica.
struct TableJudge {
    let start: StartJudge
    let ledger: LedgerContents

    private var acceptor: AcceptorRow { ledger.header.acceptor }
    private var fileSystem: any StorageFileSystem { start.environment.fileSystem }
    private var tableFiles: TableFiles { TableFiles(start.directory, fileSystem) }
    private var path: String { ReplicaDirectory.tablePath(start.directory, generation: acceptor.tableGeneration) }

    private var expected: TableState {
        let identity = ledger.header.identity
        return TableState(owner: identity.owner, incarnation: identity.replica.incarnation, fileGeneration: acceptor.tableGeneration)
    }

    /// `log` is a connection to the ledger. `damage` is what the caller has found in the table since an earlier verdict.
    func decide(_ log: borrowing Connection, damage: String? = nil) throws(StorageError) -> TableVerdict {
        guard let examiner = try examineUnlessAheadOfLog() else {
            // No table is lost if nothing was ever chosen: the first start has ended before it created the file.
            if acceptor.chosenUpTo == .none, try tableFiles.nextGeneration(above: 0) <= acceptor.tableGeneration { return .create }
            let former = try tableFiles.generationsOnDisk().max().map {
                ", and \(ReplicaDirectory.tablePath(start.directory, generation: $0)) was given up"
            }
            return try rebuild(because: "\(path) is missing" + (former ?? ""), mayBeRepaired: false, log)
        }
        if let damage { return try rebuild(because: damage, mayBeRepaired: true, log) }
        let table: ExaminedTable
        do throws(StorageError) { table = try examiner.examine(as: expected) } catch {
            guard error.kind == .damaged else { throw error }
            return try rebuild(because: error.description, mayBeRepaired: true, log)
        }
        try requireLogReaches(table.appliedUpTo, of: path)
        guard let problem = try whyLogDoesNotContinue(table.appliedUpTo, log) else { return .open(table) }
        let verdict = try rebuild(because: problem, mayBeRepaired: examiner.isFileAheadOfWAL, log)
        // An empty table waits for a peer's snapshot already. Rebuilding it would only make another one at each start.
        if case .rebuild(.peer(mayBeRepaired: false), _) = verdict, table.appliedUpTo == .none { return .open(table) }
        return verdict
    }

    /// Begins to examine the table that the ledger names. Nil if it is missing. Throws if a table shows that the ledger has lost entries.
    func examineUnlessAheadOfLog() throws(StorageError) -> TableExaminer? {
        let generations = try tableFiles.generationsOnDisk()
        // With peers, a later table may be a snapshot that the ledger has yet to adopt.
        for later in generations.sorted() where later > acceptor.tableGeneration && ledger.isOnlyMember {
            try requireLogReaches(TableExaminer(path: ReplicaDirectory.tablePath(start.directory, generation: later), start))
        }
        guard generations.contains(acceptor.tableGeneration) else { return nil }
        let examiner = try TableExaminer(path: path, start)
        try requireLogReaches(examiner)
        return examiner
    }

    /// A replica with peers rolls its table forward up to a gap, and gets a snapshot then.
    private func whyLogDoesNotContinue(_ slot: Slot, _ log: borrowing Connection) throws(StorageError) -> String? {
        guard slot >= acceptor.compactedUpTo else {
            return "\(path) is too old: it stands at slot \(slot), and the log begins behind slot \(acceptor.compactedUpTo)"
        }
        guard ledger.isOnlyMember, let gap = try ledger.firstGap(after: slot, log) else { return nil }
        return "\(log.path) has no intact row at slot \(gap), and \(path) stands at slot \(slot)"
    }

    private func rebuild(because reason: String, mayBeRepaired: Bool, _ log: borrowing Connection) throws(StorageError) -> TableVerdict {
        if let offer = try newestUsableSnapshot(log) { return .rebuild(from: .ownSnapshot(offer), because: reason) }
        if try ledger.firstGap(after: .none, log) == nil { return .rebuild(from: .log, because: reason) }
        // A peer's snapshot comes sooner than a repair, and the replica votes meanwhile.
        guard ledger.isOnlyMember else { return .rebuild(from: .peer(mayBeRepaired: mayBeRepaired), because: reason) }
        guard mayBeRepaired, let source = try tryRepair(log) else { throw .soleReplicaDamaged(reason, inReplica: start.directory) }
        return .rebuild(from: source, because: reason)
    }

    /// Returns nil unless the table's intact rows are provably all of them, and the log continues them.
    func tryRepair(generation: UInt64? = nil, _ log: borrowing Connection) throws(StorageError) -> TableVerdict.Source? {
        let generation = generation ?? acceptor.tableGeneration
        let path = ReplicaDirectory.tablePath(start.directory, generation: generation)
        let own = TableState(owner: expected.owner, incarnation: expected.incarnation, fileGeneration: generation)
        let copy = try ScratchCopy(.table, in: start.scratchDirectory, fileSystem)
        let repair = TableRepair(expected: own, tablePath: path, environment: start.environment)
        guard let proven = try repair.copyIfProven(to: copy.path, reaching: acceptor.compactedUpTo) else { return nil }
        try requireLogReaches(proven.appliedUpTo, of: path)
        return try whyLogDoesNotContinue(proven.appliedUpTo, log) == nil ? .ownRows(copy, proven) : nil
    }

    /// An unconfirmed snapshot is not used, since it may have the same damage as the table.
    private func newestUsableSnapshot(_ log: borrowing Connection) throws(StorageError) -> SnapshotOffer? {
        let folder = ReplicaDirectory.snapshotsPath(start.directory)
        guard try fileSystem.names(in: start.directory).contains("snapshots") else { return nil }
        for offer in try SnapshotFolder.confirmedSnapshots(in: folder, fileSystem) where offer.slot >= max(acceptor.compactedUpTo, Slot(1))
        {
            let path = "\(folder)/\(offer.slot.rawValue).sqlite"
            try requireLogReaches(offer.slot, of: path)
            if try whyLogDoesNotContinue(offer.slot, log) == nil, try isIntact(offer, at: path) { return offer }
        }
        return nil
    }

    private func isIntact(_ offer: SnapshotOffer, at path: String) throws(StorageError) -> Bool {
        guard try SnapshotHash.ofFile(path, byteCount: offer.byteCount, fileSystem) == offer.fileHash else { return false }
        do throws(StorageError) {
            let state = try VerifiedSnapshotMetadata(path: path, vfs: start.environment.vfs).tableState
            return state.owner.cluster == expected.owner.cluster && state.owner.shard == expected.owner.shard
                && state.appliedUpTo == offer.slot
        } catch {
            guard error.isAboutContents else { throw error }
            return false
        }
    }

    /// An intact state row counts, with or without the `-wal`, however damaged the rest of the table is.
    private func requireLogReaches(_ table: TableExaminer) throws(StorageError) {
        for state in table.states where state.incarnation == expected.incarnation {
            try requireLogReaches(state.appliedUpTo, of: table.path)
        }
    }

    private func requireLogReaches(_ slot: Slot, of path: String) throws(StorageError) {
        guard slot > ledger.position.lastSlot else { return }
        throw .ledgerBehindTable(ReplicaDirectory.ledgerPath(start.directory), lastSlot: ledger.position.lastSlot, than: path, at: slot)
    }
}
