package import DecreePaxos
import DecreeRows
package import DecreeSQLite
package import DecreeShardState

/// A backup's copy of one shard's table, which no other program has open. Shards are copied at different moments, so a backup brings each
/// copy to a common point by applying a `BackupLog` with the replicas' state machine. It then finishes or drops the commands and
/// transactions that are still open in the copy (docs/internals/backups.md).
///
/// The file is open only during a call, so that a backup of many shards has one of them in memory at a time.
package struct BackupTable: Sendable {
    /// Optional callbacks through which a tool observes the entries that are applied.
    package struct ReplayObserver {
        package var tracer: ReplayTracer?
        package var onCommandsRefused: ((Slot, RefusedCommands) -> Void)?
        package var onSlotApplied: ((Slot) -> Void)?

        package init() {}
    }

    package let path: String
    private let environment: StorageEnvironment

    package init(path: String, environment: StorageEnvironment) {
        self.path = path
        self.environment = environment
    }

    /// Replaces the file with an empty table, which has applied nothing.
    package func makeEmpty(for owner: ReplicaOwner) throws(StorageError) {
        try SnapshotFile.replaceWithEmptyTable(path, for: owner, environment)
    }

    /// Makes the file a copy of a snapshot, or of a replica's table with its write-ahead log. The copy has this release's schema.
    package func copy(from source: String) throws(StorageError) {
        try environment.fileSystem.delete(path)
        let group: ConfigurationHistory? = try ReadOnlyAccess.withConnection(source, .table) { (connection) throws(StorageError) in
            let backup = try SnapshotCopier(of: connection, to: path, vfs: environment.vfs)
            while try !backup.copyReturningIsDone() {}
            return try ConfigurationHistory.read(connection)
        }
        guard let group else { throw .damaged(source, "it is missing or empty") }
        try SnapshotFile.upgradeSchema(path, environment.vfs)
        try SnapshotFile.makeSelfContained(path, group, vfs: environment.vfs)
    }

    /// Verifies all pages and rows. Throws `damaged` if a restore would refuse the file.
    package func verifyIntegrity() throws(StorageError) { _ = try VerifiedSnapshotMetadata(path: path, vfs: environment.vfs) }

    /// Returns the slot and stamp of the last entry that the table has applied, and its number of keys.
    package func appliedPosition() throws(StorageError) -> (slot: Slot, stamp: Stamp, keyCount: UInt64) {
        guard let state = try TableState.read(openForReading()) else { throw StorageError(.damaged, "\(path) has no state row") }
        return (state.appliedUpTo, state.lastAppliedStamp, state.keyCount)
    }

    /// Replaces the record of the key ranges that have moved into or out of the shard, which decides the keys that it serves.
    package func replaceKeyTransfers(_ transfers: KeyTransfers) throws(StorageError) {
        let connection: Connection = try Database.connect(path, .readWrite, vfs: environment.vfs)
        try KeyTransferTable.write(transfers.all, connection)
        try AuxiliaryStateTables.updateCombinedChecksum(connection)
    }

    package func keyTransfers() throws(StorageError) -> KeyTransfers { try KeyTransfers(KeyTransferTable.read(openForReading())) }

    /// Returns the open transactions across shards in which this shard is a participant.
    package func openTransactions() throws(StorageError) -> [OpenTransaction] {
        try CrossShardTransactionTable.read(openForReading()).all.map(\.open)
    }

    package func deferredCommands() throws(StorageError) -> DeferredCommands { try TableFile.readStateMachine(openForReading()).deferred }

    /// Applies a client's command as the table's next entry, and returns that entry.
    package func apply(_ command: SessionCommand, stamp: Stamp) throws(StorageError) -> SlottedEntry {
        let row = SlottedEntry(
            slot: try appliedPosition().slot.next, entry: Entry(ballot: .zero, stamp: stamp, content: .command(command.bytes)))
        try withOpenTable { (table, _) throws(StorageError) in try table.replay([row]) }
        return row
    }

    /// Applies the entries of `log` up to `end`. The log has to have all entries after the table's current slot.
    package func rollForward(_ log: BackupLog, through end: Slot, _ observer: ReplayObserver = ReplayObserver()) throws(StorageError) {
        let start = try appliedPosition().slot
        guard end > start || observer.tracer != nil else { return }
        try withOpenTable(observer) { (table, group) throws(StorageError) in
            try log.forEachEntryBatch(after: start, through: end) { (entries) throws(StorageError) in
                for entry in entries { group.addChosenEntry(entry) }
                try table.replay(entries)
                // Discard the notifications about cross-shard transactions. Only a running replica consumes them, so they would pile up
                // here.
                _ = table.appliedTable.takeTransactionRecordChanges()
                observer.onSlotApplied?(table.appliedTable.appliedUpTo)
            }
        }
    }

    /// Applies the entries that `settleUnfinishedWrites` returned for another copy of the same table. Does nothing unless they begin at
    /// this copy's next slot.
    package func replaySettlementEntries(_ entries: [SlottedEntry], _ observer: ReplayObserver) throws(StorageError) {
        guard try entries.first?.slot == appliedPosition().slot.next else { return }
        try withOpenTable(observer) { (table, _) throws(StorageError) in try table.replay(entries) }
    }

    /// Resolves all unfinished commands and transactions in the table. It completes partly applied commands, cancels the writes that wait
    /// for locks, commits the cross-shard transactions in `commits`, and aborts the others. It does so by applying synthetic log entries,
    /// which are not in the cluster's log, and returns those entries.
    package func settleUnfinishedWrites(committing commits: [TransactionID: [PreparedSlot]]) throws(StorageError) -> [SlottedEntry] {
        guard !Self.nextSettlementMutations(try deferredCommands(), commits).isEmpty else {
            return []
        }
        var added: [SlottedEntry] = []
        try withOpenTable { (table, _) throws(StorageError) in
            // Repeat, since a commit or abort releases locks. A waiting transaction may then acquire them, and has to be decided too.
            while case let mutations = Self.nextSettlementMutations(table.appliedTable.deferredCommands, commits), !mutations.isEmpty {
                for mutation in mutations { added.append(try Self.apply(mutation, to: &table)) }
            }
        }
        return added
    }

    /// Like `settleUnfinishedWrites`, but does not abort the transactions that are missing from `commits`. They stay open for an operator
    /// to inspect.
    package func settleAllButUndecidedTransactions(
        committing commits: [TransactionID: [PreparedSlot]], _ observer: ReplayObserver = ReplayObserver()
    )
        throws(StorageError)
    {
        try withOpenTable(observer) { (table, _) throws(StorageError) in
            while let mutation = Self.nextSettlementMutations(table.appliedTable.deferredCommands, commits).first(
                where: Self.isNeitherAbortNorForget)
            {
                _ = try Self.apply(mutation, to: &table)
            }
        }
    }

    private static func isNeitherAbortNorForget(_ mutation: Mutation) -> Bool {
        switch mutation {
        case .twoPhase(.abort), .twoPhase(.forget): false
        default: true
        }
    }

    private static func apply(_ mutation: Mutation, to table: inout TableBeingOpened) throws(StorageError) -> SlottedEntry {
        let command = SessionCommand(session: .none, sequence: 0, answeredBelow: 0, mutation: mutation)
        let entry = Entry(ballot: .zero, stamp: table.appliedTable.appliedStamp, content: .command(command.bytes))
        let row = SlottedEntry(slot: table.appliedTable.appliedUpTo.next, entry: entry)
        try table.replay([row])
        return row
    }

    private static func nextSettlementMutations(_ deferred: DeferredCommands, _ commits: [TransactionID: [PreparedSlot]])
        -> [Mutation]
    {
        if deferred.needsStep { return [.step(workMax: .max)] }
        // Cancel the writes that wait for locks first, since a commit or abort would release the locks and let them run. The live cluster
        // may yet refuse such a write, so the backup must not apply it.
        if case let writes = deferred.waitingWrites, !writes.isEmpty { return [.cancel(writes)] }
        let parts = deferred.parts.all.map(\.open)
        let decisions: [Mutation] = parts.filter { $0.state != .committed }.map { part in
            guard part.isUndecided, let slots = commits[part.id] else { return .twoPhase(.abort(part.id)) }
            return .twoPhase(.commit(part.id, slots))
        }
        if !decisions.isEmpty { return decisions }
        return parts.isEmpty ? [] : [.twoPhase(.forget(parts.map(\.id)))]
    }

    /// Rewrites the file with only its live rows. It needs as much disk space again for a while, and the caller syncs the file.
    ///
    /// With `keepingSessions` false, it also drops the outcomes that sessions and finished commands keep for retries, since those may hold
    /// values that were deleted later. They are needed only if further log entries will be applied to the table.
    package func eraseDeletedValues(keepingSessions: Bool) throws(StorageError) {
        let compact = path + ".compact.part"
        try environment.fileSystem.delete(compact)
        defer { try? environment.fileSystem.delete(compact) }
        try SnapshotFile.copyLiveRows(of: path, to: compact, keepingSessions: keepingSessions, vfs: environment.vfs)
        try environment.fileSystem.rename(compact, to: path)
    }

    /// Returns the file's size and its `Checksum`.
    package func measure() throws(StorageError) -> (byteCount: UInt64, hash: UInt64) {
        var checksum = ChecksumStream()
        var byteCount: UInt64 = 0
        while case let chunk = try environment.fileSystem.read(path, at: byteCount, count: 256 << 10), !chunk.isEmpty {
            checksum.add(chunk)
            byteCount += UInt64(chunk.count)
        }
        return (byteCount, checksum.checksum)
    }

    package func readFingerprint() throws(StorageError) -> TableFingerprint { try TableFingerprint(openForReading()) }

    private func openForReading() throws(StorageError) -> Connection {
        let connection: Connection = try Database.connect(path, .immutable, vfs: environment.vfs)
        try Schema.checkCompatibility(connection, .table)
        return connection
    }

    /// Opens the file as a table, runs `body`, and turns the file back into a snapshot, without a write-ahead log. The caller syncs it.
    private func withOpenTable(
        _ observer: ReplayObserver = ReplayObserver(),
        _ body: (inout TableBeingOpened, inout ConfigurationHistory) throws(StorageError) -> Void
    )
        throws(StorageError)
    {
        guard let state = try TableState.read(openForReading()) else { throw StorageError(.damaged, "\(path) has no state row") }
        var group = try ConfigurationHistory.read(openForReading())
        // Use a nested function so that the table is closed when it returns. Only then can the write-ahead log be removed.
        func apply() throws(StorageError) {
            let checksums = PageChecksums(PageChecksumMap(unknownBytes: try environment.fileSystem.byteCount(of: path) ?? 0))
            var table = try TableBeingOpened(
                path: path, checksums: checksums, environment: environment, expected: state, slotsPerTableHash: .max)
            table.appliedTable.eventRecorder.onRefusedCommands = observer.onCommandsRefused
            if let tracer = observer.tracer { try table.appliedTable.attachTracer(tracer) }
            try body(&table, &group)
            if table.appliedTable.hasUnbatchedChanges { try table.writeBatch() }
        }
        try apply()
        try SnapshotFile.makeSelfContained(path, group, vfs: environment.vfs)
    }
}
