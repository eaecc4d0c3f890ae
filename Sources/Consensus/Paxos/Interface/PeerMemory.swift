/// What a replica remembers of a peer, across its own restarts too. It is evidence against an older copy of that peer's directory.
package struct PeerMemory: Hashable, Sendable {
    /// The peer's last start that messages were addressed to.
    package let replica: ReplicaIdentity
    /// The highest ballot of that incarnation that this replica has promised.
    package let promised: Ballot

    package init(replica: ReplicaIdentity, promised: Ballot) {
        self.replica = replica
        self.promised = promised
    }
}

/// What an introduction tells its receiver about the receiver's own incarnation. The envelope adds the start that it is addressed to.
package struct Recollection: Hashable, Sendable {
    /// The highest of the receiver's ballots that the sender has promised.
    package let promised: Ballot
    /// The newest acknowledgement that the sender has received from the receiver.
    package let acknowledgement: Acknowledgement

    package init(promised: Ballot, acknowledgement: Acknowledgement) {
        self.promised = promised
        self.acknowledgement = acknowledgement
    }

    package static let nothing = Recollection(promised: .zero, acknowledgement: .none)
}

/// Something that a peer remembers of a replica, and that the replica's ledger does not hold.
package enum RollbackEvidence: Hashable, Sendable {
    /// The replica was started with this count and number, which are not among the starts in its ledger.
    case start(Boot)
    /// The replica was a candidate under this ballot.
    case ballot(Ballot)
    /// The replica has acknowledged this slot.
    case acknowledgement(Slot)
}
