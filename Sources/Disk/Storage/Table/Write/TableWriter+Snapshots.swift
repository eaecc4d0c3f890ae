import DecreeReplica
import DecreeRows
import DecreeSQLite
import DecreeShardState
import Synchronization

/// The writer's side of snapshots: it copies the table's file, and replaces it with another one.
extension TableWriter {
    /// Performs one step of the copy to `path`. Returns nil if the file is closing or has failed.
    func copySnapshotStep(_ step: TableBackup.Step, to path: String) -> TableBackup.Progress? {
        executor.assertOwnedByCaller()
        guard !file.isClosing else { return nil }
        return file.perform { (file) throws(StorageError) in
            do throws(StorageError) {
                if let shortage = try claimSpace(forCopyAt: path, &file) { return .ended(.failure(.lacksSpace(shortage))) }
                return try file.stepBackup(step, to: path, environment)
            } catch {
                let isCopyDamaged = file.backup?.checksums.mismatch != nil
                file.backup = nil
                guard error.kind == .full || error.kind == .busy || isCopyDamaged else { throw error }
                return .ended(.failure(.other(error)))
            }
        }
    }

    /// Frees disk space for the next batch by deleting snapshots if necessary, including the running copy. That copy is checked here
    /// because it takes no step, and so makes no check of its own, while it waits for this batch.
    func freeSnapshotSpace(to file: inout TableFile) throws(StorageError) {
        if let path = file.backup?.path { _ = try claimSpace(forCopyAt: path, &file) }
        snapshotSpace.freeSpaceForWrites()
    }

    /// Reserves disk space for the rest of the copy. If that does not fit, it deletes the copy and returns the shortage.
    private func claimSpace(forCopyAt path: String, _ file: inout TableFile) throws(StorageError) -> DiskShortage? {
        let byteCount = UInt64(try file.pageCount() * DatabaseKind.pageBytes)
        let written: UInt64 = try environment.fileSystem.byteCount(of: path) ?? 0
        claimedPath.withLock { $0 = path }
        guard let shortage = snapshotSpace.claimSpace(path, byteCount: byteCount, written: written) else { return nil }
        file.backup = nil
        try environment.fileSystem.delete(path)
        snapshotSpace.releaseClaim(path)
        return shortage
    }

    /// Replaces the open file, and its state, with the file at `path`. It retries while a lock or a full disk blocks it.
    func switchOver(
        to path: String, checksums: PageChecksums, _ expected: TableState, then: @escaping @Sendable (TableState, StateMachine) -> Void
    ) {
        executor.enqueue { [self] in
            let found: Result<(TableState, StateMachine), StorageError>? = file.performAllowingStall { (file) throws(StorageError) in
                let next = try TableFile(path: path, checksums: checksums, environment: environment, expected: expected)
                next.connection.setBusyTimeout(milliseconds: Int32(Database.busyTimeoutMilliseconds))
                let machine = try next.machine()
                file = next
                return (file.state, machine)
            }
            switch found {
            case nil: return
            case .success(let (state, machine)): then(state, machine)
            case .failure:
                executor.enqueue(after: Self.retryInterval) { [self] in switchOver(to: path, checksums: checksums, expected, then: then) }
            }
        }
    }
}
