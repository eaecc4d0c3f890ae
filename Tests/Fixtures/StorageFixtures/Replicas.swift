import DecreePaxos
package import DecreeSQLite
package import DecreeStorage
import Foundation

/// A directory that is removed at the end of the test.
package final class TemporaryDirectory: Sendable {
    package let path: String

    package init() {
        path = FileManager.default.temporaryDirectory.path + "/decree-storage-" + UUID().uuidString
        do { try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true) } catch { fatalError("\(error)") }
    }

    deinit {
        try? FileManager.default.removeItem(atPath: path)
    }
}

/// Opens the same replica repeatedly.
package struct Replicas {
    package let directory = TemporaryDirectory()
    package var owner: ReplicaOwner
    package var limits: StorageLimits
    /// The name of a VFS to use instead of Decree's own.
    package var vfs: String?
    package var writeBudget = WriteMemoryBudget(memoryLimit: nil)
    package var checkSupervisor: StorageEnvironment.IntegrityCheckHandler?
    package let executor = InlineExecutor()
    package let expiredTotals = KeyExpiryStatistics()

    package init(owner: ReplicaOwner = Replicas.owner(), limits: StorageLimits = StorageLimits()) {
        (self.owner, self.limits) = (owner, limits)
    }

    package var path: String { directory.path + "/" + owner.shardName }
    package var ledgerPath: String { path + "/ledger.sqlite" }
    package var linkPath: String { path + "/table.sqlite" }
    package func tablePath(_ generation: Int = 1) -> String { path + String(format: "/table-%06d.sqlite", generation) }

    /// What `decree verify` finds in the stopped replica's ledger. `tableFindings` has all other findings.
    package var ledgerFindings: [VerificationFinding] {
        StoppedReplicaVerification.findings(in: path).filter { $0.path.hasPrefix(ledgerPath) }
    }
    package var tableFindings: [VerificationFinding] {
        StoppedReplicaVerification.findings(in: path).filter { !$0.path.hasPrefix(ledgerPath) }
    }

    package static func owner(cluster: String = "demo", node: String = "dc1", id: UInt16 = 1, shard: String = "shard1") -> ReplicaOwner {
        ReplicaOwner(cluster: cluster, nodeName: node, node: NodeID(rawValue: id), shardName: shard, shard: ShardID(rawValue: 7))
    }

    package func open(_ recorder: Recorder = Recorder(), incarnation: UInt64 = 0xABC, reader: InlineExecutor? = nil)
        throws(StorageError) -> OpenReplica
    {
        var environment = StorageEnvironment.onRealFileSystem(limits: limits)
        if let vfs { environment = StorageEnvironment(vfs: vfs, fileSystem: environment.fileSystem, limits: limits) }
        environment.writeMemoryBudget = writeBudget
        environment.keyExpiryStatistics = expiredTotals
        environment.onIntegrityCheckProgress = checkSupervisor
        return try ReplicaDirectory(nodeDirectory: directory.path, owner: owner).open(
            ledgerExecutor: executor, tableExecutor: executor, writerExecutor: executor, snapshotExecutor: executor,
            readerExecutor: reader, handlers: recorder.handlers, environment: environment, random: { incarnation })
    }

    /// Converts a closed ledger to schema version 2, in which log rows had no `place` column.
    package func beforePlaces() throws {
        try dropGuards(of: ledgerPath)
        let columns = "ballot_round INTEGER NOT NULL, ballot_node INTEGER NOT NULL, stamp INTEGER NOT NULL, kind INTEGER NOT NULL"
        _ = try shell(
            ledgerPath,
            """
            CREATE TABLE rows (slot INTEGER PRIMARY KEY, \(columns), payload BLOB NOT NULL, checksum INTEGER NOT NULL);
            INSERT INTO rows SELECT * FROM log;
            DROP VIEW replica; DROP VIEW log_entries; DROP VIEW log; DROP TABLE log_rows; DROP TABLE log_segments; DROP TABLE log_places;
            DROP VIEW guide; DROP VIEW log_writes; DROP VIEW log_payloads; DROP TABLE operations; DROP TABLE operation_lists; DROP TABLE nodes;
            DROP TABLE no_grants; DROP TABLE starts; DROP TABLE peer_starts; DROP TABLE older_copy; DROP TABLE replicated_settings; ALTER TABLE migrations DROP COLUMN release;
            ALTER TABLE rows RENAME TO log; CREATE VIEW replica AS SELECT 1; CREATE VIEW log_entries AS SELECT 1;
            DELETE FROM migrations WHERE number >= 3; PRAGMA user_version = 2;
            """)
    }

    /// Copies the files in their present state, as a crash would leave them. Another process makes the copy, because closing a file here
    /// would release SQLite's locks on it.
    package func crashed() throws -> Replicas {
        let copy = Replicas(owner: owner, limits: limits)
        _ = try run("/bin/cp", ["-a", path, copy.path])
        return copy
    }
}

extension OpenReplica {
    package func close() {
        ledger.close()
        table.close()
        snapshots.close()
    }
}

/// Runs a program to its end, and returns its output.
@discardableResult
package func run(_ program: String, _ arguments: [String]) throws -> String {
    let process = Process()
    let output = Pipe()
    process.executableURL = URL(fileURLWithPath: program)
    process.arguments = arguments
    process.standardOutput = output
    process.standardError = output
    try process.run()
    let bytes = output.fileHandleForReading.readDataToEndOfFile()
    process.waitUntilExit()
    return String(decoding: bytes, as: UTF8.self).trimmingCharacters(in: .whitespacesAndNewlines)
}

/// Commands of the `sqlite3` shell after which a file's triggers no longer refuse writes.
package let withoutTriggers = [".output /dev/null", ".dbconfig enable_trigger off", ".output"]

package func shell(_ path: String, _ sql: String) throws -> String { try run("/usr/bin/env", ["sqlite3", path] + withoutTriggers + [sql]) }

/// Drops a closed file's triggers, and the views that were added with them.
package func dropGuards(of path: String) throws {
    let added =
        "SELECT format('DROP %s %s;', type, name) FROM sqlite_schema WHERE type = 'trigger' OR name IN ('key_prefixes', 'log_reach', 'keyless_operations')"
    _ = try shell(path, shell(path, added))
}
