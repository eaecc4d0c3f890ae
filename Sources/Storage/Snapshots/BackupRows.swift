import Paxos
package import Rows
import SQLite
package import ShardState

/// The keys of a backup's file, as a cluster that is restored from it would have them. The file stays unchanged.
package final class BackupRows {
    private let path: String
    private var machine: StateMachine
    private var rows: OverlaidRows

    package var libraries: [FunctionLibrary] { machine.libraries.all }

    /// The file of an earlier release is migrated in a copy at `scratchPath`, which goes with this value.
    package init(path: String, scratchPath: String) throws(StorageError) {
        let state: TableState = try SnapshotContents(path: path, vfs: nil).state
        let isCurrent: Bool =
            try Schema.check(Database.connect(path, .immutable, vfs: nil), path, .table) == DatabaseKind.table.migrations.count
        let fileSystem: FileSystem = FileSystem()
        if !isCurrent {
            try fileSystem.delete(scratchPath)
            try fileSystem.copy(path, to: scratchPath)
            try SnapshotFile.upgrade(scratchPath, nil)
        }
        let current: String = isCurrent ? path : scratchPath
        // The open connection keeps the copy.
        defer { if !isCurrent { try? fileSystem.delete(scratchPath) } }
        self.path = path
        machine = try TableFile.machine(Database.connect(current, .immutable, vfs: nil), current)
        let stored: StoredRows = StoredRows(path: current, vfs: nil)
        rows = OverlaidRows(OverlaidRows.Memory(state), over: stored, cachedBytesMax: 8 << 20)
        do {
            try stored.holdPresentState()
            // The backup may have been taken in the middle of a long command.
            var slot: UInt64 = state.appliedUpTo.rawValue
            while machine.deferred.wantsStep {
                slot += 1
                let step: SessionCommand = SessionCommand(session: .none, sequence: 0, answeredBelow: 0, mutation: .step(workMax: .max))
                _ = try machine.apply(step, slot: slot, stamp: state.stamp.rawValue, to: &rows)
            }
        } catch {
            throw StorageError(reading: error, path: path)
        }
    }

    /// Leaves out the copies of keys that a split has not handed over yet, or has already. Keys that have expired may come.
    package func forEachKey(_ body: (Key, any ReadableRows) throws -> Void) throws {
        do {
            var after: UInt64 = 0
            while case let page = try rows.keys(after: after, limit: 1000), let last = page.last {
                for row in page where machine.transfers.serves(row.key) { try body(row.key, rows) }
                after = last.id
            }
        } catch let error as SQLiteError {
            throw StorageError(reading: error, path: path)
        }
    }
}
