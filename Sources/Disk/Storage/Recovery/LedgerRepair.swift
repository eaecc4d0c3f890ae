import DecreeSQLite

/// Replaces a damaged ledger with its repaired and verified copy (`LedgerSalvage`), while the replica is closed.
///
/// The old `-wal` must never be applied to the copy, but must stay intact while the old ledger is still the valid one. So the copy is first
/// made durable as `ledger.sqlite.repaired`. From then on it is the valid ledger, and any startup finishes the replacement.
///
/// The files are overwritten in place. A `sqlite3` shell with one old and one new inode open would lose commits at its next checkpoint.
struct LedgerRepair {
    private let directory: String
    private let fileSystem: any StorageFileSystem

    init(inReplica directory: String, _ fileSystem: any StorageFileSystem) {
        self.directory = directory
        self.fileSystem = fileSystem
    }

    private var ledgerPath: String { ReplicaDirectory.ledgerPath(directory) }
    private var repairedCopyPath: String { ClosedLedgerFiles.repairedCopyPath(ofLedger: ledgerPath) }

    func replaceLedger(by copy: RepairScratchFile) throws(StorageError) {
        // Turn on WAL mode by writing the header bytes directly. SQLite would need an exclusive lock, which any open shell prevents.
        try fileSystem.write([2, 2], to: copy.path, at: 18)
        try fileSystem.sync(copy.path)
        try fileSystem.rename(copy.path, to: repairedCopyPath)
        try finishReplacement()
    }

    func finishReplacement() throws(StorageError) {
        try fileSystem.syncDirectory(directory)
        for path in [ledgerPath, ledgerPath + "-wal", ClosedLedgerFiles.walLinkPath(ofLedger: ledgerPath)] { try fileSystem.empty(path) }
        try ReplicaDirectory.invalidateWALIndex(of: ledgerPath, fileSystem)
        try fileSystem.copy(repairedCopyPath, to: ledgerPath)
        try fileSystem.sync(ledgerPath)
        try SuspectMarker(ofLedgerIn: directory, fileSystem).remove()
        try fileSystem.delete(repairedCopyPath)
        try fileSystem.syncDirectory(directory)
    }
}
