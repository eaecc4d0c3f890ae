import DecreePaxos
import DecreeSQLite

/// Reads a replica's whole table and reports everything that it finds.
package enum TableVerification {
    /// The maximum number of attempts to verify a running node's table. An attempt is repeated if the node replaces the table during it.
    private static let attemptsMax = 3
    private static let peerAdvice = "ONLY A PEER CAN REPAIR THAT: verify the other nodes. If none is sound, see decree restore --salvage"

    /// Checks the table of a running node in one read transaction. If it is damaged, creates a marker file (`SuspectMark`) that tells the
    /// node to verify the table itself.
    package static func findings(inRunningReplica directory: String) -> [Finding] {
        for _ in 0..<attemptsMax {
            guard let replica = try? StoredReplica(directory: directory) else { return [] }
            let result = Result { () throws(StorageError) in try finding(ofRunning: replica) }
            guard (try? StoredReplica(directory: directory))?.tablePath == replica.tablePath else { continue }
            do throws(StorageError) { return [try result.get()] } catch { return [reportDamage(error, to: replica)] }
        }
        return [Finding(.unchecked, directory, "the node keeps replacing its table: see its log")]
    }

    private static func finding(ofRunning replica: StoredReplica) throws(StorageError) -> Finding {
        let path = replica.tablePath
        guard let table = try StoredTable.ifPresent(path) else {
            return Finding(.unchecked, path, "is missing or empty: the node may be making it, so see its log, and run this again")
        }
        try table.checkRows()
        if let finding = nonMemberFinding(replica) { return finding }
        guard table.appliedUpTo >= replica.compactedUpTo else { return Finding(.needsPeer, path, "waits for a peer's snapshot") }
        return Finding(.intact, path, "sound: applied up to \(table.appliedUpTo)")
    }

    private static func reportDamage(_ error: StorageError, to replica: StoredReplica) -> Finding {
        let path = replica.tablePath
        guard error.kind == .damaged else { return Finding(.damaged, path, error.description, cause: error) }
        guard FileLookup.mayExist(path + TableFiles.checksumsSuffix) else {
            return Finding(.damaged, path, "\(error); a node before 0.6.0 can't be told: stop it, and run this again")
        }
        do throws(StorageError) { try SuspectMark(ofTable: path, FileSystem()).set("decree verify has found damage") } catch let failure {
            return Finding(.damaged, path, "\(error); the node can't be told (\(failure)): run this as its user")
        }
        let told = "\(error); the node has been told"
        if canRebuildTable(of: replica) { return Finding(.repairable, path, "\(told), and begins to make the table again within 5 s") }
        if replica.isOnlyMember { return Finding(.damaged, path, "\(told), and stops since it can't make the table again: see its log") }
        return Finding(.needsPeer, path, "\(told), and asks for a snapshot within 5 s. \(peerAdvice)")
    }

    /// Returns a finding if the replica is an empty replacement for a lost one, and has not joined its group yet. It has no table to check,
    /// and must not be reported as an intact copy of its shard.
    private static func nonMemberFinding(_ replica: StoredReplica) -> Finding? {
        guard replica.stage == .notMember, replica.chosenUpTo == .none else { return nil }
        return Finding(.needsPeer, replica.directory, "is empty, and not a member of its group: see decree status and decree replace")
    }

    /// Whether `TableRecovery` can rebuild a complete table from the replica's own snapshots and log, without a peer.
    private static func canRebuildTable(of replica: StoredReplica) -> Bool {
        let snapshots = StoredReplica.snapshots(in: replica.directory).map(\.slot).filter { $0 >= replica.compactedUpTo }
        let start = snapshots.last { SnapshotVerification.canBecomeTable(at: $0, inReplica: replica.directory) } ?? .none
        return start >= replica.compactedUpTo && hasIntactLogAfter(start, in: replica)
    }

    private static func hasIntactLogAfter(_ slot: Slot, in replica: StoredReplica) -> Bool {
        (try? replica.log.scan(after: slot))?.chosenSlots.isEmpty == true
    }

    /// Checks the table in a stopped replica's directory (`DIR/shard`), and changes nothing. The caller holds the node's `LOCK`, so that
    /// the node can't start meanwhile. Returns no findings if the ledger can't be read, since only the ledger names the replica's table.
    package static func findings(inReplica directory: String) -> [Finding] {
        guard let replica = try? StoredReplica(directory: directory) else { return [] }
        let path = replica.tablePath
        if let finding = nonMemberFinding(replica) { return [finding] }
        if replica.chosenUpTo == .none, !FileLookup.mayExist(path) { return [Finding(.intact, path, "nothing has been applied yet")] }
        var lines: [String] = []
        // The table's slot, which is set only if the table turns out to be intact.
        var appliedUpTo: Slot?
        do throws(StorageError) {
            let log = try ReadOnlyAccess.writeAheadLog(of: path)
            if log.losesTableCommits, let frame = log.firstBadFrame {
                lines.append("its write-ahead log is damaged or torn at frame \(frame): SQLite would drop what stands behind it")
            }
            let table = try replica.table()
            let problems = try table.problems()
            if problems.isEmpty { appliedUpTo = table.appliedUpTo }
            lines += problems
        } catch {
            guard error.kind == .damaged else { return [Finding(.damaged, path, error.description, cause: error)] }
            lines.append(error.description)
        }
        guard appliedUpTo.map({ hasIntactLogAfter($0, in: replica) }) ?? canRebuildTable(of: replica) else {
            if let appliedUpTo { lines.append("it stands at slot \(appliedUpTo), and the log lacks rows of later slots") }
            guard replica.isOnlyMember else { return lines.map { Finding(.needsPeer, path, "\($0); \(peerAdvice)") } }
            return [
                Finding(.damaged, path, StorageError.onlyCopyDamaged(lines.joined(separator: ", and "), inReplica: directory).description)
            ]
        }
        if let appliedUpTo, lines.isEmpty {
            return [Finding(.intact, path, "sound: applied up to \(appliedUpTo), chosen up to \(replica.chosenUpTo)")]
        }
        let remedy = "the node makes the table again once it meets that, or if you move its files away"
        return lines.map { Finding(.repairable, path, "\($0); \(remedy)") }
    }
}
