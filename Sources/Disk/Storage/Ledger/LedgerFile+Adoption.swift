import DecreePaxos
import DecreeSQLite

/// What the ledger has to record about a snapshot before the snapshot's file becomes the table.
struct SnapshotAdoption: Sendable {
    let slot: Slot
    let stamp: Stamp
    let group: GroupRecord
    /// The generation in the name of the file, which exists already and is durable.
    let generation: UInt64
    /// Whether the snapshot came from a peer. Only then can it show that the group has admitted this replica, since the replica's own
    /// snapshots are older than its ledger.
    let isFromPeer: Bool
}

/// How the ledger switches to another table. Each switch is one synced transaction, so that after a crash the ledger names the old table or the new
/// one.
extension LedgerFile {
    /// Makes the snapshot the current table, and lets the log begin after it. The promise stays, and so does everything accepted above the snapshot.
    /// If this replica is not a member yet, and the newest configuration in a peer's snapshot names it as a learner, it becomes a member.
    mutating func adopt(_ adoption: SnapshotAdoption) throws(StorageError) {
        let transaction = try connection.begin()
        try adoption.group.write(connection)
        var next = acceptor
        next.tableGeneration = adoption.generation
        next.chosenUpTo = max(next.chosenUpTo, adoption.slot)
        // Compact the log up to the snapshot. Its rows there may have been accepted and never chosen, and must not be mistaken for chosen
        // ones.
        if adoption.slot > next.compactedUpTo {
            next.compactedUpTo = adoption.slot
            next.compactedStamp = max(next.compactedStamp, adoption.stamp)
        }
        // Become a member only if the snapshot names this replica as a learner. If it is named as a voter and its own ledger does not say
        // that it is a member, it has forgotten its votes.
        if adoption.isFromPeer, let member = adoption.group.configurations.last?.configuration.member(identity.node),
            member.incarnation == identity.incarnation, !member.isVoter
        {
            next.stage = .bootstrapped
        }
        next.membersChecksum = try Members.checksum(connection) ?? next.membersChecksum
        try writeStateAndCommit(transaction, next)
    }

    /// Returns the configurations and settings that were chosen up to `slot`, which the caller knows to be chosen. The table may be ahead
    /// of the ledger's `chosenUpTo`, so the log's rows between the two are searched as well.
    borrowing func groupRecord(upTo slot: Slot) throws(StorageError) -> GroupRecord {
        var known = try GroupRecord.read(connection)
        known.configurations.removeAll { $0.slot > slot }
        known.settings.removeAll { $0.slot > slot }
        guard acceptor.chosenUpTo < slot else { return known }
        for row in try readIntactEntries(from: acceptor.chosenUpTo.next, through: slot) { known.addChosen(row) }
        return known
    }

    borrowing func membership() throws(StorageError) -> Membership {
        Membership(
            stage: acceptor.stage, genesis: try Members.genesis(connection), reporter: try StoredRollbackReporter.read(connection))
    }
}

extension LedgerFile {
    /// Gives up a damaged table by recording a new generation, so that the next opening builds another table. If that write is blocked, the
    /// next opening finds the damage again.
    mutating func abandonTable(_ fileSystem: any StorageFileSystem) throws(StorageError) {
        // Skip the generations that have a file: a snapshot that is about to be installed may already have the next one.
        let generation = try TableFiles(FileSystem.parentDirectory(of: path), fileSystem).nextGeneration(above: acceptor.tableGeneration)
        _ = try attemptWrite { (file) throws(StorageError) in try file.setTable(generation: generation) }
    }
}
