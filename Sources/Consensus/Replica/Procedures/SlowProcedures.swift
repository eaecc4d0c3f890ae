import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeRows
import DecreeShardState

/// Runs the scripts that take too long for the table's thread (docs/internals/scripts.md). They wait in the leader's `WaitQueue`, and run
/// one after the other on a thread that each shard has for them. This type also fails scripts that have waited or run for too long.
final class SlowProcedures {
    private typealias Waiter = WaitQueue.Waiter

    private struct Run {
        let waiter: Waiter
        let call: ProcedureCall
        let rows: LockedRows
        /// The correction from `DECREE RESETCLOCK` that was in force when the script read the time. It is saved, since another reset may
        /// change it during the run.
        let clockOffset: ClockOffset
        let startedAt: Instant
        /// The engine's count of `SCRIPT KILL` calls when the run began. Only a later call kills this run, and not one that came while the
        /// script waited.
        let killCount: Int
    }

    private let port: any ProcedurePort
    private let replica: Replica
    private let requestTimeout: TimeSpan
    /// The run that occupies the script thread. It stays set until the thread is free, even if the script has been answered already.
    private var run: Run?
    /// When a script last finished, or was seen to use its earned extra time. The timeouts of waiting scripts count from here. A script
    /// that was interrupted at its time limit is no progress: otherwise no script in a queue of endless ones would ever time out.
    private var lastProgressAt: Instant = .zero
    /// Called after each run.
    var onFinish: () -> Void = {}
    /// Whether this command's last attempt failed when it was applied, such as because the rows that it had read had changed.
    var hasConflicted: (CommandID) -> Bool = { _ in false }
    /// Called when a slow script's log entry has been queued ahead of other scripts. The order of unapplied commands that `LogTail` has
    /// assumed for those scripts is then wrong.
    var onReorder: () -> Void = {}

    init(port: any ProcedurePort, replica: Replica, requestTimeout: TimeSpan) {
        self.port = port
        self.replica = replica
        self.requestTimeout = requestTimeout
    }

    /// A running script may outlive the replica. Fail its reads, so that its thread does not wait for rows forever.
    deinit { run?.rows.fail(.unavailable) }

    private var waitQueue: WaitQueue { replica.proposals.waiting }

    func advance() {
        guard let run else { return startNext() }
        if waitQueue.runningScript === run.waiter { run.rows.tableHasAdvanced() } else { run.rows.fail(.unavailable) }
    }

    /// Fails a run that reads from a snapshot of the table, so that it runs again without one. This breaks a deadlock: the table may be
    /// waiting for the snapshot's read transaction to end, while the script waits for the table.
    func abandonView() { if let rows = run?.rows, rows.hasView { rows.fail(.unreadableView) } }

    func endOverdueWaits() {
        let now: Instant = replica.timing.now
        if let run, waitQueue.runningScript === run.waiter { enforceTimeLimit(of: run, at: now) }
        for waiter in waitQueue.waiters where waiter.proposal.call != nil {
            switch waiter.state {
            case .running, .blocked(.earlierCommand), .blocked(.copy): break
            case .retrying where !waiter.isSlow: break
            default:
                guard isOverdue(waiter, at: now) else { break }
                answerWithError(waiter, "BUSY the script has waited too long for \(waiter.state.reason.rawValue): nothing happened")
            }
        }
    }

    private func enforceTimeLimit(of run: Run, at now: Instant) {
        let excess = now - run.startedAt - requestTimeout / 2
        let overtime = run.rows.overtime?.earnedTime ?? .zero
        if excess >= .zero, excess < overtime {
            run.waiter.isInOvertime = true
            lastProgressAt = now
        }
        // The engine stops a script at its limit by itself. Answer here only some time later, in case its thread hangs.
        guard excess >= overtime + requestTimeout / 10 else { return }
        answerWithError(run.waiter, "ERR the script has run for more than half of request-timeout: nothing was written")
    }

    /// Whether a script has waited too long. The wait counts only from when another slow script or a long command last made progress, since
    /// a queue that moves is no reason to fail.
    private func isOverdue(_ waiter: Waiter, at now: Instant) -> Bool {
        let progressAt = max(lastProgressAt, replica.stepAppliedAt)
        guard let lockedSince = waiter.lockedSince else { return now - max(waiter.waitingSince, progressAt) >= requestTimeout / 5 * 4 }
        // Other commands may make progress without ever releasing the locks that this script needs, so a wait for locks also has an
        // absolute limit.
        return now - max(lockedSince, progressAt) >= requestTimeout / 2 || now - lockedSince >= requestTimeout * 10
    }

    private func startNext() {
        invariant(run == nil, "slow scripts run one at a time")
        // No script starts until the table has applied what earlier leaders have left in the log.
        guard waitQueue.procedureCount > 0, replica.status.isReadable, replica.isTableCurrent, let time = replica.expiry.shardTime,
            let waiter = waitQueue.waiters.first(where: { $0.isSlow && ($0.state == .awaitsThread || $0.state == .retrying) }),
            let call = waiter.proposal.call, !replica.proposals.hasScript(before: waiter)
        else { return }
        waiter.isExclusive = waiter.isExclusive || hasConflicted(call.id)
        waiter.isInOvertime = false
        waitQueue.set(.running, of: waiter)
        let rows = LockedRows(replica, at: time, overtimeMax: requestTimeout / 2 * 7)
        waiter.overtime = rows.overtime
        run = Run(
            waiter: waiter, call: call, rows: rows, clockOffset: replica.expiry.clockOffset, startedAt: replica.timing.now,
            killCount: port.killCount)
        port.run(call.procedure, at: time, rows: rows) { [weak self] in self?.runFinished(with: $0) }
    }

    private func runFinished(with result: ProcedureResult?) {
        guard let run else { return }
        if waitQueue.runningScript === run.waiter {
            run.rows.adoptViewFailure()
            if let result, result.isSlowToEncode, run.rows.failure == nil { return proposeLargeResult(result, of: run) }
            proposeOrRetry(run, run.rows.failure == nil ? result : nil)
        }
        endRun()
    }

    /// Proposes a script's result that has very many keys. The script's thread encodes the log entry, and the leader treats it as a write
    /// of all keys. If the event loop went through the keys, it would miss its heartbeats, and the next leader would run the script again.
    private func proposeLargeResult(_ result: ProcedureResult, of run: Run) {
        port.encode { [call = run.call, preconditions = run.rows.preconditions, offset = run.clockOffset, level = replica.status.level] in
            call.entry(result.transaction, preconditions, offset, at: level).bytes
        } completion: { [weak self] entry in
            guard let self else { return }
            replica.extendLeaseIfLong(commandByteCount: entry.count)
            if waitQueue.runningScript === run.waiter {
                lastProgressAt = replica.timing.now
                propose(entry, of: run.waiter, ProposalSummary(writingAllKeysAfter: run.call.previousSequence))
            }
            endRun()
        }
    }

    private func endRun() {
        run = nil
        replica.proposals.admitWaiters()
        onFinish()
        replica.timing.requestIteration()
    }

    private func proposeOrRetry(_ run: Run, _ result: ProcedureResult?) {
        let onlyTime = Preconditions(time: run.rows.preconditions.time)
        if let result, !result.isStopped {
            lastProgressAt = replica.timing.now
            let written: [Key: FoundRow?] = Dictionary(result.writtenRows.map { ($0.key, $0.row) }) { $1 }
            return propose(result.transaction, of: run, run.rows.preconditions, written: written)
        }
        guard run.killCount == port.killCount else { return answerWithError(run.waiter, Procedure.killedText) }
        if let result {
            // If the interrupted script has read an earlier script's unapplied writes, make its error reply conditional on the rows that it
            // has read. Those writes may yet fail, and the error would then come from a state that never existed.
            let expected: [ExpectedRow] = run.rows.usesUnappliedRows ? run.rows.expectedRows : []
            return propose(Transaction(conditions: [], expected: expected, commands: [], reply: result.effects.reply), of: run, onlyTime)
        }
        switch run.rows.failure {
        case .conflict?:
            run.waiter.isExclusive = true
            waitQueue.set(.retrying, of: run.waiter)
        case .unreadableView?:
            run.waiter.mayUseView = false
            waitQueue.set(.retrying, of: run.waiter)
        case .locked?, .unavailable?, nil: waitQueue.set(.awaitsLocks, of: run.waiter)
        case .undecided?: answerWithError(run.waiter, CommandFailure.undecided.errorText)
        case .moved(let keys)?: propose(run.call.alwaysFailingEffects(naming: keys), of: run, onlyTime)
        }
    }

    private func propose(_ effects: Transaction, of run: Run, _ preconditions: Preconditions, written: [Key: FoundRow?] = [:]) {
        let entry: [UInt8] = run.call.entry(effects, preconditions, run.clockOffset, at: replica.status.level).bytes
        let summary = written.isEmpty ? nil : ProposalSummary(entry)
        summary?.writtenRows = written
        propose(entry, of: run.waiter, summary)
    }

    private func propose(_ entry: [UInt8], of waiter: Waiter, _ summary: ProposalSummary?) {
        guard let refusal = replica.refusal(of: entry) else { return finish(waiter, with: entry, summary) }
        answerWithError(waiter, replica.errorText(of: refusal))
    }

    private func answerWithError(_ waiter: Waiter, _ error: String) {
        guard let call = waiter.proposal.call else { return }
        finish(waiter, with: call.entry(answering: error, at: replica.status.level).bytes, nil)
    }

    private func finish(_ waiter: Waiter, with entry: [UInt8], _ summary: ProposalSummary?) {
        if replica.proposals.finishScript(waiter, with: entry, summary) { onReorder() }
        replica.timing.requestIteration()
    }
}
