/// What a replica durably remembers of a peer. It serves to detect that the peer's directory was restored from an older copy.
package struct PeerMemory: Hashable, Sendable {
    /// The peer's last boot that this replica addressed messages to.
    package let replica: ReplicaIdentity
    /// The highest ballot of that incarnation that this replica has promised.
    package let promised: Ballot

    package init(replica: ReplicaIdentity, promised: Ballot) {
        self.replica = replica
        self.promised = promised
    }
}

/// What the sender of an introduction remembers of the receiver's incarnation. The remembered boot is in `Envelope.to`.
package struct RememberedVotes: Hashable, Sendable {
    /// The highest of the receiver's ballots that the sender has promised.
    package let promised: Ballot
    /// The newest acknowledgement that the sender has received from the receiver.
    package let acknowledgement: Acknowledgement

    package init(promised: Ballot, acknowledgement: Acknowledgement) {
        self.promised = promised
        self.acknowledgement = acknowledgement
    }

    package static let nothing = RememberedVotes(promised: .zero, acknowledgement: .none)
}

/// Something that a peer remembers of a replica, and that the replica's ledger does not hold.
package enum RollbackEvidence: Hashable, Sendable {
    /// The peer remembers this boot, which is not among the starts in the replica's ledger.
    case start(Boot)
    /// The replica was a candidate under this ballot.
    case ballot(Ballot)
    /// The replica has acknowledged this slot.
    case acknowledgement(Slot)
}
