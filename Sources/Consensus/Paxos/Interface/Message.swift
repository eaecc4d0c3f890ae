/// What replicas of one group send each other. A message may be lost, duplicated, delayed and reordered.
package enum Message: Hashable, Sendable {
    /// Says who the sender is, and what it knows of the group's bootstrap. It also answers a message that was addressed to an earlier
    /// incarnation of the sender.
    case introduction(Introduction)
    /// Asks whether the receiver would promise this ballot, before an election writes anything (Ongaro's thesis, §9.6). During phase 1, a
    /// candidate also sends it as a keep-alive to those who have promised: it says that the candidate still waits for the rest of a large
    /// promise, and checks that the receiver is up.
    case preVote(PreVote)
    case preVoteReply(PreVoteReply)
    /// Phase 1a for every slot from `from` on.
    case prepare(Prepare)
    /// Phase 1b.
    case promise(Promise)
    /// Refuses a ballot, because a higher one is promised or a lease is in force.
    case rejection(Rejection)
    /// Phase 2a for one or more consecutive slots.
    case accept(Accept)
    /// Phase 2b, cumulative. The holder of a read lease also sends it to the other followers.
    case accepted(Accepted)
    /// The leader's own vote (phase 2b). It lets a follower count the votes itself, and learn early that a slot is chosen.
    case mark(Mark)
    /// Shows that the leader is alive, announces what is chosen, and asks for the lease.
    case heartbeat(Heartbeat)
    case heartbeatReply(HeartbeatReply)
    /// Grants a read lease, in response to a `heartbeatReply`.
    case readGrant(ReadGrant)
    /// Asks any peer for chosen entries.
    case fetch(Fetch)
    case chosenEntries(ChosenEntries)
    /// The leader has given up its lease, and asks the receiver to become a candidate immediately.
    case handover(Handover)
}

/// A message with its sender and its receiver. Incarnations and boots let the receiver discard messages from or to an earlier incarnation
/// or process.
package struct Envelope: Hashable, Sendable {
    package let from: ReplicaIdentity
    /// The receiver, with the incarnation and boot that the sender last knew of it. Both are `unknown` before the first contact.
    package let to: ReplicaIdentity
    /// The number of the newest configuration that the sender knows to be chosen. 0 before the bootstrap.
    package let configuration: UInt64
    package let message: Message
    /// A clock reading for key expiry, which Paxos itself ignores: the group's time on a heartbeat, and the sender's wall clock on a
    /// heartbeat reply or a promise. Zero on other messages, and if unknown.
    package var clock = Stamp.zero

    package init(from: ReplicaIdentity, to: ReplicaIdentity, configuration: UInt64, message: Message) {
        self.from = from
        self.to = to
        self.configuration = configuration
        self.message = message
    }
}

/// Identifies one process of a replica: its node, its incarnation and its boot.
package struct ReplicaIdentity: Hashable, Sendable {
    package let node: NodeID
    package let incarnation: Incarnation
    package let boot: Boot

    package init(node: NodeID, incarnation: Incarnation, boot: Boot) {
        self.node = node
        self.incarnation = incarnation
        self.boot = boot
    }

    package var memberID: MemberID { MemberID(node: node, incarnation: incarnation) }
}

/// How far a replica has come in the group's bootstrap.
package enum Stage: UInt8, Hashable, Sendable {
    /// The replica is still learning the incarnations of the group's first members. It does not vote.
    case bootstrapping = 0
    /// The replica has stored the incarnations of all first members, and waits until all of them confirm the same list. It does not vote.
    case ready = 1
    /// The group has been formed, and the replica is a member.
    case bootstrapped = 2
    /// The group exists, but this replica is not a member: the group knows another incarnation, or this one has lost its promises. Does not
    /// vote.
    case notMember = 3

    var isBeforeBootstrap: Bool { self == .bootstrapping || self == .ready }
}

/// The data that a group's first members started with: nothing, or the same backup.
package struct BootstrapOrigin: Hashable, Sendable {
    /// The log begins after this slot.
    package let slot: Slot
    /// The table's hash at that slot.
    package let hash: UInt64

    package init(slot: Slot, hash: UInt64) {
        self.slot = slot
        self.hash = hash
    }

    package static let empty = BootstrapOrigin(slot: .none, hash: 0)
}

package struct Introduction: Hashable, Sendable {
    package let stage: Stage
    /// The group's members as far as the sender knows them, ascending by node. Depending on `stage`, these are the first members heard from
    /// so far, the stored first members, or the current ones. Empty if the sender is not a member.
    package let members: [Configuration.Member]
    /// The data that the sender started with: none, or a backup. Only replicas with the same origin can form a group.
    package let origin: BootstrapOrigin
    /// The highest feature level that the sender supports, so that a group adds no replica that can't apply its log. In the `ready` stage,
    /// the sender instead reports the level that all first members support.
    package let supportedLevel: FeatureLevel
    /// The receiver's votes as the sender remembers them. Nil until the link has negotiated a wire version above 3, which lacks this field.
    package let rememberedVotes: RememberedVotes?
    /// Whether the receiver should reply. It is false only in a reply, so false also proves that the sender has heard from the receiver.
    package let wantsAnswer: Bool

    package init(
        stage: Stage, members: [Configuration.Member], origin: BootstrapOrigin = .empty, supportedLevel: FeatureLevel = .v1,
        rememberedVotes: RememberedVotes? = nil, wantsAnswer: Bool
    ) {
        self.stage = stage
        self.members = members
        self.origin = origin
        self.supportedLevel = supportedLevel
        self.rememberedVotes = rememberedVotes
        self.wantsAnswer = wantsAnswer
    }
}

package struct PreVote: Hashable, Sendable {
    /// The ballot that the sender would use. A witness sends zero, since it only announces its chosen index.
    package let ballot: Ballot
    package let chosenUpTo: Slot

    package init(ballot: Ballot, chosenUpTo: Slot) {
        self.ballot = ballot
        self.chosenUpTo = chosenUpTo
    }
}

package struct PreVoteReply: Hashable, Sendable {
    package let ballot: Ballot
    package let isGranted: Bool
    /// What the sender has promised. The candidate's next ballot must be above it.
    package let promised: Ballot

    package init(ballot: Ballot, isGranted: Bool, promised: Ballot) {
        self.ballot = ballot
        self.isGranted = isGranted
        self.promised = promised
    }
}

package struct Prepare: Hashable, Sendable {
    package let ballot: Ballot
    /// The first slot that the candidate does not know to be chosen.
    package let from: Slot
    /// The ballot whose leader has given up its lease in favour of this candidate.
    package let releasedBallot: Ballot?
    /// In a retry, how many leading parts of the promise the candidate has received. The acceptor resends the rest, or only the first part
    /// if this is 0. Nil asks for all parts.
    package let received: UInt16?

    package init(ballot: Ballot, from: Slot, releasedBallot: Ballot?, received: UInt16? = nil) {
        self.ballot = ballot
        self.from = from
        self.releasedBallot = releasedBallot
        self.received = received
    }
}

package struct Promise: Hashable, Sendable {
    package let ballot: Ballot
    /// The acceptor's chosen index. The candidate fetches what it lacks of these slots before it proposes.
    package let chosenUpTo: Slot
    /// The index of this part. A promise counts once parts 0 to `parts` - 1 have arrived.
    package let part: UInt16
    package let parts: UInt16
    /// The entries accepted above `chosenUpTo` and from the candidate's `from` on, ascending.
    package let entries: [SlottedEntry]

    package init(ballot: Ballot, chosenUpTo: Slot, part: UInt16, parts: UInt16, entries: [SlottedEntry]) {
        self.ballot = ballot
        self.chosenUpTo = chosenUpTo
        self.part = part
        self.parts = parts
        self.entries = entries
    }
}

package struct Rejection: Hashable, Sendable {
    package let ballot: Ballot
    package let promised: Ballot

    package init(ballot: Ballot, promised: Ballot) {
        self.ballot = ballot
        self.promised = promised
    }
}

package struct Accept: Hashable, Sendable {
    package let ballot: Ballot
    /// The first slot that the leader proposed under `ballot`. A follower's cumulative acknowledgement covers the slots from there on.
    package let ballotFirstSlot: Slot
    /// The leader's chosen index. The receiver may treat an entry up to there as chosen only if it accepted that entry at `ballot`.
    package let chosenUpTo: Slot
    /// The slot of the first entry. The others follow without a gap.
    package let first: Slot
    package let entries: [Entry]

    package init(ballot: Ballot, ballotFirstSlot: Slot, chosenUpTo: Slot, first: Slot, entries: [Entry]) {
        self.ballot = ballot
        self.ballotFirstSlot = ballotFirstSlot
        self.chosenUpTo = chosenUpTo
        self.first = first
        self.entries = entries
    }
}

/// A cumulative acknowledgement. Every slot from the ballot's first up to `upTo` is accepted at `ballot`, or known to be chosen, and
/// durable at the sender.
package struct Acknowledgement: Hashable, Sendable {
    package let ballot: Ballot
    package let upTo: Slot

    package init(ballot: Ballot, upTo: Slot) {
        self.ballot = ballot
        self.upTo = upTo
    }

    package static let none = Acknowledgement(ballot: .zero, upTo: .none)
}

package struct Accepted: Hashable, Sendable {
    package let acknowledgement: Acknowledgement
    /// True if later slots have arrived while `upTo + 1` is missing. The leader should resend from there.
    package let hasGap: Bool

    package init(acknowledgement: Acknowledgement, hasGap: Bool) {
        self.acknowledgement = acknowledgement
        self.hasGap = hasGap
    }
}

package struct Mark: Hashable, Sendable {
    package let ballot: Ballot
    /// The last slot that the leader has durably accepted. The receiver may learn the slots up to here before the leader does, so the
    /// leader's own reads have to wait for them.
    package let upTo: Slot
    /// The followers with read leases, ascending. The receiver waits for their acknowledgements as well as for a quorum.
    package let leaseHolders: [NodeID]

    package init(ballot: Ballot, upTo: Slot, leaseHolders: [NodeID]) {
        self.ballot = ballot
        self.upTo = upTo
        self.leaseHolders = leaseHolders
    }
}

package struct ReadGrant: Hashable, Sendable {
    package let ballot: Ballot
    /// The follower's clock reading (`HeartbeatReply.probe`) from the reply that this grant answers. The read lease counts from that time.
    package let probe: Instant
    package let lease: TimeSpan
    /// The lease is void unless the receiver has all slots up to here.
    package let requiredSlot: Slot

    package init(ballot: Ballot, probe: Instant, lease: TimeSpan, requiredSlot: Slot) {
        self.ballot = ballot
        self.probe = probe
        self.lease = lease
        self.requiredSlot = requiredSlot
    }
}

package struct Heartbeat: Hashable, Sendable {
    package let ballot: Ballot
    package let ballotFirstSlot: Slot
    package let chosenUpTo: Slot
    /// The leader's clock. The reply echoes it, and the lease counts from here.
    package let sentAt: Instant
    /// The duration of the lease that the leader asks for. Zero if it wants none. The receiver then promises no other ballot for
    /// `Settings.grantDuration`.
    package let lease: TimeSpan
    /// What the receiver last acknowledged. A receiver that holds less has lost state, and stops voting.
    package let lastAcknowledged: Acknowledgement
    /// Echoes the receiver's newest clock reading (`HeartbeatReply.probe`) that arrived while the sender certainly still led. Once the
    /// receiver has applied up to `horizon`, its table has all writes that were acknowledged before that time.
    package let echoedProbe: Instant?
    /// Offers to stop the idle group's own heartbeats. The value is the group's ID in the node's shared heartbeats, which replace them.
    package let quiescenceOffer: HeartbeatGroupID?
    /// The last slot that every full (non-witness) replica has durably stored. Nil in a group without witnesses.
    package let storedByAllUpTo: Slot?
    /// The highest slot that any replica may regard as chosen. At least `chosenUpTo`.
    package let horizon: Slot

    package init(
        ballot: Ballot, ballotFirstSlot: Slot, chosenUpTo: Slot, sentAt: Instant, lease: TimeSpan, lastAcknowledged: Acknowledgement,
        echoedProbe: Instant?, quiescenceOffer: HeartbeatGroupID? = nil, storedByAllUpTo: Slot? = nil, horizon: Slot = .none
    ) {
        self.ballot = ballot
        self.ballotFirstSlot = ballotFirstSlot
        self.chosenUpTo = chosenUpTo
        self.sentAt = sentAt
        self.lease = lease
        self.lastAcknowledged = lastAcknowledged
        self.echoedProbe = echoedProbe
        self.quiescenceOffer = quiescenceOffer
        self.storedByAllUpTo = storedByAllUpTo
        self.horizon = max(horizon, chosenUpTo)
    }
}

package struct HeartbeatReply: Hashable, Sendable {
    package let ballot: Ballot
    /// Echoes the `sentAt` of the heartbeat that this message answers.
    package let sentAt: Instant
    package let acknowledgement: Acknowledgement
    package let chosenUpTo: Slot
    package let appliedUpTo: Slot
    /// A reading of the sender's clock. The leader echoes it, which tells the sender how fresh its table is (see `TableFreshness`).
    package let probe: Instant
    /// Whether the sender's disk has free space beyond its reserve.
    package let hasFreeSpace: Bool
    package let supportedLevel: FeatureLevel
    /// How many voters the sender has streams with in both directions, itself included. 0 if not reported.
    package let connectedVoterCount: UInt8
    /// Whether the sender has accepted the heartbeat's offer of quiescence.
    package let isQuiescent: Bool
    /// The last slot that the sender has durably stored, and so will never fetch again. Nil in a group without witnesses.
    package let storedUpTo: Slot?
    /// How long the sender's ledger takes for a sync. Nil before version 5 of the wire protocol.
    package let syncTime: TimeSpan?
    /// Whether the leader must not count this reply towards its lease, since the sender would not wait for that lease after a restart.
    package let withholdsGrant: Bool

    package init(
        ballot: Ballot, sentAt: Instant, acknowledgement: Acknowledgement, chosenUpTo: Slot, appliedUpTo: Slot, probe: Instant,
        hasFreeSpace: Bool = true, supportedLevel: FeatureLevel = .v1, connectedVoterCount: UInt8 = 0, isQuiescent: Bool = false,
        storedUpTo: Slot? = nil,
        syncTime: TimeSpan? = nil, withholdsGrant: Bool = false
    ) {
        self.ballot = ballot
        self.sentAt = sentAt
        self.acknowledgement = acknowledgement
        self.chosenUpTo = chosenUpTo
        self.appliedUpTo = appliedUpTo
        self.probe = probe
        self.hasFreeSpace = hasFreeSpace
        self.supportedLevel = supportedLevel
        self.connectedVoterCount = connectedVoterCount
        self.isQuiescent = isQuiescent
        self.storedUpTo = storedUpTo
        self.syncTime = syncTime
        self.withholdsGrant = withholdsGrant
    }
}

package struct Fetch: Hashable, Sendable {
    package let from: Slot
    package let through: Slot
    /// How many messages of entries the receiver is to send one after the other, without further requests.
    package let messageCount: UInt16

    package init(from: Slot, through: Slot, messageCount: UInt16 = 1) {
        self.from = from
        self.through = through
        self.messageCount = messageCount
    }
}

package struct ChosenEntries: Hashable, Sendable {
    /// The slot of the first entry. The others follow without a gap.
    package let first: Slot
    /// Consecutive chosen entries. Empty if the sender can't provide the requested slots.
    package let entries: [Entry]
    package let chosenUpTo: Slot
    /// The last slot that the sender has deleted from its log. The sender may name a later slot than is true, to make the receiver fetch a
    /// snapshot where that is cheaper than the log.
    package let compactedUpTo: Slot
    /// Whether another message of entries follows without a further request.
    package let hasMoreMessages: Bool

    package init(first: Slot, entries: [Entry], chosenUpTo: Slot, compactedUpTo: Slot = .none, hasMoreMessages: Bool = false) {
        self.first = first
        self.entries = entries
        self.chosenUpTo = chosenUpTo
        self.compactedUpTo = compactedUpTo
        self.hasMoreMessages = hasMoreMessages
    }
}

package struct Handover: Hashable, Sendable {
    /// The ballot of the leader that gives up its lease.
    package let ballot: Ballot
    /// The followers whose read leases may still be in force, ascending.
    package let leaseHolders: [NodeID]

    package init(ballot: Ballot, leaseHolders: [NodeID] = []) {
        self.ballot = ballot
        self.leaseHolders = leaseHolders
    }
}
