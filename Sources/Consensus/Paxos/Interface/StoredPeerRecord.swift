/// What a replica durably remembers of a peer. It serves to detect that the peer's directory was restored from an older copy.
package struct StoredPeerRecord: Hashable, Sendable {
    /// The peer's identity, including the last of its process starts (boots) that this replica has addressed messages to.
    package let replica: ReplicaIdentity
    /// The highest ballot that this replica has promised to that incarnation of the peer.
    package let promised: Ballot

    package init(replica: ReplicaIdentity, promised: Ballot) {
        self.replica = replica
        self.promised = promised
    }
}

/// The votes that the sender of an introduction remembers having exchanged with the receiver. From these, the receiver can tell that its
/// directory was rolled back. The remembered boot is in `Envelope.to`.
package struct RememberedVotes: Hashable, Sendable {
    /// The highest ballot that the sender has promised to the receiver.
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
    /// The peer remembers this process start (boot) of the replica, but the replica's ledger does not list it.
    case start(Boot)
    /// The peer has promised this ballot to the replica, but the replica's ledger has only a lower one.
    case ballot(Ballot)
    /// The peer remembers that the replica acknowledged this slot, but the replica's ledger lacks it.
    case acknowledgement(Slot)
}
