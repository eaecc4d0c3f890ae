import DecreePaxos
import DecreeSQLite

/// Reads a whole ledger and reports all damage, where opening it would stop at the first. It changes nothing.
package enum LedgerVerification {
    /// Verifies the ledger in the directory of a running replica (`DIR/shard`). It does not cross-check the replica's files: the node did
    /// that at startup, and could change them between two reads.
    package static func findings(inRunningReplica directory: String) -> [VerificationFinding] {
        let path = ReplicaDirectory.ledgerPath(directory)
        var findings: [VerificationFinding] = []
        func check(_ body: () throws(StorageError) -> [VerificationFinding]) {
            do throws(StorageError) {
                findings += try body()
            } catch {
                let finding = VerificationFinding(.damaged, path, error.description, cause: error)
                if !findings.contains(finding) { findings.append(finding) }
            }
        }
        check { () throws(StorageError) in try integrityCheckFindings(path) }
        check { () throws(StorageError) in
            _ = try StoredReplica(directory: directory)
            return []
        }
        check { () throws(StorageError) in logRowFindings(try StoredLog(path: path).scanEntriesAndDamage(), of: path) }
        return findings.isEmpty ? [VerificationFinding(.intact, path, "sound")] : findings
    }

    private static let slotsListedPerFindingMax = 10

    private static func integrityCheckFindings(_ path: String) throws(StorageError) -> [VerificationFinding] {
        let problem = try ReadOnlyAccess.withConnection(path, .ledger) { (connection) throws(StorageError) in
            try SQLiteStructureCheck.problem(of: connection, findingsMax: 20)
        }
        guard case let problem?? = problem else { return [] }
        throw .ledgerDamaged(path, problem)
    }

    static func logRowFindings(_ damage: StoredLog.Damage, of path: String) -> [VerificationFinding] {
        let chosen =
            "rows of chosen slots are missing or not what was written: \(slotListText(damage.damagedChosenSlots)); a table or a peer has to stand in"
        let open =
            "rows that may have been accepted are not what was written: \(slotListText(damage.damagedUndecidedSlots)); \(StorageError.mustNotVoteAdvice(path))"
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
