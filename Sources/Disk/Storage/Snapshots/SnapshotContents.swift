import DecreePaxos
import DecreeSQLite
import DecreeShardState

/// The contents of a snapshot's file, which was read whole and found sound.
struct SnapshotContents: Sendable {
    let state: TableState
    let group: GroupRecord
    /// The hash of the table, sessions included. Replicas compare it at equal slots.
    let hash: UInt64

    /// Throws `damaged`, `foreign` or `newerVersion` if the file can't be used. No connection may have it open.
    init(path: String, vfs: String?) throws(StorageError) {
        let connection = try Database.connect(path, .immutable, vfs: vfs)
        guard try Schema.check(connection, .table) > 0 else { throw StorageError(.damaged, "\(path) is empty") }
        // The check looks up each row in the index of keys. Without a cache, each look-up would read pages again.
        try connection.limitCache(byteCount: 32 << 20)
        if let problem = try TableCheck.problems(of: connection).first { throw StorageError(.damaged, "\(path): \(problem)") }
        guard let state = try TableState.read(connection) else { throw StorageError(.damaged, "\(path) has no state row") }
        guard !state.incarnation.isWitness else { throw StorageError(.foreign, "\(path) is the table of a witness, which has no keys") }
        self.state = state
        group = try GroupRecord.read(connection)
        hash = try SessionTable.read(connection).reduce(state.rowsHash) { $0 &+ RowChecksum.of($1) }
    }

    /// Replaces the `LogStart` that a witness has received at `path` with a table at its slot.
    init(replacingLogStartAt path: String, of witness: TableState, _ medium: StorageMedium) throws(StorageError) {
        guard let start = LogStart(bytes: try medium.fileSystem.read(path, at: 0, count: SnapshotChunk.bytesMax)) else {
            throw StorageError(.damaged, "\(path) does not say where the log of a witness begins")
        }
        try medium.fileSystem.delete(path)
        state = try SnapshotFile.makeWithoutRows(path, of: witness, at: start.slot, medium)
        group = GroupRecord(configurations: start.configurations, settings: start.settings)
        hash = 0
    }
}
