import DecreeSQLite

/// Puts a proven copy (`LedgerSalvage`) in the place of a damaged ledger, while the replica is closed.
///
/// The damaged ledger's `-wal` must neither be laid over the copy, nor be emptied while that ledger still counts. So the copy first becomes
/// durable under a name of its own. From then on it counts, and any opening finishes the exchange.
///
/// The exchange keeps the inodes. A shell that had one former file and one new one open would lose commits with its next checkpoint.
struct LedgerRepair {
    private let directory: String
    private let fileSystem: any StorageFileSystem

    init(inReplica directory: String, _ fileSystem: any StorageFileSystem) {
        self.directory = directory
        self.fileSystem = fileSystem
    }

    private var ledgerPath: String { ReplicaDirectory.ledgerPath(directory) }
    private var finishedPath: String { LedgerSource.repairedPath(ofLedger: ledgerPath) }

    func replaceLedger(by copy: ScratchCopy) throws(StorageError) {
        // These bytes of the header turn WAL mode on. SQLite would need a lock for that, which any open shell withholds.
        try fileSystem.write([2, 2], to: copy.path, at: 18)
        try fileSystem.sync(copy.path)
        try fileSystem.rename(copy.path, to: finishedPath)
        try finishExchange()
    }

    func finishExchange() throws(StorageError) {
        try fileSystem.syncDirectory(directory)
        for path in [ledgerPath, ledgerPath + "-wal", LedgerSource.walLinkPath(ofLedger: ledgerPath)] { try fileSystem.empty(path) }
        try ReplicaDirectory.invalidateWALIndex(of: ledgerPath, fileSystem)
        try fileSystem.copy(finishedPath, to: ledgerPath)
        try fileSystem.sync(ledgerPath)
        try SuspectMarker(ofLedgerIn: directory, fileSystem).remove()
        try fileSystem.delete(finishedPath)
        try fileSystem.syncDirectory(directory)
    }
}
