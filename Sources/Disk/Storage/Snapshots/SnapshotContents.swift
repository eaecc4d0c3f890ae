import DecreePaxos
import DecreeSQLite
import DecreeShardState

/// The contents of a snapshot's file, which was found sound.
struct SnapshotContents: Sendable {
    let state: TableState
    let group: GroupRecord
    /// The hash of the table, sessions included. Replicas compare it at equal slots.
    let hash: UInt64

    /// Throws `damaged`, `foreign` or `newerVersion` if the file can't be used. No connection may have it open.
    ///
    /// `hasMakersHash` says that the file has the hash that its node gave it. From 0.6.0 on, a node hashes only checked pages, so the rows
    /// need not be read then.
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

    /// Replaces the `LogStart` that a witness has received at `path` with a table at its slot.
    init(replacingLogStartAt path: String, of witness: TableState, _ environment: StorageEnvironment) throws(StorageError) {
        guard let start = LogStart(bytes: try environment.fileSystem.read(path, at: 0, count: SnapshotChunk.bytesMax)) else {
            throw StorageError(.damaged, "\(path) does not say where the log of a witness begins")
        }
        try environment.fileSystem.delete(path)
        state = try SnapshotFile.makeWithoutRows(path, of: witness, at: start.slot, environment)
        group = GroupRecord(configurations: start.configurations, settings: start.settings)
        hash = 0
    }
}
