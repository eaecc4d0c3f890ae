package import DecreeCommands
package import DecreeRows

/// A message about a shard between two nodes: from its client to its leader, back, or between its replicas.
package enum ServiceMessage: Hashable, Sendable {
    /// Asks the leader to propose this `SessionCommand`, given in its byte form. `previous` is the sequence sent just before it, or 0 at
    /// the start of a run. A leader that has not proposed `previous` refuses the command, so that one session's commands stay in order.
    case propose(session: SessionID, sequence: UInt64, previous: UInt64, command: [UInt8])
    /// The outcome of a command, from the leader that applied it.
    case outcome(session: SessionID, sequence: UInt64, Outcome)
    /// The sender of this message did not propose the command.
    case refused(session: SessionID, sequence: UInt64, Refusal)
    /// The leader has the command, which waits there. Later commands of other connections pass it.
    case waiting(session: SessionID, sequence: UInt64)
    /// The group has reached this feature level. For nodes without a replica.
    case level(UInt16)
    /// The queries of one `connection` are read in their order, and those of connection 0 in any. Without one, all of the sender's are in order.
    case query(token: UInt64, Query, connection: UInt64? = nil)
    case answer(token: UInt64, Outcome)
    case queryRefused(token: UInt64, Refusal)
    /// The answer has `byteCount` bytes, which is more than a message may have.
    case answerTooLarge(token: UInt64, byteCount: UInt64)
    indirect case snapshotWanted(SnapshotRequest)
    indirect case snapshotChunk(SnapshotChunk)
    /// The sender has no snapshot at the requested slot or above, and is not making one. Another replica may have one.
    case snapshotUnavailable
    /// The sender is making a snapshot for the receiver, and has got further since it last said so.
    case snapshotInProgress
    /// Tells the leader the hash of a follower's table at one slot. `isCopy`: the table came from a peer, and no quorum has had the same
    /// since.
    case tableHash(slot: UInt64, hash: UInt64, isCopy: Bool)
    /// Asks for the hash of the receiver's rows at this slot. The receiver answers with `rowsHash` if it knows the hash.
    case rowsHashWanted(slot: UInt64)
    case rowsHash(slot: UInt64, hash: UInt64, isCopy: Bool)
    /// The sender has no replica of the shard. The answer to the introduction of a replica.
    case noReplica
    /// The sender leads the shard from now on. For nodes without a replica, which no heartbeat tells so.
    case leads
    /// Asks a member of the group to tell the sender for a while which keys change.
    case changesWanted
    /// What an applied command has changed; nil if any key may have changed. The numbers ascend by one, so that the receiver notices a gap. An
    /// answer without changes has the number of the message before it.
    indirect case changes(number: UInt64, KeyChanges?)
}

package enum Refusal: Hashable, Sendable {
    /// The sender does not lead. Names the node that it takes for the leader, if it knows one.
    case notLeader(UInt16?)
    /// A limit has been reached.
    case busy
    /// The leader or a majority has no room on its disks.
    case diskFull
}

extension ServiceMessage {
    package var comesFromLeader: Bool {
        switch self {
        case .outcome, .answer, .refused(_, _, .busy), .refused(_, _, .diskFull): true
        default: false
        }
    }

    /// The feature level that its receiver has to support. An older program would end the stream at it, and does without it.
    package var neededLevel: UInt16 {
        switch self {
        case .waiting, .level: 4
        case .query(_, .script, _): 6
        case .snapshotInProgress: 7
        default: 1
        }
    }

    /// The largest answer that a node of release 0.2.0 takes.
    package static let earlierAnswerBytesMax: Int = 15 << 20

    /// What a node below feature level 3 gets instead, since it would end the stream at an outcome that it does not know. It may have no replica
    /// of the shard, and so not hold the level down. Nil if it gets nothing: it asks again, and takes a late outcome like any other.
    package var forEarlierRelease: ServiceMessage? {
        switch self {
        case .outcome(_, _, .failed(.deferred)), .outcome(_, _, .failed(.locked)): nil
        case .outcome(let session, let sequence, .failed(.undecided)):
            .outcome(session: session, sequence: sequence, .failed(.expiryPending))
        case .answer(let token, .failed(.undecided)): .queryRefused(token: token, .busy)
        // The answer to this one tells the coordinator that the shard takes no part in transactions yet.
        case .query(let token, .part, _): .query(token: token, .count)
        case .answer(let token, .failed(.locked)): .queryRefused(token: token, .notLeader(nil))
        case .answer(let token, let outcome) where outcome.byteCount > Self.earlierAnswerBytesMax:
            .answerTooLarge(token: token, byteCount: UInt64(outcome.byteCount))
        default: self
        }
    }
}
