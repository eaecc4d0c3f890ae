package import DecreeSQLite

/// The directory of one replica, `DIR/shard/`, and the names of the files in it (docs/internals/files.md). It holds the ledger, the table
/// and the snapshots. An open database file must never be replaced, so each new table gets a file with the next number, its generation, and
/// the ledger records which generation is current.
package struct ReplicaDirectory: Hashable, Sendable {
    package let path: String
    /// The node's directory, which holds `LOCK` and `RESERVE`.
    let nodeDirectory: String
    package let owner: ReplicaOwner
    /// Whether a new replica here is a witness. An existing replica keeps its role.
    let makesWitness: Bool
    /// Whether a new replica here replaces a lost one. It then begins as a non-member, and so never bootstraps an empty group.
    package var replacesLostReplica = false

    /// `nodeDirectory` exists, and the caller holds its `NodeLock` for as long as the replica is open. `folder` lies in it, and is by default
    /// named after the shard.
    package init(nodeDirectory: String, owner: ReplicaOwner, folder: String? = nil, makesWitness: Bool = false) throws(StorageError) {
        guard !owner.shardName.isEmpty, !owner.shardName.hasPrefix("."), !owner.shardName.contains("/") else {
            throw StorageError(.other, "a shard's name is a directory's name: '\(owner.shardName)' can't be one")
        }
        path = nodeDirectory + "/" + (folder ?? owner.shardName)
        self.nodeDirectory = nodeDirectory
        self.owner = owner
        self.makesWitness = makesWitness
    }

    /// Whether the directory has a table while its ledger is missing or empty. That proves a loss, since a ledger is durable before its
    /// first table is made.
    package static func hasLostLedger(_ directory: String, _ fileSystem: any StorageFileSystem) throws(StorageError) -> Bool {
        guard try fileSystem.byteCount(of: ledgerPath(directory)) ?? 0 == 0 else { return false }
        return try TableFiles(directory, fileSystem).hasOrHadTable()
    }

    static func ledgerPath(_ directory: String) -> String { directory + "/ledger.sqlite" }

    static func tablePath(_ directory: String, generation: UInt64) -> String {
        directory + "/" + tableName(generation: generation)
    }

    static func tableName(generation: UInt64) -> String { tablePrefix + zeroPadded(generation) + tableSuffix }

    static func snapshotsPath(_ directory: String) -> String { directory + "/snapshots" }

    /// Returns the generation in the name of a table's file, or nil for any other name.
    static func tableGeneration(ofName name: Substring) -> UInt64? {
        guard name.hasPrefix(tablePrefix), name.hasSuffix(tableSuffix) else { return nil }
        let generation = UInt64(name.dropFirst(tablePrefix.count).dropLast(tableSuffix.count))
        // Accept only the exact spelling, so that a mistyped `table-1.sqlite` is not taken for generation 1. Refuse a huge number, since
        // the next generation could overflow.
        return generation.flatMap { $0 < .max / 4 && tableName(generation: $0) == name ? $0 : nil }
    }

    private static let tablePrefix = "table-"
    private static let tableSuffix = ".sqlite"

    private static func zeroPadded(_ generation: UInt64) -> String {
        let digits = String(generation)
        return String(repeating: "0", count: max(0, 6 - digits.count)) + digits
    }
}
