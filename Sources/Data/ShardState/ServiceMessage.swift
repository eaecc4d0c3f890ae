package import DecreeCommands
package import DecreeRows

/// A message about a shard between two nodes: between the shard's client and its leader, or between its replicas.
package enum ServiceMessage: Hashable, Sendable {
    /// Asks the leader to propose this encoded `SessionCommand`. `previous` is the sequence number sent just before it, or 0 if it begins a
    /// new series. A leader that has not proposed `previous` refuses the command, so that a session's commands stay in order.
    case propose(session: SessionID, sequence: UInt64, previous: UInt64, command: [UInt8])
    /// The outcome of a command, from the leader that applied it.
    case outcome(session: SessionID, sequence: UInt64, Outcome)
    /// The sender of this message did not propose the command.
    case refused(session: SessionID, sequence: UInt64, Refusal)
    /// The command is waiting at the leader. Later commands of other connections overtake it.
    case waiting(session: SessionID, sequence: UInt64)
    /// Tells a node without a replica which feature level the group has reached.
    case level(UInt16)
    /// Asks the receiver to run a query. Queries with the same `connection` run in order, except that those of connection 0 run in any
    /// order. If `connection` is nil, all of the sender's queries run in order.
    case query(token: UInt64, Query, connection: UInt64? = nil, vote: QueryVote? = nil)
    case answer(token: UInt64, Outcome)
    case queryRefused(token: UInt64, Refusal)
    /// The answer has `byteCount` bytes, which exceeds the maximum size of a message.
    case answerTooLarge(token: UInt64, byteCount: UInt64)
    indirect case snapshotWanted(SnapshotRequest)
    indirect case snapshotChunk(SnapshotChunk)
    /// The sender has no snapshot at the requested slot or above, and is not making one. Another replica may have one.
    case snapshotUnavailable
    /// The sender is making a snapshot for the receiver, and has made progress since its last such message.
    case snapshotInProgress
    /// Tells the leader the hash of a follower's table at one slot. `isCopy` means that the table was copied from a peer, and no quorum has
    /// confirmed its hash since.
    case tableHash(slot: UInt64, hash: UInt64, isCopy: Bool)
    /// Asks for the hash of the receiver's rows at this slot. The receiver answers with `rowsHash` if it knows the hash.
    case rowsHashWanted(slot: UInt64)
    case rowsHash(slot: UInt64, hash: UInt64, isCopy: Bool)
    /// The sender has no replica of the shard. Sent in reply to a replica's introduction.
    case noReplica
    /// The sender has yet to open its replica after its start. Sent in reply to a replica's introduction.
    case replicaIsOpening
    /// Tells a node without a replica that the sender now leads the shard. Replicas learn that from heartbeats.
    case leads
    /// Subscribes the sender, for a limited time, to the key changes of a member of the group.
    case changesWanted
    /// Tells a subscriber which keys a command changed; nil means that any key may have changed. `number` counts up, so that the receiver
    /// can detect a lost message. An answer without changes repeats the previous number.
    indirect case changes(number: UInt64, KeyChanges?)
}

/// Sent with a query: the sender's replica followed the receiver after the query had arrived at the sender's node. Among three voters, the
/// leader then needs no round (docs/internals/reads.md, "Rounds").
package struct QueryVote: Hashable, Sendable {
    /// The round of the receiver's ballot.
    package let ballotRound: UInt64
    package let incarnation: UInt64

    package init(ballotRound: UInt64, incarnation: UInt64) {
        self.ballotRound = ballotRound
        self.incarnation = incarnation
    }
}

package enum Refusal: Hashable, Sendable {
    /// The sender is not the leader. Names the node that it believes to be the leader, if any.
    case notLeader(UInt16?)
    /// A limit has been reached.
    case busy
    /// The leader or a majority is out of disk space.
    case diskFull
}

extension ServiceMessage {
    package var comesFromLeader: Bool {
        switch self {
        case .outcome, .answer, .refused(_, _, .busy), .refused(_, _, .diskFull): true
        default: false
        }
    }

    /// Whether the first wire version lacks the message or a field of it. A query needs its `connection`, or it would be ordered with all
    /// other clients' queries. A snapshot request needs its sender's feature level, or it might be refused.
    package var needsNegotiatedVersion: Bool {
        switch self {
        case .query, .snapshotWanted, .replicaIsOpening: true
        default: false
        }
    }
}
