import DecreeInvariants
import DecreeMigrations
package import DecreePaxos
import DecreeRows
package import DecreeSQLite
import DecreeShardState

/// Salvages a damaged table that has no other copy: it reads the pages without SQLite, and inserts every intact row into a fresh table
/// (docs/internals/salvage.md). A record is *doubtful* if it comes from a malformed page or one that may be free, since it may have been
/// deleted or overwritten. The hashes in the table's state row then show what is missing or outdated.
package struct TableSalvage: ~Copyable {
    package struct Outcome {
        package let losses: TableLosses
        /// The ACL users as JSON, not validated. Only a single-file backup stores them in its table.
        package let aclUsersJSON: String?
    }

    /// What other files, such as a ledger or a backup's manifest, say about the slot that the table has applied.
    package enum AppliedSlotHint {
        case exactly(Slot)
        /// A lower bound, which is used only if the table's own state row can't be trusted.
        case atLeast(Slot)
    }

    private let source: DamagedTable
    private let peers: [DamagedTable]
    private var keys: SalvagedKeys
    private let elements: SalvagedElements
    private var damagedAuxiliaryTables: Set<AuxiliaryTable> = []
    private var aclUsersJSON: String?

    /// Salvages `source` into a new table at `path`. `peers` are other replicas' tables of the shard, at any slot, which supply lost rows.
    package static func run(
        from source: DamagedTable, peers: [DamagedTable] = [], to path: String, as owner: ReplicaOwner, slot: AppliedSlotHint,
        in environment: StorageEnvironment = .onRealFileSystem()
    ) throws(StorageError) -> Outcome {
        // Temporary lists of keys go into a scratch database, since they may be larger than memory.
        let notes = (path.hasPrefix("/") ? "" : "./") + path + "-notes"
        try environment.fileSystem.delete(notes)
        defer { try? environment.fileSystem.delete(notes) }
        try SnapshotFile.replaceWithEmptyTable(path, for: owner, environment)
        let connection = try Database.connect(path, .readWrite, vfs: environment.vfs)
        try connection.prepare("ATTACH ?1 AS notes").run(with: notes)
        try connection.execute("PRAGMA synchronous = OFF; PRAGMA notes.synchronous = OFF")
        try connection.limitPageCache(byteCount: min(DatabaseKind.table.pageCacheBytes, environment.batchPageCacheBytesMax))
        func copyAndCheck() throws(StorageError) -> Outcome {
            let transaction = try connection.begin()
            var salvage = try TableSalvage(source, peers: peers, connection)
            let outcome = try salvage.copyAllRows(slot: slot, connection)
            try transaction.commit()
            try connection.execute("DETACH notes")
            if let problem = try TableIntegrityCheck.problems(of: connection).first { throw .damaged(source.path, problem) }
            return outcome
        }
        guard let progress = source.pages.progress else { return try copyAndCheck() }
        return try progress.runCheck(connection, copyAndCheck)
    }

    private init(_ source: DamagedTable, peers: [DamagedTable], _ connection: borrowing Connection) throws(StorageError) {
        let keys = try SalvagedKeys(connection)
        let elements = try SalvagedElements(connection)
        self.source = source
        self.peers = peers
        self.keys = keys
        self.elements = elements
    }

    /// The damaged table's state row. Nil if it is damaged, or outdated: a salvaged key was written at a later slot.
    private var stateRowUnlessStale: TableState? {
        source.state.flatMap { $0.appliedUpTo.rawValue >= keys.highestKeyModifiedSlot ? $0 : nil }
    }

    private mutating func copyAllRows(slot: AppliedSlotHint, _ connection: borrowing Connection) throws(StorageError) -> Outcome {
        invariant(connection.isInTransaction, "a salvage fills its table in one transaction")
        var scan = try RecordScanner(source.pages)
        try scan.visitUsedPages { (record, tree) throws(StorageError) in try copyRecord(record, in: tree, connection) }
        damagedAuxiliaryTables.formUnion(AuxiliaryTable.allCases.filter { scan.isTreeDamaged($0.rawValue) })
        try scan.visitPossiblyDeletedRecords { (record) throws(StorageError) in try copyRecord(possiblyDeleted: record, connection) }
        for peer in peers { try copyLostKeysAndRecords(from: peer, connection) }
        // With a write-ahead log, a damaged b-tree does not prove that rows were destroyed. The main file may just be too old for that log,
        // which also breaks b-trees but leaves outdated rows.
        let hasDestroyedRows = scan.isTreeDamaged("key_values") && !source.pages.hasWALPages
        let statedCount = stateRowUnlessStale.map { Int($0.keyCount) }
        var losses = try keys.reconcileWithStateRowAndIndex(
            statedHash: source.recordedKeyRowsHash, statedCount: statedCount, hasDestroyedRows: hasDestroyedRows, connection)
        try verifyAuxiliaryTablesHash(mayHaveStaleKeys: losses.mayHaveOutdatedValues, connection)
        for (number, peer) in zip(1..., peers) { try elements.copyLostElements(from: peer, number: number, connection) }
        let draftCollections = try salvageUnfinishedCommands(connection)
        try rewriteCrossShardTransactions(connection)
        let lastCollection = try elements.dropIncompleteCollections(
            keepingUnfinished: draftCollections, lostKeys: &losses.lostKeys, connection)
        // If the record of moved key ranges is damaged, drop all of it. A partial record could make the shard refuse keys that it holds,
        // whereas an empty record lets it serve all keys.
        if damagedAuxiliaryTables.contains(.keyTransfer) { try KeyTransferTable.write([], connection) }
        losses.warnings = AuxiliaryTable.allCases.filter(damagedAuxiliaryTables.contains).map(\.damageWarning)
        if try writeStateRow(slot: slot, lastCollection: lastCollection, connection) != stateRowUnlessStale?.appliedUpTo {
            losses.warnings.append("its state row is damaged or of another time, so its last writes MAY BE MISSING")
        }
        return Outcome(losses: losses, aclUsersJSON: aclUsersJSON)
    }

    private mutating func copyRecord(_ record: RawRecord, in tree: String?, _ connection: borrowing Connection) throws(StorageError) {
        let kind = RecordKind(record)
        if let expected = tree.flatMap(AuxiliaryTable.init), kind != .auxiliaryTableRow(expected) {
            damagedAuxiliaryTables.insert(expected)
        }
        switch kind {
        case .keyRow: try keys.add(record, isPossiblyDeleted: false, connection)
        case .damagedKeyRow: try keys.record(damagedRow: record, connection)
        // Skip the index of function library names, whose entries have the same column types as those of the keys' index.
        case .keyIndexEntry: if tree != "sqlite_autoindex_function_libraries_1" { try keys.record(indexEntry: record) }
        case .collectionElement: try elements.add(record, isPossiblyDeleted: false, connection)
        case .longValue: try elements.add(longValue: record)
        case .auxiliaryTableRow(let row): try Self.insert(record, as: row, connection)
        case .migrationRow: try throwIfFromNewerRelease(migration: record)
        case .aclUsersRow: if tree == "saved_users" || aclUsersJSON == nil { aclUsersJSON = record.text(0) }
        case .stateRow, nil: break
        }
    }

    private mutating func copyRecord(possiblyDeleted record: RawRecord, _ connection: borrowing Connection) throws(StorageError) {
        switch RecordKind(record) {
        case .keyRow: if keys.copiedRowsHash != source.recordedKeyRowsHash { try keys.add(record, isPossiblyDeleted: true, connection) }
        case .collectionElement: try elements.add(record, isPossiblyDeleted: true, connection)
        case .longValue: try elements.add(longValue: record)
        case .auxiliaryTableRow(let row):
            // Accept possibly deleted rows only for sessions and function libraries. Reviving the row of a finished command or transaction
            // would apply it twice.
            if damagedAuxiliaryTables.contains(row), row == .session || row == .functionLibrary {
                try Self.insert(record, as: row, connection)
            }
        case .aclUsersRow: if aclUsersJSON == nil, record.text(0).hasPrefix("{") { aclUsersJSON = record.text(0) }
        case .damagedKeyRow, .keyIndexEntry, .migrationRow, .stateRow, nil: break
        }
    }

    /// Copies lost rows from a peer. Key rows are taken only if last written at or before this table's slot, and count as possibly deleted,
    /// since the peer may lag. Sessions and similar records have no slot, so they are taken only from a peer at exactly the same slot.
    private mutating func copyLostKeysAndRecords(from peer: DamagedTable, _ connection: borrowing Connection) throws(StorageError) {
        let slot = source.estimatedAppliedSlot
        let lost = peer.state?.appliedUpTo == slot ? damagedAuxiliaryTables : []
        guard keys.copiedRowsHash != source.recordedKeyRowsHash || !lost.isEmpty else { return }
        var scan = try RecordScanner(peer.pages)
        try scan.visitUsedPages { (record, _) throws(StorageError) in
            switch RecordKind(record) {
            case .keyRow where record.keyModifiedSlot <= slot.rawValue: try copyRecord(possiblyDeleted: record, connection)
            case .auxiliaryTableRow(let row) where lost.contains(row): try Self.insert(record, as: row, connection)
            default: break
            }
        }
    }

    /// Rewrites the rows of cross-shard transactions from their encoded records, since no checksum covers the rows' other columns.
    private func rewriteCrossShardTransactions(_ connection: borrowing Connection) throws(StorageError) {
        guard let parts = try CrossShardTransactionTable.readIfIntact(connection) else { return }
        var written = TransactionParts.PersistedState(TransactionParts())
        try connection.execute("DELETE FROM transaction_parts")
        try CrossShardTransactionTable.write(parts.takeChanges(since: &written), connection)
    }

    private static func insert(_ record: RawRecord, as row: AuxiliaryTable, _ connection: borrowing Connection) throws(StorageError) {
        let parameters = try connection.rows("PRAGMA table_info(\(row.rawValue))") { _ in "?" }
        let insert = try connection.prepare("INSERT OR IGNORE INTO \(row.rawValue) VALUES (\(parameters.joined(separator: ", ")))")
        try record.bind(to: insert, keepsTextType: row == .transactionParticipant)
        try insert.run()
    }

    /// Throws if this row of `migrations` is from a newer release, whose rows a salvage would mistake for damage. The number in the
    /// migration's name has to match its id, so that one flipped bit does not look like a newer release.
    private func throwIfFromNewerRelease(migration: RawRecord) throws(StorageError) {
        guard migration.unsignedRowID > Migration.table.count, UInt64(migration.text(1).dropFirst().prefix(4)) == migration.unsignedRowID
        else { return }
        throw StorageError(.newerVersion, "\(source.path) is of a newer release: salvage it with decree \(migration.text(4)) or newer")
    }

    /// Verifies the SQL tables of sessions, function libraries and other bookkeeping against their combined hash in the state row. A match
    /// proves them all intact. After a mismatch that no known damage explains, they all count as damaged, since any may have an outdated
    /// page.
    private mutating func verifyAuxiliaryTablesHash(mayHaveStaleKeys hasOlderKeys: Bool, _ connection: borrowing Connection)
        throws(StorageError)
    {
        guard stateRowUnlessStale != nil, let expected = source.recordedAuxiliaryTablesHash else {
            // There is no hash to check against. If some keys are outdated, assume that the function libraries may be too.
            if hasOlderKeys { damagedAuxiliaryTables.insert(.functionLibrary) }
            return
        }
        if try connection.integer("SELECT " + AuxiliaryStateTables.combinedChecksumSQL) == expected {
            damagedAuxiliaryTables = []
        } else if damagedAuxiliaryTables.isEmpty {
            damagedAuxiliaryTables = Set(AuxiliaryTable.allCases)
        }
    }

    /// Keeps the partly applied commands if all of them can be resumed, and returns the collections that they are building. Otherwise it
    /// drops all of them, since each may depend on those before it.
    private mutating func salvageUnfinishedCommands(_ connection: borrowing Connection) throws(StorageError) -> [Collection] {
        if let draftCollections = try DeferredCommandTable.readIfIntact(connection)?.draftCollections {
            var wholeCount = 0
            for draft in draftCollections where try elements.tryRepairByRemovingStrays(draft, connection) { wholeCount += 1 }
            if wholeCount == draftCollections.count { return draftCollections }
        }
        damagedAuxiliaryTables.insert(.deferred)
        // `id % 4` is the row's type. Delete the commands (0) and their progress (1), but keep stored results (2) and the shard's own
        // records (3).
        try connection.execute("DELETE FROM deferred WHERE id % 4 < 2")
        return []
    }

    /// Writes the new table's state row, and returns its applied slot. If that slot has to be guessed, the guess is never too high. A low
    /// guess is safe, because the client sessions detect and skip entries that are replayed a second time.
    private func writeStateRow(slot: AppliedSlotHint, lastCollection: UInt64, _ connection: borrowing Connection) throws(StorageError)
        -> Slot
    {
        guard var state = try TableState.read(connection) else { throw .missingRow(id: 1, of: "state", in: connection.path) }
        switch slot {
        case .exactly(let slot): state.appliedUpTo = slot
        case .atLeast(let slot):
            state.appliedUpTo = stateRowUnlessStale?.appliedUpTo ?? max(slot, Slot(max(keys.highestKeyModifiedSlot, 1)))
        }
        let lastStamp = try SessionTable.read(connection).map(\.lastStamp).max()
        state.lastAppliedStamp = stateRowUnlessStale?.lastAppliedStamp ?? Stamp(rawValue: lastStamp ?? 0)
        state.expiryClockMilliseconds = source.state?.expiryClockMilliseconds ?? 0
        state.largestRowID = max(source.state?.largestRowID ?? 0, lastCollection)
        try TableIntegrityCheck.recomputeTotals(connection, state).state.updateRow(with: try connection.prepare(TableState.updateSQL))
        try connection.execute("INSERT OR REPLACE INTO refusals SELECT applied_up_to, 'unknown' FROM state")
        return state.appliedUpTo
    }
}
