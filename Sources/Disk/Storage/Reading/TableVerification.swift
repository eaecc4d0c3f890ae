import DecreePaxos
import DecreeSQLite

/// Reads a replica's whole table and reports everything that it finds. It changes nothing. The replica's node must be stopped and unable to start
/// meanwhile: the caller holds the node's `LOCK`.
package enum TableVerification {
    /// `directory` is the replica's (`DIR/shard`). Returns nothing if the ledger can't be read, since only the ledger names the replica's table.
    package static func findings(inReplica directory: String) -> [Finding] {
        guard let replica = try? StoredReplica(directory: directory) else { return [] }
        let path = replica.tablePath
        if replica.chosenUpTo == .none, !FileLookup.mayExist(path) { return [Finding(.sound, path, "nothing has been applied yet")] }
        var lines: [String] = []
        var appliedUpTo = Slot.none
        do throws(StorageError) {
            let log = try Reading.writeAheadLog(of: path)
            if log.losesCommits, let frame = log.firstBad {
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
        return lines.map {
            Finding(.repairable, path, "\($0); the node makes the table again once it meets that, or if you move its files away")
        }
    }
}
