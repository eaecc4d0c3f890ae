import DecreeHashing
import DecreePaxos
import DecreeSQLite

/// Computes the checksums of the ledger's `acceptor` and `identity` rows, and one over the group's members and settings. They are part of
/// the disk format and must never change.
enum LedgerChecksum {
    static func of(_ acceptor: AcceptorRow) -> UInt64 {
        var state = Checksum.combine(acceptor.promise.round, UInt64(acceptor.promise.node.rawValue))
        state = Checksum.combine(state, acceptor.chosenUpTo.rawValue)
        state = Checksum.combine(state, acceptor.compactedUpTo.rawValue)
        state = Checksum.combine(state, acceptor.lastCompactedEntryStamp.rawValue)
        state = Checksum.combine(state, UInt64(acceptor.bootstrapStage.rawValue))
        state = Checksum.combine(state, acceptor.tableGeneration)
        return Checksum.combine(state, acceptor.membersChecksum)
    }

    static func of(_ identity: LedgerIdentity) -> UInt64 {
        var state = Checksum.combine(UInt64(identity.owner.node.rawValue), UInt64(identity.owner.shard.rawValue))
        for name in [identity.owner.cluster, identity.owner.nodeName, identity.owner.shardName] {
            state = Checksum.of(Array(name.utf8), seed: state)
        }
        state = Checksum.combine(state, identity.replica.incarnation.rawValue)
        state = Checksum.combine(state, identity.replica.boot.count)
        state = Checksum.combine(state, identity.restoreOrigin.slot.rawValue)
        return Checksum.combine(state, identity.restoreOrigin.hash)
    }

    /// The checksum over the group's members and settings. It depends on the order, so the arguments must be sorted: `genesis` by node,
    /// `configurations` by number, `settings` by slot.
    static func of(genesis: [Configuration.Member], configurations: [ChosenConfiguration], settings: [ReplicatedSettingsTable.Row])
        -> UInt64
    {
        // Start from 0, so that the checksum of no members equals the default `membersChecksum` of a new ledger.
        var state: UInt64 = 0
        for member in genesis { state = combine(member, to: state) }
        for chosen in configurations {
            state = Checksum.combine(state, chosen.slot.rawValue)
            state = Checksum.combine(state, chosen.configuration.number)
            for member in chosen.configuration.members { state = combine(member, to: state) }
        }
        for chosen in settings {
            state = Checksum.combine(state, chosen.slot.rawValue)
            state = Checksum.combine(state, UInt64(chosen.featureLevel) << 32 | UInt64(chosen.paxosAlpha))
        }
        return state
    }

    private static func combine(_ member: Configuration.Member, to state: UInt64) -> UInt64 {
        let state = Checksum.combine(state, UInt64(member.node.rawValue) << 1 | (member.isVoter ? 1 : 0))
        return Checksum.combine(state, member.incarnation.rawValue)
    }

    /// Adds checksums to a ledger from a schema version that had none. An invalid row gets no checksum, so that opening the ledger reports
    /// it as damaged.
    static func addMissingChecksums(_ connection: borrowing Connection) throws(StorageError) {
        if let identity = try LedgerIdentity.readUnchecked(connection)?.identity {
            try connection.prepare("UPDATE identity SET checksum = ?1").run(with: of(identity))
        }
        let row = try connection.prepare(AcceptorRow.selectSQL)
        guard try row.step(), var acceptor = AcceptorRow.decode(row)?.acceptor else { return }
        row.reset()
        if let checksum = try MembershipTables.checksum(connection) { acceptor.membersChecksum = checksum }
        try acceptor.upsert(with: try connection.prepare(AcceptorRow.upsertSQL))
    }
}
