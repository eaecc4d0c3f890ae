import DecreePaxos
import DecreeSQLite
import DecreeShardState

/// The metadata of a snapshot's file. Creating this value verifies that the file is intact.
struct SnapshotContents: Sendable {
    let state: TableState
    let group: GroupRecord
    /// The hash of the table, sessions included. Replicas compare it at equal slots.
    let hash: UInt64

    /// Verifies and reads the snapshot at `path`, which no connection may have open. Throws `damaged`, `foreign` or `newerVersion` if the
    /// file can't be used.
    ///
    /// `hasMakersHash` says that the file matches the hash computed by the node that made it. From 0.6.0 on, a node hashes only pages that
    /// it has verified, so the check of all rows is skipped then.
    init(path: String, vfs: String?, checksums: PageChecksums? = nil, hasMakersHash: Bool = false) throws(StorageError) {
        let connection = try Database.connect(path, .immutable, vfs: vfs, checksums: checksums)
        let version = try Schema.check(connection, .table)
        guard version > 0 else { throw StorageError(.damaged, "\(path) is empty") }
        let hasCheckedPages = hasMakersHash && version >= Schema.pageChecksumsVersion
        if !hasCheckedPages, let problem = try TableCheck.problems(of: connection).first { throw .damaged(path, problem) }
        guard let state = try TableState.read(connection) else { throw StorageError(.damaged, "\(path) has no state row") }
        guard !state.incarnation.isWitness else { throw StorageError(.foreign, "\(path) is the table of a witness, which has no keys") }
        self.state = state
        group = try GroupRecord.read(connection)
        hash = try SessionTable.read(connection).reduce(state.rowsHash) { $0 &+ RowChecksum.of($1) }
    }

    /// For a witness, which receives only a `LogStart` instead of a table: replaces that file at `path` with an empty table at the same
    /// slot.
    init(replacingLogStartAt path: String, of witness: TableState, _ environment: StorageEnvironment) throws(StorageError) {
        guard let start = LogStart(bytes: try environment.fileSystem.read(path, at: 0, count: SnapshotChunk.bytesMax)) else {
            throw StorageError(.damaged, "\(path) does not say where the log of a witness begins")
        }
        try environment.fileSystem.delete(path)
        state = try SnapshotFile.makeWitnessTable(path, of: witness, at: start.slot, environment)
        group = GroupRecord(configurations: start.configurations, settings: start.settings)
        hash = 0
    }
}
