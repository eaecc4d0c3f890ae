import DecreePaxos
import DecreeSQLite

/// How startup will open or repair a replica's files (docs/internals/start.md). `StartupPlanner` decides that without changing any of them.
package struct StartupPlan: Sendable {
    enum Ledger: Sendable {
        /// The files are used as they are.
        case open
        /// The ledger is damaged, and this repaired and verified copy replaces it.
        case replace(by: RepairScratchFile, because: StorageError)
        /// An earlier startup was interrupted while it replaced the ledger with a repaired copy. That has to be finished.
        case finishRepair
    }

    let ledger: Ledger
    let source: ClosedLedgerFiles
    /// The ledger's pages as they will be after any repair. `contents` is read from them, and is nil if the replica is new.
    let pages: RawPages
    let contents: LedgerContents?
    let table: TableStartupPlan
}

/// Reads a closed replica's files, and decides how to open or repair them, or throws if it can't start. Startup and `decree verify` use it.
///
/// It writes only the temporary file of a trial repair (`RepairScratchFile`), so the replica's files are unchanged if it throws.
struct StartupPlanner {
    let directory: String
    /// The replica that the files must belong to. With nil, those of any replica are accepted.
    let owner: ReplicaOwner?
    let environment: StorageEnvironment
    /// The directory for the temporary files of trial repairs.
    let scratchDirectory: String
    /// Whether to verify all rows even if nothing suggests damage. If not, the running replica finds damaged rows when it reads them.
    let readsAllRows: Bool

    private var fileSystem: any StorageFileSystem { environment.fileSystem }
    private var ledgerPath: String { ReplicaDirectory.ledgerPath(directory) }

    /// Decides how to open the ledger and the table. `ledgerDamage` is damage that the caller has found since an earlier decision.
    func decide(ledgerDamage: StorageError? = nil) throws(StorageError) -> StartupPlan {
        let source = try ClosedLedgerFiles(path: ledgerPath, fileSystem)
        let repairedCopyPath = ClosedLedgerFiles.repairedCopyPath(ofLedger: ledgerPath)
        if try fileSystem.byteCount(of: repairedCopyPath) != nil {
            return try makePlan(RawPages(path: repairedCopyPath, fileSystem), .finishRepair, source)
        }
        guard try !ReplicaDirectory.hasLostLedger(directory, fileSystem) else { throw .ledgerFileMissing(ledgerPath) }
        let damage: StorageError
        let marked = try damageFromMarkerFile()
        if let known = ledgerDamage ?? marked {
            damage = known
        } else {
            do throws(StorageError) {
                try source.requireIntactWAL()
                return try makePlan(source.pages(), .open, source)
            } catch {
                guard error.isLedgerPageDamage else { throw error }
                damage = error
            }
        }
        let copy = try RepairScratchFile(.ledger, in: scratchDirectory, fileSystem)
        guard let pages = try source.pagesPastBadFrames(),
            let header = try LedgerSalvage.copyIfProvablyComplete(
                pages, of: ledgerPath, endMarker: source.endMarker, to: copy.path, environment),
            header.identity.owner == owner ?? header.identity.owner
        else { throw damage }
        return try makePlan(RawPages(path: copy.path, fileSystem), .replace(by: copy, because: damage), source)
    }

    private func damageFromMarkerFile() throws(StorageError) -> StorageError? {
        try SuspectMarker(ofLedgerIn: directory, fileSystem).readReason().map {
            .ledgerDamaged(ledgerPath, "its replica has found damage while it ran (\($0))")
        }
    }

    private func makePlan(_ pages: RawPages, _ ledger: StartupPlan.Ledger, _ source: ClosedLedgerFiles) throws(StorageError) -> StartupPlan
    {
        try pages.withConnection(ledgerPath) { (connection) throws(StorageError) in
            try checkStructure(connection, isCutShort: pages.hasMissingPages)
            guard let contents = try LedgerContents(connection) else {
                guard try TableFiles(directory, fileSystem).generationsOnDisk().isEmpty, source.endMarker == nil else {
                    throw .ledgerFileMissing(ledgerPath)
                }
                return StartupPlan(ledger: ledger, source: source, pages: pages, contents: nil, table: .create)
            }
            if let owner { try contents.header.identity.owner.checkMatches(owner, path: ledgerPath) }
            // Skip the check for lost commits when resuming a repair: the old files are half overwritten, and the copy has passed it.
            if case .finishRepair = ledger {} else { try source.requireNoLostCommits(contents) }
            let table = try TableStartupPlanner(startupPlanner: self, ledger: contents).decide(connection)
            return StartupPlan(ledger: ledger, source: source, pages: pages, contents: contents, table: table)
        }
    }

    /// Checks SQLite's own structures in the ledger, such as the header and the freelist, which no checksum in a ledger covers.
    private func checkStructure(_ connection: borrowing Connection, isCutShort: Bool) throws(StorageError) {
        let version = try Schema.checkCompatibility(connection, .ledger, suspectsDamage: true)
        guard version > 0 else { return }
        if try SQLiteStructureCheck.hasUnwritableHeader(connection) {
            throw .ledgerDamaged(ledgerPath, SQLiteStructureCheck.unwritableHeaderMessage)
        }
        let problem =
            readsAllRows || isCutShort
            ? try SQLiteStructureCheck.problem(of: connection, findingsMax: 20) : try SQLiteStructureCheck.findFreelistDamage(connection)
        if let problem { throw .ledgerDamaged(ledgerPath, problem) }
        try SQLiteStructureCheck.requireExpectedPageSize(connection)
        // Upgrade a ledger from before the first release, since it lacks columns that the checks read.
        if version < Schema.firstReleasedVersion { try Schema.upgrade(connection, .ledger) }
    }
}
