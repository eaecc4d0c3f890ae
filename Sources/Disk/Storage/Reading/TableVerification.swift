import DecreePaxos
import DecreeSQLite

/// Reads a replica's whole table and reports everything that it finds.
package enum TableVerification {
    /// A running node may replace its table during the check.
    private static let attemptsMax = 3

    /// Checks the table of a running node as of one moment. If it is damaged, the node gets a `SuspectMark`.
    package static func findings(inRunningReplica directory: String) -> [Finding] {
        for _ in 0..<attemptsMax {
            guard let replica = try? StoredReplica(directory: directory) else { return [] }
            let result = Result { () throws(StorageError) in try finding(ofRunning: replica) }
            guard (try? StoredReplica(directory: directory))?.tablePath == replica.tablePath else { continue }
            do throws(StorageError) { return [try result.get()] } catch { return [report(error, to: replica)] }
        }
        return [Finding(.unchecked, directory, "the node keeps replacing its table: see its log")]
    }

    private static func finding(ofRunning replica: StoredReplica) throws(StorageError) -> Finding {
        let path = replica.tablePath
        guard let table = try StoredTable.ifPresent(path) else {
            return Finding(.unchecked, path, "is missing or empty: the node may be making it, so see its log, and run this again")
        }
        try table.checkRows()
        guard table.appliedUpTo >= replica.compactedUpTo else { return Finding(.repairable, path, "waits for a peer's snapshot") }
        return Finding(.sound, path, "sound: applied up to \(table.appliedUpTo)")
    }

    private static func report(_ error: StorageError, to replica: StoredReplica) -> Finding {
        let path = replica.tablePath
        guard error.kind == .damaged else { return Finding(.damaged, path, error.description, cause: error) }
        guard FileLookup.mayExist(path + SumFile.suffix) else {
            return Finding(.damaged, path, "\(error); a node before 0.6.0 can't be told: stop it, and run this again")
        }
        do throws(StorageError) { try SuspectMark(ofTable: path, FileSystem()).set("decree verify has found damage") } catch let failure {
            return Finding(.damaged, path, "\(error); the node can't be told (\(failure)): run this as its user")
        }
        guard replica.isAlone, replica.compactedUpTo > .none else {
            let remedy = "the node has been told, and begins to make the table again within 5 s"
            return Finding(.repairable, path, "\(error); \(remedy)\(condition(ofRebuilding: replica))")
        }
        return Finding(.damaged, path, "\(error); the node has been told, and stops unless it has a snapshot: see its log")
    }

    /// One node's files do not show whether its peers are sound.
    private static func condition(ofRebuilding replica: StoredReplica) -> String {
        replica.isAlone || replica.compactedUpTo == .none ? "" : ". THAT MAY NEED A SOUND PEER: verify another node too"
    }

    /// Changes nothing. The replica's node must be stopped and unable to start meanwhile: the caller holds the node's `LOCK`.
    /// `directory` is the replica's (`DIR/shard`). Returns nothing if the ledger can't be read, since only the ledger names the replica's table.
    package static func findings(inReplica directory: String) -> [Finding] {
        guard let replica = try? StoredReplica(directory: directory) else { return [] }
        let path = replica.tablePath
        if replica.chosenUpTo == .none, !FileLookup.mayExist(path) { return [Finding(.sound, path, "nothing has been applied yet")] }
        var lines: [String] = []
        var appliedUpTo = Slot.none
        do throws(StorageError) {
            let log = try Reading.writeAheadLog(of: path)
            if log.losesCommitsOfTable, let frame = log.firstBad {
                lines.append("its write-ahead log is damaged or torn at frame \(frame): SQLite would drop what stands behind it")
            }
            let table = try replica.table()
            appliedUpTo = table.appliedUpTo
            lines += try table.problems()
        } catch {
            guard error.kind == .damaged else { return [Finding(.damaged, path, error.description, cause: error)] }
            lines.append(error.description)
        }
        let isContinued = (try? replica.log.scan(after: appliedUpTo))?.chosen.isEmpty == true
        if replica.isAlone, !lines.isEmpty || !isContinued {
            do throws(StorageError) { _ = try ReplicaCopy(of: replica) } catch {
                return [Finding(.damaged, path, StorageError.onlyCopy(error.description, inReplica: directory).description, cause: error)]
            }
        }
        if lines.isEmpty { return [Finding(.sound, path, "sound: applied up to \(appliedUpTo), chosen up to \(replica.chosenUpTo)")] }
        let remedy = "the node makes the table again once it meets that, or if you move its files away"
        return lines.map { Finding(.repairable, path, "\($0); \(remedy)\(condition(ofRebuilding: replica))") }
    }
}
