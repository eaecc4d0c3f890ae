package import DecreePaxos
package import DecreeSQLite
import DecreeShardState

/// Creates a replica's directory from a backup, while the node is stopped.
///
/// The replica gets a new incarnation (its random identity) and has promised nothing. It votes only once all bootstrap members of its group
/// hold the same backup. It has the backup's keys but not its client sessions, because no client of the old cluster continues one. A
/// witness stores no keys, and records only the backup's slot and hash.
package enum ReplicaRestore {
    /// Restores the snapshot file `backup`, which stays unchanged, into the empty directory of `replica`. On return everything is durable.
    /// After a failure the node's `RESTORING` marker file remains, and keeps the node from starting on the leftover files.
    package static func restore(
        _ backup: String, to replica: ReplicaDirectory, environment: StorageEnvironment = .onRealFileSystem(), random: () -> UInt64
    ) throws(StorageError) -> BootstrapOrigin {
        let fileSystem = environment.fileSystem
        try fileSystem.makeDirectory(replica.path)
        guard try fileSystem.sortedDirectoryEntries(of: replica.path).isEmpty else {
            throw StorageError(.other, "\(replica.path) is not empty: a backup is restored into a new directory, never over anything")
        }
        let copy = replica.path + "/restoring.sqlite"
        if !replica.createsReplicaAsWitness { try fileSystem.copy(backup, to: copy) }
        let contents = try VerifiedSnapshotMetadata(path: replica.createsReplicaAsWitness ? backup : copy, vfs: environment.vfs)
        guard contents.tableState.owner.shardName == replica.owner.shardName else {
            throw StorageError(
                .foreign, "\(backup) is a backup of shard \(contents.tableState.owner.shardName), not of \(replica.owner.shardName)")
        }
        // Members compare this slot and hash at bootstrap, to confirm that they have the same backup. The hash leaves out the sessions,
        // since a restore drops them.
        let origin = BootstrapOrigin(slot: contents.tableState.appliedUpTo, hash: contents.tableState.keyRowsChecksum)
        guard origin.slot > .none else { throw StorageError(.other, "\(backup) holds nothing: an empty replica needs no backup") }
        let incarnation = Incarnation(random: random(), isWitness: replica.createsReplicaAsWitness)
        let expected = TableState(owner: replica.owner, incarnation: incarnation, fileGeneration: 0)
        if replica.createsReplicaAsWitness { try SnapshotFile.createEmptyWitnessTable(copy, of: expected, at: origin.slot, environment) }
        try StoredACLUsers.erase(fromBackupCopy: copy, vfs: environment.vfs)
        let checksums = try PageChecksumLoader(tablePath: copy, environment: environment).computeFromFile()
        let table = try TableFiles(replica.path, fileSystem).convertSnapshotToNextTable(
            copy, checksums: checksums, as: expected, forgetsSessions: true, environment
        ).state
        // Ignore a failure to create the symlink to the table's file. The node tries again when it starts, and reports a failure then.
        TableFiles(replica.path, fileSystem).pointTableSymlink(to: table.fileGeneration) { _ in }
        // The ledger comes last: without one, the directory is not a replica.
        let fresh = LedgerFile.InitialState(
            incarnation: incarnation, tableGeneration: table.fileGeneration, restoreOrigin: origin,
            lastRestoredStamp: contents.tableState.lastAppliedStamp)
        _ = try LedgerFile(
            path: ReplicaDirectory.ledgerPath(replica.path), environment: environment, owner: replica.owner, start: .new(fresh),
            startNumber: ReplicaDirectory.nonzeroBootNumber(random()))
        try fileSystem.syncDirectory(replica.path)
        return origin
    }
}

extension StorageFileSystem {
    /// Copies a file that no connection has open, chunk by chunk, without syncing the copy. Returns false if the file is empty, or shrinks
    /// meanwhile.
    @discardableResult package func copy(_ path: String, to other: String) throws(StorageError) -> Bool {
        guard let byteCount = try byteCount(of: path) else { throw StorageError(.other, "\(path) is missing") }
        var offset: UInt64 = 0
        while offset < byteCount {
            let chunk = try read(path, at: offset, count: SnapshotChunk.bytesMax)
            guard !chunk.isEmpty else { return false }
            try write(chunk, to: other, at: offset)
            offset += UInt64(chunk.count)
        }
        return byteCount > 0
    }
}
