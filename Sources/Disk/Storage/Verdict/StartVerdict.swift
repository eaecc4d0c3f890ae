import DecreePaxos
import DecreeSQLite

/// What a start will do with a replica's files (docs/internals/start.md). A `StartJudge` finds that out without changing any of them.
package struct StartVerdict: Sendable {
    enum Ledger: Sendable {
        /// The files are used as they are.
        case open
        /// This proven copy takes the place of the damaged ledger.
        case replace(by: ScratchCopy, because: StorageError)
        /// An earlier start was putting such a copy in place.
        case finishRepair
    }

    let ledger: Ledger
    let source: LedgerSource
    /// The ledger's pages as they will be. `contents` is nil if the replica is new.
    let pages: RawPages
    let contents: LedgerContents?
    let table: TableVerdict
}

/// Reads a closed replica's files, and decides how it can start. It throws the start's refusal. A start and `decree verify` both ask it.
///
/// It writes only the `ScratchCopy` of a repair, so a refusal leaves every byte.
struct StartJudge {
    let directory: String
    /// Nil accepts the files of any replica.
    let owner: ReplicaOwner?
    let environment: StorageEnvironment
    /// Where repairs are tried.
    let scratchDirectory: String
    /// Without it, all rows are read only if something is amiss. A running replica finds the damage of other rows when it meets them.
    let readsAllRows: Bool

    private var fileSystem: any StorageFileSystem { environment.fileSystem }
    private var ledgerPath: String { ReplicaDirectory.ledgerPath(directory) }

    /// `ledgerDamage` is what the caller has found in the ledger since an earlier verdict.
    func decide(ledgerDamage: StorageError? = nil) throws(StorageError) -> StartVerdict {
        let source = try LedgerSource(path: ledgerPath, fileSystem)
        let repairedPath = LedgerSource.repairedPath(ofLedger: ledgerPath)
        if try fileSystem.byteCount(of: repairedPath) != nil {
            return try judge(RawPages(path: repairedPath, fileSystem), .finishRepair, source)
        }
        guard try !ReplicaDirectory.hasLostLedger(directory, fileSystem) else { throw .lostLedger(ledgerPath) }
        let damage: StorageError
        let marked = try markedDamage()
        if let known = ledgerDamage ?? marked {
            damage = known
        } else {
            do throws(StorageError) {
                try source.requireIntactWAL()
                return try judge(source.pages(), .open, source)
            } catch {
                guard error.isLedgerPageDamage else { throw error }
                damage = error
            }
        }
        let copy = try ScratchCopy(.ledger, in: scratchDirectory, fileSystem)
        guard let pages = try source.pagesPastBadFrames(),
            let header = try LedgerSalvage.copyIfProven(pages, of: ledgerPath, mark: source.mark, to: copy.path, environment),
            header.identity.owner == owner ?? header.identity.owner
        else { throw damage }
        return try judge(RawPages(path: copy.path, fileSystem), .replace(by: copy, because: damage), source)
    }

    private func markedDamage() throws(StorageError) -> StorageError? {
        try SuspectMarker(ofLedgerIn: directory, fileSystem).readReason().map {
            .ledgerDamaged(ledgerPath, "its replica has found damage while it ran (\($0))")
        }
    }

    private func judge(_ pages: RawPages, _ ledger: StartVerdict.Ledger, _ source: LedgerSource) throws(StorageError) -> StartVerdict {
        try pages.withConnection(ledgerPath) { (connection) throws(StorageError) in
            try checkStructure(connection, isCutShort: pages.lacksPages)
            guard let contents = try LedgerContents(connection) else {
                guard try TableFiles(directory, fileSystem).generationsOnDisk().isEmpty, source.mark == nil else {
                    throw .lostLedger(ledgerPath)
                }
                return StartVerdict(ledger: ledger, source: source, pages: pages, contents: nil, table: .create)
            }
            if let owner { try contents.header.identity.owner.checkMatches(owner, path: ledgerPath) }
            // The files beside a finished copy are half exchanged, and were compared with it before.
            if case .finishRepair = ledger {} else { try source.requireNothingIsLost(contents) }
            let table = try TableJudge(start: self, ledger: contents).decide(connection)
            return StartVerdict(ledger: ledger, source: source, pages: pages, contents: contents, table: table)
        }
    }

    /// A ledger has no page checksums, and no checksum of a row covers its header or its free pages.
    private func checkStructure(_ connection: borrowing Connection, isCutShort: Bool) throws(StorageError) {
        let version = try Schema.checkCompatibility(connection, .ledger, suspectsDamage: true)
        guard version > 0 else { return }
        if try FileStructure.hasUnwritableHeader(connection) { throw .ledgerDamaged(ledgerPath, FileStructure.unwritableHeader) }
        let problem =
            readsAllRows || isCutShort
            ? try FileStructure.problem(of: connection, findingsMax: 20) : try FileStructure.problemOfFreePages(connection)
        if let problem { throw .ledgerDamaged(ledgerPath, problem) }
        try FileStructure.requireExpectedPageSize(connection)
        // A ledger from before the first release lacks columns that the checks read.
        if version < Schema.firstReleasedVersion { try Schema.upgrade(connection, .ledger) }
    }
}
