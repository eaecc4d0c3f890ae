import DecreeReplica
import DecreeSQLite
import Synchronization

/// Handles all damage to an open table, whichever thread finds it. It marks the table as suspect on the disk, so that the next opening
/// checks or rebuilds it. Then it asks the node to reopen the replica.
final class TableDamageReporter: Sendable {
    private let ledger: LedgerStore
    private let fileSystem: any StorageFileSystem
    private let handlers: StorageHandlers
    private let table: Mutex<(path: String, checksums: PageChecksums)>
    private let isReported = Atomic(false)

    init(path: String, checksums: PageChecksums, ledger: LedgerStore, _ fileSystem: any StorageFileSystem, handlers: StorageHandlers) {
        self.ledger = ledger
        self.fileSystem = fileSystem
        self.handlers = handlers
        table = Mutex((path, checksums))
    }

    /// Directs later reports to the snapshot file that replaces the table.
    func replaceTable(_ path: String, _ checksums: PageChecksums) { table.withLock { $0 = (path, checksums) } }

    var path: String { table.withLock { $0.path } }

    /// Reports the table as suspect if `decree verify` has left a suspect mark. A read error is ignored, since the next call tries again.
    func checkForSuspectMark() {
        if let reason = try? SuspectMark(ofTable: path, fileSystem).reason() { reportSuspicion(reason) }
    }

    /// Reports the table as suspect, so that the next opening checks all of its rows. The table is kept if it passes that check.
    func reportSuspicion(_ reason: String) {
        let (path, checksums) = table.withLock { $0 }
        checksums.recordMismatch(reason)
        report(.damaged(path, reason))
    }

    /// Handles an error that has ended the use of the table. Damage reopens the replica; any other error goes to `handlers.failed`.
    func report(_ error: StorageError) {
        let (path, mismatch) = table.withLock { ($0.path, $0.checksums.mismatch) }
        guard error.kind == .damaged else { return handlers.onFailure(error) }
        guard !isReported.exchange(true, ordering: .relaxed) else { return }
        ledger.perform(
            { [fileSystem] (file) throws(StorageError) in
                try SuspectMark(ofTable: path, fileSystem).set(mismatch ?? "a read has failed")
                // The page checksums did not show this damage, so rebuild the table without a check, unless it is the group's only copy.
                if mismatch == nil, try !GroupRecord.read(file.connection).hasSingleMember { try file.abandonTable(fileSystem) }
            },
            then: { [handlers] _ in handlers.onCompletion(.tableDamaged(mismatch.map { "\(path): \($0)" } ?? error.description)) })
    }
}
