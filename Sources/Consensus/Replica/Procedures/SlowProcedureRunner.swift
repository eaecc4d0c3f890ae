import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeRows
import DecreeShardState

/// Runs the scripts and transactions that take too long for the table's thread (docs/internals/scripts.md). They wait in the leader's
/// `ProposalWaitQueue`, and take turns on a thread that each shard has for them. A run claims keys, waits for their earlier writers, and
/// then reads a `ScriptTableView`. This type also fails those that have waited or run for too long.
final class SlowProcedureRunner {
    private typealias Waiter = ProposalWaitQueue.Waiter

    private final class Run {
        enum Phase {
            /// The run waits to open its view until the table has the proposal `last`, and every other entry that the call has to see.
            case awaitingEarlierWrites(last: ProposalSummary?)
            case openingView
            case readingView(ScriptTableView)
        }

        let waiter: Waiter
        let call: ProcedureCall
        let timeLimit: ScriptTimeLimit
        var phase: Phase
        /// When the run got the script thread. It is reset when the run's view of the table opens.
        var startedAt: Instant
        /// The correction from `DECREE RESETCLOCK` that was in force when the script read the time. It is saved, since another reset may
        /// change it during the run.
        var clockResetOffset: ClockOffset = .zero
        /// The feature level under which the script ran. Its log entry must use the same, since its writes may act differently under a
        /// later one.
        var level: FeatureLevel = .floor
        /// The engine's count of `SCRIPT KILL` calls when the run got the thread. Only a later call kills this run, and not one that came
        /// while the script was queued.
        var scriptKillCallsAtStart: Int = 0
        /// Whether the run's view is fresh enough for a linearizable read by the calling connection. If so, a result without writes needs
        /// no later check that its rows are unchanged.
        var isViewLinearizable: Bool { mayBeAnsweredAsRead && confirmation?.state ?? .confirmed == .confirmed }
        var mayBeAnsweredAsRead: Bool = false
        /// Nil under a lease. The run does not wait for it: a run that ends sooner has read few rows, so the check is cheap.
        var confirmation: ReadConfirmation?

        init(_ waiter: Waiter, _ call: ProcedureCall, _ timeLimit: ScriptTimeLimit, after writer: ProposalSummary?, at now: Instant) {
            self.waiter = waiter
            self.call = call
            self.timeLimit = timeLimit
            phase = .awaitingEarlierWrites(last: writer)
            startedAt = now
        }

        /// Makes the script end soon: its next read fails, and its time limit no longer grows.
        func interrupt() {
            timeLimit.resetToInitial()
            if case .readingView(let view) = phase { view.close() }
        }
    }

    private let scriptEngine: any ProcedurePort
    private let replica: Replica
    private let failedAttempts: FailedCommandAttempts
    private let procedureTimeout: TimeSpan
    /// The run that occupies the script thread. It stays set until the thread is free, even if the script has been answered already.
    private var currentRun: Run?
    /// When a script last finished, or was last seen running in the extra time that it had earned by reading rows. The timeouts of waiting
    /// scripts count from here. A script that is interrupted at its limit does not count: otherwise a queue of endless scripts would never
    /// time out.
    private var lastProgressAt: Instant = .zero
    var onRunFinished: () -> Void = {}
    /// Called when a slow script's log entry has been queued ahead of other scripts. The order of unapplied commands that `LogTail` has
    /// assumed for those scripts is then wrong.
    var onProposalsReordered: () -> Void = {}

    init(scriptEngine: any ProcedurePort, replica: Replica, _ failedAttempts: FailedCommandAttempts, procedureTimeout: TimeSpan) {
        self.scriptEngine = scriptEngine
        self.replica = replica
        self.failedAttempts = failedAttempts
        self.procedureTimeout = procedureTimeout
    }

    /// Interrupts a running script, which may outlive the replica and would keep the table's file open.
    deinit { currentRun?.interrupt() }

    private var waitQueue: ProposalWaitQueue { replica.proposals.waitQueue }

    /// Whether the run's result is still needed. It is not once its script has been answered, or the leader has changed.
    private func isStillCurrent(_ run: Run) -> Bool { waitQueue.runningScript === run.waiter && !replica.isClosed }

    func startOrResumeRun() {
        if let run = currentRun, !isStillCurrent(run) {
            if case .awaitingEarlierWrites = run.phase { currentRun = nil } else { run.interrupt() }
        }
        if currentRun == nil { startNextRun() }
        if let currentRun { openViewIfDue(for: currentRun) }
    }

    /// Interrupts a run whose open view blocks the table's writes on a nearly full disk. The script is then retried with all other writes
    /// held back, so that the table has nothing to write meanwhile.
    func interruptRunThatBlocksTable() {
        if let run = currentRun, case .readingView = run.phase, !run.waiter.isExclusive { run.interrupt() }
    }

    // MARK: Time limits

    func endOverdueWaits() {
        let now = replica.timing.now
        if let currentRun, isStillCurrent(currentRun) { enforceTimeLimit(of: currentRun, at: now) }
        for waiter in waitQueue.waiters where waiter.proposal.procedureToRun != nil {
            switch waiter.state {
            case .scriptIsRunning, .blocked(.earlierCommand), .blocked(.keyCopyToOtherShard): break
            case .retryingScript where !waiter.needsSlowScriptThread: break
            default:
                guard hasWaitedTooLong(waiter, at: now) else { break }
                answerWithError(waiter, "BUSY the script has waited too long for \(waiter.state.reason.rawValue): nothing happened")
            }
        }
    }

    private func enforceTimeLimit(of run: Run, at now: Instant) {
        let elapsed = now - run.startedAt
        let limit = run.timeLimit.current
        if elapsed >= procedureTimeout / 2, elapsed < limit { lastProgressAt = now }
        // The Lua engine stops a script at its time limit by itself. This is in case its thread hangs, so it waits a little longer.
        guard elapsed >= limit + procedureTimeout / 10 else { return }
        answerWithError(run.waiter, "ERR the script has run for longer than its limit: nothing was written", or: .tooMuchWork)
    }

    /// Whether a script has waited too long. The wait counts only from when another slow script or a long command last made progress, since
    /// a queue that moves is no reason to fail.
    private func hasWaitedTooLong(_ waiter: Waiter, at now: Instant) -> Bool {
        let progressAt = max(lastProgressAt, replica.lastLongCommandStepAt)
        guard let lockedSince = waiter.firstBlockedByLocksAt else {
            return now - max(waiter.waitingSince, progressAt) >= procedureTimeout / 5 * 4
        }
        // Other commands may make progress without ever releasing the locks that this script needs, so a wait for locks also has an
        // absolute limit.
        return now - max(lockedSince, progressAt) >= procedureTimeout / 2 || now - lockedSince >= procedureTimeout * 10
    }

    private func makeTimeLimit(for call: ProcedureCall, claiming keys: ReadWriteSet) -> ScriptTimeLimit {
        // A transaction can't loop forever, so it gets a more generous time limit than a script.
        if case .longTransaction = call.body, !keys.usesWholeDatabase {
            return ScriptTimeLimit(baseLimit: procedureTimeout * 4, extraTimeMax: .zero)
        }
        // A run that uses the whole database holds up all writes of the shard, so its time limit must not grow.
        return ScriptTimeLimit(baseLimit: procedureTimeout / 2, extraTimeMax: keys.usesWholeDatabase ? .zero : procedureTimeout / 2 * 7)
    }

    // MARK: Starting a run

    private func startNextRun() {
        // No script starts until the table has applied what earlier leaders have left in the log.
        guard waitQueue.procedureCount > 0, replica.status.isReadable, let waiter = waitQueue.nextSlowScript,
            let call = waiter.proposal.procedureToRun, !replica.proposals.hasQueuedScript(dueBefore: waiter)
        else { return }
        let claim = failedAttempts.claim(of: call.id)
        var keys = claim.keys
        keys.formUnion(waiter.summary.readWriteSet)
        keys.formUnion(call.keysClaimedInFirstRun)
        let limit = makeTimeLimit(for: call, claiming: keys)
        waitQueue.startScript(waiter, claiming: keys, isExclusive: claim.isExclusive, timeLimit: limit)
        let writer = replica.proposals.newestBlockingProposal(toAwaitBy: call, claiming: keys)
        currentRun = Run(waiter, call, limit, after: writer, at: replica.timing.now)
        currentRun?.scriptKillCallsAtStart = scriptEngine.scriptKillCallCount
    }

    private func openViewIfDue(for run: Run) {
        guard case .awaitingEarlierWrites(let writer) = run.phase, replica.hasGivenTable(upTo: run.call.readHorizon ?? .none),
            writer.map(replica.proposals.containsProposal) != true
        else { return }
        run.phase = .openingView
        let unapplied = replica.proposals.rowsWrittenBySlowScripts
        replica.openRowsView { [weak self] rows, machine in self?.runOnView(run, on: rows, machine, unapplied: unapplied) }
    }

    private func runOnView(_ run: Run, on rows: (any RowsView)?, _ machine: StateMachine, unapplied: [Key: FoundRow?]) {
        invariant(currentRun === run, "a run keeps the thread while its view opens")
        guard isStillCurrent(run) else { return releaseScriptThread() }
        guard let rows, let time = replica.expiry.expiryClockTime else {
            answerWithError(run.waiter, Self.tableUnreadableError)
            return releaseScriptThread()
        }
        // If a key is locked, wait now, since the script would fail on reaching it. But if the locking transaction is overdue to commit or
        // abort, let the script run and fail.
        let keys = run.waiter.summary.readWriteSet
        if !machine.deferred.isIdle, !keys.usesWholeDatabase, machine.deferred.overlaps(keys), !machine.deferred.parts.hasStalledLock(keys)
        {
            waitQueue.setState(.awaitsKeyUnlock, of: run.waiter)
            return releaseScriptThread()
        }
        let view = ScriptTableView(
            rows, machine, at: time, level: replica.status.level, timeLimit: run.timeLimit, claimedKeys: keys, unappliedRows: unapplied)
        run.phase = .readingView(view)
        run.startedAt = replica.timing.now
        run.level = replica.status.level
        run.clockResetOffset = replica.expiry.totalClockSetback
        run.mayBeAnsweredAsRead = run.call.mayBeAnsweredAsRead(from: machine)
        if run.mayBeAnsweredAsRead, !replica.checkLease() {
            run.confirmation = replica.confirmer.confirmation(under: replica.status, at: run.startedAt)
        }
        let completion: (ProcedureResult?) -> Void = { [weak self] in self?.finishRun(run, on: view, with: $0) }
        switch run.call.body {
        case .procedure(let procedure): scriptEngine.run(procedure, on: view, killCalls: run.scriptKillCallsAtStart, completion: completion)
        case .longTransaction(let transaction): scriptEngine.runOnScriptThread({ transaction.result(on: view) }, completion: completion)
        }
    }

    private static let tableUnreadableError: String = "BUSY the leader can't read its table now: nothing happened"

    // MARK: Ending a run

    private func finishRun(_ run: Run, on view: ScriptTableView, with result: ProcedureResult?) {
        view.close()
        guard isStillCurrent(run) else { return releaseScriptThread() }
        let usage = view.usage
        if let result, usage.failure == nil, !result.wasInterrupted { return proposeEffects(of: result, run, usage) }
        let onlyTime = Preconditions(time: view.time)
        if case .procedure = run.call.body, run.scriptKillCallsAtStart != scriptEngine.scriptKillCallCount {
            answerWithError(run.waiter, Procedure.scriptKilledError)
        } else if let result, usage.failure == nil {
            // If the interrupted script has read an earlier script's unapplied writes, make its error reply conditional on the rows that it
            // has read. Those writes may yet fail, and the error would then come from a state that never existed.
            let expected = usage.includesUnappliedWrites ? view.unappliedRowsAsExpected : []
            propose(Transaction(conditions: [], expected: expected, commands: [], reply: result.writesAndReply.reply), of: run, onlyTime)
        } else {
            retryOrFail(run, usage)
        }
        releaseScriptThread()
    }

    private func retryOrFail(_ run: Run, _ usage: ScriptTableView.ReadDependencies) {
        switch usage.failure {
        case .keyLocked?:
            let claim = failedAttempts.claim(of: run.call.id).widened(by: usage)
            failedAttempts.setClaim(claim, of: run.call.id, at: replica.timing.now)
            if usage.includesUnclaimedKeys { run.waiter.summary.readWriteSet = claim.keys }
            waitQueue.setState(.awaitsKeyUnlock, of: run.waiter)
        case .closed?:
            failedAttempts.setClaim(.exclusive, of: run.call.id, at: replica.timing.now)
            waitQueue.setState(.retryingScript, of: run.waiter)
        case .lockedByUndecidedTransaction?: answerWithError(run.waiter, CommandFailure.undecided.errorText, or: .undecided)
        case .keyMovedToOtherShard(let key)?:
            propose(run.call.alwaysFailingTransaction(naming: key), of: run, Preconditions(time: usage.preconditions.time))
        case .unreadable?, nil: answerWithError(run.waiter, Self.tableUnreadableError)
        }
    }

    private func proposeEffects(of result: ProcedureResult, _ run: Run, _ usage: ScriptTableView.ReadDependencies) {
        lastProgressAt = replica.timing.now
        let effects = result.writesAndReply
        if case .longTransaction(let long) = run.call.body,
            long.usesWholeDatabase
                || !replica.limits.mayLogOutcome(
                    byteCount: effects.reply?.count ?? 0, areReplicasNearby: replica.areAllFollowersNearby)
        {
            // The outcome can't go into the log, so each replica has to run the transaction itself. Allow that only if this run was short,
            // since other clients would time out meanwhile.
            if lastProgressAt - run.startedAt < procedureTimeout / 2 { return proposeOriginalTransaction(long, of: run) }
            answerWithError(run.waiter, CommandFailure.tooMuchWork.errorText, or: .tooMuchWork)
            return releaseScriptThread()
        }
        if effects.isReadOnly, run.isViewLinearizable, !usage.includesUnappliedWrites, !usage.includesUnloggedExpiry {
            // Like any read, this run counts as having happened when its view was opened. So its entry need not check that the keys are
            // unchanged.
            let reply = Transaction(conditions: [], commands: [], reply: effects.reply)
            propose(reply, of: run, Preconditions(time: usage.preconditions.time), written: [:])
            return releaseScriptThread()
        }
        failedAttempts.recordProposedRun(of: run.call, usage, at: lastProgressAt)
        guard !result.isSlowToEncode else { return proposeLargeResult(result, of: run, usage.preconditions) }
        propose(result.transactionWithReadChecks, of: run, usage.preconditions, written: result.writtenRowsIfAllStrings)
        releaseScriptThread()
    }

    /// Proposes the original transaction instead of its effects. The next slow run starts only after this entry is applied, so that other
    /// commands get a turn.
    private func proposeOriginalTransaction(_ long: LongTransaction, of run: Run) {
        lastProgressAt = replica.timing.now
        var entry = long.entryWithoutLengthRefusal
        replica.expiry.refreshGroupClockTime(of: &entry)
        propose(entry, of: run.waiter, nil)
        releaseScriptThread()
    }

    /// Proposes a script's result that has very many keys. The script's thread encodes the log entry, and the leader treats it as a write
    /// of all keys. If the event loop went through the keys, it would miss its heartbeats, and the next leader would run the script again.
    private func proposeLargeResult(_ result: ProcedureResult, of run: Run, _ preconditions: Preconditions) {
        scriptEngine.runOnScriptThread { [call = run.call, offset = run.clockResetOffset, level = run.level] in
            call.makeLogCommand(result.transactionWithReadChecks, preconditions, offset, at: level).bytes
        } completion: { [weak self] entry in
            guard let self else { return }
            replica.extendLeaseForLargeCommand(byteCount: entry.count)
            if isStillCurrent(run) {
                lastProgressAt = replica.timing.now
                propose(entry, of: run.waiter, ProposalSummary(writingAllKeysAfter: run.call.previousSequenceInSession))
            }
            releaseScriptThread()
        }
    }

    private func releaseScriptThread() {
        currentRun = nil
        replica.proposals.enqueueReadyWaiters()
        onRunFinished()
        replica.timing.scheduleEndOfIteration()
    }

    private func propose(_ effects: Transaction, of run: Run, _ preconditions: Preconditions, written: [Key: FoundRow?]? = nil) {
        let entry = run.call.makeLogCommand(effects, preconditions, run.clockResetOffset, at: run.level).bytes
        replica.extendLeaseForLargeCommand(byteCount: entry.count)
        guard isStillCurrent(run) else { return }
        let summary = written == nil ? nil : ProposalSummary(entry)
        summary?.writtenRows = written
        propose(entry, of: run.waiter, summary)
    }

    private func propose(_ entry: [UInt8], of waiter: Waiter, _ summary: ProposalSummary?) {
        guard let refusal = replica.refusal(of: entry) else { return replaceWithLogEntry(waiter, with: entry, summary) }
        answerWithError(waiter, replica.errorText(of: refusal), or: refusal == .diskFull ? nil : .conflict)
    }

    /// Ends a waiting procedure with an error. A script replies with the text `error`. A long transaction fails with `failure` instead, or
    /// with the error for a full disk if that is nil.
    private func answerWithError(_ waiter: Waiter, _ error: String, or failure: CommandFailure? = .conflict) {
        guard let call = waiter.proposal.procedureToRun else { return }
        let reply: Bytes =
            switch call.body {
            case .procedure: Procedure.reply(error: error)
            case .longTransaction: failure.map { Procedure.reply(outcome: .failed($0)) } ?? Procedure.diskFullReply
            }
        replaceWithLogEntry(waiter, with: call.makeLogCommand(answering: reply, at: replica.status.level).bytes, nil)
    }

    private func replaceWithLogEntry(_ waiter: Waiter, with entry: [UInt8], _ summary: ProposalSummary?) {
        if replica.proposals.replaceScriptWithEntry(waiter, with: entry, summary) { onProposalsReordered() }
        replica.timing.scheduleEndOfIteration()
    }
}
