internal import DequeModule
internal import KeyValue
internal import Paxos

/// Drives one group in turns: what comes in while the ledger syncs gathers, and goes into the next write as one batch.
/// There is no timer for batching and no `await` in a turn.
final class Replica {
    private(set) var group: Group
    /// The group's, as of its last step: to ask the group itself copies all of it.
    private(set) var status: GroupStatus
    /// Of the last step too; nil until a read asks.
    private var knownReadStatus: ReadStatus?
    private let messageBytesMax: Int
    /// The node that should lead, unless it is this one.
    private var preferredPeer: NodeID?
    private let stalenessMax: TimeSpan
    let limits: ShardLimits
    private let ledger: any LedgerPort
    let table: any TablePort
    let timing: any TimingPort
    private let elections: ElectionLimiter
    private let leases: SharedLeases
    /// When the group last had a leader, or this replica began.
    private var ledAt: Instant
    private let send: (Envelope) -> Void
    private let flush: () -> Void
    let answer: (ReplicaAnswer) -> Void

    var proposals: ProposalQueue = ProposalQueue()
    /// Of the sessions that had something proposed under `orderedBallot`.
    private var sessions: [SessionID: SessionProgress] = [:]
    private var orderedBallot: Ballot?

    private var gathered: LedgerWrite?
    private var isCommitting = false

    private var feed = TableFeed()
    /// Given to the table.
    private(set) var handedUpTo: Slot
    var reads = ReadQueue()
    private var ledgerReads: [UInt64: LogRequest] = [:]
    private var ledgerReadToken: UInt64 = 0

    /// The newest that its table has said.
    private(set) var tableHash: TableHash?
    /// Rows up to here are given up, or soon will be.
    private(set) var compactedUpTo: Slot
    /// Of this replica's own disk.
    private(set) var hasRoom = true
    private let compaction: CompactionPolicy
    private var catchUpCost = CatchUpCost()
    private var pacing = ProposalPacing()
    /// The pauses of the machine that the group has been told of.
    private var pauseCount = 0
    var clock = GroupClock()
    var expiry = KeyExpiry()
    /// When the last command of a client came.
    private(set) var askedAt = Instant.zero

    private var requests: [ReplicaRequest] = []

    private struct SessionProgress {
        var lastProposed: UInt64
        var lastApplied: UInt64 = 0
    }

    init(
        group: Group, compactedUpTo: Slot, stalenessMax: TimeSpan, limits: ShardLimits, ledger: any LedgerPort, table: any TablePort,
        timing: any TimingPort, elections: ElectionLimiter, leases: SharedLeases,
        send: @escaping (Envelope) -> Void, flush: @escaping () -> Void, answer: @escaping (ReplicaAnswer) -> Void
    ) {
        self.group = group
        status = group.status
        messageBytesMax = group.settings.messageBytesMax
        preferredPeer = group.preferredLeader == group.identity.node ? nil : group.preferredLeader
        handedUpTo = group.handedUpTo
        self.compactedUpTo = compactedUpTo
        compaction = CompactionPolicy(tailSlots: limits.logTailSlots)
        self.stalenessMax = stalenessMax
        self.limits = limits
        self.ledger = ledger
        self.table = table
        self.timing = timing
        self.elections = elections
        self.leases = leases
        ledAt = timing.now
        self.send = send
        self.flush = flush
        self.answer = answer
    }

    /// What has come up since the last call, in order. The owner calls this after each call that may step the group.
    func takeRequests() -> [ReplicaRequest] {
        if requests.isEmpty { return [] }
        defer { requests = [] }
        return requests
    }

    var readCount: Int { reads.count }
    var ledgerReadCount: Int { ledgerReads.count }

    // MARK: What comes in

    func received(_ envelope: Envelope) {
        switch envelope.message {
        case .heartbeat:
            watchClocks()
            if status.leads == nil { clock.follow(envelope.clock, at: timing.now) }
        case .heartbeatReply(let message):
            pacing.heard(from: envelope.from.node, after: timing.now - message.sentAt)
            clock.note(wallClock: envelope.clock, of: envelope.from.node, at: timing.now)
        case .promise: clock.note(wallClock: envelope.clock, of: envelope.from.node, at: timing.now, inPromise: true)
        default: break
        }
        step(.received(envelope))
    }

    func handOver() { step(.handoverWanted) }

    func wake() { step(.wakeWanted) }

    func use(firstMembers: [NodeID], otherNodes: [NodeID], preferredLeader: NodeID?) {
        let isLeaderNew = preferredLeader != group.preferredLeader
        group.use(firstMembers: firstMembers, otherNodes: otherNodes, preferredLeader: preferredLeader)
        preferredPeer = preferredLeader == group.identity.node ? nil : preferredLeader
        if isLeaderNew { wake() }
    }

    /// Before the lease of a quiescent group, or the age of its table, is asked for.
    func updateLease() {
        guard status.isQuiescent else { return }
        leases.update(&group)
        knownReadStatus = nil
    }

    func streamsChanged(with nodes: [NodeID]) { step(.streamsChanged(with: nodes)) }

    /// What the group has to say about it; nothing is done where this replica does not lead.
    func replace(_ node: NodeID) -> [Notice] { step(.replacementWanted(node)) }

    /// The same for the members of the group.
    func want(members nodes: [NodeID]) -> [Notice] { step(.membersWanted(nodes)) }

    func hasNoReplica(_ node: NodeID) { step(.hasNoReplica(node)) }

    func snapshotNotFound() { step(.snapshotNotFound) }

    /// Writes that need room are refused: nothing of them reaches the log.
    var refusesWrites: Bool { status.refusesWrites }

    /// Whether `propose` would take a command that the session has sent after `previous`.
    func follows(_ previous: UInt64, of session: SessionID) -> Bool {
        previous == 0 || orderedBallot == status.leads && sessions[session]?.lastProposed == previous
    }

    /// Refused unless this replica leads and proposed, or has queued, what the session sent before. True if the command will be proposed.
    @discardableResult func propose(
        from origin: NodeID, session: SessionID, sequence: UInt64, previous: UInt64, command: [UInt8], isEffects: Bool = false
    ) -> Bool {
        func refuse(_ refusal: Refusal) -> Bool {
            answer(.refused(origin, session, sequence, refusal))
            return false
        }
        guard let ballot = status.leads else { return refuse(.notLeader(status.leader?.rawValue)) }
        askedAt = timing.now
        if orderedBallot != ballot {
            orderedBallot = ballot
            sessions = [:]
        }
        let known = sessions.index(forKey: session)
        let progress = known.map { sessions.values[$0] }
        // Sent again while it is under way: its outcome is the answer to both. Proposed again and again, what a leader without followers
        // is asked would fill its window.
        if let progress, sequence <= progress.lastProposed, sequence > progress.lastApplied { return false }
        guard previous == 0 || progress?.lastProposed == previous else { return refuse(.notLeader(nil)) }
        guard !refusesWrites || !SessionCommand.needsRoom(command) else { return refuse(.diskFull) }
        guard proposals.count < limits.proposalsMax, proposals.byteCount + command.count <= limits.proposalBytesMax else {
            return refuse(.busy)
        }
        guard limits.admits(proposal: command, at: status.level) else { return refuse(.busy) }
        var command = command
        // The effects of a procedure have their time already.
        guard isEffects || addTime(to: &command) else { return refuse(.notLeader(nil)) }
        addAnswerLimit(to: &command, for: origin, isEffects: isEffects)
        if let known {
            sessions.values[known].lastProposed = sequence
        } else {
            sessions[session] = SessionProgress(lastProposed: sequence)
        }
        proposals.add(Proposal(origin: origin, session: session, sequence: sequence, command: command), isEffects: isEffects)
        timing.requestIteration()
        return true
    }

    func read(_ query: Query, for reader: Reader) {
        guard reads.count < limits.readsMax else { return answer(.readRefused(reader, .busy)) }
        if case .local = reader {
            return start(query, ReadQueue.Read(reader: reader, arrivedAt: timing.now, ballot: nil))
        }
        guard let ballot = status.leads, status.isReadable else {
            return answer(.readRefused(reader, .notLeader(status.leads == nil ? status.leader?.rawValue : nil)))
        }
        askedAt = timing.now
        let read = ReadQueue.Read(reader: reader, arrivedAt: timing.now, ballot: ballot)
        // A follower may have answered for what is chosen and not yet durable, thus not yet applied, here.
        if !reads.hasWaiting, status.chosenUpTo <= handedUpTo { return start(query, read) }
        reads.wait(query, read, for: status.chosenUpTo)
        timing.requestIteration()
    }

    func start(_ query: Query, _ read: ReadQueue.Read) {
        // The table reads while the event loop still takes requests, and has its first answers when it is through with them.
        if reads.start(query, read) { handOverReads() } else { timing.requestIteration() }
    }

    func handOverReads() {
        guard reads.hasGathered else { return }
        feedTable()
        reads.handOver(to: table, at: readTime)
    }

    private var readTime: ReadTime {
        guard status.level >= .replicatedSettings, let time = clock.time(at: timing.now) else { return ReadTime() }
        return ReadTime(time: time, followsLog: status.leads != nil)
    }

    private func act(on next: ReadQueue.Next) {
        switch next {
        case .start(let query, let read): start(query, read)
        case .answer(let reader, let outcome): answer(.read(reader, outcome))
        case .refuse(let reader): answer(.readRefused(reader, .notLeader(status.leader?.rawValue)))
        }
    }

    func completed(_ event: StorageEvent) {
        switch event {
        case .ledgerCommitted(let receipt):
            isCommitting = false
            step(.persisted(receipt))
            endIteration()
        case .ledgerEntries(let read, let rows):
            catchUpCost.read(rows.entries)
            guard let request = ledgerReads.removeValue(forKey: read.token) else { return }
            // Not given up here: the ledger had no room for it.
            if rows.entries.isEmpty, request.from > compactedUpTo, rows.compactedUpTo >= request.from {
                requests.append(.notice(.logTooLarge(for: request.peer, needs: request.from)))
            }
            step(.ledgerRead(request, rows))
        case .applied(let slot, let commands):
            step(.applied(upTo: slot))
            let isLeader = status.leads != nil
            for command in commands {
                if let changes = command.changes { requests.append(.keysChanged(changes)) }
                if command.session == .none {
                    saidTime(withKeys: command.outcome != .done)
                    continue
                }
                if let known = sessions.index(forKey: command.session) { sessions.values[known].lastApplied = command.sequence }
                answer(.applied(command, isLeader: isLeader))
            }
        case .hashed(let hash):
            guard !group.isWitness else { return }
            tableHash = hash
            requests.append(.tellHash(hash))
        case .roomChanged(let hasRoom):
            self.hasRoom = hasRoom
            step(.roomChanged(hasRoom: hasRoom))
        case .snapshotInstalled(let snapshot):
            requests.append(.keysChanged(nil))
            handedUpTo = max(handedUpTo, snapshot.appliedUpTo)
            // The log begins behind it now.
            compactedUpTo = max(compactedUpTo, snapshot.slot)
            step(.snapshotInstalled(snapshot))
        case .snapshotOffered(let offer): if let offer { catchUpCost.made(offer) }
        case .tableDurable, .snapshotRead, .snapshotStored, .snapshotRefused, .rowsHashed: break
        case .pendingQueries(let queries): reads.areToBePostponed(queries)
        case .expiry(let report): heard(report)
        case .answers(let outcomes):
            updateLease()
            watchClocks()
            for outcome in outcomes {
                if case .failed(.expiryPending) = outcome { postpone(reads.takeRead()) } else { finish(reads.takeRead(), outcome) }
            }
            if reads.takeConfirmationWanted() { step(.confirmationWanted) }
        }
    }

    func reportChanges(_ isWanted: Bool) { table.reportChanges(isWanted) }

    /// Answered by `StorageEvent.rowsHashed`.
    func hashRows(at slot: Slot) { table.hashRows(at: slot) }

    var electorate: Electorate? { group.configuration.map { Electorate($0.members) } }

    /// Witnesses have clocks, but no tables to compare.
    var tableElectorate: Electorate? { group.configuration.map { Electorate($0.members.filter { !$0.isWitness }) } }

    // MARK: The turn

    /// False if a message has changed nothing since `earlier` but a deadline, as most heartbeats do. Call it before `takeRequests`: what these ask
    /// for may have deadlines of its own.
    func needsTurn(since earlier: GroupStatus) -> Bool {
        status.differs(from: earlier) || !requests.isEmpty || !feed.isEmpty || gathered != nil || proposals.hasWork || reads.hasWaiting
            || reads.hasGathered
    }

    func endIteration() {
        expireKeys()
        if !isCommitting { proposeGathered() }
        if timing.now >= status.deadline {
            watchClocks()
            step(.ticked(random: timing.random(), mayCampaign: mayStand))
        }
        while let next = reads.nextReady(handedUpTo: handedUpTo, leads: status.leads) { act(on: next) }
        if feed.isDue(at: timing.now) || status.hasApplyBacklog { feedTable() }
        handOverReads()
        if !isCommitting, let write = gathered {
            gathered = nil
            isCommitting = true
            // The followers' commits begin no later than this one, which may take this thread's processor.
            flush()
            ledger.commit(write)
        }
    }

    private var mayStand: Bool {
        guard status.leads == nil else { return elections.mayHandOver(at: timing.now) }
        return elections.mayStand(for: preferredPeer, since: ledAt, at: timing.now)
    }

    /// Before a lease, or the age of the table, is relied on.
    private func watchClocks() {
        let count = leases.pauseCount(timing)
        guard count != pauseCount else { return }
        pauseCount = count
        clock.forget()
        step(.pauseNoticed)
    }

    private func proposeGathered() {
        guard proposals.hasWork else { return }
        if status.leads == nil { return refuseProposals() }
        let isNear = isQuorumNear
        guard !status.hasOpenProposals || !isNear else { return }
        let commands = proposals.take(
            atMost: min(status.proposalRoom, isNear ? ProposalPacing.batchMax : .max), byteRoom: status.proposalByteRoom)
        if !commands.isEmpty { step(.proposed(commands, stamp: timing.stamp)) }
    }

    private var isQuorumNear: Bool {
        guard let configuration = group.configuration else { return false }
        return pacing.areNear(livePeers.map(\.node), atLeast: configuration.quorum - 1)
    }

    /// Those that have answered lately.
    private var livePeers: [PeerProgress] {
        let now = timing.now
        let electionTimeout = group.settings.electionTimeout
        return group.peerProgress.filter { peer in peer.repliedAt.map { now <= $0 + electionTimeout + electionTimeout } ?? false }
    }

    /// What was queued and never proposed has not happened.
    private func refuseProposals() {
        for proposal in proposals.removeAll() {
            answer(.refused(proposal.origin, proposal.session, proposal.sequence, .notLeader(status.leader?.rawValue)))
        }
    }

    @discardableResult private func step(_ input: Input) -> [Notice] {
        if status.isQuiescent { leases.remove(&group) }
        let output = group.step(input, at: timing.now)
        if output.status.isQuiescent { leases.add(group) }
        elections.changed(from: status.isCandidate, to: output.status.isCandidate)
        if let leader = output.status.leader {
            ledAt = timing.now
            if leader != status.leader { elections.elected(leader, at: ledAt) }
        }
        status = output.status
        knownReadStatus = nil
        if let write = output.write {
            if gathered == nil { gathered = write } else { gathered?.merge(write) }
            timing.requestIteration()
        }
        for envelope in output.messages { send(withClock(envelope)) }
        if !output.apply.isEmpty { feed.add(output.apply, at: timing.now) }
        // A leader's clients wait for it.
        if status.leads != nil { feedTable() }
        for request in output.reads { serve(request) }
        if let need = output.snapshotWanted { requests.append(.snapshot(need)) }
        for notice in output.notices {
            if case .handsOver = notice { elections.handsOver(at: timing.now) }
            requests.append(.notice(notice))
        }
        if proposals.hasWork || reads.hasWaiting { timing.requestIteration() }
        while let next = reads.nextConfirmed(leads: status.leads, confirmedAt: { group.confirmedAt }) { act(on: next) }
        return output.notices
    }

    private func feedTable() {
        let entries = feed.take()
        guard let last = entries.last else { return }
        // A snapshot may have come while they waited: the table drops what it has already.
        handedUpTo = max(handedUpTo, last.slot)
        table.apply(entries)
    }

    /// A follower acknowledges after its own commit. It waits for the table in two cases only: until a start has rolled the table forward,
    /// since the replica may not become a candidate before, and while the table has as much to do as it may have.
    ///
    /// A leader waits for the table, whose outcomes its clients get. It waits for its own commit only where that may make something chosen,
    /// or holds up what is to be applied or written next.
    var awaited: AwaitedCompletions {
        guard status.leads != nil else {
            return AwaitedCompletions(commits: true, applied: !status.isRolledForward || status.hasApplyBacklog)
        }
        let isNext = gathered != nil || proposals.hasWork
        return AwaitedCompletions(
            commits: isNext || status.choosesWithOwnWrite || handedUpTo < status.chosenUpTo, applied: true)
    }

    // MARK: The log

    /// Who falls silent for so long is not waited for any more.
    private static let followerTimeout = TimeSpan.milliseconds(30_000)

    /// The table is durable up to `slot`. Others will want the log from `neededSlots` on.
    func compact(durable slot: Slot, neededSlots: [Slot]) {
        let now = timing.now
        let followers = group.peerProgress.filter { peer in peer.repliedAt.map { now <= $0 + Self.followerTimeout } ?? false }
        // To a new leader nothing is acknowledged that somebody lacks who waits for a snapshot.
        let needed = followers.map { min($0.acknowledged, $0.appliedUpTo).next } + neededSlots
        let upTo = compaction.upTo(durable: slot, chosen: status.chosenUpTo, needed: needed, hasRoom: hasRoom)
        compactedUpTo = max(compactedUpTo, min(upTo, group.storedByAll ?? upTo))
        ledger.compact(upTo: compactedUpTo, durableUpTo: slot)
    }

    /// Rows for a peer; or, where it lacks more than a snapshot would be, word that they are not to be had.
    private func serve(_ request: LogRequest) {
        // A peer that awaits a snapshot would not take the log from a witness, if this replica failed.
        guard !group.hasWitnesses else { return readLedger(request) }
        switch catchUpCost.choice(from: request.from, through: status.chosenUpTo) {
        case .log: readLedger(request)
        case .logWhileWeighing:
            requests.append(.weighing(atLeast: request.from))
            readLedger(request)
        case .snapshot: step(.ledgerRead(request, LogRows(entries: [], compactedUpTo: request.from)))
        }
    }

    private func readLedger(_ request: LogRequest) {
        ledgerReadToken += 1
        ledgerReads[ledgerReadToken] = request
        ledger.read(LedgerRead(token: ledgerReadToken, from: request.from, through: request.through, byteLimit: messageBytesMax))
    }

    // MARK: Reads

    /// Leadership is checked after the table has been read: a lease that still holds, or else a quorum that followed this
    /// ballot after the read had arrived.
    private func finish(_ read: ReadQueue.Read, _ outcome: Outcome) {
        guard let ballot = read.ballot else {
            if let staleness = readStatus.staleness(at: timing.now), staleness <= stalenessMax {
                answer(.read(read.reader, outcome))
            } else {
                answer(.readStale(read.reader))
            }
            return
        }
        if status.leads == ballot, readStatus.leaseHolds(at: timing.now) {
            answer(.read(read.reader, outcome))
        } else {
            reads.confirm(read, outcome)
        }
    }

    private var readStatus: ReadStatus {
        if let knownReadStatus { return knownReadStatus }
        let status = group.readStatus
        knownReadStatus = status
        return status
    }
}
