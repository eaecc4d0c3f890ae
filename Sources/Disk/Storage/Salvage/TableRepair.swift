import DecreePaxos
import DecreeRows
import DecreeSQLite

/// Salvages a damaged table automatically at a node's startup (docs/internals/salvage.md). The copy is used only if its keys and all other
/// records have the hashes stored in the damaged table's state row. That proves it to be exactly the table as of that row's slot.
struct TableRepair {
    /// The owner, incarnation and generation that the table must have according to the ledger.
    let expectedState: TableState
    let tablePath: String
    let environment: StorageEnvironment

    /// Copies the intact rows into a new table at `copyPath`, and returns its state. Returns nil unless the hashes prove the copy complete
    /// and it has reached `slot`. Throws `full`, before writing anything, if the disk lacks the space.
    func copyIfProvablyComplete(to copyPath: String, reaching slot: Slot) throws(StorageError) -> TableState? {
        let byteCount = try environment.fileSystem.byteCount(of: tablePath) ?? 0
        let progress = IntegrityCheckReporter(
            ofTable: tablePath, byteCount: Int(byteCount), step: .repair, progressHandler: environment.onIntegrityCheckProgress)
        let source = try DamagedTable(path: tablePath, environment.fileSystem, progress: progress)
        // Check that the file is this replica's current table. The hashes can't show that, since any intact table matches its own.
        guard let state = source.state, state.incarnation == expectedState.incarnation,
            state.fileGeneration == expectedState.fileGeneration,
            state.appliedUpTo >= slot, source.recordedAuxiliaryTablesHash != nil
        else { return nil }
        // Ask for 1.5 times the file's size, since a salvage keeps a temporary list of all keys beside the copy.
        try progress.beginRepair(needing: byteCount + byteCount / 2, beside: copyPath, environment)
        do throws(StorageError) {
            _ = try TableSalvage.run(
                from: source, to: copyPath, as: expectedState.owner, slot: .exactly(state.appliedUpTo), in: environment)
        } catch {
            // Treat an SQL error as a failed repair, since damaged rows can make any statement fail.
            guard error.kind == .damaged || error.kind == .other else { throw error }
            return nil
        }
        return try isProvablyComplete(copyPath, by: source) ? state : nil
    }

    /// Whether the copy has the same state row as the damaged table. The salvage has already checked the copy's rows against that row.
    private func isProvablyComplete(_ copyPath: String, by source: DamagedTable) throws(StorageError) -> Bool {
        let connection = try Database.connect(copyPath, .immutable, vfs: environment.vfs)
        let (state, machineHash) = (try TableState.read(connection), try connection.integer("SELECT machine_hash FROM state"))
        return state?.comparableFields == source.state?.comparableFields && machineHash == source.recordedAuxiliaryTablesHash
    }
}

extension TableState {
    /// The state row's fields that affect a replica's answers, as strings, so that two state rows can be compared.
    fileprivate var comparableFields: [String] {
        let numbers: [UInt64] = [
            appliedUpTo.rawValue, keyCount, largestRowID, keyRowsChecksum, lastAppliedStamp.rawValue, expiryClockMilliseconds,
        ]
        return numbers.map(\.description) + ["\(keyCountsOfNonzeroDatabases)", countsOfKeysWithTTL?.description ?? ""]
    }
}
