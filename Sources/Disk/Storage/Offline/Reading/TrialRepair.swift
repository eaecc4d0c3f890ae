import DecreePaxos
import DecreeSQLite
import Glibc

/// Finds out whether a stopped node would repair a damaged file by itself, by doing so in a temporary directory. Without the space for
/// that, the answer is no.
enum TrialRepair {
    static func succeeds(onLedgerIn directory: String) -> Bool {
        withTemporaryDirectory { (temporary) throws(StorageError) in
            let (path, copyPath) = (ReplicaDirectory.ledgerPath(directory), ReplicaDirectory.ledgerPath(temporary))
            guard try LedgerSalvage.copyIfProven(from: path, to: copyPath, .onRealFileSystem()) != nil else { return false }
            // An older `-wal` proves an older ledger, which the start would refuse.
            try StoredReplica(directory: temporary).checkLedgerIsNotBehindTable(in: directory)
            return true
        } ?? false
    }

    /// Returns the slot of the repaired table, or nil if there is no proof.
    static func slot(ofTableIn replica: StoredReplica) -> Slot? {
        let name: Substring = replica.tablePath.split(separator: "/").last ?? ""
        guard let generation = ReplicaDirectory.tableGeneration(ofName: name) else { return nil }
        let expected = TableState(owner: replica.owner, incarnation: replica.identity.incarnation, fileGeneration: generation)
        let repair = TableRepair(expected: expected, tablePath: replica.tablePath, environment: .onRealFileSystem())
        return withTemporaryDirectory { (temporary) throws(StorageError) in
            try repair.copyIfProven(to: temporary + "/copy.sqlite", reaching: replica.compactedUpTo)?.appliedUpTo
        } ?? nil
    }

    private static func withTemporaryDirectory<Value>(_ body: (String) throws(StorageError) -> Value) -> Value? {
        var template: [CChar] = Array(((getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp") + "/decree-verify-XXXXXX").utf8CString)
        guard mkdtemp(&template) != nil else { return nil }
        let directory = String(decoding: template.dropLast().map(UInt8.init(truncatingIfNeeded:)), as: UTF8.self)
        defer {
            for name in (try? FileSystem().names(in: directory)) ?? [] { unlink("\(directory)/\(name)") }
            rmdir(directory)
        }
        return try? body(directory)
    }
}
