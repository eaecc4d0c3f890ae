import DecreePaxos
import DecreeReplica
import DecreeSQLite
import Glibc

/// Reports what startup would do with a stopped replica's ledger and table, using the same `StartupPlanner`. It also checks the rows that
/// startup does not read, and changes no file.
package enum StoppedReplicaVerification {
    /// Verifies the replica in `directory`. The caller must hold the lock of the node's directory, so that the node can't start meanwhile.
    package static func findings(in directory: String) -> [VerificationFinding] {
        let ledgerPath = ReplicaDirectory.ledgerPath(directory)
        let scratch = makeTemporaryDirectory()
        defer { rmdir(scratch) }
        let planner = StartupPlanner(
            directory: directory, owner: nil, environment: .onRealFileSystem(), scratchDirectory: scratch, readsAllRows: true)
        do throws(StorageError) {
            guard FileLookup.mayExist(ledgerPath) else { throw .ledgerFileMissing(ledgerPath) }
            let verdict = try planner.decide()
            guard let contents = verdict.contents else { return [VerificationFinding(.intact, ledgerPath, "nothing has been written yet")] }
            return try verdict.pages.withConnection(ledgerPath) { (log) throws(StorageError) in
                try ledgerFindings(verdict, log) + [
                    tableFinding(verdict.table, TableStartupPlanner(startupPlanner: planner, ledger: contents), log)
                ]
            }
        } catch {
            return findings(ofRefusal: error, in: directory)
        }
    }

    /// Creates a directory for trial repairs. A failure is ignored here: only a repair needs the directory, and then reports the cause.
    private static func makeTemporaryDirectory() -> String {
        var template = Array(((getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp") + "/decree-verify-XXXXXX").utf8CString)
        _ = mkdtemp(&template)
        return String(decoding: template.dropLast().map(UInt8.init(truncatingIfNeeded:)), as: UTF8.self)
    }

    /// Returns the findings for a replica that can't start. `error` names only the first damage, so this adds all damaged log rows.
    private static func findings(ofRefusal error: StorageError, in directory: String) -> [VerificationFinding] {
        let path = ReplicaDirectory.ledgerPath(directory)
        let refusal = VerificationFinding(.damaged, error.description.hasPrefix(path) ? path : directory, error.description, cause: error)
        guard error.isLedgerPageDamage else { return [refusal] }
        let damage = try? ClosedLedgerFiles(path: path, FileSystem()).pages().withConnection(path) { (log) throws(StorageError) in
            try StoredLog(path: path).damage(in: log)
        }
        guard let damage else { return [refusal] }
        let isAmongRows = damage.damagedUndecidedSlots.contains { error == .undecidedRowDamaged(path, at: $0.lowerBound) }
        return (isAmongRows ? [] : [refusal]) + LedgerVerification.logRowFindings(damage, of: path)
    }

    private static func ledgerFindings(_ verdict: StartupPlan, _ log: borrowing Connection) throws(StorageError) -> [VerificationFinding] {
        let (path, source) = (log.path, verdict.source)
        switch verdict.ledger {
        case .replace(_, let damage):
            let remedy = "the node makes the ledger again from its live rows once it meets that"
            return [VerificationFinding(.repairable, path, "\(damage.cause); \(remedy)")]
        case .finishRepair: return [VerificationFinding(.repairable, path, "its repair was interrupted; the next start finishes it")]
        case .open: break
        }
        var findings = LedgerVerification.logRowFindings(try StoredLog(path: path).damage(in: log), of: path)
        if source.usesWALLink {
            findings.append(VerificationFinding(.repairable, path + "-wal", "is missing or cut short; the next start puts it back"))
        } else if let frame = source.wal.firstBadFrame, source.wal.hasCommitAfterBadFrame {
            let line = "its last transaction, at frame \(frame), is torn, as after a power cut"
            findings.append(VerificationFinding(.repairable, path + "-wal", line))
        }
        return findings.isEmpty ? [VerificationFinding(.intact, path, "sound")] : findings
    }

    private static func tableFinding(_ verdict: TableStartupPlan, _ planner: TableStartupPlanner, _ log: borrowing Connection)
        throws(StorageError)
        -> VerificationFinding
    {
        let (acceptor, directory) = (planner.ledger.header.acceptor, planner.startupPlanner.directory)
        let path = ReplicaDirectory.tablePath(directory, generation: acceptor.tableGeneration)
        if let empty = TableVerification.nonMemberFinding(acceptor.bootstrapStage, chosenUpTo: acceptor.chosenUpTo, in: directory) {
            return empty
        }
        func needsPeer(_ problem: String) -> VerificationFinding {
            VerificationFinding(.needsPeer, path, "\(problem); \(TableVerification.repairFromPeerAdvice)")
        }
        func repairable(_ problem: String, _ remark: String = "") -> VerificationFinding {
            VerificationFinding(.repairable, path, "\(problem); the node makes the table again once it meets that\(remark)")
        }
        func isContinued(_ slot: Slot) throws(StorageError) -> Bool { try planner.ledger.firstGap(after: slot, log) == nil }
        switch verdict {
        case .create: return VerificationFinding(.intact, path, "nothing has been applied yet")
        case .open(let table):
            guard try isContinued(table.appliedUpTo) else {
                return needsPeer("it stands at slot \(table.appliedUpTo), and the log lacks rows of later slots")
            }
            guard let frame = table.wal.firstBadFrame, table.wal.hasUnrecoverableTableCommits else {
                return VerificationFinding(.intact, path, "sound: applied up to \(table.appliedUpTo), chosen up to \(acceptor.chosenUpTo)")
            }
            return repairable("its write-ahead log is damaged or torn at frame \(frame): SQLite would drop what stands behind it")
        case .rebuild(.ownSnapshot(let offer), let reason):
            return try isContinued(offer.slot) ? repairable(reason, ", or if you move its files away") : needsPeer(reason)
        case .rebuild(.log, let reason): return repairable(reason, ", or if you move its files away")
        case .rebuild(.salvagedRows, let reason): return repairable(reason)
        case .rebuild(.peer(let mayBeRepaired), let reason):
            guard mayBeRepaired, case .salvagedRows(_, let proven)? = try planner.tryRepair(log), try isContinued(proven.appliedUpTo) else {
                return needsPeer(reason)
            }
            return repairable(reason)
        }
    }
}
