import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeRows
import DecreeShardState
import DecreeSharding
import DequeModule

/// One node's replica of a shard. It feeds inputs to the Paxos `Group`, a pure state machine, and carries out the group's output: it writes
/// the ledger, sends messages, and gives chosen entries to the table. Handling one input is a *step*, and an *iteration* is one turn of the
/// event loop. Input that arrives while the ledger syncs goes into the next write as one batch, so batching needs no timer. An iteration
/// has no `await`.
///
/// `ShardServer` owns the replica, and connects it to the other folders of this target:
///
/// `Ports` declares what a replica needs from storage, the network and the clocks. `Writes` and `Reads` queue the clients' commands, and
/// `Waiting` holds the writes that can't be proposed yet. `Log` commits and compacts the ledger, `Leadership` paces elections and shares
/// leases among a node's replicas, and `Limits` has the settings and limits.
///
/// `Expiry` deletes expired keys, `Procedures` runs scripts, `Blocking` serves commands such as `BLPOP`, and `Changes` reports changed
/// keys. `TwoPhase` recovers transactions across shards, `Transfers` moves keys to other shards, and `Snapshots` lets replicas catch up.
/// `Backups` and `Administration` serve operators.
final class Replica {
    private(set) var group: Group
    /// A copy of the Paxos group's status, refreshed after each input. Reading it from `group` each time would copy the whole group.
    private(set) var status: GroupStatus
    /// Caches `Group.readStatus`. Each input to the group clears it, and the next read computes it again.
    private var cachedReadStatus: ReadStatus?
    /// Whether this replica only votes and keeps the log, without a table of keys. The role is stored in the ledger, which overrides the
    /// cluster file.
    let isWitness: Bool
    /// Whether the table has to learn from the log which keys it serves. That is so if the shard has a key range, and the replica started
    /// empty instead of from a backup.
    private let startsWithoutKeyRange: Bool
    private let shard: ShardDescription
    private let stalenessMax: TimeSpan
    /// How long a read may wait for the table. It is dropped after that, since its answer would come after its client's timeout.
    private let readWaitMax: TimeSpan
    let limits: ShardLimits
    let table: any TablePort
    private let network: any NetworkPort
    let timing: any TimingPort
    let leases: SharedLeases
    let readLease: ReadLease
    private(set) var horizon = ReadHorizon()
    /// Whether read leases were enabled at any time since this replica opened, so that a follower may have answered linearizable reads.
    private var mayHaveGrantedReadLeases: Bool
    /// The lease as it was last published to the node's other event loops. It is kept so that only changes are published.
    private var publishedLeaseTerms: ReadLease.Terms?
    /// How many pauses of the machine, as by a hypervisor, this replica has already reported to its Paxos group.
    private var pauseCount: Int = 0
    private var electionGate: ElectionGate
    private(set) var recentElections = RecentElections()
    /// Once this is set, the replica sends no message, writes nothing and grants no lease, since a new replica may already use its files.
    private(set) var isClosed = false

    let proposals: ProposalQueue
    var sessionOrder = SessionOrder()
    private var proposalPacing = ProposalPacing()
    private var stepPacing: StepPacing
    let log: ReplicaLog
    private var tableFeed: TableFeed
    private(set) var reads = ReadQueue()
    let expiry: KeyExpiry

    private var pendingRequests: [ReplicaRequest] = []
    private var viewCompletions: [((any RowsView)?, StateMachine) -> Void] = []
    /// When the table last applied a `Mutation.step`, the entry that continues a long command.
    private(set) var stepAppliedAt: Instant = .zero
    var onAnswer: (ReplicaAnswer) -> Void = { _ in }

    init(
        _ group: Group, settings: ShardServer.Settings, recovered: LedgerState, ledger: any LedgerPort, table: any TablePort,
        network: any NetworkPort, timing: any TimingPort, elections: ElectionLimiter, leases: SharedLeases
    ) {
        self.group = group
        self.table = table
        self.network = network
        self.timing = timing
        self.leases = leases
        readLease = ReadLease(leases)
        self.electionGate = ElectionGate(elections, at: timing.now)
        status = group.status
        isWitness = group.isWitness
        startsWithoutKeyRange = settings.initialKeyRange != nil && recovered.origin == .empty
        mayHaveGrantedReadLeases = group.settings.reads == .everywhere
        shard = settings.shard
        stalenessMax = settings.cluster.stalenessMax
        readWaitMax = settings.cluster.requestTimeout / 10 * 9
        limits = settings.limits
        proposals = ProposalQueue(waiting: WaitQueue(timing: timing, requestTimeout: settings.cluster.requestTimeout))
        stepPacing = StepPacing(usualWork: limits.stepWorkMax)
        log = ReplicaLog(ledger, recovered: recovered, tailSlots: limits.logTailSlots, readBytesMax: group.settings.messageBytesMax)
        tableFeed = TableFeed(handedUpTo: group.handedUpTo)
        expiry = KeyExpiry(
            node: group.identity.node, limits: limits, proposals: proposals, table: table, timing: timing, readLease: readLease)
        proposals.renewTime = { [unowned expiry] in expiry.renewTime(of: &$0) }
        proposals.waiting.onWait = { [unowned self] id in
            sessionOrder.recordWaiting(id)
            expiry.forgetLoggedTime()
        }
    }

    /// Stops the replica. It gives up its lease, and deregisters from the node's shared heartbeats and from its `ElectionLimiter`.
    func close() {
        if status.isQuiescent { leases.remove(&group) }
        electionGate.close()
        isClosed = true
        readLease.publish(nil)
    }

    /// Removes and returns the requests for `ShardServer`, oldest first. Any input to the Paxos group can add some, so the server collects
    /// them after each call that can cause one.
    func takeRequests() -> [ReplicaRequest] { pendingRequests.isEmpty ? [] : exchange(&pendingRequests, with: []) }

    /// The refusal that redirects a client to the leader. If this replica is the leader, the refusal names no node: a client would not
    /// retry if it were redirected to the node that it has just asked.
    var notLeaderRefusal: Refusal { .notLeader(status.leads == nil ? status.leader?.rawValue : nil) }

    /// Whether the group started empty, and its log does not say yet which keys it serves. The replica answers nothing meanwhile: if the
    /// group replaces one whose data was lost, some keys may have moved to other shards, and it would wrongly report them as absent.
    var awaitsKeyRange: Bool { startsWithoutKeyRange && status.firstLevel >= .v7 && !table.hasKeyRange }

    /// Whether this replica applies the log to a table of keys. Witnesses and non-members do not.
    var hasTable: Bool { status.isMember && !isWitness }

    /// The voters whose table hashes are compared. Witnesses are left out, since they have no table.
    var tableElectorate: Electorate? { group.configuration.map { Electorate($0.members.filter { !$0.isWitness }) } }

    // MARK: Peers' messages, settings and leases

    func received(_ envelope: Envelope) {
        switch envelope.message {
        case .heartbeat: checkForMachinePause()
        case .heartbeatReply(let message): record(roundTrip: timing.now - message.sentAt, to: envelope.from.node)
        default: break
        }
        expiry.readClock(of: envelope, isLeader: status.leads != nil)
        step(.received(envelope))
    }

    /// Whether this node leads so many active groups that their heartbeats are a heavy load.
    private var hasManyActiveLeaders: Bool { electionGate.limiter.hasManyActiveLeaders(backoff: leases.backoff) }

    /// Records a heartbeat's round trip. If this node leads many active groups, and replies come too late to keep the lease, its own
    /// heartbeats may be the load that delays them. The delay then counts as overload, which makes the node send heartbeats less often.
    private func record(roundTrip: TimeSpan, to node: NodeID) {
        proposalPacing.recordRoundTrip(roundTrip, to: node)
        guard hasManyActiveLeaders, status.isReadable, !readStatus.leaseHolds(at: timing.now) else { return }
        leases.record(delay: proposalPacing.queueingTime(in: roundTrip, to: node) / 2)
    }

    func updateSettings(firstMembers: [NodeID], otherNodes: [NodeID], preferredLeader: NodeID?, reads: ReadMode) {
        if reads == .everywhere { mayHaveGrantedReadLeases = true }
        if reads != group.settings.reads { step(.readsChanged(reads)) }
        let isLeaderNew = preferredLeader != group.preferredLeader
        group.use(firstMembers: firstMembers, otherNodes: otherNodes, preferredLeader: preferredLeader)
        if isLeaderNew { step(.wakeWanted) }
    }

    /// Brings the lease and the staleness of an idle (quiescent) group up to date. The node's shared heartbeats renew both without telling
    /// the group, so the group's own values are outdated until this runs.
    func updateLease() {
        guard status.isQuiescent else { return }
        leases.update(&group)
        cachedReadStatus = nil
        publishLease()
    }

    /// Publishes the current lease to the node's other event loops, which use it to answer reads. This runs after each change of the group
    /// or its clock, and before any message is sent. Otherwise another loop could still use a lease that a sent message has given up.
    private func publishLease() {
        var terms: ReadLease.Terms?
        let hasTime: Bool = status.leads == nil ? expiry.clockLead != nil : expiry.knowsTimeForReads(at: status.level)
        if !isClosed, status.readsUnder != nil, hasTime, !awaitsKeyRange, let endsAt = readStatus.leaseEnd {
            terms = ReadLease.Terms(
                endsAt: endsAt, chosenUpTo: status.chosenUpTo, horizon: status.horizon, level: status.level,
                clockLead: status.level >= .v2 ? expiry.clockLead : nil,
                pauseCount: pauseCount)
        }
        if exchange(&publishedLeaseTerms, with: terms) != terms { readLease.publish(terms, below: horizon) }
    }

    // MARK: Writes

    /// Whether the table has been given all chosen entries.
    var isTableCurrent: Bool { status.chosenUpTo <= tableFeed.handedUpTo }

    var hasProposalCapacity: Bool { proposals.count < limits.proposalsMax }

    /// Queues a client's command for the log. Refuses it unless this replica leads, and has already queued the command's predecessor in its
    /// session, whose sequence number is `previous`. `call` is set for a procedure, such as a script, which has to run before it is
    /// proposed.
    func propose(from origin: NodeID, session: SessionID, sequence: UInt64, previous: UInt64, command: [UInt8], call: ProcedureCall? = nil)
    {
        func refuse(_ refusal: Refusal) { onAnswer(.refused(origin, session, sequence, refusal)) }
        guard let ballot = status.leads else { return refuse(.notLeader(status.leader?.rawValue)) }
        expiry.recordClientRequest(at: timing.now)
        sessionOrder.resetIfBallotChanged(ballot)
        // Ignore a retry of a command in flight: the first copy's outcome answers both. Otherwise, at a leader that can't reach its
        // followers, retries would use up the limited window of slots that are not chosen yet.
        if sessionOrder.isInFlight(sequence, of: session) { return }
        guard sessionOrder.mayPropose(after: previous, in: session), !awaitsKeyRange else { return refuse(.notLeader(nil)) }
        guard hasProposalCapacity else { return refuse(.busy) }
        if let refusal = refusal(of: command, isProcedure: call != nil) { return refuse(refusal) }
        extendLeaseIfLong(commandByteCount: command.count)
        if status.isQuiescent, SessionCommand.isClockReset(command) { step(.wakeWanted) }
        var command = command
        if call == nil {
            guard expiry.addTime(to: &command, at: status.level) else { return refuse(.notLeader(nil)) }
            if status.level >= .v3, SessionCommand.needsLimits(command) {
                limits.addLimits(to: &command, of: origin, in: group.configuration, at: status.level)
            }
        }
        sessionOrder.recordProposed(sequence, of: session)
        proposals.add(Proposal(origin: origin, session: session, sequence: sequence, command: command, call: call))
        timing.requestIteration()
    }

    /// Asks the followers for a longer lease if the command is so large that replicating it could outlast the usual lease.
    func extendLeaseIfLong(commandByteCount byteCount: Int) {
        guard byteCount >= Settings.longEntryBytes else { return }
        step(.longCommandComes(byteCount: byteCount))
        network.flush()
    }

    /// Returns the refusal for a command that exceeds the free disk space or a limit, and nil if the command fits. A procedure is not
    /// refused for a full disk here, since it may turn out not to write.
    func refusal(of command: [UInt8], isProcedure: Bool = false) -> Refusal? {
        if status.refusesWrites, !isProcedure, SessionCommand.needsDiskSpace(command) { return .diskFull }
        if isProcedure, proposals.procedureCount >= limits.proceduresMax { return .busy }
        return proposals.byteCount + command.count <= limits.proposalBytesMax && limits.admits(proposal: command, at: status.level)
            ? nil : .busy
    }

    /// The error that a script's client gets if the entry with the script's effects is refused.
    func errorText(of refusal: Refusal) -> String {
        (refusal == .diskFull ? ServiceFailure.diskFull(in: shard.name) : .leaderBusy(in: shard.name)).errorText
    }

    /// Proposes a command that comes from the leader itself, and from no client's session.
    func proposeLeaderCommand(_ mutation: Mutation) {
        proposals.addLeaderCommand(
            SessionCommand(session: .none, sequence: 0, answeredBelow: 0, mutation: mutation).bytes, of: group.identity.node)
        timing.requestIteration()
    }

    private func proposeQueuedCommands() {
        invariant(!log.isCommitting, "commands gather while the ledger commits")
        guard proposals.hasProposableCommand else { return }
        if status.leads == nil { return refuse(proposals.removeAll()) }
        let isNear = isQuorumNear
        guard !status.hasOpenProposals || !isNear else { return }
        let commands = proposals.takeBatch(
            atMost: status.proposalCapacity, commandCapacity: isNear ? ProposalPacing.nearBatchCommandsMax : .max,
            byteCapacity: status.proposalByteCapacity)
        guard !commands.isEmpty else { return }
        // `origins` are the nodes that count the votes for these slots themselves, instead of waiting for the leader's answer
        // (docs/internals/distance.md). Name none if the quorum is nearby. The leader's answer is then just as fast, and its reads need not
        // wait for slots that another node might already know to be chosen.
        step(.proposed(commands, stamp: timing.stamp, origins: isNear ? [] : proposals.batchOrigins))
    }

    /// Whether all replicas that a write waits for, a quorum and every holder of a read lease, have a short round trip.
    var isQuorumNear: Bool {
        let now: Instant = timing.now
        let (heard, needed): ([NodeID], Int) = group.withoutCopying {
            ($0.followers(heardSince: now - $0.settings.electionTimeout * 2), $0.otherVotesNeeded)
        }
        let holders: [NodeID] = group.withoutCopying { $0.holders }
        return proposalPacing.areNear(heard, atLeast: needed) && proposalPacing.areNear(holders, atLeast: holders.count)
    }

    /// The round trip to the nearest peer, or nil if the quorum is nearby (`isQuorumLatencyLow`).
    private var farRoundTrip: TimeSpan? { isQuorumNear ? nil : proposalPacing.shortestRoundTrip }

    /// Tells the clients of these commands that this replica does not lead. The commands never got a slot, so a retry is safe.
    private func refuse(_ refused: [Proposal]) {
        for proposal in refused where proposal.session != .none {
            onAnswer(.refused(proposal.origin, proposal.session, proposal.sequence, notLeaderRefusal))
        }
    }

    // MARK: Reads

    /// Whether this replica is a follower that was granted a read lease. This does not check whether the lease has run out.
    var isReadLeaseHolder: Bool { status.readsUnder != nil && status.leads == nil }

    /// Starts a linearizable read. The leader takes such reads from any node, and a follower with a read lease only from its own node.
    func read(_ query: Query, for id: QueryID, in pipeline: ReadPipeline.ID? = nil) {
        let mayRead: Bool = !isReadLeaseHolder || id.node == group.identity.node && !query.needsLeader && holdsLeaseAndTime
        guard mayRead, let ballot = status.readsUnder else { return onAnswer(.readRefused(id, notLeaderRefusal)) }
        guard expiry.knowsTime(for: query, at: status.level), !awaitsKeyRange else { return onAnswer(.readRefused(id, .notLeader(nil))) }
        var read = Read(query: query, reader: .client(id), arrivedAt: timing.now, ballot: ballot, timeMin: horizon.time)
        read.requiredSlot =
            isScanContinuationOnSameTable(query) ? horizon.requiredSlot(for: EmptyCollection()) : horizon.requiredSlot(for: query)
        expiry.recordClientRequest(at: read.arrivedAt)
        add(read, to: pipeline)
    }

    /// Whether the query is a later page of a `SCAN`, and need not wait for slots that are not chosen yet. A `SCAN` only has to show the
    /// writes from before its first page. This leader's table has those, unless a follower with a read lease served the first page, since
    /// that follower may have been ahead.
    private func isScanContinuationOnSameTable(_ query: Query) -> Bool {
        if case .scan(after: 1..., _, _, _, _) = query { !isReadLeaseHolder && !mayHaveGrantedReadLeases } else { false }
    }

    /// The table for linearizable reads that bypass the read queue and run on the caller's thread. Nil unless the last published lease
    /// still holds. An idle group publishes a renewed lease only when a read next goes through the queue.
    var leasedTable: LeasedTable? { readLease.check(for: table, timing) }

    /// Whether this replica holds the leader's lease or a read lease, and its clock for TTLs (`GroupClock`) is set.
    var holdsLeaseAndTime: Bool {
        guard !isClosed else { return false }
        checkForMachinePause()
        let now = timing.now
        // Refresh the lease only if it seems to have run out. Refreshing costs more than a read, and can't shorten the lease.
        if !readStatus.leaseHolds(at: now) { updateLease() }
        return readStatus.leaseHolds(at: now) && expiry.clockLead != nil
    }

    /// Reads this replica's table with bounded staleness. Unless `waitsForLocks` is set, a read of locked keys fails with `locked`.
    func readLocally(_ query: Query, waitsForLocks: Bool, completion: @escaping (ServiceReply) -> Void) {
        add(Read(query: query, reader: .local(completion), arrivedAt: timing.now, waitsForLocks: waitsForLocks), to: nil)
    }

    /// Reads this replica's table for a script. Keys expire as of the newest time in an applied entry, and not by a clock.
    func read(_ query: Query, waitingFor wait: DeferredCommands.Wait, completion: @escaping (ServiceReply) -> Void) {
        add(Read(query: query, reader: .local(completion), arrivedAt: timing.now, time: ReadTime(wait: wait)), to: nil)
    }

    /// Opens a read-only view of the table for another thread. The view includes all entries that the table has been given so far.
    func openView(completion: @escaping ((any RowsView)?, StateMachine) -> Void) {
        viewCompletions.append(completion)
        table.openView()
    }

    private func add(_ read: Read, to id: ReadPipeline.ID?) {
        guard reads.count < limits.readsMax else { return refuse(read, .busy) }
        let pipeline = reads.add(read, to: id)
        timing.requestIteration()
        guard read.requiredSlot <= tableFeed.handedUpTo else { return reads.awaitSlot(of: read, in: pipeline) }
        guard id != nil, pipeline.reads.count == 1, let outcome = answerInlineIfTableIsBusy(read) else { return advance(pipeline) }
        finishReads { record(.outcome(outcome), for: pipeline.startNext()) }
    }

    /// If the table's thread is busy with other reads, which may be waiting for the disk, tries to answer this read on the current thread.
    /// Returns nil if the table is not busy, or can't answer that way.
    private func answerInlineIfTableIsBusy(_ read: Read) -> Outcome? {
        guard reads.tableBusySince != nil, read.query.isOfClient, status.level >= .v4 else { return nil }
        return table.answerInline(read.query, at: ReadPoint(slot: tableFeed.handedUpTo, time: arrivalTime(of: read)))
    }

    /// The time as of which keys expire for this read: the group clock at the read's arrival. If an entry that may already be chosen
    /// carries a later time, that one is used.
    private func arrivalTime(of read: Read) -> ReadTime {
        ReadTime(time: max(expiry.time(at: read.arrivedAt) ?? 0, read.timeMin), requiresLoggedExpiry: true)
    }

    /// Starts the pipeline's reads whose required slot the table has been given, and sends the finished answers in the order of the reads.
    private func advance(_ pipeline: ReadPipeline) {
        while let read = pipeline.nextToStart {
            if let ballot = read.ballot, ballot != status.readsUnder {
                pipeline.startNext().record(.refusal(notLeaderRefusal))
                continue
            }
            guard read.requiredSlot <= tableFeed.handedUpTo else { break }
            start(read, as: pipeline.startNext())
        }
        while let read = pipeline.reads.first, let result = read.result {
            if case .outcome(.failed(let failure)) = result, pauseIfNeeded(pipeline, after: failure, of: read) { return }
            reads.removeFirst(of: pipeline)
            switch result {
            case .outcome(.failed(.expiryPending)): refuse(read, notLeaderRefusal)
            case .outcome(let outcome): finish(read, outcome)
            case .refusal(let refusal): refuse(read, refusal)
            }
        }
    }

    /// Pauses the pipeline if its first read has failed for a temporary reason, and returns whether that read will be retried. A
    /// linearizable read of a key that has just expired waits until the leader has put the current time into the log. A read that may be
    /// stale need not wait for that, and is retried immediately.
    private func pauseIfNeeded(_ pipeline: ReadPipeline, after failure: CommandFailure, of read: Read) -> Bool {
        switch failure {
        case .expiryPending where read.ballot == nil:
            pipeline.pause()
            resume([pipeline]) { _ in ReadTime(time: expiry.time ?? 0) }
        case .expiryPending where status.leads != nil:
            pipeline.pause()
            reads.awaitingLogTime.append(pipeline)
            expiry.logTimeForRead()
        case .locked where read.waitsForLocks && isWithinStalenessBound:
            pipeline.pause()
            reads.awaitingLocks.append(pipeline)
        default: return false
        }
        return true
    }

    private func resume(_ pipelines: [ReadPipeline], at time: (Read) -> ReadTime) {
        for pipeline in pipelines {
            pipeline.resume(at: time)
            advance(pipeline)
        }
    }

    private func start(_ read: Read, as ticket: ReadPipeline.Ticket) {
        if read.time != nil { sendReadsToTable() }
        reads.addToBatch(read, as: ticket)
        if let time = read.time { reads.sendBatch(to: table, at: time, now: timing.now) }
        // Send a full batch now, so that the table's thread reads while the event loop goes on taking requests.
        if reads.unsentQueries.count >= ReadQueue.batchSize { sendReadsToTable() }
    }

    private func sendReadsToTable() {
        guard !reads.unsentQueries.isEmpty else { return }
        feedTable()
        let now: Instant = timing.now
        reads.sendBatch(to: table, at: readTime(at: now), now: now)
    }

    private func readTime(at now: Instant) -> ReadTime {
        let time: UInt64 = max(expiry.time(at: now) ?? 0, reads.unsentTimeMin ?? 0)
        guard status.level >= .v2, time > 0 else { return ReadTime() }
        return ReadTime(time: time, requiresLoggedExpiry: status.leads != nil || reads.unsentTimeMin != nil)
    }

    private func deliver(_ outcome: Outcome, to reader: Reader) {
        switch reader {
        case .client(let id): onAnswer(.read(id, outcome))
        case .local(let completion): completion(.outcome(outcome))
        }
    }

    private func refuse(_ read: Read, _ refusal: Refusal) {
        invariant(read.ballot != nil || refusal == .busy, "a local read needs no leader")
        switch read.reader {
        case .client(let id): onAnswer(.readRefused(id, refusal))
        case .local(let completion): completion(.failed(.busy("shard \(shard.name) has too many reads waiting; try again")))
        }
    }

    /// Delivers a read's outcome if it is fresh enough. A read that may be stale needs a table within the staleness bound. A linearizable
    /// read at the leader needs the lease, or else waits until a quorum has confirmed the ballot after the read's arrival. A linearizable
    /// read at a follower needs no further check, since its read lease was checked when it arrived.
    private func finish(_ read: Read, _ outcome: Outcome) {
        guard let ballot = read.ballot else {
            if isWithinStalenessBound {
                deliver(outcome, to: read.reader)
            } else if case .local(let completion) = read.reader {
                completion(.failed(.stale(shard.name, age: group.staleness(at: timing.now), bound: stalenessMax)))
            }
            return
        }
        if ballot.node != group.identity.node || (status.leads == ballot && readStatus.leaseHolds(at: timing.now)) {
            deliver(outcome, to: read.reader)
        } else {
            reads.awaitingConfirmation.append((read, outcome))
            reads.isConfirmationWanted = true
        }
    }

    private func finishConfirmedReads() {
        while let (read, outcome) = reads.awaitingConfirmation.first {
            let leads = status.leads == read.ballot
            guard !leads || group.confirmedAt.map({ $0 >= read.arrivedAt }) == true else { return }
            reads.awaitingConfirmation.removeFirst()
            if leads { deliver(outcome, to: read.reader) } else { refuse(read, notLeaderRefusal) }
        }
    }

    private var readStatus: ReadStatus {
        if let cachedReadStatus { return cachedReadStatus }
        let status: ReadStatus = group.withoutCopying { $0.readStatus }
        cachedReadStatus = status
        return status
    }

    /// Retries the reads that have waited for a key's expiry to reach the log. Each one expires keys as of its own arrival, and not as of
    /// now. Otherwise a pipeline would wait again for each key that has expired meanwhile.
    private func retryReadsAwaitingLogTime() { resume(exchange(&reads.awaitingLogTime, with: []), at: arrivalTime) }

    /// Retries the reads that have found their keys locked, since the locks may have ended. These reads may be stale, so they wait only for
    /// long commands that have begun, and not for commands that are still queued.
    private func retryLockedReads() {
        resume(exchange(&reads.awaitingLocks, with: [])) { _ in ReadTime(time: expiry.time ?? 0, wait: .runningWriters) }
    }

    private func record(_ result: Read.Result, for ticket: ReadPipeline.Ticket) {
        if case .outcome(.failed(.takesLong)) = result { return reads.longReads.append(ticket) }
        ticket.record(result)
        advance(ticket.pipeline)
    }

    /// Whether the table is within the staleness bound for local reads.
    var isWithinStalenessBound: Bool { !awaitsKeyRange && readStatus.staleness(at: timing.now).map { $0 <= stalenessMax } ?? false }

    /// Runs `body`, which records the results of reads, with an up-to-date lease. Afterwards it asks a quorum to confirm leadership if one
    /// of those reads needs that, and drops the reads that are about to time out.
    private func finishReads(_ body: () -> Void) {
        updateLease()
        checkForMachinePause()
        body()
        if exchange(&reads.isConfirmationWanted, with: false) { step(.confirmationWanted) }
        reads.dropOverdueReads(arrivedBefore: timing.now - readWaitMax, at: table)
    }

    private func recordLongReadAnswer(_ number: UInt64, _ outcome: Outcome?) {
        invariant(!reads.longReads.isEmpty, "each long answer belongs to a read that was answered takesLong")
        record(outcome.map { .outcome($0) } ?? .refusal(.busy), for: reads.longReads.removeFirst())
        let overdue = reads.longReads.prefix { $0.arrivedAt < timing.now - readWaitMax }
        table.dropLongReads(through: number + UInt64(overdue.count))
    }

    // MARK: Events from the ledger and the table

    func completed(_ event: StorageEvent) {
        log.completed(event)
        switch event {
        case .ledgerCommitted(let receipt):
            step(.persisted(receipt))
            endIteration()
        case .ledgerEntries(let read, let rows):
            guard let request = log.takeRequest(of: read) else { return }
            // The requested entries are gone although this replica has not compacted them. So the ledger has dropped them to keep the log
            // within its size limit. Tell the operator.
            if rows.entries.isEmpty, request.from > log.compactedUpTo, rows.compactedUpTo >= request.from {
                pendingRequests.append(.notice(.logTooLarge(for: request.peer, needs: request.from)))
            }
            step(.ledgerRead(request, rows))
        case .applied(let slot, let commands): handleAppliedCommands(commands, upTo: slot)
        case .freeSpaceChanged(let hasFreeSpace): step(.freeSpaceChanged(hasFreeSpace: hasFreeSpace))
        case .snapshotInstalled(let snapshot):
            pendingRequests.append(.keysChanged(nil))
            tableFeed.advance(to: snapshot.appliedUpTo)
            step(.snapshotInstalled(snapshot))
            retryLockedReads()
        case .readsDropped(let count):
            finishReads { for _ in 0..<count { record(.refusal(.busy), for: reads.takeAnswered(at: timing.now)) } }
        case .expiry(let report):
            expiry.received(report, isLeader: status.leads != nil)
            publishLease()
            timing.requestIteration()
        case .answers(let outcomes):
            let now: Instant = timing.now
            finishReads { for outcome in outcomes { record(.outcome(outcome), for: reads.takeAnswered(at: now)) } }
        case .longAnswer(let number, let outcome): finishReads { recordLongReadAnswer(number, outcome) }
        case .loggedReadAnswered(let command): onAnswer(.applied(command, isLeader: status.leads != nil))
        case .stepWantedChanged(let isWanted):
            stepPacing.isStepWanted = isWanted
            timing.requestIteration()
        case .transactionRecordsChanged: retryLockedReads()
        case .viewOpened(let view, let machine): viewCompletions.removeFirst()(view, machine)
        case .tableHashed, .rowsHashed, .tableDurable, .snapshotSealed, .snapshotLacksSpace, .snapshotOffered, .snapshotRead,
            .snapshotStored,
            .snapshotRefused, .jobDone, .tableWaitsForReader, .tableDamaged:
            break
        }
    }

    private func handleAppliedCommands(_ commands: [AppliedCommand], upTo slot: Slot) {
        stepPacing.tableApplied(commands, hasMore: slot < tableFeed.handedUpTo, timing)
        // Note the leadership first: the `step` below can complete a handover, and this replica still has to answer these commands as
        // leader.
        let isLeader = status.leads != nil
        step(.applied(upTo: slot))
        for command in commands {
            if let changes = command.changes { pendingRequests.append(.keysChanged(changes)) }
            switch command.kind {
            case .step:
                stepPacing.stepApplied()
                stepAppliedAt = timing.now
                retryLockedReads()
                timing.requestIteration()
            case .changes: break
            case .deferredOutcome: onAnswer(.applied(command, isLeader: isLeader))
            case .entry where command.session == .none:
                // An entry without a session comes from the leader itself, and carries a newer time. So it may have expired a key that a
                // read waits for.
                if command.outcome != .done { expiry.removalApplied() }
                retryReadsAwaitingLogTime()
                timing.requestIteration()
            case .entry:
                sessionOrder.recordApplied(command)
                onAnswer(.applied(command, isLeader: isLeader))
            }
        }
    }

    // MARK: The end of an event loop iteration

    /// Whether a received message has left work for `endEventLoopIteration`. False if only a deadline has changed since the status
    /// `earlier`, as after most heartbeats. Pending requests for `ShardServer` count as work, since they can set deadlines too. So check
    /// this before `takeRequestsForShardServer` removes them.
    func needsIteration(since earlier: GroupStatus) -> Bool {
        status.differs(from: earlier) || !pendingRequests.isEmpty || !tableFeed.isEmpty || log.hasBatch || proposals.hasProposableCommand
            || reads.hasReadsAwaitingSlot
            || !reads.unsentQueries.isEmpty || !reads.awaitingLocks.isEmpty
    }

    func endIteration() {
        if status.leads == nil { retryReadsAwaitingLogTime() }
        if !reads.awaitingLocks.isEmpty {
            updateLease()
            if !isWithinStalenessBound { retryLockedReads() }
        }
        if let ballot = status.leads, stepPacing.isStepWanted,
            stepPacing.reserveStep(under: ballot, behind: proposals, farRoundTrip: farRoundTrip)
        {
            proposeLeaderCommand(.step(workMax: stepPacing.work.workLimit, unlocksFlushes: status.level >= .v4))
        }
        if let ballot = status.leads, status.level >= .v2 {
            expiry.tick(under: ballot, at: status.level, farRoundTrip: farRoundTrip) { group.configuration.map { Electorate($0.members) } }
            publishLease()
        }
        if !log.isCommitting { proposeQueuedCommands() }
        if timing.now >= status.deadline {
            checkForMachinePause()
            if status.owesChosenIndex { group.stretchChosenDelay(waitingLedgers: electionGate.limiter.ledgersLackingChosenIndex.value) }
            step(.ticked(random: timing.random(), mayCampaign: mayCampaign, isCrowded: hasManyActiveLeaders))
        }
        while let pipeline = reads.takeReady(handedUpTo: tableFeed.handedUpTo, under: status.readsUnder) { advance(pipeline) }
        if tableFeed.isDue(at: timing.now) || status.hasApplyBacklog { feedTable() }
        sendReadsToTable()
        log.commit(afterFlushing: network, timing)
    }

    private var mayCampaign: Bool {
        let preferredPeer = group.preferredLeader == group.identity.node ? nil : group.preferredLeader
        return electionGate.mayCampaign(status, preferredPeer: preferredPeer, at: timing.now)
    }

    /// Tells the group if the machine has been paused since the last check. The monotonic clock stands still during a pause, so leases and
    /// the table's staleness can be trusted only after this check.
    private func checkForMachinePause() {
        let count = leases.pauseCount(timing)
        guard count != pauseCount else { return }
        pauseCount = count
        expiry.pauseNoticed()
        step(.pauseNoticed)
    }

    /// Gives one input to the Paxos group, and carries out its output. Returns the resulting notices, such as an election or a refusal.
    @discardableResult func step(_ input: Input) -> [Notice] {
        guard !isClosed else { return [] }
        if status.isQuiescent { leases.remove(&group) }
        let now = timing.now
        leases.absences.recordActivity(at: now)
        let output = group.step(input, at: now, nodeBackoff: leases.backoff, nodeStarvation: leases.starvation)
        if output.status.isQuiescent { leases.add(group) }
        electionGate.recordStatusChange(from: status, to: output.status, timing)
        let hasLostBallot = status.leads != nil && status.leads != output.status.leads
        status = output.status
        horizon.update(status) { slot in group.withoutCopying { $0.openEntries(after: slot) } }
        cachedReadStatus = nil
        publishLease()
        if hasLostBallot { refuse(proposals.removeAll()) }
        if let write = output.write {
            if case .proposed = input { proposals.assignSlots(write.entries) }
            log.add(write)
            timing.requestIteration()
        }
        for envelope in output.messages { network.send(expiry.addingClock(to: envelope), shard: shard.id) }
        if !output.apply.isEmpty { tableFeed.add(output.apply, at: timing.now) }
        if status.isTableAwaited { feedTable() }
        for request in output.reads { serveLogRequest(request) }
        if let need = output.snapshotWanted { pendingRequests.append(.snapshot(need)) }
        for notice in output.notices { report(notice) }
        if proposals.hasProposableCommand || reads.hasReadsAwaitingSlot { timing.requestIteration() }
        finishConfirmedReads()
        return output.notices
    }

    private func report(_ notice: Notice) {
        switch notice {
        case .handsOver: electionGate.limiter.recordHandover(at: timing.now, backoff: leases.backoff, isStarving: leases.starvation > 1)
        case .leads(let ballot), .follows(_, let ballot):
            recentElections.record(ballot, configuration: group.configuration?.number, at: timing.now)
        default: break
        }
        pendingRequests.append(.notice(notice))
    }

    private func feedTable() {
        let entries = tableFeed.takeEntries()
        guard !entries.isEmpty else { return }
        proposals.removeProposed(upTo: tableFeed.handedUpTo)
        stepPacing.tableWasGivenEntries(timing)
        table.apply(entries)
    }

    var awaitedCompletions: AwaitedCompletions {
        AwaitedCompletions(status, hasNextWrite: log.hasBatch || proposals.hasProposableCommand, isTableCurrent)
    }

    /// Reads log entries for a peer that is behind. If a snapshot is cheaper, the peer is told that the entries have been compacted, so
    /// that it asks for a snapshot.
    private func serveLogRequest(_ request: LogRequest) {
        // In a group with witnesses, always send the log, even if a snapshot is cheaper. If this replica failed, the peer could be left
        // with only a witness, which has the log but no snapshot. A peer that waits for a snapshot would then be stuck.
        guard !group.hasWitnesses else { return log.read(request) }
        switch log.catchUpCost.choice(from: request.from, through: status.chosenUpTo, tableBytes: table.byteCount) {
        case .log: log.read(request)
        case .logUntilSizeIsKnown:
            pendingRequests.append(.snapshotSize(atLeast: request.from))
            log.read(request)
        case .snapshot: step(.ledgerRead(request, LogRows(entries: [], compactedUpTo: request.from)))
        }
    }
}

extension Group {
    /// Calls `body` with the group in place. This is `mutating` only for speed: for a call that does not mutate, the compiler would copy
    /// the whole group out of its owner.
    @inline(never) fileprivate mutating func withoutCopying<Value>(_ body: (inout Group) -> Value) -> Value { body(&self) }
}
