import DecreePaxos
import DecreeSQLite

/// Reads a replica's whole table and reports everything that it finds.
package enum TableVerification {
    /// The maximum number of attempts to verify a running node's table. An attempt is repeated if the node replaces the table during it.
    private static let verifyAttemptsMax = 3
    private static let repairFromPeerAdvice =
        "ONLY A PEER CAN REPAIR THAT: verify the other nodes. If none is sound, see decree restore --salvage"

    /// Checks the table of a running node in one read transaction. If it is damaged, creates a marker file (`SuspectMarker`) that tells the
    /// node to verify the table itself.
    package static func findings(inRunningReplica directory: String) -> [VerificationFinding] {
        for _ in 0..<verifyAttemptsMax {
            guard let replica = try? StoredReplica(directory: directory) else { return [] }
            let result = Result { () throws(StorageError) in try verifyTable(ofRunning: replica) }
            guard (try? StoredReplica(directory: directory))?.tablePath == replica.tablePath else { continue }
            do throws(StorageError) { return [try result.get()] } catch { return [markTableSuspect(error, in: replica)] }
        }
        return [VerificationFinding(.unchecked, directory, "the node keeps replacing its table: see its log")]
    }

    private static func verifyTable(ofRunning replica: StoredReplica) throws(StorageError) -> VerificationFinding {
        let path = replica.tablePath
        guard let table = try StoredTable.readIfPresent(path) else {
            return VerificationFinding(
                .unchecked, path, "is missing or empty: the node may be making it, so see its log, and run this again")
        }
        try table.checkRows()
        if let finding = nonMemberFinding(replica) { return finding }
        guard table.appliedUpTo >= replica.compactedUpTo else {
            return VerificationFinding(.needsPeer, path, "waits for a peer's snapshot")
        }
        return VerificationFinding(.intact, path, "sound: applied up to \(table.appliedUpTo)")
    }

    private static func markTableSuspect(_ error: StorageError, in replica: StoredReplica) -> VerificationFinding {
        let path = replica.tablePath
        guard error.kind == .damaged else { return VerificationFinding(.damaged, path, error.description, cause: error) }
        guard FileLookup.mayExist(path + TableFiles.pageChecksumsFileSuffix) else {
            return VerificationFinding(.damaged, path, "\(error); its node checks it already, or is from before 0.6.0: see decree status")
        }
        do throws(StorageError) { try SuspectMarker(ofTable: path, FileSystem()).create("decree verify has found damage") } catch let
            failure
        {
            return VerificationFinding(.damaged, path, "\(error); the node can't be told (\(failure)): run this as its user")
        }
        let told = "\(error); the node has been told"
        if canRebuildTable(of: replica) {
            return VerificationFinding(.repairable, path, "\(told), and begins to make the table again within 5 s")
        }
        if replica.isOnlyMember {
            return VerificationFinding(.damaged, path, "\(told). It stops this shard unless the intact rows are all: see its log")
        }
        return VerificationFinding(.needsPeer, path, "\(told), and asks for a snapshot within 5 s. \(repairFromPeerAdvice)")
    }

    /// Returns a finding if the replica is an empty replacement for a lost one, and has not joined its group yet. It has no table to check,
    /// and must not be reported as an intact copy of its shard.
    private static func nonMemberFinding(_ replica: StoredReplica) -> VerificationFinding? {
        guard replica.membershipStage == .notMember, replica.chosenUpTo == .none else { return nil }
        return VerificationFinding(
            .needsPeer, replica.directory, "is empty, and not a member of its group: see decree status and decree replace")
    }

    /// Whether `TableRecovery` can rebuild a complete table from the replica's own snapshots and log, without a peer.
    private static func canRebuildTable(of replica: StoredReplica) -> Bool {
        let snapshots = StoredReplica.snapshots(in: replica.directory).map(\.slot).filter { $0 >= replica.compactedUpTo }
        let start = snapshots.last { SnapshotVerification.canRebuildTableFromSnapshot(at: $0, inReplica: replica.directory) } ?? .none
        return start >= replica.compactedUpTo && hasIntactLogAfter(start, in: replica)
    }

    private static func canRepairTable(of replica: StoredReplica) -> Bool {
        TrialRepair.slot(ofTableIn: replica).map { hasIntactLogAfter($0, in: replica) } ?? false
    }

    private static func hasIntactLogAfter(_ slot: Slot, in replica: StoredReplica) -> Bool {
        (try? replica.log.scanEntriesAndDamage(after: slot))?.damagedChosenSlots.isEmpty == true
    }

    /// Checks the table in a stopped replica's directory (`DIR/shard`), and changes nothing. The caller holds the node's `LOCK`, so that
    /// the node can't start meanwhile. Returns no findings if the ledger can't be read, since only the ledger names the replica's table.
    package static func findings(inReplica directory: String) -> [VerificationFinding] {
        guard let replica = try? StoredReplica(directory: directory) else { return [] }
        let path = replica.tablePath
        if let finding = nonMemberFinding(replica) { return [finding] }
        if replica.chosenUpTo == .none, !FileLookup.mayExist(path) {
            return [VerificationFinding(.intact, path, "nothing has been applied yet")]
        }
        var lines: [String] = []
        // The table's slot, which is set only if the table turns out to be intact.
        var appliedUpTo: Slot?
        do throws(StorageError) {
            let log = try ReadOnlyAccess.scanWriteAheadLog(of: path)
            if log.hasUnrecoverableTableCommits, let frame = log.firstBadFrame {
                lines.append("its write-ahead log is damaged or torn at frame \(frame): SQLite would drop what stands behind it")
            }
            let table = try replica.table()
            let problems = try table.integrityProblems()
            if problems.isEmpty { appliedUpTo = table.appliedUpTo }
            lines += problems
        } catch {
            guard error.kind == .damaged else { return [VerificationFinding(.damaged, path, error.description, cause: error)] }
            lines.append(error.description)
        }
        guard appliedUpTo.map({ hasIntactLogAfter($0, in: replica) }) ?? (canRebuildTable(of: replica) || canRepairTable(of: replica))
        else {
            if let appliedUpTo { lines.append("it stands at slot \(appliedUpTo), and the log lacks rows of later slots") }
            guard replica.isOnlyMember else { return lines.map { VerificationFinding(.needsPeer, path, "\($0); \(repairFromPeerAdvice)") } }
            return [
                VerificationFinding(
                    .damaged, path, StorageError.soleReplicaDamaged(lines.joined(separator: ", and "), inReplica: directory).description)
            ]
        }
        if let appliedUpTo, lines.isEmpty {
            return [VerificationFinding(.intact, path, "sound: applied up to \(appliedUpTo), chosen up to \(replica.chosenUpTo)")]
        }
        let remedy =
            "the node makes the table again once it meets that" + (canRebuildTable(of: replica) ? ", or if you move its files away" : "")
        return lines.map { VerificationFinding(.repairable, path, "\($0); \(remedy)") }
    }
}
