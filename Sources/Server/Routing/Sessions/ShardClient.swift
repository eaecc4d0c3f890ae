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
    private static let congestionThresholdBytes: Int = 128 << 10
    /// The lowest bandwidth assumed for the link to the leader, used to estimate how long writes can be in transit.
    private static let slowLinkBytesPerMillisecond: Int = 200
    private static let retryDelayAfterRefusal = TimeSpan.milliseconds(10)
    /// The longest extension of a write's timeout, as a multiple of the request timeout. The oldest write's timeout is extended while the
    /// leader reports that write as queued. A write that waits for locked keys is failed sooner by the leader, with an error that says that
    /// nothing happened.
    private static let queuedWriteTimeoutMultiplier: Int64 = 12

    private enum Session {
        /// No session exists. The next write opens one.
        case none
        /// The `openSession` command is in flight. No other write is sent until it is answered.
        case opening(SessionID)
        case open(SessionID)
        /// The session has expired, and nothing is sent. The client replaces the session once the shard has refused every write in flight,
        /// or at `until`. It waits for the refusals because only a refused write is known to be safe to retry.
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
    private let resendTimeout: TimeSpan

    private let localNode: NodeID
    private var leaderSearch: LeaderSearch
    /// Called with the writes that have waited in the shard's log for longer than the request timeout, so that they can be cancelled.
    var onDeferredWritesOverdue: ([CommandID]) -> Void = { _ in }
    private let clientErrors: ShardClientErrors
    private let requestTimeout: TimeSpan
    private let limits: ShardLimits
    private let timing: any TimingPort
    /// Sends a message to a node, which may be this one.
    private let send: (ServiceMessage, NodeID) -> Void

    private var session: Session = .none
    /// Whether an idle session is renewed by keep-alive commands. If not, it expires, and the next write opens another one.
    var keepsIdleSessionAlive: Bool = true
    private var pendingWrites = PendingRequestRing<PendingWrite>()
    /// The number of unanswered writes that `pendingWrites` does not count, because it stores a batch of writes that share a log entry as
    /// one element. `unansweredWriteCount` adds this number.
    private var extraBatchedWriteCount = 0
    private var currentSendPass = WriteSendPass(from: 1)
    /// The most writes that may be in flight, not counting those that the leader has reported as queued. A leader that refuses one write
    /// also refuses all later ones, which then have to be sent again. So a refusal halves this window, and each answer widens it by one.
    private var sendWindow = UInt64.max
    /// The sequence numbers of the last queued and the last answered keep-alive (`keepSession`). A keep-alive lists the earlier writes that
    /// are still unanswered, so that the shard can discard the stored outcomes of all others.
    private var lastKeepAliveSequences: (queued: UInt64, answered: UInt64) = (0, 0)
    private var lastSentAt = Instant.zero
    /// When the oldest pending write was last answered. No write times out until a full request timeout after this time, so that writes do
    /// not fail in a backlog that is making progress.
    private var lastWriteProgressAt = Instant.zero
    /// When the leader last reported that the oldest write is still in its queue. No write times out until a full request timeout after
    /// this time.
    private var lastStillQueuedReportAt = Instant.zero
    private var deferredWrites: DeferredWrites
    let pendingQueries: PendingQueries
    private var retryAt: Instant?
    /// Nothing is resent before this time: overdue writes may still be in transit on a slow link, and copies would only add delay.
    private var resendPostponedUntil = Instant.zero
    /// Whether the connection to the leader has closed since the pending writes were last resent. If so, none of them can still be in
    /// transit.
    private var hasLeaderStreamClosed: Bool = false
    /// The connections whose writes the next retry resends. Nil means all connections.
    private var connectionsToRetry: Set<ConnectionID>?
    /// Whether a retry may resend only the writes of the connections that were refused, instead of all writes. This becomes safe once the
    /// current leader has refused a transaction as too long. Only from then on does the leader track later writes during a retry (see
    /// `SessionOrder`).
    private var allowsPartialRetries: Bool = false
    /// Whether the leader has refused a write for lack of disk space since the last retry.
    private var leaderReportedDiskFull: Bool = false

    typealias Completion = (ServiceReply) -> Void

    /// `isLongPolling` extends the timeouts, for queries that the leader answers only after an event or after
    /// `ShardLimits.blockingLongPollTimeout`.
    init(_ settings: ShardServer.Settings, _ timing: any TimingPort, isLongPolling: Bool, send: @escaping (ServiceMessage, NodeID) -> Void)
    {
        let pollTime = isLongPolling ? ShardLimits.blockingLongPollTimeout : .zero
        resendTimeout = pollTime + .milliseconds(1000)
        requestTimeout = pollTime + settings.cluster.requestTimeout
        deferredWrites = DeferredWrites(timeout: requestTimeout)
        localNode = settings.localNode
        leaderSearch = LeaderSearch(localNode: settings.localNode, peers: settings.peers)
        clientErrors = ShardClientErrors(shardName: settings.shard.name)
        limits = settings.limits
        self.timing = timing
        self.send = send
        pendingQueries = PendingQueries(localNode: settings.localNode, requestTimeout: requestTimeout, clientErrors, timing, send: send)
    }

    var peers: [NodeID] {
        get { leaderSearch.peers }
        set { leaderSearch.peers = newValue }
    }

    private var leader: NodeID? { leaderSearch.presumedLeader }
    var waitingCommands: [WaitingCommand] { deferredWrites.waitingCommands(at: timing.now) }
    var unansweredWriteCount: Int { pendingWrites.unansweredCount + deferredWrites.count + extraBatchedWriteCount }
    var remainingWriteCapacity: Int { limits.unansweredClientWritesMax - unansweredWriteCount }
    var unansweredQueryCount: Int { pendingQueries.count }
    private var keepAliveInterval: TimeSpan { limits.sessionTimeToLive / 3 }
    private var nextKeepAliveAt: Instant {
        keepsIdleSessionAlive && session.isOpen && pendingWrites.isEmpty ? lastSentAt + keepAliveInterval : .distantFuture
    }

    // MARK: Submitting commands

    func write(_ mutation: Mutation, of connection: ConnectionID, completion: @escaping Completion) {
        if let refusal = limits.tooLargeError(of: .mutation(mutation)) { return completion(.failed(refusal)) }
        guard remainingWriteCapacity > 0 else { return completion(.failed(clientErrors.queueFullError)) }
        guard !deferredWrites.hasWrite(of: connection, outside: session.id) else {
            return completion(.failed(clientErrors.blockedByPreviousSession))
        }
        openSessionIfNeeded()
        if pendingWrites.nextNumber - max(pendingWrites.lowestUnansweredNumber, lastKeepAliveSequences.queued) >= Sessions
            .sequenceDistanceMax / 2
        {
            queueSessionKeepAlive()
        }
        _ = pendingWrites.append(
            PendingWrite(mutation: mutation, connection: connection, deadline: timing.now + requestTimeout, completion: completion))
        sendPendingWrites()
    }

    func write(_ shared: SharedWrites, of connection: ConnectionID, completion: @escaping Completion) {
        let extraCount = shared.writes.count - 1
        extraBatchedWriteCount += extraCount
        write(.shared(shared), of: connection) { [unowned self] reply in
            extraBatchedWriteCount -= extraCount
            completion(reply)
        }
    }

    func query(_ query: Query, of connection: ConnectionID = .nodeInternal, completion: @escaping Completion) {
        if leader != localNode, let refusal = limits.tooLargeError(of: .query(query)) { return completion(.failed(refusal)) }
        guard unansweredQueryCount < limits.unansweredClientReadsMax else { return completion(.failed(clientErrors.queueFullError)) }
        pendingQueries.add(query, of: connection, completion: completion)
    }

    /// Discards the session, and all state that refers to its sequence numbers, since the next session numbers its writes from 1 again.
    private func dropSession() {
        session = .none
        pendingWrites = PendingRequestRing()
        lastKeepAliveSequences = (0, 0)
        allowsPartialRetries = false
        connectionsToRetry = nil
    }

    private func queueSessionKeepAlive() {
        lastKeepAliveSequences.queued = pendingWrites.append(
            PendingWrite(mutation: .keepSession(), deadline: .distantFuture, completion: nil))
    }

    private func openSessionIfNeeded() {
        guard case .none = session else { return }
        invariant(pendingWrites.isEmpty, "the command that opens a session is its first write")
        session = .opening(SessionID(node: localNode.rawValue, random: timing.random()))
        currentSendPass = WriteSendPass(from: pendingWrites.lowestUnansweredNumber)
        let open = Mutation.openSession(timeToLive: UInt64(limits.sessionTimeToLive.milliseconds))
        _ = pendingWrites.append(PendingWrite(mutation: open, deadline: .distantFuture, completion: nil))
    }

    // MARK: Sending and resending to the leader

    func updateLeader(_ leader: NodeID?, isNotMember: Bool) {
        if leaderSearch.recordLeaderFromLocalReplica(leader, isNotMember: isNotMember) { handleLeaderChange() }
    }

    func streamClosed(to node: NodeID) {
        guard node == leader, !pendingWrites.isEmpty else { return }
        hasLeaderStreamClosed = true
        resendPostponedUntil = .zero
        timing.scheduleEndOfIteration()
    }

    private func handleLeaderChange() {
        sendWindow = .max
        leaderReportedDiskFull = false
        allowsPartialRetries = false
        resendAll()
    }

    private func resendAll() {
        hasLeaderStreamClosed = false
        resendUnanswered(in: WriteSendPass(from: pendingWrites.lowestUnansweredNumber))
    }

    private func retryAtSameLeader() {
        let first = pendingWrites.lowestUnansweredNumber
        let partial = connectionsToRetry.map { currentSendPass.makePartialResendPass(from: first, for: $0) }
        resendUnanswered(in: partial ?? WriteSendPass(from: first, skipResendBelowSequence: currentSendPass.skipResendBelowSequence))
    }

    private func resendUnanswered(in pass: WriteSendPass) {
        retryAt = nil
        resendPostponedUntil = .zero
        currentSendPass = pass
        for number in pendingWrites.unansweredNumbers { pendingWrites[number]?.isQueuedAtLeader = false }
        sendPendingWrites()
        pendingQueries.leader = leader
        pendingQueries.resendAll()
        // Restart the retry timer, which this function has just cleared, because only that timer replaces an expired session. Nothing else
        // would restart it: an expired session sends nothing, and so gets no refusals.
        if case .expired = session { scheduleRetry() }
    }

    private func sendPendingWrites() {
        currentSendPass.advanceSendWindowStart(in: pendingWrites)
        guard currentSendPass.nextSequenceToSend < pendingWrites.nextNumber, let leader, let id = session.id, retryAt == nil else { return }
        let now = timing.now
        // The shard stores the outcome of every write from `base` on, but at most `Sessions.sequenceDistanceMax` for each session. So send only
        // that many writes beyond `base`.
        let base = max(pendingWrites.lowestUnansweredNumber, lastKeepAliveSequences.answered)
        let end = min(pendingWrites.nextNumber, base + UInt64(Sessions.sequenceDistanceMax))
        while currentSendPass.nextSequenceToSend < end,
            currentSendPass.nextSequenceToSend < currentSendPass.sendWindowStartSequence
                || currentSendPass.nextSequenceToSend - currentSendPass.sendWindowStartSequence < sendWindow
        {
            let number = currentSendPass.nextSequenceToSend
            guard let write = pendingWrites[number] else {
                currentSendPass.nextSequenceToSend = pendingWrites.firstUnansweredNumber(from: number)
                continue
            }
            guard session.isOpen || write.isOpenSessionCommand else { return }
            let isOrdered = write.connection.isRealClientConnection
            let lastDeferred = isOrdered ? deferredWrites.lastSequence(of: write.connection, in: id) : 0
            let previous = currentSendPass.recordSend(write, in: pendingWrites, lastDeferred: lastDeferred)
            if currentSendPass.shouldSkipResend(write, at: number) { continue }
            var mutation = write.mutationForNextAttempt
            if write.isSessionKeepAlive, number > pendingWrites.lowestUnansweredNumber {
                mutation = .keepSession(unanswered: Array(pendingWrites.unansweredNumbers.prefix { $0 < number }))
                // Give the keep-alive no predecessor. If it is refused, `handleLostSession` then does not conclude that the later writes
                // were not applied either.
                write.predecessorSequence = 0
            }
            lastSentAt = now
            write.possiblyAppliedSendCount += 1
            write.totalSendCount += 1
            write.lastSentAt = now
            let command = SessionCommand(
                session: id, sequence: number, answeredBelow: pendingWrites.lowestUnansweredNumber, previous: previous.command,
                isOrdered: isOrdered,
                mutation: mutation)
            let bytes = command.bytes
            write.encodedByteCount = bytes.count
            send(.propose(session: id, sequence: number, previous: previous.message, command: bytes), leader)
        }
    }

    // MARK: Handling answers and refusals

    func received(_ message: ServiceMessage, from sender: NodeID) {
        leaderSearch.confirmLeaderFromMessage(message, from: sender, at: timing.now)
        switch message {
        case .outcome(let session, let sequence, let outcome):
            if sender == localNode, leader != localNode, isLockRequest(CommandID(session: session, sequence: sequence)) { return }
            if deferredWrites.count > 0 { recordDeferredWriteOutcome(CommandID(session: session, sequence: sequence), outcome) }
            if session == self.session.id { handleWriteOutcome(sequence, outcome) }
            sendPendingWrites()
        case .waiting(let session, let sequence):
            guard session == self.session.id, sender == leader, sequence < currentSendPass.nextSequenceToSend,
                let write = pendingWrites[sequence]
            else { return }
            write.isQueuedAtLeader = true
            write.lastSentAt = timing.now
            if sequence == oldestSequenceWithDeadline, write.connection.isRealClientConnection || write.procedure != nil {
                lastStillQueuedReportAt = min(
                    write.lastSentAt, max(write.deadline, lastWriteProgressAt) + requestTimeout * Self.queuedWriteTimeoutMultiplier)
            }
            sendPendingWrites()
        case .refused(let session, let sequence, let refusal):
            if session == self.session.id { handleRefusal(sequence, refusal, by: sender) }
        case .answer(let token, let outcome):
            guard let pending = pendingQueries.matchAnswerToQuery(forToken: token, from: sender) else { return }
            guard case .failed(.locked) = outcome else { return pendingQueries.finish(pending, with: .outcome(outcome)) }
            pendingQueries.pauseForLockedKeys(at: pending, retryDelay: Self.retryDelayAfterRefusal) {
                write(.transaction($0), of: .queriesSentThroughLog, completion: $1)
            }
        case .queryRefused(let token, let refusal):
            if let pending = pendingQueries[token], pending.matchesLastSend(token, to: sender) {
                handleRefusal(pending, refusal, by: sender)
            }
        case .answerTooLarge(let token, let byteCount):
            let text = "the answer of \(byteCount) bytes is more than one node sends another: ask for less at once"
            if let pending = pendingQueries[token] { pendingQueries.finish(pending, with: .failed(.tooLarge(text))) }
        case .propose, .query, .snapshotWanted, .snapshotChunk, .snapshotUnavailable, .snapshotInProgress, .tableHash, .rowsHashWanted,
            .rowsHash, .noReplica, .replicaIsOpening, .leads, .level, .changesWanted, .changes:
            break
        }
    }

    /// Whether the command requests a transaction's locks. Only the leader's answer to such a request is accepted. The local replica may
    /// apply the request before the leader does. If its answer were accepted, the prepare could reach the leader before the locks exist
    /// there.
    private func isLockRequest(_ id: CommandID) -> Bool {
        (deferredWrites[id] ?? (id.session == session.id ? pendingWrites[id.sequence] : nil))?.isLockRequest == true
    }

    private func handleWriteOutcome(_ sequence: UInt64, _ outcome: Outcome) {
        guard let write = pendingWrites[sequence] else { return }
        switch outcome {
        case .failed(.noSession): handleLostSession(at: sequence)
        case .failed(.sessionFull) where write.isOpenSessionCommand: failWritesForLackOfSession()
        case .failed where write.isOpenSessionCommand:
            handleLostSession(at: sequence)
            scheduleRetry()
        case .failed(.outOfOrder), .failed(.sessionFull), .failed(.takesLong):
            // Count the first refusal of a long transaction as progress, which extends the write timeouts. Each such refusal takes the
            // shard some time, and writes that are queued behind many long transactions must not time out.
            if outcome == .failed(.takesLong), !exchange(&write.wasRefusedAsLongRunning, with: true) { lastWriteProgressAt = timing.now }
            if outcome == .failed(.sessionFull), pendingWrites.hasOutOfOrderAnswers, pendingWrites[lastKeepAliveSequences.queued] == nil {
                queueSessionKeepAlive()
            }
            if outcome == .failed(.takesLong) { allowsPartialRetries = true }
            // Retry. The leader runs a transaction that was too long like a script this time. If the session's store of outcomes was full,
            // resending all writes frees space, since each command tells the shard which outcomes it can drop. Do not decrement
            // `possiblyAppliedSendCount`: both the leader and the local replica can report this failure, so it could be decremented twice.
            currentSendPass.skipResendBelowSequence = 0
            scheduleRetry(onlyFor: allowsPartialRetries && outcome != .failed(.sessionFull) ? write.connection : nil)
        case .failed(.deferred):
            removePendingWrite(answered: sequence)
            if let id = session.id { deferredWrites.add(write, as: CommandID(session: id, sequence: sequence), at: timing.now) }
        case .failed(.alreadyAnswered):
            pendingWrites.remove(sequence)?.completion?(.failed(clientErrors.indeterminate))
        case .value(Procedure.diskFullReply) where write.procedure != nil || write.isPlainTransaction:
            removePendingWrite(answered: sequence)
            write.completion?(.failed(clientErrors.diskFull))
        case _ where write.isProcedureReadConflict(outcome):
            _ = pendingWrites.remove(sequence)
            guard timing.now < write.deadline else { return write.completion?(.failed(clientErrors.repeatedScriptConflict)) ?? () }
            write.possiblyAppliedSendCount = 0
            write.isQueuedAtLeader = false
            _ = pendingWrites.append(write)
        case .done, .set, .value, .values, .integer, .integers, .page, .type, .transaction, .items, .failed:
            removePendingWrite(answered: sequence)
            if write.isOpenSessionCommand, let id = session.id {
                session = .open(id)
                currentSendPass = WriteSendPass(from: pendingWrites.lowestUnansweredNumber)
            }
            if write.isSessionKeepAlive { lastKeepAliveSequences.answered = max(lastKeepAliveSequences.answered, sequence) }
            write.completion?(.outcome(write.outcomeForClient(from: outcome)))
        }
    }

    private func recordDeferredWriteOutcome(_ id: CommandID, _ outcome: Outcome) {
        guard let write = deferredWrites[id] else { return }
        deferredWrites.recordOutcome(outcome, of: id, at: timing.now)?(.outcome(write.outcomeForClient(from: outcome)))
    }

    /// Asks the leader for the outcomes of the deferred writes (logged, but not executed yet), since the messages with those outcomes can
    /// get lost. Also fails the writes that the leader no longer reports as waiting, and asks to cancel those that have waited too long.
    private func pollDeferredWriteOutcomes() {
        let (open, overdue, lost) = deferredWrites.expireAndListWrites(at: timing.now)
        for completion in lost { completion(.failed(clientErrors.indeterminate)) }
        if !overdue.isEmpty { onDeferredWritesOverdue(overdue) }
        guard !open.isEmpty else { return }
        query(.deferredOutcomes(open)) { [weak self] reply in
            guard case .outcome(.values(let outcomes)) = reply else { return }
            for case (let id, let bytes?) in zip(open, outcomes) {
                if let outcome = try? Outcome(bytes: bytes) { self?.recordDeferredWriteOutcome(id, outcome) }
            }
        }
    }

    private func shrinkSendWindow() {
        guard retryAt == nil else { return }
        currentSendPass.advanceSendWindowStart(in: pendingWrites)
        sendWindow = max(
            1,
            min(
                sendWindow,
                max(currentSendPass.nextSequenceToSend, currentSendPass.sendWindowStartSequence) - currentSendPass.sendWindowStartSequence)
                / 2)
    }

    private func removePendingWrite(answered sequence: UInt64) {
        let isOldest = sequence == pendingWrites.lowestUnansweredNumber
        let isFromClient = pendingWrites.remove(sequence)?.deadline != .distantFuture
        if isOldest, isFromClient, !pendingWrites.isEmpty { lastWriteProgressAt = timing.now }
        guard sendWindow < .max else { return }
        sendWindow = sendWindow < UInt64(limits.unansweredClientWritesMax) ? sendWindow + 1 : .max
    }

    private func handleRefusal(_ sequence: UInt64, _ refusal: Refusal, by sender: NodeID) {
        guard let write = pendingWrites[sequence] else { return }
        write.possiblyAppliedSendCount = max(0, write.possiblyAppliedSendCount - 1)
        guard !leaderSearch.isStaleRefusal(refusal, of: sender) else { return }
        shrinkSendWindow()
        if retryAt == nil || sequence < currentSendPass.skipResendBelowSequence {
            currentSendPass.skipResendBelowSequence = refusal == .busy && sender == leader ? sequence : 0
        }
        switch refusal {
        case .busy, .diskFull:
            if refusal == .diskFull { leaderReportedDiskFull = true }
            if write.completion != nil, write.possiblyAppliedSendCount == 0 {
                pendingWrites.remove(sequence)?.completion?(.failed(refusal == .busy ? clientErrors.leaderBusy : clientErrors.diskFull))
            }
            // The leader also refuses all writes that were sent after this one, since it accepts writes only in order. So resend them.
            scheduleRetry()
        case .notLeader(let hint): followLeaderHint(hint)
        }
    }

    private func handleRefusal(_ pending: PendingQuery, _ refusal: Refusal, by sender: NodeID) {
        guard !pending.usesReadLease else { return pendingQueries.resendToLeader(pending.pipeline) }
        guard !leaderSearch.isStaleRefusal(refusal, of: sender) else { return }
        switch refusal {
        case .busy: pendingQueries.finish(pending, with: .failed(clientErrors.leaderBusy))
        case .diskFull: pendingQueries.finish(pending, with: .failed(clientErrors.diskFull))
        case .notLeader(let hint): followLeaderHint(hint)
        }
    }

    /// Handles a write that was refused because its session is expired or unknown. If another copy of the write was sent and not refused,
    /// that copy may have been applied before the expiry. Otherwise the write was certainly not applied, and neither were the writes that
    /// must follow it, so they are safe to retry in a new session.
    private func handleLostSession(at sequence: UInt64) {
        guard let refused = pendingWrites[sequence], let id = session.id else { return }
        let mayBePassed = refused.predecessorSequence != nil
        refused.wasRefusedForExpiredSession = true
        if refused.possiblyAppliedSendCount <= 1 {
            for number in mayBePassed ? [sequence] : pendingWrites.unansweredNumbers where number >= sequence {
                pendingWrites[number]?.possiblyAppliedSendCount = 0
            }
        }
        guard mayBePassed else { return replaceSession() }
        if session.isOpen { session = .expired(id, until: timing.now + resendTimeout) }
        scheduleRetry()
    }

    /// Fails the writes that have waited for a session which the shard has refused to open. None of them has been sent.
    private func failWritesForLackOfSession() {
        let completions = pendingWrites.unansweredNumbers.compactMap { pendingWrites.remove($0)?.completion }
        dropSession()
        currentSendPass = WriteSendPass(from: pendingWrites.lowestUnansweredNumber)
        for completion in completions { completion(.failed(clientErrors.tooManySessions)) }
    }

    private func replaceSessionIfExpired() {
        guard case .expired(_, let until) = session else { return }
        let awaitsAnswers: Bool = pendingWrites.unansweredNumbers.contains {
            pendingWrites[$0].map { $0.possiblyAppliedSendCount > 0 && !$0.wasRefusedForExpiredSession } ?? false
        }
        if awaitsAnswers, timing.now < until { scheduleRetry() } else { replaceSession() }
    }

    /// Drops the expired session. Writes that may have been applied fail as indeterminate, and the others are retried in a new session
    /// if that keeps their order.
    private func replaceSession() {
        var failed: [(completion: Completion, failure: ServiceFailure)] = []
        var retries: [PendingWrite] = []
        for number in pendingWrites.unansweredNumbers {
            guard let write = pendingWrites.remove(number), let completion = write.completion else { continue }
            write.wasRefusedForExpiredSession = false
            if write.possiblyAppliedSendCount > 0 {
                failed.append((completion, clientErrors.indeterminate))
            } else if deferredWrites.hasWrite(of: write.connection, outside: nil) {
                failed.append((completion, clientErrors.blockedByPreviousSession))
            } else {
                retries.append(write)
            }
        }
        dropSession()
        if !retries.isEmpty {
            openSessionIfNeeded()
            for write in retries { _ = pendingWrites.append(write) }
        }
        resendAll()
        for (completion, failure) in failed { completion(.failed(failure)) }
    }

    // MARK: Leader changes, retries and deadlines

    /// Handles a `notLeader` refusal: switches to the node that it names, or else retries later.
    ///
    /// A node that does not lead refuses every command that it was sent. Only the first of those refusals changes the presumed leader and
    /// resends the commands. If every refusal did so, the commands would bounce between nodes forever, and be appended to the log each
    /// time.
    private func followLeaderHint(_ hint: UInt16?) {
        guard let named = leaderSearch.leaderToFollow(fromHint: hint) else { return scheduleRetry() }
        if leaderSearch.switchLeaderIfDifferent(named) { handleLeaderChange() }
    }

    private func scheduleRetry(onlyFor connection: ConnectionID? = nil) {
        if retryAt == nil { connectionsToRetry = [] }
        if let connection { connectionsToRetry?.insert(connection) } else { connectionsToRetry = nil }
        guard retryAt == nil else { return }
        retryAt = timing.now + Self.retryDelayAfterRefusal
        pendingQueries.leader = nil
        timing.scheduleEndOfIteration()
    }

    /// The next moment at which `tick` has something to do.
    var nextTickAt: Instant {
        var deadline = min(
            min(retryAt ?? .distantFuture, nextWriteTimeoutAt), min(deferredWrites.nextOutcomePollAt, pendingQueries.nextTickAt))
        // Ignore `resendDueAt` while a retry is scheduled, as `tick` does. Otherwise that time would stay in the past, and wake the event
        // loop endlessly.
        if retryAt == nil { deadline = min(deadline, max(resendDueAt, resendPostponedUntil)) }
        return min(deadline, nextKeepAliveAt)
    }

    /// When the oldest write or query in flight has gone unanswered for so long that everything is sent again.
    private var resendDueAt: Instant {
        guard leader != nil else { return .distantFuture }
        let query = pendingQueries.oldestQuerySentAt.map { $0 + resendTimeout }
        return min(
            min(resendDueAt(pendingWrites.lowestUnansweredNumber), resendDueAt(currentSendPass.sendWindowStartSequence)),
            query ?? .distantFuture)
    }

    /// Returns when the write with this sequence number has gone unanswered for long enough to be resent. A large write gets more time,
    /// since sending a second copy would only slow the first one down.
    private func resendDueAt(_ number: UInt64) -> Instant {
        guard let write = pendingWrites[number], write.possiblyAppliedSendCount > 0, number < currentSendPass.nextSequenceToSend else {
            return .distantFuture
        }
        return write.lastSentAt + resendTimeout
            * Int64(hasLeaderStreamClosed ? 1 : 1 + write.encodedByteCount / Settings.largeEntryBytesMin)
    }

    /// When the next write times out. Only the oldest write with a deadline has to be checked, since deadlines ascend with the sequence
    /// numbers. The commands that open and renew the session have no deadline.
    private var nextWriteTimeoutAt: Instant {
        guard let number = oldestSequenceWithDeadline, let write = pendingWrites[number] else { return .distantFuture }
        return max(write.deadline, max(lastWriteProgressAt, lastStillQueuedReportAt) + requestTimeout)
    }

    private var oldestSequenceWithDeadline: UInt64? {
        var number = pendingWrites.lowestUnansweredNumber
        while number < pendingWrites.nextNumber {
            if let write = pendingWrites[number], write.deadline != .distantFuture { return number }
            number = pendingWrites.firstUnansweredNumber(from: number + 1)
        }
        return nil
    }

    func tick() {
        let now = timing.now
        failTimedOutCommands(now)
        if now >= deferredWrites.nextOutcomePollAt { pollDeferredWriteOutcomes() }
        if let retryAt, now >= retryAt {
            if exchange(&leaderReportedDiskFull, with: false) { failWritesThatNeedDiskSpace() }
            let before = leader
            leaderSearch.chooseLeaderForRetry(at: now)
            if leader == before { retryAtSameLeader() } else { resendAll() }
            replaceSessionIfExpired()
        } else if retryAt == nil, now >= max(resendDueAt, resendPostponedUntil) {
            resendOverdueCommands(at: now)
        }
        if now >= nextKeepAliveAt { queueSessionKeepAlive() }
        sendPendingWrites()
    }

    private func resendOverdueCommands(at now: Instant) {
        let sent = pendingWrites.unansweredNumbers.prefix { [end = currentSendPass.nextSequenceToSend] in $0 < end }
            .compactMap { pendingWrites[$0] }
        func byteCount(of writes: [PendingWrite]) -> Int { writes.reduce(0) { $0 + $1.encodedByteCount } }
        let onTheirWay = hasLeaderStreamClosed || leader == localNode ? [] : sent.filter { !$0.isQueuedAtLeader }
        // Give the writes time to cross a slow link, but leave enough of the request timeout for a second attempt. A node without a replica
        // does not wait, since resending is its only way to notice that the leader is gone.
        if !leaderSearch.isAskingPeers, let oldest = onTheirWay.first {
            let transit = TimeSpan.milliseconds(Int64(byteCount(of: onTheirWay) / Self.slowLinkBytesPerMillisecond))
            resendPostponedUntil = oldest.lastSentAt + min(transit, requestTimeout / 5 * 3)
            guard now >= resendPostponedUntil else { return }
        }
        // Shrink the send window only if so many bytes are in flight that congestion is likely. Without congestion, a smaller window would
        // only make other connections' writes wait behind one slow pipeline, since a session sends its writes in order.
        if byteCount(of: sent) > Self.congestionThresholdBytes { shrinkSendWindow() }
        leaderSearch.skipUnresponsiveLeader()
        resendAll()
    }

    /// Fails the writes that need disk space and are not in flight, after the leader has reported a full disk. The leader would otherwise
    /// refuse them one by one, with a retry for each. Scripts and other procedures are not failed, since they may turn out to need no
    /// space.
    private func failWritesThatNeedDiskSpace() {
        for number in pendingWrites.unansweredNumbers {
            guard let write = pendingWrites[number], write.possiblyAppliedSendCount == 0, write.procedure == nil,
                write.mutation.needsDiskSpace
            else {
                continue
            }
            pendingWrites.remove(number)?.completion?(.failed(clientErrors.diskFull))
        }
    }

    /// Fails all unanswered commands, because the node is shutting down.
    func failUnansweredCommands() {
        let writes = pendingWrites.unansweredNumbers.compactMap { pendingWrites.remove($0)?.completion } + deferredWrites.removeAll()
        for completion in writes { completion(.failed(clientErrors.indeterminate)) }
        pendingQueries.failAll(with: ShardClientErrors.nodeStoppedError)
    }

    private func failTimedOutCommands(_ now: Instant) {
        let waited = "\(Int(requestTimeout.milliseconds)) ms"
        while nextWriteTimeoutAt <= now, let number = oldestSequenceWithDeadline, let write = pendingWrites.remove(number) {
            let failure: ServiceFailure =
                write.possiblyAppliedSendCount > 0
                ? clientErrors.indeterminate
                : .unavailable("no leader of shard \(clientErrors.shardName) could be reached within \(waited): nothing happened")
            write.completion?(.failed(failure))
        }
        pendingQueries.tick(at: now)
    }
}
