import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding

/// Sends this node's commands to one shard. It keeps a session, finds the leader, retries, and answers each command exactly once.
///
/// When an answer is overdue, or the leader changes, the client resends all unanswered commands in order. Writes that have already been
/// applied are not applied again: the shard answers them from the outcomes that it stores for the session.
final class ShardClient {
    /// The delay before a retry after a refusal.
    private static let retryDelay = TimeSpan.milliseconds(10)
    /// While the leader keeps reporting the oldest write as queued, that write's timeout is extended, by at most this many request
    /// timeouts. The leader itself gives up on locked keys sooner, with an error that says that nothing happened.
    private static let waitTimeoutsMax: Int64 = 12

    private enum Session {
        /// No session exists. The next write opens one.
        case none
        /// The `openSession` command is in flight. No other write is sent until it is answered.
        case opening(SessionID)
        case open(SessionID)
        /// The session has expired. Before it is replaced, the client waits up to `until` for the refusal of each write in flight, since a
        /// refused write is safe to retry. Nothing is sent meanwhile.
        case expired(SessionID, until: Instant)

        var id: SessionID? {
            switch self {
            case .none: nil
            case .opening(let id), .open(let id), .expired(let id, _): id
            }
        }

        var isOpen: Bool { if case .open = self { true } else { false } }
    }

    /// How long the client waits for an answer before it sends again.
    private let resendDelay: TimeSpan

    private let node: NodeID
    private var leaderSearch: LeaderSearch
    /// A feature level that the shard is known to have reached.
    var featureLevel: FeatureLevel = .v1 { didSet { queries.acceptsAnswersInAnyOrder = featureLevel < .v4 } }
    /// Called with the writes that have waited in the shard's log for longer than the request timeout, so that they can be cancelled.
    var onOverdue: ([CommandID]) -> Void = { _ in }
    private let failures: ShardFailures
    private let requestTimeout: TimeSpan
    private let limits: ShardLimits
    private let timing: any TimingPort
    /// Sends a message to a node, which may be this one.
    private let send: (ServiceMessage, NodeID) -> Void

    private var session: Session = .none
    /// Whether an idle session is renewed by keep-alive commands. If not, it expires, and the next write opens another one.
    var isKeptAlive: Bool = true
    private var writes = PendingRing<PendingWrite>()
    /// A batch of writes that share one log entry is a single element of `pendingWrites`. This counts each batch's writes beyond the first,
    /// so that `unansweredWriteCount` includes them.
    private var extraSharedWriteCount = 0
    private var run = SessionRun(from: 1)
    /// The most writes that may be in flight, not counting those that the leader has reported as queued. A leader that refuses one write
    /// also refuses all later ones, which then have to be sent again. So a refusal halves this window, and each answer widens it by one.
    private var sendWindow = UInt64.max
    private var lastSentAt = Instant.zero
    /// When an answer last removed the write at the front of `pendingWrites`. No write times out until a full request timeout after this,
    /// so that writes do not fail in a backlog that is making progress.
    private var oldestAnsweredAt = Instant.zero
    /// When the leader last reported that the oldest write is still in its queue. No write times out until a full request timeout after
    /// this.
    private var waitConfirmedAt = Instant.zero
    private var deferredWrites: DeferredWrites
    let queries: PendingQueries
    private var retryAt: Instant?
    /// Whether the leader has refused a write for lack of disk space since the last retry.
    private var wasDiskFull: Bool = false

    typealias Completion = (ServiceReply) -> Void

    /// `isLongPolling` extends the timeouts, for queries that the leader answers only after an event or after
    /// `ShardLimits.blockingCommandPollTimeout`.
    init(_ settings: ShardServer.Settings, _ timing: any TimingPort, isLongPolling: Bool, send: @escaping (ServiceMessage, NodeID) -> Void)
    {
        let pollTime = isLongPolling ? ShardLimits.longPollTime : .zero
        resendDelay = pollTime + .milliseconds(1000)
        requestTimeout = pollTime + settings.cluster.requestTimeout
        deferredWrites = DeferredWrites(timeout: requestTimeout)
        node = settings.node
        leaderSearch = LeaderSearch(node: settings.node, peers: settings.peers)
        failures = ShardFailures(shardName: settings.shard.name)
        limits = settings.limits
        self.timing = timing
        self.send = send
        queries = PendingQueries(node: settings.node, requestTimeout: requestTimeout, failures, timing, send: send)
    }

    var peers: [NodeID] {
        get { leaderSearch.peers }
        set { leaderSearch.peers = newValue }
    }

    private var leader: NodeID? { leaderSearch.leader }
    var waits: [Wait] { deferredWrites.waits(at: timing.now) }
    var writeCount: Int { writes.unansweredCount + deferredWrites.count + extraSharedWriteCount }
    var remainingWriteCapacity: Int { limits.writesMax - writeCount }
    var queryCount: Int { queries.count }
    private var keepAliveInterval: TimeSpan { limits.sessionTimeToLive / 3 }
    private var keepAliveAt: Instant { isKeptAlive && session.isOpen && writes.isEmpty ? lastSentAt + keepAliveInterval : .distantFuture }

    // MARK: Submitting commands

    func write(_ mutation: Mutation, of connection: ConnectionID, completion: @escaping Completion) {
        if let refusal = limits.refusal(of: .mutation(mutation)) { return completion(.failed(refusal)) }
        guard remainingWriteCapacity > 0 else { return completion(.failed(failures.queueFull)) }
        openSessionIfNeeded()
        _ = writes.append(
            PendingWrite(mutation: mutation, connection: connection, deadline: timing.now + requestTimeout, completion: completion))
        sendPendingWrites()
    }

    func write(_ shared: SharedWrites, of connection: ConnectionID, completion: @escaping Completion) {
        let extraCount = shared.writes.count - 1
        extraSharedWriteCount += extraCount
        write(.shared(shared), of: connection) { [unowned self] reply in
            extraSharedWriteCount -= extraCount
            completion(reply)
        }
    }

    func query(_ query: Query, of connection: ConnectionID = .node, completion: @escaping Completion) {
        if leader != node, let refusal = limits.refusal(of: .query(query)) { return completion(.failed(refusal)) }
        guard queryCount < limits.queriesMax else { return completion(.failed(failures.queueFull)) }
        queries.add(query, of: connection, completion: completion)
    }

    private func openSessionIfNeeded() {
        guard case .none = session else { return }
        invariant(writes.isEmpty, "the command that opens a session is its first write")
        session = .opening(SessionID(node: node.rawValue, random: timing.random()))
        run = SessionRun(from: writes.base)
        let open = Mutation.openSession(timeToLive: UInt64(limits.sessionTimeToLive.milliseconds))
        _ = writes.append(PendingWrite(mutation: open, deadline: .distantFuture, completion: nil))
    }

    // MARK: Sending and resending to the leader

    func updateLeader(_ leader: NodeID?, isNotMember: Bool) {
        if leaderSearch.recordReplicaReport(leader, isNotMember: isNotMember) { leaderChanged() }
    }

    private func leaderChanged() {
        sendWindow = .max
        wasDiskFull = false
        resendAll()
    }

    private func resendAll(exceptBelow taken: UInt64 = 0) {
        retryAt = nil
        run = SessionRun(from: writes.base, acceptedBelow: taken)
        for number in writes.unansweredNumbers { writes[number]?.isWaitingAtLeader = false }
        sendPendingWrites()
        queries.leader = leader
        queries.resendAll()
        // An expired session is replaced only by the retry timer, which this function has just cleared. The session sends nothing, so no
        // refusal would set the timer again.
        if case .expired = session { retryLater() }
    }

    private func sendPendingWrites() {
        run.skipInactive(in: writes)
        guard run.nextSequence < writes.nextNumber, let leader, let id = session.id, retryAt == nil else { return }
        let now: Instant = timing.now
        // The shard stores the outcomes of all writes from the oldest unanswered one on, but at most `Sessions.outcomesMax` for a session.
        // So send no write that is further ahead than that.
        let end: UInt64 = min(writes.nextNumber, writes.base + UInt64(Sessions.outcomesMax))
        while run.nextSequence < end, run.nextSequence < run.firstActive || run.nextSequence - run.firstActive < sendWindow {
            let number: UInt64 = run.nextSequence
            guard let write = writes[number] else {
                run.nextSequence += 1
                continue
            }
            guard session.isOpen || write.opensSession else { return }
            let isOrdered = featureLevel >= .v7 && write.connection.isClient
            let lastDeferred = isOrdered ? deferredWrites.lastSequence(of: write.connection, in: id) : 0
            let previous = run.recordSend(write, in: writes, lastDeferred: lastDeferred, at: featureLevel)
            if number < run.acceptedBelow, write.openAttempts > 0 { continue }
            let mutation = write.mutationForNextAttempt(at: featureLevel)
            lastSentAt = now
            write.openAttempts += 1
            write.sentCount += 1
            write.sentAt = now
            let command = SessionCommand(
                session: id, sequence: number, answeredBelow: writes.base, previous: previous.command, isOrdered: isOrdered,
                mutation: mutation)
            let bytes = command.bytes
            write.byteCount = bytes.count
            send(.propose(session: id, sequence: number, previous: previous.message, command: bytes), leader)
        }
    }

    // MARK: Handling answers and refusals

    func received(_ message: ServiceMessage, from sender: NodeID) {
        leaderSearch.received(message, from: sender, at: timing.now)
        switch message {
        case .outcome(let session, let sequence, let outcome):
            if sender == node, leader != node, isLockRequest(CommandID(session: session, sequence: sequence)) { return }
            if deferredWrites.count > 0 { finishDeferred(CommandID(session: session, sequence: sequence), outcome) }
            if session == self.session.id { handleOutcome(sequence, outcome) }
            sendPendingWrites()
        case .waiting(let session, let sequence):
            guard session == self.session.id, sender == leader, sequence < run.nextSequence, let write = writes[sequence] else { return }
            write.isWaitingAtLeader = true
            write.sentAt = timing.now
            if sequence == oldestWriteWithDeadline, write.connection.isClient || write.procedure != nil {
                waitConfirmedAt = min(write.sentAt, max(write.deadline, oldestAnsweredAt) + requestTimeout * Self.waitTimeoutsMax)
            }
            sendPendingWrites()
        case .refused(let session, let sequence, let refusal):
            if session == self.session.id { handleRefusal(sequence, refusal, by: sender) }
        case .answer(let token, let outcome):
            guard let pending = queries.acceptAnswer(answerTo: token, from: sender) else { return }
            guard case .failed(.locked) = outcome else { return queries.finish(pending, with: .outcome(outcome)) }
            queries.pause(at: pending, retryDelay: Self.retryDelay) { write(.transaction($0), of: .loggedQueries, completion: $1) }
        case .queryRefused(let token, let refusal):
            if let pending = queries[token], pending.isLastSend(token, to: sender) { handleRefusal(pending, refusal, by: sender) }
        case .answerTooLarge(let token, let byteCount):
            let text: String = "the answer of \(byteCount) bytes is more than one node sends another: ask for less at once"
            if let pending = queries[token] { queries.finish(pending, with: .failed(.tooLarge(text))) }
        case .propose, .query, .snapshotWanted, .snapshotChunk, .snapshotUnavailable, .tableHash, .rowsHashWanted, .rowsHash, .noReplica,
            .leads, .level, .changesWanted, .changes:
            break
        }
    }

    /// Whether the command requests a transaction's locks. Only the leader's answer to such a request counts. This node's replica can grant
    /// the locks before the leader does, and the leader would then treat the prepare that follows as one without locks.
    private func isLockRequest(_ id: CommandID) -> Bool {
        (deferredWrites[id] ?? (id.session == session.id ? writes[id.sequence] : nil))?.isLockRequest == true
    }

    private func handleOutcome(_ sequence: UInt64, _ outcome: Outcome) {
        guard let write = writes[sequence] else { return }
        switch outcome {
        case .failed(.noSession): handleLostSession(at: sequence)
        case .failed where write.opensSession:
            handleLostSession(at: sequence)
            retryLater()
        case .failed(.outOfOrder), .failed(.sessionFull):
            // Send everything again. That also makes space in a session whose store of outcomes is full, since each command tells the shard
            // which outcomes it can drop. `unrefusedSendCount` is not decremented: both the leader and this node's replica can report this
            // failure, which would count it twice.
            run.acceptedBelow = 0
            retryLater()
        case .failed(.deferred):
            remove(answered: sequence)
            if let id = session.id { deferredWrites.add(write, as: CommandID(session: id, sequence: sequence), at: timing.now) }
        case .failed(.alreadyAnswered):
            writes.remove(sequence)?.completion?(.failed(failures.indeterminate))
        case .value(Procedure.diskFullReply) where write.procedure != nil:
            remove(answered: sequence)
            write.completion?(.failed(failures.diskFull))
        case _ where write.wasOvertaken(outcome):
            _ = writes.remove(sequence)
            guard timing.now < write.deadline else { return write.completion?(.failed(failures.repeatedScriptConflict)) ?? () }
            write.openAttempts = 0
            write.isWaitingAtLeader = false
            _ = writes.append(write)
        case .done, .set, .value, .values, .integer, .integers, .page, .type, .transaction, .items, .failed:
            remove(answered: sequence)
            if write.opensSession, let id = session.id {
                session = .open(id)
                run = SessionRun(from: writes.base)
            }
            write.completion?(.outcome(outcome))
        }
    }

    private func finishDeferred(_ id: CommandID, _ outcome: Outcome) {
        deferredWrites.recordOutcome(outcome, of: id, at: timing.now)?(.outcome(outcome))
    }

    /// Asks the leader for the outcomes of the writes that wait in its log, since the messages with those outcomes can get lost. Also fails
    /// the writes that the leader no longer reports as waiting, and asks to cancel those that have waited too long.
    private func pollDeferredOutcomes() {
        let (open, overdue, lost) = deferredWrites.review(at: timing.now)
        for completion in lost { completion(.failed(failures.indeterminate)) }
        if !overdue.isEmpty { onOverdue(overdue) }
        guard !open.isEmpty else { return }
        query(.deferredOutcomes(open)) { [weak self] reply in
            guard case .outcome(.values(let outcomes)) = reply else { return }
            for case (let id, let bytes?) in zip(open, outcomes) {
                if let outcome = try? Outcome(bytes: bytes) { self?.finishDeferred(id, outcome) }
            }
        }
    }

    private func shrinkWindow() {
        guard retryAt == nil else { return }
        run.skipInactive(in: writes)
        sendWindow = max(1, min(sendWindow, max(run.nextSequence, run.firstActive) - run.firstActive) / 2)
    }

    private func remove(answered sequence: UInt64) {
        let isOldest = sequence == writes.base
        let isOfClient = writes.remove(sequence)?.deadline != .distantFuture
        if isOldest, isOfClient, !writes.isEmpty { oldestAnsweredAt = timing.now }
        guard sendWindow < .max else { return }
        sendWindow = sendWindow < UInt64(limits.writesMax) ? sendWindow + 1 : .max
    }

    private func handleRefusal(_ sequence: UInt64, _ refusal: Refusal, by sender: NodeID) {
        guard let write = writes[sequence] else { return }
        write.openAttempts = max(0, write.openAttempts - 1)
        guard !leaderSearch.isOutdated(refusal, of: sender) else { return }
        shrinkWindow()
        if retryAt == nil || sequence < run.acceptedBelow { run.acceptedBelow = refusal == .busy && sender == leader ? sequence : 0 }
        switch refusal {
        case .busy, .diskFull:
            if refusal == .diskFull { wasDiskFull = true }
            if write.completion != nil, write.openAttempts == 0 {
                writes.remove(sequence)?.completion?(.failed(refusal == .busy ? failures.leaderBusy : failures.diskFull))
            }
            // The leader also refuses all writes that were sent after this one, since it accepts writes only in order. So resend them.
            retryLater()
        case .notLeader(let hint): followLeaderHint(hint)
        }
    }

    private func handleRefusal(_ pending: PendingQuery, _ refusal: Refusal, by sender: NodeID) {
        guard !pending.usesReadLease else { return queries.resendToLeader(pending.pipeline) }
        guard !leaderSearch.isOutdated(refusal, of: sender) else { return }
        switch refusal {
        case .busy: queries.finish(pending, with: .failed(failures.leaderBusy))
        case .diskFull: queries.finish(pending, with: .failed(failures.diskFull))
        case .notLeader(let hint): followLeaderHint(hint)
        }
    }

    /// Handles a write that was refused because its session is expired or unknown. In general, the client can't tell which writes were
    /// applied before the expiry. But if this was the write's only unrefused send, it was not applied, and neither were the writes that
    /// have to follow it. Those are safe to retry in a new session.
    private func handleLostSession(at sequence: UInt64) {
        guard let refused = writes[sequence], let id = session.id else { return }
        let mayBePassed: Bool = refused.predecessor != nil
        refused.hasLostSession = true
        if refused.openAttempts <= 1 {
            for number in mayBePassed ? [sequence] : writes.unansweredNumbers where number >= sequence { writes[number]?.openAttempts = 0 }
        }
        guard mayBePassed else { return replaceSession() }
        if session.isOpen { session = .expired(id, until: timing.now + resendDelay) }
        retryLater()
    }

    private func replaceSessionIfExpired() {
        guard case .expired(_, let until) = session else { return }
        let awaitsAnswers: Bool = writes.unansweredNumbers.contains {
            writes[$0].map { $0.openAttempts > 0 && !$0.hasLostSession } ?? false
        }
        if awaitsAnswers, timing.now < until { retryLater() } else { replaceSession() }
    }

    /// Drops the expired session. Writes that may have been applied fail as indeterminate, and the others are retried in a new session.
    private func replaceSession() {
        var failed: [Completion] = []
        var retries: [PendingWrite] = []
        for number in writes.unansweredNumbers {
            guard let write = writes.remove(number), let completion = write.completion else { continue }
            write.hasLostSession = false
            if write.openAttempts > 0 { failed.append(completion) } else { retries.append(write) }
        }
        session = .none
        writes = PendingRing()
        if !retries.isEmpty {
            openSessionIfNeeded()
            for write in retries { _ = writes.append(write) }
        }
        resendAll()
        for completion in failed { completion(.failed(failures.indeterminate)) }
    }

    // MARK: Leader changes, retries and deadlines

    /// Handles a `notLeader` refusal: switches to the node that it names, or else retries later.
    ///
    /// A node that does not lead refuses every command that it was sent. Only the first of those refusals changes the presumed leader and
    /// resends the commands. If each did, the commands would bounce between nodes forever, and be appended to the log each time.
    private func followLeaderHint(_ hint: UInt16?) {
        guard let named = leaderSearch.redirection(to: hint) else { return retryLater() }
        if leaderSearch.switchLeader(named) { leaderChanged() }
    }

    private func retryLater() {
        guard retryAt == nil else { return }
        retryAt = timing.now + Self.retryDelay
        queries.leader = nil
        timing.requestIteration()
    }

    /// The next moment at which `tick` has something to do.
    var deadline: Instant {
        var deadline = min(min(retryAt ?? .distantFuture, nextWriteTimeoutAt), min(deferredWrites.deadline, queries.deadline))
        // Leave `answerOverdueAt` out while a retry is scheduled. `tick` ignores it then, so it would stay in the past and wake the event
        // loop endlessly.
        if retryAt == nil { deadline = min(deadline, overdueAt) }
        return min(deadline, keepAliveAt)
    }

    /// When the oldest write or query in flight has gone unanswered for so long that everything is sent again.
    private var overdueAt: Instant {
        guard leader != nil else { return .distantFuture }
        let query: Instant? = queries.oldestSentAt.map { $0 + resendDelay }
        return min(min(overdueAt(writes.base), overdueAt(run.firstActive)), query ?? .distantFuture)
    }

    /// Returns when the write with this sequence number has gone unanswered for long enough to be resent. A large write gets more time,
    /// since sending a second copy would only slow the first one down.
    private func overdueAt(_ number: UInt64) -> Instant {
        guard let write = writes[number], write.openAttempts > 0, number < run.nextSequence else { return .distantFuture }
        return write.sentAt + resendDelay * Int64(1 + write.byteCount / Settings.longEntryBytes)
    }

    /// When the next write times out. Only the oldest write with a deadline has to be checked, since deadlines ascend with the sequence
    /// numbers. The commands that open and renew the session have no deadline.
    private var nextWriteTimeoutAt: Instant {
        guard let number = oldestWriteWithDeadline, let write = writes[number] else { return .distantFuture }
        return max(write.deadline, max(oldestAnsweredAt, waitConfirmedAt) + requestTimeout)
    }

    private var oldestWriteWithDeadline: UInt64? {
        var number = writes.base
        while number < writes.nextNumber {
            if let write = writes[number], write.deadline != .distantFuture { return number }
            number += 1
        }
        return nil
    }

    func tick() {
        let now = timing.now
        failTimedOutCommands(now)
        if now >= deferredWrites.deadline { pollDeferredOutcomes() }
        if let retryAt, now >= retryAt {
            if exchange(&wasDiskFull, with: false) { refuseWritesThatNeedSpace() }
            let before = leader
            leaderSearch.chooseLeaderForRetry(at: now)
            resendAll(exceptBelow: leader == before ? run.acceptedBelow : 0)
            replaceSessionIfExpired()
        } else if retryAt == nil, now >= overdueAt {
            shrinkWindow()
            leaderSearch.skipSilentLeader()
            resendAll()
        }
        if now >= keepAliveAt {
            _ = writes.append(PendingWrite(mutation: .keepSession, deadline: .distantFuture, completion: nil))
        }
        sendPendingWrites()
    }

    /// After the leader has reported a full disk, fails all writes that need disk space and are not in flight. The leader would refuse them
    /// one by one, each at the cost of a retry. Scripts and transactions that the leader runs are spared, since they may need no space.
    private func refuseWritesThatNeedSpace() {
        for number in writes.unansweredNumbers {
            guard let write = writes[number], write.openAttempts == 0, write.procedure == nil, write.mutation.needsDiskSpace else {
                continue
            }
            writes.remove(number)?.completion?(.failed(failures.diskFull))
        }
    }

    private func failTimedOutCommands(_ now: Instant) {
        let waited = "\(Int(requestTimeout.milliseconds)) ms"
        while nextWriteTimeoutAt <= now, let number = oldestWriteWithDeadline, let write = writes.remove(number) {
            let failure: ServiceFailure =
                write.openAttempts > 0
                ? failures.indeterminate
                : .unavailable("no leader of shard \(failures.shardName) could be reached within \(waited): nothing happened")
            write.completion?(.failed(failure))
        }
        queries.tick(at: now)
    }
}
