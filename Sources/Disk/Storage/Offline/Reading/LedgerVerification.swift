import DecreePaxos
import DecreeSQLite

/// Reads a whole ledger and reports all damage, where opening it would stop at the first. It changes nothing.
package enum LedgerVerification {
    /// Verifies the ledger in a replica's directory (`DIR/shard`). If `isRunning` is false, the caller has to hold the node's `LOCK` file,
    /// so that the node can't start meanwhile.
    package static func findings(inReplica directory: String, isRunning: Bool = false) -> [VerificationFinding] {
        let path = ReplicaDirectory.ledgerPath(directory)
        var findings: [VerificationFinding] = []
        var isOfPagesOnly = true
        func check(_ body: () throws(StorageError) -> [VerificationFinding]) {
            do throws(StorageError) {
                findings += try body()
            } catch {
                isOfPagesOnly = isOfPagesOnly && error.isOfLedgerPages
                let finding = VerificationFinding(.damaged, path, error.description, cause: error)
                if !findings.contains(finding) { findings.append(finding) }
            }
        }
        // Run the checks that compare two files only if the node is stopped. A running node could change the files between the two reads,
        // and has made the same checks when it started.
        if !isRunning { check { () throws(StorageError) in try walFindings(path) } }
        check { () throws(StorageError) in try integrityCheckFindings(path) }
        check { () throws(StorageError) in
            let replica = try StoredReplica(directory: directory)
            if !isRunning { try replica.checkLedgerIsNotBehindTable(in: directory) }
            return []
        }
        check { () throws(StorageError) in try logRowFindings(path) }
        if let first = findings.first(where: { $0.severity == .damaged }), !isRunning, isOfPagesOnly,
            TrialRepair.succeeds(onLedgerIn: directory)
        {
            let cause: Substring = first.message.prefix { $0 != ";" }
            return [
                VerificationFinding(.repairable, path, "\(cause); the node makes the ledger again from its live rows once it meets that")
            ]
        }
        return findings.isEmpty ? [VerificationFinding(.intact, path, "sound")] : findings
    }

    private static let slotsListedPerFindingMax = 10

    private static func walFindings(_ path: String) throws(StorageError) -> [VerificationFinding] {
        let log = try ReadOnlyAccess.scanWriteAheadLog(of: path)
        try ReplicaDirectory.checkNoSyncedCommitIsLost(log, ofLedger: path, FileSystem())
        guard let frame = log.firstBadFrame, log.hasCommitAfterBadFrame else { return [] }
        return [VerificationFinding(.repairable, path + "-wal", "its last transaction, at frame \(frame), is torn, as after a power cut")]
    }

    private static func integrityCheckFindings(_ path: String) throws(StorageError) -> [VerificationFinding] {
        let problem = try ReadOnlyAccess.withConnection(path, .ledger) { (connection) throws(StorageError) in
            try FileStructure.problem(of: connection, findingsMax: 20)
        }
        guard case let problem?? = problem else { return [] }
        throw .ledgerDamaged(path, problem)
    }

    private static func logRowFindings(_ path: String) throws(StorageError) -> [VerificationFinding] {
        let damage = try StoredLog(path: path).scanEntriesAndDamage()
        let chosen =
            "rows of chosen slots are missing or not what was written: \(slotListText(damage.damagedChosenSlots)); a table or a peer has to stand in"
        let open =
            "rows that may have been accepted are not what was written: \(slotListText(damage.damagedUndecidedSlots)); \(StorageError.mustNotVote(path))"
        return (damage.damagedChosenSlots.isEmpty ? [] : [VerificationFinding(.repairable, path, chosen)])
            + (damage.damagedUndecidedSlots.isEmpty ? [] : [VerificationFinding(.damaged, path, open)])
    }

    /// Formats slots for a message: lists the first few, and counts the rest.
    private static func slotListText(_ ranges: [ClosedRange<Slot>]) -> String {
        let numbers = ranges.map { $0.lowerBound.rawValue...$0.upperBound.rawValue }
        let names = numbers.joined().prefix(slotsListedPerFindingMax).map(\.description).joined(separator: ", ")
        let rest = numbers.map(\.count).reduce(0, +) - slotsListedPerFindingMax
        return rest > 0 ? "\(names) and \(rest) more" : names
    }
}
