import DecreePaxos
import DecreeSQLite
import DecreeShardState

/// The metadata of a snapshot's file. Creating this value verifies that the file is intact.
struct VerifiedSnapshotMetadata: Sendable {
    let tableState: TableState
    let configurationHistory: ConfigurationHistory
    /// The hash of the table's rows and sessions. Replicas compare their hashes at the same slot to detect divergence.
    let tableHash: UInt64

    /// Verifies and reads the snapshot at `path`, which no connection may have open. Throws `damaged`, `foreign` or `newerVersion` if the
    /// file can't be used.
    ///
    /// Pass true for `isFileHashVerified` if the file is known to match the hash from the node that made it. The check of all rows is then
    /// skipped, unless the file predates release 0.6.0. Since that release, a node verifies each page before it hashes it.
    init(path: String, vfs: String?, checksums: PageChecksums? = nil, isFileHashVerified hasMakersHash: Bool = false) throws(StorageError) {
        let connection = try Database.connect(path, .immutable, vfs: vfs, checksums: checksums)
        let version = try Schema.checkCompatibility(connection, .table)
        guard version > 0 else { throw StorageError(.damaged, "\(path) is empty") }
        let hasCheckedPages = hasMakersHash && version >= Schema.firstVersionWithPageChecksums
        if !hasCheckedPages, let problem = try TableIntegrityCheck.problems(of: connection).first { throw .damaged(path, problem) }
        guard let state = try TableState.read(connection) else { throw StorageError(.damaged, "\(path) has no state row") }
        guard !state.incarnation.isWitness else { throw StorageError(.foreign, "\(path) is the table of a witness, which has no keys") }
        self.tableState = state
        configurationHistory = try ConfigurationHistory.read(connection)
        tableHash = try SessionTable.read(connection).reduce(state.keyRowsChecksum) { $0 &+ RowChecksum.of($1) }
    }

    /// Creates the snapshot of a witness, which stores no keys. The file received at `path` holds only a `WitnessLogStart`: the slot after which
    /// the witness's log begins. That file is replaced with an empty table at that slot.
    init(replacingLogStartAt path: String, of witness: TableState, _ environment: StorageEnvironment) throws(StorageError) {
        guard let start = WitnessLogStart(bytes: try environment.fileSystem.read(path, at: 0, count: SnapshotChunk.bytesMax)) else {
            throw StorageError(.damaged, "\(path) does not say where the log of a witness begins")
        }
        try environment.fileSystem.delete(path)
        tableState = try SnapshotFile.createEmptyWitnessTable(path, of: witness, at: start.slot, environment)
        configurationHistory = ConfigurationHistory(configurations: start.configurations, settings: start.settings)
        tableHash = 0
    }
}
