import DecreePaxos
import DecreeRows
import DecreeSQLite

/// The salvage that a node runs by itself (docs/internals/salvage.md). Its result counts only with a proof: it has the state row of the
/// damaged table, with the same hashes of all keys and of all other records. So it is exactly the table as of that row's slot.
struct TableRepair {
    /// The table as the ledger names it.
    let expected: TableState
    let tablePath: String
    let environment: StorageEnvironment

    /// Copies the intact rows into a new table at `copyPath`. Returns its state if it is proven and has reached `slot`, and otherwise nil.
    /// Throws `full` before it writes anything if the disk lacks the space.
    func copyIfProven(to copyPath: String, reaching slot: Slot) throws(StorageError) -> TableState? {
        let byteCount = try environment.fileSystem.byteCount(of: tablePath) ?? 0
        let progress = IntegrityCheckReporter(
            ofTable: tablePath, byteCount: Int(byteCount), step: .repair, progressHandler: environment.onIntegrityCheckProgress)
        let source = try DamagedTable(path: tablePath, environment.fileSystem, progress: progress)
        // Another replica's table would prove itself too.
        guard let state = source.state, state.incarnation == expected.incarnation, state.fileGeneration == expected.fileGeneration,
            state.appliedUpTo >= slot, source.recordedAuxiliaryTablesHash != nil
        else { return nil }
        // Beside the copy, a salvage keeps a list of all keys.
        try progress.beginRepair(needing: byteCount + byteCount / 2, beside: copyPath, environment)
        do throws(StorageError) {
            _ = try TableSalvage.run(
                from: source, to: copyPath, as: expected.owner, slot: .exactly(state.appliedUpTo), in: environment)
        } catch {
            // Damaged rows can make any statement fail.
            guard error.kind == .damaged || error.kind == .other else { throw error }
            return nil
        }
        return try isProven(copyPath, by: source) ? state : nil
    }

    /// The salvage has checked the copy's rows against the copy's own state row.
    private func isProven(_ copyPath: String, by source: DamagedTable) throws(StorageError) -> Bool {
        let connection = try Database.connect(copyPath, .immutable, vfs: environment.vfs)
        let (state, machineHash) = (try TableState.read(connection), try connection.integer("SELECT machine_hash FROM state"))
        return state?.contents == source.state?.contents && machineHash == source.recordedAuxiliaryTablesHash
    }
}

extension TableState {
    /// All that a replica's answers depend on.
    fileprivate var contents: [String] {
        let numbers: [UInt64] = [
            appliedUpTo.rawValue, keyCount, largestRowID, keyRowsChecksum, lastAppliedStamp.rawValue, expiryClockMilliseconds,
        ]
        return numbers.map(\.description) + ["\(keyCountsOfNonzeroDatabases)", countsOfKeysWithTTL?.description ?? ""]
    }
}
