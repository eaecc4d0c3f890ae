import DecreePaxos
import DecreeSQLite

/// What the ledger has to record about a snapshot before the snapshot's file becomes the table.
struct Adoption: Sendable {
    let slot: Slot
    let stamp: Stamp
    let group: GroupRecord
    /// The generation in the name of the file, which exists already and is durable.
    let generation: UInt64
    /// A peer's snapshot tells which replicas the group has admitted. A replica's own snapshot is older than its ledger, and tells nothing new.
    let isOfPeer: Bool
}

/// How the ledger switches to another table. Each switch is one synced transaction, so that after a crash the ledger names the old table or the new
/// one.
extension LedgerFile {
    /// Makes the snapshot the current table, and lets the log begin after it. The promise stays, and so does everything accepted above the snapshot.
    /// If this replica is not a member yet, and the newest configuration in a peer's snapshot names it as a learner, it becomes a member.
    mutating func adopt(_ adoption: Adoption) throws(StorageError) {
        let transaction = try connection.begin()
        try adoption.group.write(connection)
        var next = acceptor
        next.tableGeneration = adoption.generation
        next.chosenUpTo = max(next.chosenUpTo, adoption.slot)
        // Rows below the snapshot's slot may have been accepted and never chosen. They must not be mistaken for chosen rows.
        if adoption.slot > next.compactedUpTo {
            next.compactedUpTo = adoption.slot
            next.compactedStamp = max(next.compactedStamp, adoption.stamp)
        }
        // A replica that is named as a voter is not a learner. If its own ledger does not say that it is a member, it has forgotten its votes.
        if adoption.isOfPeer, let member = adoption.group.configurations.last?.configuration.member(identity.node),
            member.incarnation == identity.incarnation, !member.isVoter
        {
            next.stage = .bootstrapped
        }
        next.membersChecksum = try Members.checksum(connection) ?? next.membersChecksum
        try finish(transaction, next)
    }

    /// What was chosen about the group up to `slot`. The table may be ahead of what the ledger knows to be chosen. The log's rows in between are then
    /// chosen too, and may hold configurations and settings.
    borrowing func group(upTo slot: Slot) throws(StorageError) -> GroupRecord {
        var known = try GroupRecord.read(connection)
        known.configurations.removeAll { $0.slot > slot }
        known.settings.removeAll { $0.slot > slot }
        guard acceptor.chosenUpTo < slot else { return known }
        for row in try entries(from: acceptor.chosenUpTo.next, through: slot) { known.take(row) }
        return known
    }

    borrowing func membership() throws(StorageError) -> Membership {
        Membership(
            stage: acceptor.stage, genesis: try Members.genesis(connection), reporter: try StoredReporter.read(connection))
    }
}

extension LedgerFile {
    /// Names a new generation, so that the next opening makes another table. If an obstacle prevents that, the damage is found again.
    mutating func abandonTable(_ fileSystem: any StorageFileSystem) throws(StorageError) {
        // A snapshot that is about to be adopted may have the next name already.
        let generation = try TableFiles(FileSystem.parent(of: path), fileSystem).nextGeneration(above: acceptor.tableGeneration)
        _ = try attempt { (file) throws(StorageError) in try file.setTable(generation: generation) }
    }
}
