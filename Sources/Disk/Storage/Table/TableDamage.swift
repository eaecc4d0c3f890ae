import DecreeReplica
import DecreeSQLite
import Synchronization

/// The one path of all damage to an open table, whichever thread finds it. It records on the disk what the next opening has to do, and
/// then asks for that opening.
final class TableDamage: Sendable {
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

    /// A snapshot replaces the table.
    func watch(_ path: String, _ checksums: PageChecksums) { table.withLock { $0 = (path, checksums) } }

    var path: String { table.withLock { $0.path } }

    /// `decree verify` leaves a mark. If it can't be read now, the next call tries again.
    func lookForMark() {
        if let reason = try? SuspectMark(ofTable: path, fileSystem).reason() { suspect(reason) }
    }

    /// Has all rows checked. Only the result decides whether the table is kept.
    func suspect(_ reason: String) {
        let (path, checksums) = table.withLock { $0 }
        checksums.recordMismatch(reason)
        report(.damaged(path, reason))
    }

    /// Takes any error that has ended the use of the table.
    func report(_ error: StorageError) {
        let (path, mismatch) = table.withLock { ($0.path, $0.checksums.mismatch) }
        guard error.kind == .damaged else { return handlers.failed(error) }
        guard !isReported.exchange(true, ordering: .relaxed) else { return }
        ledger.perform(
            { [fileSystem] (file) throws(StorageError) in
                try SuspectMark(ofTable: path, fileSystem).set(mismatch ?? "a read has failed")
                // The only copy is never given up unchecked.
                if mismatch == nil, try !GroupRecord.read(file.connection).isAlone { try file.abandonTable(fileSystem) }
            },
            then: { [handlers] _ in handlers.completed(.tableDamaged(mismatch.map { "\(path): \($0)" } ?? error.description)) })
    }
}
