import DecreePaxos
import DecreeSQLite

/// Reads the whole table of a running replica, and reports what it finds.
package enum TableVerification {
    /// The maximum number of attempts to verify a running node's table. An attempt is repeated if the node replaces the table during it.
    private static let verifyAttemptsMax = 3
    static let repairFromPeerAdvice =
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
        try table.verifyAllRows()
        if let finding = nonMemberFinding(replica.membershipStage, chosenUpTo: replica.chosenUpTo, in: replica.directory) { return finding }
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
    static func nonMemberFinding(_ stage: Stage, chosenUpTo: Slot, in directory: String) -> VerificationFinding? {
        guard stage == .notMember, chosenUpTo == .none else { return nil }
        return VerificationFinding(.needsPeer, directory, "is empty, and not a member of its group: see decree status and decree replace")
    }

    /// Whether the node can rebuild a complete table from the replica's own snapshots and log, without a peer.
    private static func canRebuildTable(of replica: StoredReplica) -> Bool {
        let snapshots = StoredReplica.snapshots(in: replica.directory).map(\.slot).filter { $0 >= replica.compactedUpTo }
        let start = snapshots.last { SnapshotVerification.canRebuildTableFromSnapshot(at: $0, inReplica: replica.directory) } ?? .none
        return start >= replica.compactedUpTo
            && (try? replica.log.scanEntriesAndDamage(after: start))?.damagedChosenSlots.isEmpty == true
    }
}
