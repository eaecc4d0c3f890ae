import DecreeReplica
import DecreeSQLite
import Synchronization

/// Handles all damage to an open table, whichever thread finds it. It creates a `SuspectMarker` file, so that the next opening checks
/// or rebuilds the table. Then it asks the node to reopen the replica.
final class TableDamageReporter: Sendable {
    private let ledger: LedgerStore
    private let fileSystem: any StorageFileSystem
    private let handlers: StorageHandlers
    private let currentTableFile: Mutex<(path: String, checksums: PageChecksums)>
    private let hasReportedDamage = Atomic(false)

    init(path: String, checksums: PageChecksums, ledger: LedgerStore, _ fileSystem: any StorageFileSystem, handlers: StorageHandlers) {
        self.ledger = ledger
        self.fileSystem = fileSystem
        self.handlers = handlers
        currentTableFile = Mutex((path, checksums))
    }

    /// Switches to the snapshot file that replaces the table, so that later damage is reported for that file.
    func setCurrentTableFile(_ path: String, _ checksums: PageChecksums) { currentTableFile.withLock { $0 = (path, checksums) } }

    var path: String { currentTableFile.withLock { $0.path } }

    /// Reports suspected damage if `decree verify` has left a `SuspectMarker` file. An error in reading that file is ignored, since
    /// the next call tries again.
    func reportIfMarkedSuspect() {
        if let reason = try? SuspectMarker(ofTable: path, fileSystem).readReason() { reportSuspectedDamage(reason) }
    }

    /// Reports that the table may be damaged, so that the next opening checks all of its rows. The table is kept if it passes that check.
    func reportSuspectedDamage(_ reason: String) {
        let (path, checksums) = currentTableFile.withLock { $0 }
        checksums.recordMismatch(reason)
        report(.damaged(path, reason))
    }

    /// Handles an error that has made the table unusable. Damage makes the node reopen the replica; any other error goes to
    /// `handlers.onFailure`.
    func report(_ error: StorageError) {
        let (path, mismatch) = currentTableFile.withLock { ($0.path, $0.checksums.mismatch) }
        guard error.kind == .damaged else { return handlers.onFailure(error) }
        guard !hasReportedDamage.exchange(true, ordering: .relaxed) else { return }
        ledger.perform(
            { [fileSystem] (file) throws(StorageError) in
                try SuspectMarker(ofTable: path, fileSystem).create(mismatch ?? "a read has failed")
                // If the page checksums did not detect this damage, discard the table, so that it is rebuilt instead of checked. But keep
                // it if it is the group's only copy.
                if mismatch == nil, try !ConfigurationHistory.read(file.connection).hasSingleMember {
                    try file.abandonDamagedTable(fileSystem)
                }
            },
            then: { [handlers] _ in handlers.onCompletion(.fileDamaged(mismatch.map { "\(path): \($0)" } ?? error.description)) })
    }
}
