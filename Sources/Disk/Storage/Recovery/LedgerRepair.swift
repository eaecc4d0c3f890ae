import DecreeSQLite

/// Puts a proven copy (`LedgerSalvage`) in the place of a damaged ledger, while the replica is closed.
///
/// The damaged ledger's `-wal` must neither be laid over the copy, nor be emptied while that ledger still counts. So the copy first becomes
/// durable under a name of its own. From then on it counts, and any opening finishes the exchange.
///
/// The exchange keeps the inodes. A shell that had one former file and one new one open would lose commits with its next checkpoint.
struct LedgerRepair {
    private let replica: ReplicaDirectory
    private let environment: StorageEnvironment
    private let ledgerPath: String

    init(of replica: ReplicaDirectory, _ environment: StorageEnvironment) {
        self.replica = replica
        self.environment = environment
        ledgerPath = ReplicaDirectory.ledgerPath(replica.path)
    }

    private var fileSystem: any StorageFileSystem { environment.fileSystem }
    private var unfinishedPath: String { ledgerPath + ".copying" }
    private var finishedPath: String { ledgerPath + ".repaired" }

    /// Returns false, and changes nothing, if no copy can be proven.
    func tryRepair() throws(StorageError) -> Bool {
        defer { try? deleteUnfinishedCopy() }
        guard try LedgerSalvage.copyIfProven(from: ledgerPath, to: unfinishedPath, environment)?.identity.owner == replica.owner
        else { return false }
        // These bytes of the header turn WAL mode on. SQLite would need a lock for that, which any open shell withholds.
        try fileSystem.write([2, 2], to: unfinishedPath, at: 18)
        try fileSystem.sync(unfinishedPath)
        try fileSystem.rename(unfinishedPath, to: finishedPath)
        try finishExchangeIfBegun()
        return true
    }

    func finishExchangeIfBegun() throws(StorageError) {
        guard try fileSystem.byteCount(of: finishedPath) != nil else { return try deleteUnfinishedCopy() }
        try fileSystem.syncDirectory(replica.path)
        for path in [ledgerPath, ledgerPath + "-wal"] { try fileSystem.empty(path) }
        try ReplicaDirectory.invalidateWALIndex(of: ledgerPath, fileSystem)
        try fileSystem.copy(finishedPath, to: ledgerPath)
        try fileSystem.sync(ledgerPath)
        try fileSystem.delete(finishedPath)
        try fileSystem.syncDirectory(replica.path)
    }

    private func deleteUnfinishedCopy() throws(StorageError) {
        guard try fileSystem.byteCount(of: unfinishedPath) != nil else { return }
        for path in [unfinishedPath + "-journal", unfinishedPath] { try fileSystem.delete(path) }
    }
}
