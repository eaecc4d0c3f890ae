import Paxos
import SQLite

/// Reads a replica's whole table and reports everything that it finds. It changes nothing. The replica's node must be stopped and unable to start
/// meanwhile: the caller holds the node's `LOCK`. A table can always be rebuilt, from the log or from a peer's snapshot.
package enum TableVerification {
    /// `directory` is the replica's (`DIR/shard`). Returns nothing if the ledger can't be read, since only the ledger names the replica's table.
    package static func findings(inReplica directory: String) -> [Finding] {
        do throws(StorageError) {
            let ledgerPath = ReplicaDirectory.ledgerPath(directory)
            let ledger = try Reading.file(ledgerPath, .ledger) { (connection) throws(StorageError) in
                (try Identity.read(connection, ledgerPath), try Acceptor.read(connection, ledgerPath))
            }
            guard case (let identity?, let acceptor?)? = ledger else { return [] }
            let path = ReplicaDirectory.tablePath(directory, generation: acceptor.tableGeneration)
            if FileSystem.exists(path) { return findings(path, identity, acceptor) }
            if acceptor.chosenUpTo == .none { return [Finding(.sound, path, "nothing has been applied yet")] }
            return [Finding(.repairable, path, "missing: the next start makes it again")]
        } catch {
            return []
        }
    }

    private static func findings(_ path: String, _ identity: Identity, _ acceptor: Acceptor) -> [Finding] {
        var lines: [String] = []
        do throws(StorageError) {
            var log = WriteAheadLog()
            if FileSystem.exists(path + "-wal") { try FileSystem.readPieces(of: path + "-wal") { log.read($0) } }
            if log.losesCommits, let frame = log.firstBad {
                lines.append("its write-ahead log is damaged or torn at frame \(frame): SQLite would drop what stands behind it")
            }
            let found = try Reading.file(path, .table) { (connection) throws(StorageError) in
                try problems(connection, path, identity, acceptor)
            }
            lines += found ?? []
        } catch {
            guard error.kind == .damaged else { return [Finding(.damaged, path, error.description, cause: error)] }
            lines.append("can't be read: \(error)")
        }
        if lines.isEmpty { return [Finding(.sound, path, "sound")] }
        return lines.map { Finding(.repairable, path, "\($0); the node makes the table again once it meets that") }
    }

    private static func problems(
        _ connection: borrowing Connection, _ path: String, _ identity: Identity, _ acceptor: Acceptor
    ) throws(StorageError) -> [String] {
        var problems = try TableCheck.problems(of: connection, path)
        guard let state = try TableState.read(connection, path) else { return problems }
        try state.owner.check(identity.owner, path: path)
        if state.incarnation != identity.replica.incarnation || state.generation != acceptor.tableGeneration {
            problems.append("belongs to another life of this replica than its ledger: it was copied or renamed")
        }
        if state.appliedUpTo < acceptor.compactedUpTo {
            problems.append("stands at slot \(state.appliedUpTo), and the log begins behind slot \(acceptor.compactedUpTo)")
        }
        return problems
    }
}
