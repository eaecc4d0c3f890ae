import DecreeReplica
import DecreeRows
import DecreeSQLite
import DecreeShardState
import Synchronization

/// The writer's side of snapshots: it copies the table's file, and replaces it with another one.
extension TableWriter {
    /// Copies the next pages of the table into the snapshot at `path`. Returns nil if the table's file is closing or has failed.
    func copySnapshotStep(_ step: SnapshotCopier.CopyStep, to path: String) -> SnapshotCopier.StepResult? {
        executor.assertCallerIsOnExecutor()
        guard !file.isClosing else { return nil }
        return file.perform { (file) throws(StorageError) in
            do throws(StorageError) {
                if let shortage = try reserveDiskSpace(forCopyAt: path, &file) { return .ended(.failure(.lacksSpace(shortage))) }
                return try file.copySnapshotStep(step, to: path, environment)
            } catch {
                let isCopyDamaged = file.snapshotCopier?.checksums.mismatch != nil
                file.snapshotCopier = nil
                guard error.kind == .full || error.kind == .busy || isCopyDamaged else { throw error }
                return .ended(.failure(.other(error)))
            }
        }
    }

    /// Frees disk space for the next batch if necessary, by deleting snapshots. That includes a snapshot that is still being copied. Its
    /// copying may be waiting for this very batch, and so can't notice the lack of space by itself.
    func reclaimSnapshotSpaceIfNeeded(for file: inout TableFile) throws(StorageError) {
        if let path = file.snapshotCopier?.destinationPath { _ = try reserveDiskSpace(forCopyAt: path, &file) }
        snapshotSpace.reclaimAndCountFreeBytes()
    }

    /// Reserves disk space for the rest of the snapshot that is being copied to `path`. If that does not fit, it deletes the unfinished
    /// snapshot, and returns how much space is lacking.
    private func reserveDiskSpace(forCopyAt path: String, _ file: inout TableFile) throws(StorageError) -> DiskShortage? {
        let byteCount = UInt64(try file.pageCount() * DatabaseKind.pageBytes)
        let written = try environment.fileSystem.byteCount(of: path) ?? 0
        snapshotPathWithReservedSpace.withLock { $0 = path }
        guard let shortage = snapshotSpace.reserveSpace(path, byteCount: byteCount, written: written) else { return nil }
        file.snapshotCopier = nil
        try environment.fileSystem.delete(path)
        snapshotSpace.releaseReservedSpace(path)
        return shortage
    }

    /// Replaces the open file with the snapshot file at `path`, and passes the state that it reads there to `then`. It retries while a file
    /// lock or a full disk blocks it.
    func switchToSnapshotFile(
        to path: String, checksums: PageChecksums, _ expected: TableState, then: @escaping @Sendable (TableState, StateMachine) -> Void
    ) {
        executor.enqueue { [self] in
            let found: Result<(TableState, StateMachine), StorageError>? = file.performCatchingFullOrBusy {
                (file) throws(StorageError) in
                let next = try TableFile(path: path, checksums: checksums, environment: environment, expected: expected)
                next.connection.setBusyTimeout(milliseconds: Int32(Database.busyTimeoutMilliseconds))
                let machine = try next.readStateMachine()
                file = next
                return (file.state, machine)
            }
            switch found {
            case nil: return
            case .success(let (state, machine)): then(state, machine)
            case .failure:
                executor.enqueue(after: Self.stalledWriteRetryInterval) { [self] in
                    switchToSnapshotFile(to: path, checksums: checksums, expected, then: then)
                }
            }
        }
    }
}
