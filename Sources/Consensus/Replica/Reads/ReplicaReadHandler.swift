import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeRows
import DecreeShardState
import DecreeSharding
import DequeModule

/// Takes a replica's reads from their arrival to their answer. A read waits until the table has the slots that it needs, runs there, and is
/// answered once a lease, a quorum or the staleness bound shows that its result is fresh enough. `ReadQueue` holds the reads meanwhile.
final class ReplicaReadHandler {
    private(set) var queue = ReadQueue()
    private let confirmationWaits: ConfirmationWaits
    private unowned let replica: Replica
    private let table: any TablePort
    private let timing: any TimingPort
    private let expiry: KeyExpiry
    /// How long a read may wait for the table. It is dropped after that, since its answer would come after its client's timeout.
    private let readWaitMax: TimeSpan

    init(_ replica: Replica, requestTimeout: TimeSpan) {
        self.replica = replica
        table = replica.table
        timing = replica.timing
        expiry = replica.expiry
        confirmationWaits = ConfirmationWaits(replica.timing)
        readWaitMax = requestTimeout / 10 * 9
    }

    // MARK: Events of the replica

    func handleTableAnswers(_ outcomes: [Outcome]) {
        let now = timing.now
        withStalenessAndTimeoutChecks {
            for outcome in outcomes { recordReadResult(.outcome(outcome), for: queue.takeOldestReadSentToTable(at: now)) }
        }
    }

    func handleDroppedReads(readCount: Int) {
        withStalenessAndTimeoutChecks {
            for _ in 0..<readCount { recordReadResult(.refusal(.busy), for: queue.takeOldestReadSentToTable(at: timing.now)) }
        }
    }

    /// Handles the result of a long-running read. `outcome` is nil if the table was too busy to run it.
    func handleLongReadResult(_ outcome: Outcome?) {
        withStalenessAndTimeoutChecks { finishLongRead(outcome.map { .outcome($0) } ?? .refusal(.busy)) }
    }

    var hasWorkForEndOfIteration: Bool {
        queue.hasReadsAwaitingSlot || !queue.queriesForNextBatch.isEmpty || !queue.pipelinesAwaitingLocks.isEmpty
    }

    /// Retries the reads that wait for a key's expiry or for locks, if the log entry that would end their wait may never come: this replica
    /// has stopped leading, or has grown stale.
    func retryReadsThatMayWaitForever() {
        if replica.status.leads == nil { retryReadsAwaitingExpiryEntry() }
        guard !queue.pipelinesAwaitingLocks.isEmpty else { return }
        replica.refreshLeaseIfQuiescent()
        if !replica.isWithinStalenessBound { retryReadsOfLockedKeys() }
    }

    /// Starts the waiting reads whose required entries the table has now been given. Refuses those that arrived under an earlier ballot.
    /// Sends the answers that have waited for a confirmation.
    func advanceReadyPipelines() {
        if confirmationWaits.hasSettledPipelines { confirmationWaits.takeSettledPipelines().forEach(advanceReadPipeline) }
        while let pipeline = queue.takeReadyPipeline(queuedForApplyUpTo: replica.givenToTableUpTo, under: replica.status.ballotForReads) {
            advanceReadPipeline(pipeline)
        }
    }

    // MARK: New reads

    /// Starts a linearizable read. The leader takes such reads from any node, and a follower with a read lease only from its own node. `vote`
    /// is the one that came with the query.
    func start(_ query: Query, for id: QueryID, in pipeline: ReadPipeline.ID? = nil, vote: QueryVote? = nil) {
        let holdsLease = replica.checkLease()
        let mayRead: Bool =
            !replica.isReadLeaseHolder
            || id.node == replica.group.identity.node && !query.needsLeader && holdsLease && expiry.clockOffsetFromMonotonic != nil
        guard mayRead, let ballot = replica.status.ballotForReads else {
            return replica.onAnswer(.readRefused(id, replica.notLeaderRefusal))
        }
        guard expiry.knowsTimeForExpiry(for: query), replica.acceptsCommands else {
            return replica.onAnswer(.readRefused(id, .notLeader(nil)))
        }
        var read = Read(
            query: query, requester: .client(id), arrivedAt: timing.now, ballotAtArrival: ballot,
            earliestReadTimeMilliseconds: replica.readHorizon.latestEntryTimeMilliseconds)
        read.slotToAwait =
            isScanContinuationOnSameTable(query)
            ? replica.readHorizon.slotToAwait(for: EmptyCollection()) : replica.readHorizon.slotToAwait(for: query)
        let mayBeStale = if case .part(let part) = query { part.mayBeStale } else { false }
        if !holdsLease, !mayBeStale, !replica.confirmer.isConfirmed(by: vote, of: id.node) {
            read.confirmation = replica.confirmer.confirmation(under: replica.status, at: read.arrivedAt)
        }
        expiry.recordClientRequest(at: read.arrivedAt)
        enqueueRead(read, to: pipeline)
    }

    /// Whether the query is a later page of a `SCAN` that need not wait for slots which are not chosen yet. A `SCAN` only has to show the
    /// writes from before its first page, and this leader's table has those. That is not certain with read leases: a follower that was
    /// ahead of the leader may have served the first page.
    private func isScanContinuationOnSameTable(_ query: Query) -> Bool {
        if case .scan(after: 1..., _, _, _, _) = query { !replica.isReadLeaseHolder && !replica.mayHaveGrantedReadLeases } else { false }
    }

    /// Answers a short read from another node's client inline, if the lease or that node's vote confirms this leader. Returns nil, without
    /// any effect, if the read has to be queued with `start`, such as when it could overtake an earlier read of its connection.
    func answerInline(_ query: Query, in pipeline: ReadPipeline.ID, vote: QueryVote?) -> Outcome? {
        guard replica.status.leads != nil, query.isFromClient, pipeline.connection != nil, !queue.hasReads(in: pipeline),
            let (permitted, quorum) = replica.readPermit.check(table, timing),
            quorum == nil || replica.confirmer.isConfirmed(by: vote, of: pipeline.node), let outcome = permitted.answer(query)
        else { return nil }
        // Leave a failed read to the queue, which retries it if the failure is temporary.
        if case .failed = outcome { return nil }
        return outcome
    }

    /// Reads this replica's table with bounded staleness. Unless `waitsForLocks` is set, a read of locked keys fails with `locked`.
    func startLocalRead(_ query: Query, waitsForLocks: Bool, completion: @escaping (ServiceReply) -> Void) {
        enqueueRead(Read(query: query, requester: .localCaller(completion), arrivedAt: timing.now, waitsForLocks: waitsForLocks), to: nil)
    }

    // MARK: Pipelines

    private func enqueueRead(_ read: Read, to id: ReadPipeline.ID?) {
        guard queue.count < replica.limits.readsWaitingAtReplicaMax else { return refuse(read, .busy) }
        let pipeline = queue.add(read, to: id)
        timing.scheduleEndOfIteration()
        guard read.slotToAwait <= replica.givenToTableUpTo else { return queue.queueUntilSlotIsReady(of: read, in: pipeline) }
        guard id != nil, pipeline.reads.count == 1, let outcome = answerInlineIfTableIsBusy(read) else {
            return advanceReadPipeline(pipeline)
        }
        withStalenessAndTimeoutChecks { recordReadResult(.outcome(outcome), for: pipeline.startNextRead()) }
    }

    /// If the table's thread is busy with other reads, which may be waiting for the disk, tries to answer this read on the current thread.
    /// Returns nil if the table is not busy, or can't answer that way.
    private func answerInlineIfTableIsBusy(_ read: Read) -> Outcome? {
        guard queue.tableBusySince != nil, read.query.isFromClient else { return nil }
        return table.answerInline(
            read.query,
            at: InlineReadRequirements(requiredAppliedSlot: replica.givenToTableUpTo, readTime: readTimeAtArrival(of: read)))
    }

    /// The time as of which keys expire for this read: the group clock at the read's arrival. If an entry that may already be chosen
    /// carries a later time, that one is used.
    private func readTimeAtArrival(of read: Read) -> ReadTime {
        ReadTime(
            groupClockMilliseconds: max(expiry.groupClockTime(at: read.arrivedAt) ?? 0, read.earliestReadTimeMilliseconds),
            failsOnUnloggedExpiry: true)
    }

    /// Sends the pipeline's finished answers in the order of the reads, and starts the reads that may go to the table.
    private func advanceReadPipeline(_ pipeline: ReadPipeline) {
        repeat { deliverFinishedReads(of: pipeline) } while startReads(of: pipeline)
    }

    /// Starts the pipeline's reads whose required entries the table has been given. Returns whether it has refused any read.
    private func startReads(of pipeline: ReadPipeline) -> Bool {
        var hasRefused = false
        while let read = pipeline.nextReadToStart {
            if let ballot = read.ballotAtArrival, ballot != replica.status.ballotForReads {
                pipeline.startNextRead().record(.refusal(replica.notLeaderRefusal))
                hasRefused = true
            } else if pipeline.hasHadLongRead, read.arrivedAt < timing.now - readWaitMax {
                pipeline.startNextRead().record(.refusal(.busy))
                hasRefused = true
            } else {
                guard read.slotToAwait <= replica.givenToTableUpTo else { break }
                addToTableReadBatch(read, as: pipeline.startNextRead())
            }
        }
        return hasRefused
    }

    private func deliverFinishedReads(of pipeline: ReadPipeline) {
        while let read = pipeline.reads.first, let result = read.result {
            if case .outcome(.failed(let failure)) = result, pauseForRetryIfNeeded(pipeline, after: failure, of: read) { return }
            // Every outcome waits, since a failure too can show the table's state.
            if case .outcome = result, let confirmation = read.confirmation, confirmation.state == .pending {
                return confirmationWaits.add(pipeline, awaiting: confirmation)
            }
            queue.removeFirst(of: pipeline)
            switch result {
            case .outcome(.failed(.expiryPending)): refuse(read, replica.notLeaderRefusal)
            case .outcome(let outcome): deliverAfterFreshnessCheck(read, outcome)
            case .refusal(let refusal): refuse(read, refusal)
            }
        }
    }

    /// Pauses the pipeline if its first read has failed for a temporary reason, and returns whether that read will be retried. A
    /// linearizable read of a key that has just expired waits until the leader has put the current time into the log. A read that may be
    /// stale need not wait for that, and is retried immediately.
    private func pauseForRetryIfNeeded(_ pipeline: ReadPipeline, after failure: CommandFailure, of read: Read) -> Bool {
        switch failure {
        case .expiryPending where read.ballotAtArrival == nil:
            pipeline.pause()
            resumeReadPipelines([pipeline]) { _ in ReadTime(groupClockMilliseconds: expiry.groupClockTime ?? 0) }
        case .expiryPending where replica.status.leads != nil:
            pipeline.pause()
            queue.pipelinesAwaitingExpiryInLog.append(pipeline)
            expiry.proposeClockTimeForWaitingRead()
        case .locked where read.waitsForLocks && replica.isWithinStalenessBound:
            pipeline.pause()
            queue.pipelinesAwaitingLocks.append(pipeline)
        case .takesLong:
            pipeline.pause()
            queue.pipelinesAwaitingLongRead.append(pipeline)
            startNextLongRead()
        default: return false
        }
        return true
    }

    private func resumeReadPipelines(_ pipelines: [ReadPipeline], at time: (Read) -> ReadTime) {
        for pipeline in pipelines {
            pipeline.resume(withExpiryClock: time)
            advanceReadPipeline(pipeline)
        }
    }

    private func addToTableReadBatch(_ read: Read, as startedRead: ReadPipeline.StartedRead) {
        if read.pinnedReadTime != nil { sendReadsToTable() }
        queue.addToBatch(read, as: startedRead)
        if let time = read.pinnedReadTime { queue.sendBatch(to: table, at: time, now: timing.now) }
        // Send a full batch now, so that the table's thread reads while the event loop goes on taking requests.
        if queue.queriesForNextBatch.count >= ReadQueue.queriesPerTableBatch { sendReadsToTable() }
    }

    func sendReadsToTable() {
        guard !queue.queriesForNextBatch.isEmpty else { return }
        replica.giveChosenEntriesToTable()
        let now = timing.now
        queue.sendBatch(to: table, at: readTime(at: now, atLeast: queue.earliestReadTimeOfBatch), now: now)
    }

    /// The time against which the reads sent to the table now check TTLs. `earliest` is a lower bound, and nil if no read is linearizable.
    private func readTime(at now: Instant, atLeast earliest: UInt64?) -> ReadTime {
        let time = max(expiry.groupClockTime(at: now) ?? 0, earliest ?? 0)
        guard time > 0 else { return ReadTime() }
        return ReadTime(groupClockMilliseconds: time, failsOnUnloggedExpiry: replica.status.leads != nil || earliest != nil)
    }

    // MARK: Answers

    private func deliver(_ outcome: Outcome, to reader: ReadRequester) {
        switch reader {
        case .client(let id): replica.onAnswer(.readAnswered(id, outcome))
        case .localCaller(let completion): completion(.outcome(outcome))
        }
    }

    private func refuse(_ read: Read, _ refusal: Refusal) {
        invariant(read.ballotAtArrival != nil || refusal == .busy, "a local read needs no leader")
        switch read.requester {
        case .client(let id): replica.onAnswer(.readRefused(id, refusal))
        case .localCaller(let completion):
            completion(.failed(.busy("shard \(replica.shard.name) has too many reads waiting; try again")))
        }
    }

    /// Delivers a read's outcome if it is fresh enough. A read that may be stale needs a table within the staleness bound. A linearizable
    /// read needs its ballot confirmed after its arrival. A leader must also still lead, since those who get the outcome rely on that.
    private func deliverAfterFreshnessCheck(_ read: Read, _ outcome: Outcome) {
        guard let ballot = read.ballotAtArrival else {
            if replica.isWithinStalenessBound {
                deliver(outcome, to: read.requester)
            } else if case .localCaller(let completion) = read.requester {
                completion(
                    .failed(
                        .replicaTooStale(
                            replica.shard.name, age: replica.group.staleness(at: timing.now), bound: replica.localReadStalenessMax)))
            }
            return
        }
        let hasSteppedDown = replica.status.leads != ballot && ballot.node == replica.group.identity.node
        guard read.confirmation?.state != .failed, !hasSteppedDown else { return refuse(read, replica.notLeaderRefusal) }
        deliver(outcome, to: read.requester)
    }

    // MARK: Retries and long reads

    /// Retries the reads that have waited for a key's expiry to reach the log. Each checks TTLs against its arrival time, and not the
    /// current time. Otherwise a pipeline would wait again for each key that has expired meanwhile.
    func retryReadsAwaitingExpiryEntry() {
        resumeReadPipelines(exchange(&queue.pipelinesAwaitingExpiryInLog, with: []), at: readTimeAtArrival)
    }

    /// Retries the reads that have found their keys locked, since the locks may have ended. These reads need not be linearizable, so they
    /// wait only for long commands that are running, and not for queued ones.
    func retryReadsOfLockedKeys() {
        resumeReadPipelines(exchange(&queue.pipelinesAwaitingLocks, with: [])) { _ in
            ReadTime(groupClockMilliseconds: expiry.groupClockTime ?? 0, deferredCommandsToAwait: .runningWriters)
        }
    }

    private func recordReadResult(_ result: Read.Result, for startedRead: ReadPipeline.StartedRead) {
        startedRead.record(result)
        advanceReadPipeline(startedRead.pipeline)
    }

    /// Refreshes the table's staleness, and runs `body`, which records the results of reads. Afterwards, drops the reads that are about to
    /// time out.
    private func withStalenessAndTimeoutChecks(_ body: () -> Void) {
        replica.refreshLeaseIfQuiescent()
        replica.checkForMachinePause()
        body()
        queue.dropOverdueReads(arrivedBefore: timing.now - readWaitMax, at: table)
    }

    /// Starts the next pipeline's long-running read, unless one is running already. Reads that are about to time out are refused instead.
    private func startNextLongRead() {
        while queue.runningLongRead == nil, let pipeline = queue.pipelinesAwaitingLongRead.popFirst() {
            let read = pipeline.reads[0]
            queue.runningLongRead = pipeline.startNextRead()
            guard read.arrivedAt >= timing.now - readWaitMax else {
                recordLongReadResult(.refusal(.busy))
                continue
            }
            let earliest = read.ballotAtArrival == nil ? nil : read.earliestReadTimeMilliseconds
            replica.giveChosenEntriesToTable()
            table.readOnSeparateThread(read.query, at: read.pinnedReadTime ?? readTime(at: read.arrivedAt, atLeast: earliest))
        }
    }

    private func finishLongRead(_ result: Read.Result) {
        recordLongReadResult(result)
        startNextLongRead()
    }

    private func recordLongReadResult(_ result: Read.Result) {
        guard let startedRead = queue.runningLongRead.take() else { violated("the table answers only a long read that it was given") }
        startedRead.pipeline.resumeAfterLongRead()
        recordReadResult(result, for: startedRead)
    }
}
