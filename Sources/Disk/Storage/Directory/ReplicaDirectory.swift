package import DecreeSQLite

/// The directory of one replica, `DIR/shard/`, and the names of the files in it (docs/internals/files.md). It holds the ledger, the table
/// and the snapshots. An open database file must never be replaced, so each new table gets a file with the next number, its generation, and
/// the ledger records which generation is current.
package struct ReplicaDirectory: Hashable, Sendable {
    package let path: String
    /// The node's data directory, which holds the lock file `LOCK` and the disk space reserve `RESERVE`.
    let nodeDirectory: String
    package let owner: ReplicaOwner
    /// Whether a replica that is created here becomes a witness, which votes and stores no keys. An existing replica keeps its role.
    let createsReplicaAsWitness: Bool
    /// Whether a replica that is created here replaces one whose files were lost. It then begins as a non-member of its Paxos group, so
    /// that it never founds a second, empty group.
    package var replacesLostReplica = false

    /// Names the replica's directory: `folder` in `nodeDirectory`, by default the shard's name. `nodeDirectory` must exist, and the caller
    /// must hold its `NodeDirectoryLock` for as long as the replica is open.
    package init(nodeDirectory: String, owner: ReplicaOwner, folder: String? = nil, createsReplicaAsWitness: Bool = false)
        throws(StorageError)
    {
        guard !owner.shardName.isEmpty, !owner.shardName.hasPrefix("."), !owner.shardName.contains("/") else {
            throw StorageError(.other, "a shard's name is a directory's name: '\(owner.shardName)' can't be one")
        }
        path = nodeDirectory + "/" + (folder ?? owner.shardName)
        self.nodeDirectory = nodeDirectory
        self.owner = owner
        self.createsReplicaAsWitness = createsReplicaAsWitness
    }

    /// Whether the ledger file is missing or empty although the directory has a table file or the ledger's `-end` file (`LedgerEndMarker`).
    /// That proves that the ledger was lost, since a replica syncs its ledger before it creates either.
    package static func hasLostLedger(_ directory: String, _ fileSystem: any StorageFileSystem) throws(StorageError) -> Bool {
        guard try fileSystem.byteCount(of: ledgerPath(directory)) ?? 0 == 0 else { return false }
        if try fileSystem.byteCount(of: endMarkerPath(ofLedger: ledgerPath(directory))) != nil { return true }
        return try TableFiles(directory, fileSystem).hasOrHadTableFile()
    }

    /// Zeroes the checksum of the WAL index (`-shm`), so that SQLite rebuilds the index. An outdated index would hide commits, and SQLite
    /// rebuilds it unprompted only if no other program has the file open. Opening the `-shm` here drops no POSIX lock, since this process
    /// has no connection yet.
    static func invalidateWALIndex(of path: String, _ fileSystem: any StorageFileSystem) throws(StorageError) {
        let headerChecksum: Range<UInt64> = 40..<48
        guard try fileSystem.byteCount(of: path + "-shm") ?? 0 >= headerChecksum.upperBound else { return }
        try fileSystem.write([UInt8](repeating: 0, count: headerChecksum.count), to: path + "-shm", at: headerChecksum.lowerBound)
    }

    static func ledgerPath(_ directory: String) -> String { directory + "/ledger.sqlite" }

    static func endMarkerPath(ofLedger path: String) -> String { path + "-end" }

    static func tablePath(_ directory: String, generation: UInt64) -> String {
        directory + "/" + tableFileName(generation: generation)
    }

    static func tableFileName(generation: UInt64) -> String { tableFilePrefix + zeroPadded(generation) + tableFileSuffix }

    static func snapshotsPath(_ directory: String) -> String { directory + "/snapshots" }

    /// Returns the generation number in a table file's name, such as 7 for `table-000007.sqlite`. Returns nil for any other name.
    static func tableGeneration(ofName name: Substring) -> UInt64? {
        guard name.hasPrefix(tableFilePrefix), name.hasSuffix(tableFileSuffix) else { return nil }
        let generation = UInt64(name.dropFirst(tableFilePrefix.count).dropLast(tableFileSuffix.count))
        // Accept only the exact spelling, so that a mistyped `table-1.sqlite` is not taken for generation 1. Refuse a huge number, since
        // the next generation could overflow.
        return generation.flatMap { $0 < .max / 4 && tableFileName(generation: $0) == name ? $0 : nil }
    }

    private static let tableFilePrefix = "table-"
    private static let tableFileSuffix = ".sqlite"

    private static func zeroPadded(_ generation: UInt64) -> String {
        let digits = String(generation)
        return String(repeating: "0", count: max(0, 6 - digits.count)) + digits
    }
}
