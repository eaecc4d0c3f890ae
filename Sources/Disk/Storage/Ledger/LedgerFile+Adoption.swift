import DecreePaxos
import DecreeSQLite

/// What the ledger has to record about a snapshot before the snapshot's file replaces the replica's table.
struct SnapshotAdoption: Sendable {
    let slot: Slot
    let stamp: Stamp
    let group: GroupRecord
    /// The generation number in the name of the new table file. That file must already exist and be durable.
    let generation: UInt64
    /// Whether the snapshot came from a peer. Only a peer's snapshot can show that the group has admitted this replica as a member, since
    /// its own snapshots contain nothing that its ledger does not know.
    let isFromPeer: Bool
}

/// Switches the replica to another table file. Each switch is one synced transaction in the ledger, so that after a crash the ledger points
/// to either the old file or the new one.
extension LedgerFile {
    /// Makes a snapshot's file the current table, and compacts the log up to the snapshot's slot. The Paxos promise and all entries above
    /// that slot are kept. If the newest configuration in a peer's snapshot lists this replica as a learner, the replica becomes a member.
    mutating func adopt(_ adoption: SnapshotAdoption) throws(StorageError) {
        let transaction = try connection.begin()
        try adoption.group.write(connection)
        var next = acceptor
        next.tableGeneration = adoption.generation
        next.chosenUpTo = max(next.chosenUpTo, adoption.slot)
        // Compact the log up to the snapshot's slot. This replica may hold entries there that it accepted but that were never chosen, and
        // they must not pass for chosen ones now.
        if adoption.slot > next.compactedUpTo {
            next.compactedUpTo = adoption.slot
            next.compactedStamp = max(next.compactedStamp, adoption.stamp)
        }
        // Become a member only if the snapshot lists this replica as a learner. A replica that is listed as a voter, but is no member
        // according to its own ledger, has lost its promises and must not vote.
        if adoption.isFromPeer, let member = adoption.group.configurations.last?.configuration.member(identity.node),
            member.incarnation == identity.incarnation, !member.isVoter
        {
            next.stage = .bootstrapped
        }
        next.membersChecksum = try Members.checksum(connection) ?? next.membersChecksum
        try writeStateAndCommit(transaction, next)
    }

    /// Returns the configurations and settings that were chosen up to `slot`, which the caller knows to be chosen. The ledger's stored
    /// `chosenUpTo` may lag behind `slot`, so the log entries between the two are searched as well.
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
    /// Gives up a damaged table: the ledger points to a table file that does not exist yet, so that the replica builds a new one when it is
    /// next opened. If this write is blocked, the replica just finds the damage again then.
    mutating func abandonTable(_ fileSystem: any StorageFileSystem) throws(StorageError) {
        // Choose a generation number that no file has yet: a snapshot that is about to be installed may already use the next one.
        let generation = try TableFiles(FileSystem.parentDirectory(of: path), fileSystem).nextGeneration(above: acceptor.tableGeneration)
        _ = try attemptWrite { (file) throws(StorageError) in try file.setTable(generation: generation) }
    }
}
