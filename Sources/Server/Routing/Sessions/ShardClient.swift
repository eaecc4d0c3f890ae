import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding

/// One node's client of one shard. It keeps a session, finds the leader, retries, and answers each command exactly once.
///
/// When an answer is overdue, or the leader changes, the client starts a new `SessionRun` from the lowest unanswered command. Commands that
/// have already been applied are answered from the outcomes that the session keeps.
final class ShardClient {
    /// The delay before a retry after a refusal.
    private static let retryDelay = TimeSpan.milliseconds(10)
    /// For how many request timeouts the oldest write may be kept alive by the leader's `waiting` messages. The leader ends a wait for
    /// locks sooner, and with a definite error.
    private static let waitTimeoutsMax: Int64 = 12

    private enum Session {
        /// No session exists. The next write opens one.
        case none
        /// The session is being opened. Until then, only the `openSession` command is sent.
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
    /// Called for deferred writes that have waited for longer than a request may.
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
    /// A shared write is one element of `writes`, but holds several commands. This counts those beyond the first, for `writeCount`.
    private var extraSharedWriteCount = 0
    private var run = SessionRun(from: 1)
    /// The send window: how many writes may be sent, counted from `run.firstActive`. A leader that refuses one write also refuses all that
    /// were sent after it, and they have to be sent again. So a refusal halves the window, and each answer widens it by one.
    private var sendWindow = UInt64.max
    private var lastSentAt = Instant.zero
    /// When the oldest write was last answered. A write's timeout counts from here at the earliest, so that a backlog which is making
    /// progress fails no write.
    private var oldestAnsweredAt = Instant.zero
    /// When the leader last said that the oldest write is waiting there. This restarts the timeout too.
    private var waitConfirmedAt = Instant.zero
    private var deferredWrites: DeferredWrites
    let queries: PendingQueries
    private var retryAt: Instant?
    /// Whether the leader has refused a write for lack of disk space since the last retry.
    private var wasDiskFull: Bool = false

    typealias Completion = (ServiceReply) -> Void

    /// `isLongPolling` extends the timeouts, for queries that the leader answers only after an event or after `ShardLimits.longPollTime`.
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

    // MARK: Commands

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

    // MARK: Sending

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
        // An expired session is replaced only during a retry. It sends no write whose refusal could cause one, so schedule it here.
        if case .expired = session { retryLater() }
    }

    private func sendPendingWrites() {
        run.skipInactive(in: writes)
        guard run.nextSequence < writes.nextNumber, let leader, let id = session.id, retryAt == nil else { return }
        let now: Instant = timing.now
        // The shard has to keep the outcome of every write that has passed an unanswered one, and keeps at most `Sessions.outcomesMax` for
        // a session. So no write further ahead than that is sent.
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

    // MARK: Answers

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

    /// Whether the command asks for a transaction's locks. For such a command only the leader's answer counts. This node's table may have
    /// the lock sooner than the leader's, and the leader would then treat the prepare that follows as one that holds no locks.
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
            // Send everything again: the next attempt tells a full session which outcomes it may forget. `openAttempts` is not decremented,
            // since the leader and this node's own table may both report this failure, and it would then be decremented twice.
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

    /// Asks the leader for the outcomes of the deferred writes, since the messages with them may have been lost. Also fails the writes that
    /// the leader no longer confirms, and reports the overdue ones.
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
            // The leader also refuses the later writes of this run, since each names the one before it. So they have to be sent again.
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

    /// Handles a write that has found its session expired or unknown. In general the client can't tell which writes were applied before the
    /// expiry. But if the write `sequence` has no other open attempt, it was not applied, and neither were the writes that follow it in the
    /// log. Those are safe to retry in a new session.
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
    /// While this node's replica is not a member, a run may go to the wrong node, which refuses each of its commands. Only the first of
    /// these refusals starts a new run. If each did, the run would go back and forth forever, and into the log each time.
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
        // `tick` ignores `overdueAt` while a retry is scheduled. It is left out then, since a deadline that stays in the past would wake
        // the event loop endlessly.
        if retryAt == nil { deadline = min(deadline, overdueAt) }
        return min(deadline, keepAliveAt)
    }

    /// When the answer to the oldest write or query that was sent is overdue.
    private var overdueAt: Instant {
        guard leader != nil else { return .distantFuture }
        let query: Instant? = queries.oldestSentAt.map { $0 + resendDelay }
        return min(min(overdueAt(writes.base), overdueAt(run.firstActive)), query ?? .distantFuture)
    }

    /// Returns when the answer to this write is overdue. A large write gets more time, since a second copy would only slow the first one
    /// down.
    private func overdueAt(_ number: UInt64) -> Instant {
        guard let write = writes[number], write.openAttempts > 0, number < run.nextSequence else { return .distantFuture }
        return write.sentAt + resendDelay * Int64(1 + write.byteCount / Settings.longEntryBytes)
    }

    /// When the next write times out. Only the oldest write with a deadline has to be checked, since deadlines ascend with the sequence
    /// numbers. The commands that open and renew the session have none.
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

    /// Fails the writes that need disk space and are not in flight, after the leader has reported a full disk. It would refuse them one by
    /// one, each at the cost of a retry. Procedures are spared, since they may turn out to need no space.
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
