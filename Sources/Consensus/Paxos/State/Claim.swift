/// A message that does not depend on a pending write, so it may be sent immediately.
enum ImmediateMessage {
    case introduction(Introduction)
    case preVote(PreVote)
    case preVoteReply(PreVoteReply)
    case rejection(Rejection)
    /// Needs no sync, since the ballot was synced in phase 1. The leader's own vote counts separately, once its write is durable.
    case accept(Accept)
    case heartbeat(Heartbeat)
    /// Needs no sync, since it reports only what is durable already. It grants a lease only while the `GrantRecord` is durable.
    case heartbeatReply(HeartbeatReply)
    /// Needs no sync, since read leases are not stored.
    case readGrant(ReadGrant)
    case fetch(Fetch)
    case chosenEntries(ChosenEntries)
    case handover(Handover)

    var message: Message {
        switch self {
        case .introduction(let message): .introduction(message)
        case .preVote(let message): .preVote(message)
        case .preVoteReply(let message): .preVoteReply(message)
        case .rejection(let message): .rejection(message)
        case .accept(let message): .accept(message)
        case .heartbeat(let message): .heartbeat(message)
        case .heartbeatReply(let message): .heartbeatReply(message)
        case .readGrant(let message): .readGrant(message)
        case .fetch(let message): .fetch(message)
        case .chosenEntries(let message): .chosenEntries(message)
        case .handover(let message): .handover(message)
        }
    }
}

/// Something that a replica may rely on, or tell its peers, only once a ledger write is synced.
enum Claim: Hashable, Sendable {
    /// This replica is a candidate under this ballot, and never uses the ballot again.
    case prepare(Ballot)
    /// This replica promises the candidate's ballot.
    case promise(Ballot, to: NodeID, from: Slot)
    /// This replica has accepted everything up to here.
    case accept(Acknowledgement)
    case storeFetchedEntries(from: Slot, upTo: Slot)
    /// The ledger holds the entries of all slots up to `upTo`, which was the chosen index when a new ballot began.
    case storeChosenRows(upTo: Slot)
    case enterStage(Stage)
    /// This replica has stored the ID of a peer's current process (its boot), and so may address messages to that process.
    case storePeerBoot(ReplicaIdentity)
    /// The ledger says that this replica may have granted a lease, so leaders may count on its grants.
    case recordGrants

    func permitsSending(_ message: Message) -> Bool {
        switch (message, self) {
        case (.prepare(let message), .prepare(let ballot)): message.ballot == ballot
        case (.promise(let message), .promise(let ballot, _, _)): message.ballot == ballot
        case (.accepted(let message), .accept(let acknowledgement)): message.acknowledgement == acknowledgement
        case (.mark(let message), .accept(let accepted)): message.ballot == accepted.ballot && message.upTo <= accepted.upTo
        default: false
        }
    }
}
