import DecreePaxos
import DecreeSQLite

/// What the ledger has to record about a snapshot before the snapshot's file replaces the replica's table.
struct SnapshotInstallRecord: Sendable {
    let slot: Slot
    let lastEntryStamp: Stamp
    let configurationHistory: ConfigurationHistory
    /// The generation number in the name of the new table file. That file must already exist and be durable.
    let tableGeneration: UInt64
    /// Whether the snapshot came from a peer. Only then can it show that the group has admitted this replica as a member. The replica's own
    /// snapshots contain nothing that its ledger lacks.
    let isFromPeer: Bool
}

/// Switches the replica to another table file. Each switch is one synced transaction in the ledger, so that after a crash the ledger points
/// to either the old file or the new one.
extension LedgerFile {
    /// Makes a snapshot's file the current table, and compacts the log up to the snapshot's slot. The Paxos promise and all entries above
    /// that slot are kept. If the newest configuration in a peer's snapshot lists this replica as a learner, the replica becomes a member.
    mutating func recordSnapshotInstall(_ adoption: SnapshotInstallRecord) throws(StorageError) {
        let transaction = try connection.begin()
        try adoption.configurationHistory.write(connection)
        var next = acceptor
        next.tableGeneration = adoption.tableGeneration
        next.chosenUpTo = max(next.chosenUpTo, adoption.slot)
        // Compact the log up to the snapshot's slot. This replica may have accepted entries in those slots that were never chosen, and they
        // must not be mistaken for chosen ones now.
        if adoption.slot > next.compactedUpTo {
            next.compactedUpTo = adoption.slot
            next.lastCompactedEntryStamp = max(next.lastCompactedEntryStamp, adoption.lastEntryStamp)
        }
        // Become a member only if the snapshot lists this replica as a non-voting learner. If it is listed as a voter although its own
        // ledger says that it is not a member, it has lost its promises and must not vote.
        if adoption.isFromPeer, let member = adoption.configurationHistory.configurations.last?.configuration.member(identity.node),
            member.incarnation == identity.incarnation, !member.isVoter
        {
            next.bootstrapStage = .bootstrapped
        }
        next.membersChecksum = try MembershipTables.checksum(connection) ?? next.membersChecksum
        try writeMetadataAndCommit(transaction, next)
    }

    /// Returns the configurations and settings that were chosen up to `slot`, which the caller knows to be chosen. The ledger's stored
    /// `chosenUpTo` may lag behind `slot`, so the log entries between the two are searched as well.
    borrowing func configurationHistory(upTo slot: Slot) throws(StorageError) -> ConfigurationHistory {
        var known = try ConfigurationHistory.read(connection)
        known.configurations.removeAll { $0.slot > slot }
        known.settings.removeAll { $0.slot > slot }
        guard acceptor.chosenUpTo < slot else { return known }
        for row in try readIntactEntries(from: acceptor.chosenUpTo.next, through: slot) { known.addChosenEntry(row) }
        return known
    }

    borrowing func membership() throws(StorageError) -> Membership {
        Membership(
            stage: acceptor.bootstrapStage, genesis: try MembershipTables.readFoundingMembers(connection),
            reporter: try RollbackEvidenceTable.read(connection))
    }
}

extension LedgerFile {
    /// Gives up a damaged table: the ledger points to a table file that does not exist yet, so that the replica builds a new one when it is
    /// next opened. If this write is blocked, the replica just finds the damage again then.
    mutating func abandonDamagedTable(_ fileSystem: any StorageFileSystem) throws(StorageError) {
        // Choose a generation number that no file has yet: a snapshot that is about to be installed may already use the next one.
        let generation = try TableFiles(FileSystem.parentDirectory(of: path), fileSystem).nextGeneration(above: acceptor.tableGeneration)
        _ = try attemptWrite { (file) throws(StorageError) in try file.setCurrentTable(generation: generation) }
    }
}
