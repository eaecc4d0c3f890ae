import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeRows
import DecreeShardState

/// Runs the scripts that take too long for the table's thread (docs/internals/scripts.md). They wait in the leader's `ProposalWaitQueue`, and run
/// one after the other on a thread that each shard has for them. This type also fails scripts that have waited or run for too long.
final class SlowProcedureRunner {
    private typealias Waiter = ProposalWaitQueue.Waiter

    private struct Run {
        let waitQueueEntry: Waiter
        let call: ProcedureCall
        let rows: SlowScriptRows
        /// The correction from `DECREE RESETCLOCK` that was in force when the script read the time. It is saved, since another reset may
        /// change it during the run.
        let clockResetOffset: ClockOffset
        let startedAt: Instant
        /// The engine's count of `SCRIPT KILL` calls when the run began. Only a later call kills this run, and not one that came while the
        /// script waited.
        let scriptKillCallsAtStart: Int
    }

    private let scriptEngine: any ProcedurePort
    private let replica: Replica
    private let requestTimeout: TimeSpan
    /// The run that occupies the script thread. It stays set until the thread is free, even if the script has been answered already.
    private var currentRun: Run?
    /// When a script last finished, or was seen to use its earned extra time. The timeouts of waiting scripts count from here. A script
    /// that was interrupted at its time limit is no progress: otherwise no script in a queue of endless ones would ever time out.
    private var lastProgressAt: Instant = .zero
    /// Called after each run.
    var onRunFinished: () -> Void = {}
    /// Whether this command's last attempt failed when it was applied, such as because the rows that it had read had changed.
    var didLastAttemptConflict: (CommandID) -> Bool = { _ in false }
    /// Called when a slow script's log entry has been queued ahead of other scripts. The order of unapplied commands that `LogTail` has
    /// assumed for those scripts is then wrong.
    var onProposalsReordered: () -> Void = {}

    init(scriptEngine: any ProcedurePort, replica: Replica, requestTimeout: TimeSpan) {
        self.scriptEngine = scriptEngine
        self.replica = replica
        self.requestTimeout = requestTimeout
    }

    /// A running script may outlive the replica. Fail its reads, so that its thread does not wait for rows forever.
    deinit { currentRun?.rows.fail(.unavailable) }

    private var waitQueue: ProposalWaitQueue { replica.proposals.waitQueue }

    func startOrResumeRun() {
        guard let currentRun else { return startNext() }
        if waitQueue.runningScript === currentRun.waitQueueEntry {
            currentRun.rows.retryDelayedRead()
        } else {
            currentRun.rows.fail(.unavailable)
        }
    }

    /// Fails a run that reads from a snapshot of the table, so that it runs again without one. This breaks a deadlock: the table may be
    /// waiting for the snapshot's read transaction to end, while the script waits for the table.
    func restartScriptWithoutTableView() { if let rows = currentRun?.rows, rows.hasTableView { rows.fail(.tableViewUnreadable) } }

    func endOverdueWaits() {
        let now: Instant = replica.timing.now
        if let currentRun, waitQueue.runningScript === currentRun.waitQueueEntry { enforceTimeLimit(of: currentRun, at: now) }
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
        let excess = now - run.startedAt - requestTimeout / 2
        let overtime = run.rows.timeLimitExtension?.earnedExtraTime ?? .zero
        if excess >= .zero, excess < overtime {
            run.waitQueueEntry.isRunningPastTimeLimit = true
            lastProgressAt = now
        }
        // The engine stops a script at its limit by itself. Answer here only some time later, in case its thread hangs.
        guard excess >= overtime + requestTimeout / 10 else { return }
        answerWithError(run.waitQueueEntry, "ERR the script has run for more than half of request-timeout: nothing was written")
    }

    /// Whether a script has waited too long. The wait counts only from when another slow script or a long command last made progress, since
    /// a queue that moves is no reason to fail.
    private func hasWaitedTooLong(_ waiter: Waiter, at now: Instant) -> Bool {
        let progressAt = max(lastProgressAt, replica.lastLongCommandStepAt)
        guard let lockedSince = waiter.firstBlockedByLocksAt else {
            return now - max(waiter.waitingSince, progressAt) >= requestTimeout / 5 * 4
        }
        // Other commands may make progress without ever releasing the locks that this script needs, so a wait for locks also has an
        // absolute limit.
        return now - max(lockedSince, progressAt) >= requestTimeout / 2 || now - lockedSince >= requestTimeout * 10
    }

    private func startNext() {
        invariant(currentRun == nil, "slow scripts run one at a time")
        // No script starts until the table has applied what earlier leaders have left in the log.
        guard waitQueue.procedureCount > 0, replica.status.isReadable, replica.hasGivenTableAllChosenEntries,
            let time = replica.expiry.groupTimeMinusSetback,
            let waiter = waitQueue.waiters.first(where: {
                $0.needsSlowScriptThread && ($0.state == .awaitsSlowScriptThread || $0.state == .retryingScript)
            }),
            let call = waiter.proposal.procedureToRun, !replica.proposals.hasQueuedScript(dueBefore: waiter)
        else { return }
        waiter.claimsAllKeys = waiter.claimsAllKeys || didLastAttemptConflict(call.id)
        waiter.isRunningPastTimeLimit = false
        waitQueue.setState(.scriptIsRunning, of: waiter)
        let rows = SlowScriptRows(replica, at: time, overtimeMax: requestTimeout / 2 * 7)
        waiter.timeLimitExtension = rows.timeLimitExtension
        currentRun = Run(
            waitQueueEntry: waiter, call: call, rows: rows, clockResetOffset: replica.expiry.totalClockSetback,
            startedAt: replica.timing.now,
            scriptKillCallsAtStart: scriptEngine.scriptKillCallCount)
        scriptEngine.run(call.procedure, at: time, rows: rows) { [weak self] in self?.handleRunResult(with: $0) }
    }

    private func handleRunResult(with result: ProcedureResult?) {
        guard let currentRun else { return }
        if waitQueue.runningScript === currentRun.waitQueueEntry {
            currentRun.rows.failIfTableViewFailed()
            if let result, result.isSlowToEncode, currentRun.rows.failure == nil { return proposeLargeResult(result, of: currentRun) }
            proposeOrRetry(currentRun, currentRun.rows.failure == nil ? result : nil)
        }
        releaseScriptThread()
    }

    /// Proposes a script's result that has very many keys. The script's thread encodes the log entry, and the leader treats it as a write
    /// of all keys. If the event loop went through the keys, it would miss its heartbeats, and the next leader would run the script again.
    private func proposeLargeResult(_ result: ProcedureResult, of run: Run) {
        scriptEngine.encodeOnScriptThread {
            [call = run.call, preconditions = run.rows.preconditions, offset = run.clockResetOffset, level = replica.status.level] in
            call.makeLogCommand(result.transactionWithReadChecks, preconditions, offset, at: level).bytes
        } completion: { [weak self] entry in
            guard let self else { return }
            replica.extendLeaseForLargeCommand(byteCount: entry.count)
            if waitQueue.runningScript === run.waitQueueEntry {
                lastProgressAt = replica.timing.now
                propose(entry, of: run.waitQueueEntry, ProposalSummary(writingAllKeysAfter: run.call.previousSequenceInSession))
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

    private func proposeOrRetry(_ run: Run, _ result: ProcedureResult?) {
        let onlyTime = Preconditions(time: run.rows.preconditions.time)
        if let result, !result.wasInterrupted {
            lastProgressAt = replica.timing.now
            let written: [Key: FoundRow?] = Dictionary(result.writtenRows.map { ($0.key, $0.row) }) { $1 }
            return propose(result.transactionWithReadChecks, of: run, run.rows.preconditions, written: written)
        }
        guard run.scriptKillCallsAtStart == scriptEngine.scriptKillCallCount else {
            return answerWithError(run.waitQueueEntry, Procedure.killedText)
        }
        if let result {
            // If the interrupted script has read an earlier script's unapplied writes, make its error reply conditional on the rows that it
            // has read. Those writes may yet fail, and the error would then come from a state that never existed.
            let expected: [ExpectedRow] = run.rows.hasReadUnappliedWrites ? run.rows.readSetAsExpectedRows : []
            return propose(
                Transaction(conditions: [], expected: expected, commands: [], reply: result.writesAndReply.reply), of: run, onlyTime)
        }
        switch run.rows.failure {
        case .readSetChanged?:
            run.waitQueueEntry.claimsAllKeys = true
            waitQueue.setState(.retryingScript, of: run.waitQueueEntry)
        case .tableViewUnreadable?:
            run.waitQueueEntry.mayReadFromRowsView = false
            waitQueue.setState(.retryingScript, of: run.waitQueueEntry)
        case .keyLocked?, .unavailable?, nil: waitQueue.setState(.awaitsKeyUnlock, of: run.waitQueueEntry)
        case .lockedByUndecidedTransaction?: answerWithError(run.waitQueueEntry, CommandFailure.undecided.errorText)
        case .keysMovedToOtherShard(let keys)?: propose(run.call.alwaysFailingTransaction(naming: keys), of: run, onlyTime)
        }
    }

    private func propose(_ effects: Transaction, of run: Run, _ preconditions: Preconditions, written: [Key: FoundRow?] = [:]) {
        let entry: [UInt8] = run.call.makeLogCommand(effects, preconditions, run.clockResetOffset, at: replica.status.level).bytes
        let summary = written.isEmpty ? nil : ProposalSummary(entry)
        summary?.writtenRows = written
        propose(entry, of: run.waitQueueEntry, summary)
    }

    private func propose(_ entry: [UInt8], of waiter: Waiter, _ summary: ProposalSummary?) {
        guard let refusal = replica.refusal(of: entry) else { return replaceWithLogEntry(waiter, with: entry, summary) }
        answerWithError(waiter, replica.errorText(of: refusal))
    }

    private func answerWithError(_ waiter: Waiter, _ error: String) {
        guard let call = waiter.proposal.procedureToRun else { return }
        replaceWithLogEntry(waiter, with: call.makeLogCommand(answeringWithError: error, at: replica.status.level).bytes, nil)
    }

    private func replaceWithLogEntry(_ waiter: Waiter, with entry: [UInt8], _ summary: ProposalSummary?) {
        if replica.proposals.replaceScriptWithEntry(waiter, with: entry, summary) { onProposalsReordered() }
        replica.timing.scheduleEndOfIteration()
    }
}
