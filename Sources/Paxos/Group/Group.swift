/// One replica of one group: Multi-Paxos as a pure state machine.
///
/// `step` takes everything that happens, and returns everything that is to be done. There is no I/O, clock or randomness in here. So a test
/// can copy, compare and explore states, and the simulator and the server run the same code. docs/protocol.md describes the whole protocol,
/// and where it departs from the papers.
package struct Group: Hashable, Sendable {
    package let identity: ReplicaIdentity
    package internal(set) var settings: Settings
    /// The first members' nodes, from the cluster file.
    package internal(set) var firstMembers: [NodeID]
    /// The cluster's other nodes. They may have replicas of an older group, which must not get a second one beside it.
    var otherNodes: [NodeID]
    /// The node that should lead.
    package var preferredLeader: NodeID?
    /// How the node's `NodeLeases` name this group. Without it, the group is never quiescent.
    let ticket: GroupTicket?

    // What the ledger holds, or will hold once the outstanding writes are synced.

    var membership: Membership
    /// Never decreases.
    package internal(set) var promised: Ballot
    var log: Log
    /// Every slot up to here is chosen, and its value is in the log or was applied.
    package internal(set) var chosenUpTo: Slot
    var configurations: ConfigurationHistory
    /// A newer configuration than those, as a member told it. It says whom to learn from, and counts for nothing else.
    var newerConfiguration: Configuration?
    /// The settings that are known to be chosen, ascending by slot. The last ones are in force.
    var replicatedSettings: [ChosenSettings]
    /// The newest ballot under which entries were accepted.
    var acceptance: Acceptance

    // Writes, and what waits for them.

    /// The number of the last write given out.
    var writeNumber: UInt64 = 0
    var writesPersisted: UInt64 = 0
    /// When the oldest unsynced write was given out, or when the last sync receipt came if that is later. Nil where all writes are synced.
    var oldestWriteAt: Instant?
    var pendingClaims = PendingClaims()
    /// The newest promise and acceptance whose writes are synced. They are kept so that they can be sent again.
    var durablePromise: DurableClaim?
    var durableAcceptance: DurableClaim?
    /// Chosen slots up to here are durable in this ledger.
    var durableUpTo: Slot
    /// The first slot of fetched entries whose write is not synced.
    var unsyncedFetch: Slot?
    /// The chosen index that the ledger was last given.
    var chosenWritten: Slot
    /// Since when the ledger's chosen index lags. Nil where it does not.
    var chosenUnwrittenSince: Instant?

    // Only in a group with witnesses.

    /// The ledger's durable chosen index, or a lower one.
    var chosenSynced = Slot.none
    /// The last `Heartbeat.storedByAll`.
    var announcedStored = Slot.none
    /// When this witness last told the others how far the log is chosen.
    var announcedAt = Instant.zero

    // Applying.

    /// The last slot that was given out to be applied.
    package internal(set) var handedUpTo: Slot
    /// Since when entries have been given out and none has been applied. Nil where all are applied.
    var applyingSince: Instant?
    package internal(set) var appliedUpTo: Slot
    /// After a start, the table first applies again what its file lacked, up to this slot.
    let rollsForwardTo: Slot
    /// The newest stamp at or below `chosenUpTo`.
    var chosenStamp: Stamp

    // Peers, elections, leadership.

    var peers: Peers
    /// The highest round seen in any message, promised or not.
    var highestRoundSeen: UInt64 = 0
    var leaderContact: LeaderContact
    /// This replica grants no pre-vote before this moment. A leader may be there that has not contacted this process yet.
    let listensUntil: Instant
    var grant: LeaseGrant
    /// Until this moment this replica lets others try first.
    var yieldsUntil: Instant
    var freshness = Freshness()
    var candidacy: Candidacy?
    var leadership: Leadership?
    var quiescence: Quiescence?
    var fetching: Fetching?
    /// The snapshot that is to bring what this replica lacks.
    var awaited: AwaitedSnapshot?
    /// The members that an operator has asked for.
    var wantedMembers: WantedMembers?
    /// A member has said that the group does without this node.
    var isLeftOut = false
    /// Whether this node's disk has room for more than a reserve.
    var hasRoom = true
    /// The nodes that this node has streams with, in both directions.
    var streams: [NodeID] = []
    let origin: Origin
    var bootstrap: Bootstrap
    /// The starts of this incarnation that the ledger holds.
    let starts: [Boot]
    /// Until this moment, the present start waits for all peers to say what they remember of it.
    let hearsOutUntil: Instant
    /// Drawn anew for each tick.
    var random: UInt64

    /// - Parameters:
    ///   - state: what the ledger holds.
    ///   - appliedUpTo: the slot that the table holds, or reaches before it applies anything that it is given. This is everything that
    ///     `state` says to be chosen. It is less where the ledger can't roll the table forward, and then this replica awaits a snapshot.
    ///   - rolledUpTo: the slot that the table has reached already. Nil where that is `appliedUpTo`. This replica does not lead before the
    ///     rest is applied.
    ///   - otherNodes: the cluster's nodes that are no first members.
    ///   - aloneSince: since when no earlier process of this replica can have acted. `now` where that is unknown.
    package init(
        state: LedgerState, appliedUpTo: Slot, rolledUpTo: Slot? = nil, firstMembers: [NodeID], otherNodes: [NodeID] = [],
        preferredLeader: NodeID?, settings: Settings, ticket: GroupTicket? = nil,
        random: UInt64 = 0, aloneSince: Instant? = nil, at now: Instant
    ) {
        self.random = random
        self.ticket = ticket
        identity = state.identity
        var settings = settings
        if let known = state.settings.last?.settings { settings.alpha = known.alpha }
        self.settings = settings
        self.firstMembers = firstMembers.sorted()
        self.otherNodes = otherNodes.filter { $0 != state.identity.node }
        self.preferredLeader = preferredLeader
        membership = state.membership
        promised = state.promise
        invariant(appliedUpTo <= state.chosenUpTo, "what a table holds is chosen")
        let chosen = state.chosenUpTo
        chosenUpTo = chosen
        configurations = ConfigurationHistory(chosen: state.configurations, alpha: settings.alpha)
        replicatedSettings = state.settings
        log = Log(start: chosen.next)
        for row in state.entries { log.store(row.entry, at: row.slot) }
        acceptance = Acceptance(ballot: .zero, first: chosen.next, upTo: chosen)
        durableUpTo = chosen
        chosenWritten = state.recordedChosenUpTo
        chosenUnwrittenSince = state.recordedChosenUpTo < chosen ? now : nil
        handedUpTo = appliedUpTo
        rollsForwardTo = appliedUpTo
        self.appliedUpTo = min(rolledUpTo ?? appliedUpTo, appliedUpTo)
        chosenStamp = state.stampAtChosen
        let open = configurations.open(above: chosen).flatMap(\.configuration.members).map(\.node)
        let members = Set(open).union(state.membership.stage == .bootstrapped ? [] : firstMembers)
        peers = Peers(nodes: members.filter { $0 != state.identity.node }, remembering: state.peers)
        starts = state.starts
        let aloneSince = min(aloneSince ?? now, now)
        // A process that took long to start need not wait before it asks for votes. A leader and its followers refuse in any case.
        leaderContact = LeaderContact(at: max(aloneSince, now - settings.electionTimeout))
        listensUntil = now + settings.heartbeatInterval * 2
        // Where all nodes start together, leadership need not move right after the election.
        yieldsUntil = (preferredLeader ?? identity.node) == identity.node ? .zero : listensUntil
        grant = LeaseGrant(boot: state.identity.boot, aloneSince: aloneSince, settings: settings)
        // This replica can't promise anything before that moment either.
        hearsOutUntil = grant.endsAt
        origin = state.origin
        bootstrap = Bootstrap(own: state.identity, genesis: state.membership.genesis)
        for known in configurations.open(above: chosen) { include(known.configuration) }
        if hasWitnesses { chosenSynced = state.recordedChosenUpTo }
        if appliedUpTo < chosen { awaited = AwaitedSnapshot(atLeast: max(state.compactedUpTo, appliedUpTo.next), since: now) }
    }

    package var isBootstrapped: Bool { membership.stage == .bootstrapped }
    package var stage: Stage { membership.stage }

    package mutating func step(_ input: Input, at now: Instant) -> Output {
        var output = Output()
        if quiescence != nil || leadership?.offersSince != nil, input.wakes { wake() }
        switch input {
        case .received(let envelope): receive(envelope, now, &output)
        case .proposed(let commands, let stamp): propose(commands, stamp: stamp, now, &output)
        case .ticked(let random, let mayStand):
            self.random = random
            tick(now, mayStand: mayStand, &output)
        case .persisted(let receipt): persisted(receipt, now, &output)
        case .applied(let slot): applied(upTo: slot, now, &output)
        case .ledgerRead(let request, let rows): answerFetch(request, with: rows, &output)
        case .snapshotInstalled(let snapshot): installed(snapshot, now, &output)
        case .snapshotNotFound: goOnWithoutSnapshot(now)
        case .replacementWanted(let node): replace(node, now, &output)
        case .membersWanted(let nodes): want(nodes, now, &output)
        case .hasNoReplica(let node): hasNoReplica(node, now, &output)
        case .roomChanged(let hasRoom): self.hasRoom = hasRoom
        case .streamsChanged(let nodes): streams = nodes
        case .pauseNoticed: forgetTime(now)
        case .confirmationWanted: confirm(now, &output)
        case .handoverWanted: handOverToMostCurrent(now, &output)
        case .wakeWanted: break
        }
        // Any message may reveal that this replica is an older copy.
        if !isBootstrapped { wake() }
        handOut(now, &output)
        askForSnapshot(now, &output)
        output.status = status
        return output
    }

    package var status: GroupStatus {
        var status = GroupStatus()
        status.leads = leads
        status.isCandidate = candidacy != nil
        status.isQuiescent = quiescence != nil
        status.stage = stage
        status.isMember = isBootstrapped && isMember(identity.life)
        // A former member would send others to a former leader, and that one perhaps back.
        status.leader = status.isMember ? leader : nil
        status.isRolledForward = isRolledForward
        status.isReadable = isReadable
        status.refusesWrites = refusesWrites
        status.level = status.isMember ? level : max(level, bootstrap.levels.values.min() ?? .first)
        status.chosenUpTo = chosenUpTo
        status.hasOpenProposals = hasOpenProposals
        status.choosesWithOwnWrite = choosesWithOwnWrite
        status.keepsFromTable = keepsFromTable
        status.proposalRoom = proposalRoom
        status.proposalByteRoom = proposalByteRoom
        status.deadline = deadline
        return status
    }

    private mutating func receive(_ envelope: Envelope, _ now: Instant, _ output: inout Output) {
        guard admits(envelope, now, &output) else { return }
        let life = envelope.from.life
        let sender = life.node
        if newerConfiguration != nil, !isMember(life) { return learn(from: envelope, now, &output) }
        let promisedBefore = promised
        switch envelope.message {
        case .introduction(let message): handle(message, from: envelope.from, configuration: envelope.configuration, now, &output)
        case .preVote(let message) where life.incarnation.isWitness: handle(announcement: message, from: sender, now, &output)
        case .preVote(let message): handle(message, from: sender, now, &output)
        case .preVoteReply(let message): handle(message, from: life, now, &output)
        case .prepare(let message): handle(message, from: sender, now, &output)
        case .promise(let message): handle(message, from: life, now, &output)
        case .rejection(let message): handle(message, from: sender, now, &output)
        case .accept(let message): handle(message, from: sender, now, &output)
        case .accepted(let message): handle(message, from: life, now, &output)
        case .heartbeat(let message): handle(message, from: sender, now, &output)
        case .heartbeatReply(let message): handle(message, from: life, now, &output)
        case .fetch(let message): handle(message, from: sender, &output)
        case .chosenEntries(let message): handle(message, from: sender, now, &output)
        case .handover(let message): handle(message, from: sender, now, &output)
        }
        if promised > promisedBefore, promised.node == sender { remember(promised, of: life, now, &output) }
    }

    private mutating func tick(_ now: Instant, mayStand: Bool, _ output: inout Output) {
        guard isBootstrapped else { return tickBootstrap(now, &output) }
        if let quiescenceEndsAt, now >= quiescenceEndsAt { wake() }
        if quiescence == nil {
            if leadership != nil {
                tickLeadership(now, mayHandOver: mayStand, &output)
            } else {
                tickElection(now, mayStand: mayStand, &output)
            }
        }
        tickFetch(now, &output)
        tickChosen(now, &output)
        tickIntroductions(now, &output)
        tickEnquiry(now, &output)
        tickAnnouncement(now, &output)
    }

    /// When the next tick is due. Earlier or later ticks do no harm.
    package var deadline: Instant {
        guard isBootstrapped else { return bootstrap.nextIntroduction }
        let awaited = awaited?.deadline(settings)
        let ofRole = quiescenceEndsAt ?? leadership?.deadline ?? candidacy?.deadline ?? electionDueAt
        var deadline = min(ofRole, introductionDeadline, min(enquiryDueAt, announcementDueAt))
        if let fetching { deadline = min(deadline, fetching.deadline) }
        if let awaited { deadline = min(deadline, awaited) }
        if let chosenUnwrittenSince { deadline = min(deadline, chosenUnwrittenSince + settings.chosenPersistDelay) }
        return deadline
    }
}
