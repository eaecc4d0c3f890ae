import Paxos
import SQLite

/// Reads a whole ledger and reports all damage, where opening it would stop at the first. It changes nothing. The replica's node must be stopped and
/// unable to start meanwhile: the caller holds the node's `LOCK`.
package enum LedgerVerification {
    /// `directory` is the replica's (`DIR/shard`).
    package static func findings(inReplica directory: String) -> [Finding] {
        let path = ReplicaDirectory.ledgerPath(directory)
        guard FileSystem.exists(path) else {
            return [Finding(.damaged, path, "missing: started here, the node would make another replica, which has no vote")]
        }
        var findings = logFindings(path)
        do throws(StorageError) {
            let found = try Reading.file(path, .ledger) { (connection) throws(StorageError) in try verify(connection, path) }
            findings += found ?? [Finding(.damaged, path, "empty")]
        } catch {
            findings.append(Finding(.damaged, path, "can't be read: \(error)", cause: error))
        }
        return findings.isEmpty ? [Finding(.sound, path, "sound")] : findings
    }

    /// Checks the write-ahead log before SQLite reads it. SQLite would not report what comes after a bad frame.
    private static func logFindings(_ path: String) -> [Finding] {
        let logPath = path + "-wal"
        guard FileSystem.exists(logPath) else { return [] }
        var log = WriteAheadLog()
        do throws(StorageError) {
            try FileSystem.readPieces(of: logPath) { log.read($0) }
        } catch {
            return [Finding(.damaged, logPath, "can't be read: \(error)", cause: error)]
        }
        guard let frame = log.firstBad else { return [] }
        if log.losesSyncedCommits {
            return [Finding(.damaged, logPath, "damaged at frame \(frame): synced commits stand behind it, which SQLite would drop")]
        }
        guard log.losesCommits else { return [] }
        return [Finding(.repairable, logPath, "its last transaction, at frame \(frame), is torn: it was never acknowledged")]
    }

    private static func verify(_ connection: borrowing Connection, _ path: String) throws(StorageError) -> [Finding] {
        var findings = try integrityFindings(connection, path)
        do throws(StorageError) {
            if try Identity.read(connection, path) == nil { findings.append(Finding(.damaged, path, "has no identity")) }
        } catch {
            findings.append(Finding(.damaged, path, error.description, cause: error))
        }
        let (found, members) = try stored(path) { () throws(SQLiteError) in
            (try Acceptor.checked(connection), try Members.checksum(connection))
        }
        guard case .some(.some(let acceptor)) = found else {
            return findings + [Finding(.damaged, path, "the acceptor row, with the promise, is missing or not what this program wrote")]
        }
        if acceptor.membersChecksum != members {
            findings.append(Finding(.damaged, path, "the members' rows are not what this program wrote"))
        }
        findings += try startFindings(connection, path)
        guard let segmentMap = try stored(path, { () throws(SQLiteError) in try SegmentMap.checked(connection) }) else {
            return findings + [Finding(.damaged, path, SegmentMap.damage)]
        }
        return try findings + rowFindings(connection, acceptor, segmentMap, path)
    }

    /// A file of an earlier release lacks these tables.
    private static func startFindings(_ connection: borrowing Connection, _ path: String) throws(StorageError) -> [Finding] {
        let tables = try stored(path) { () throws(SQLiteError) in
            try connection.integer("SELECT count(*) FROM sqlite_schema WHERE name IN ('starts', 'peer_starts')")
        }
        guard tables == 2 else { return [] }
        do throws(StorageError) {
            _ = try StoredStarts.read(connection, path)
            _ = try StoredPeers.read(connection, path)
            return []
        } catch {
            return [Finding(.damaged, path, error.description, cause: error)]
        }
    }

    private static func integrityFindings(_ connection: borrowing Connection, _ path: String) throws(StorageError) -> [Finding] {
        let lines = try stored(path) { () throws(SQLiteError) in try connection.rows("PRAGMA integrity_check(20)") { $0.text(0) } }
        return lines.filter { $0 != "ok" }.map { Finding(.damaged, path, $0.split(separator: "\n").joined(separator: "; ")) }
    }

    /// Checks every row of the log in one pass: whether it matches its checksum, and whether a chosen row is missing.
    private static func rowFindings(
        _ connection: borrowing Connection, _ acceptor: Acceptor, _ segmentMap: SegmentMap, _ path: String
    ) throws(StorageError) -> [Finding] {
        var chosen = Slots()
        var accepted = Slots()
        try stored(path) { () throws(SQLiteError) in
            let rows = try connection.prepare(LogRow.read)
            var expected = acceptor.compactedUpTo.next
            for segment in segmentMap.segments(from: expected) {
                let start = max(segmentMap.firstSlot(of: segment), acceptor.compactedUpTo.next)
                try segmentMap.scan(segment, from: start, compactedUpTo: acceptor.compactedUpTo, with: rows) {
                    (slot, finding) throws(SQLiteError) in
                    if case .leftover = finding { return true }
                    while expected < slot, expected <= acceptor.chosenUpTo {
                        chosen.append(expected)
                        expected = expected.next
                    }
                    expected = slot.next
                    guard case .damaged(let misplaced) = finding else { return true }
                    let damaged = max(slot, misplaced ?? slot)
                    if damaged <= acceptor.chosenUpTo { chosen.append(damaged) } else { accepted.append(damaged) }
                    return true
                }
            }
            while expected <= acceptor.chosenUpTo {
                chosen.append(expected)
                expected = expected.next
            }
        }
        var findings: [Finding] = []
        if chosen.count > 0 {
            findings.append(
                Finding(.repairable, path, "rows of chosen slots are missing or not what was written: \(chosen); peers have them"))
        }
        if accepted.count > 0 {
            findings.append(
                Finding(
                    .damaged, path,
                    "rows that may have been accepted are not what was written: \(accepted); \(StorageError.mustNotVote(path))"))
        }
        return findings
    }

    /// A list of slots that names the first ones and counts the rest.
    private struct Slots: CustomStringConvertible {
        private static let namedMax = 10

        private var named: [Slot] = []
        private(set) var count = 0

        mutating func append(_ slot: Slot) {
            count += 1
            if named.count < Self.namedMax { named.append(slot) }
        }

        var description: String {
            let names = named.map(\.description).joined(separator: ", ")
            return count > named.count ? "\(names) and \(count - named.count) more" : names
        }
    }
}
