import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeRows
import DecreeShardState

/// Runs procedures while this node leads the shard (docs/internals/scripts.md). A procedure is a script or transaction that only the leader
/// runs. The log gets its effects: its writes, its reply, and the condition that the rows which it has read are unchanged.
///
/// A procedure waits in the queue of proposals like any command. A `ProcedureJob` runs it on the table's thread, within a budget of Lua
/// steps, and shows it the rows as the unapplied commands before it will leave them (`LogTail`). Its effects then take its position in the
/// queue, so nothing conflicts, and many procedures share a commit. A procedure that exceeds the budget, or meets locked keys, moves to the
/// `ProposalWaitQueue`.
final class ProcedureScheduler {
    /// Says who holds the `LogTail`, the forecast of what the unapplied commands will write. It passes from one `ProcedureJob` to the next.
    private enum LogTailOwnership {
        /// There is no `LogTail`: its prediction was wrong, or all its commands have gone to the table. The next job builds a new one from
        /// all pending proposals.
        case discarded
        /// The running `ProcedureJob` has the `LogTail`, and returns it with its result.
        case lentToJob
        /// No `ProcedureJob` runs. The next one continues with this state of the `LogTail`.
        case heldByScheduler(LogTail.SavedState)

        var isDiscarded: Bool { if case .discarded = self { true } else { false } }

        /// Moves the stored `LogTail` state out, so that the job can change it without a copy. Returns an empty state if none is stored.
        mutating func takeStateForJob() -> LogTail.SavedState {
            guard case .heldByScheduler(let memory) = exchange(&self, with: .lentToJob) else { return .empty }
            return memory
        }
    }

    /// The fewest procedures in one job if the quorum is far away. A job then runs only a quarter of the queue, so that its results
    /// replicate while the next job runs. Jobs must not be too small, since each costs a pass over the queue.
    private static let distantQuorumJobSizeMin: Int = 8

    private let scriptEngine: any ProcedurePort
    private let replica: Replica
    private let table: any TablePort
    private let luaStepBudget: Int
    private let slowProcedureRunner: SlowProcedureRunner
    private let failedAttempts: FailedCommandAttempts

    private var leaderBallot: Ballot?
    private var logTail: LogTailOwnership = .discarded
    /// The job that is running on the table's thread. `isVoid` says that its results have to be ignored, because the leader has changed, or
    /// another entry has been queued ahead of its procedures.
    private var jobInFlight: (job: ProcedureJob, isVoid: Bool)?
    /// Set when locks may have been released, so that the scripts which wait for locks get another try.
    private var shouldRetryLockWaiters: Bool = false

    init(scriptEngine: any ProcedurePort, replica: Replica, table: any TablePort, procedureTimeout: TimeSpan) {
        self.scriptEngine = scriptEngine
        self.replica = replica
        self.table = table
        luaStepBudget = replica.limits.procedureInstructionsMax
        failedAttempts = FailedCommandAttempts(procedureTimeout: procedureTimeout)
        slowProcedureRunner = SlowProcedureRunner(
            scriptEngine: scriptEngine, replica: replica, failedAttempts, procedureTimeout: procedureTimeout)
        slowProcedureRunner.onRunFinished = { [unowned self] in runNextProcedures() }
        slowProcedureRunner.onProposalsReordered = { [unowned self] in
            logTail = .discarded
            jobInFlight?.isVoid = true
        }
    }

    /// Queues a procedure that the node `origin` has sent. Refuses it if this replica does not lead, lacks the text of a script, or is not
    /// ready for scripts yet (`isHeld`). The node then has to send it again.
    func enqueue(from origin: NodeID, previous: UInt64, _ bytes: [UInt8], isHeld: Bool) {
        guard let command = try? SessionCommand(bytes: bytes), case .procedure(let sent) = command.mutation else { return }
        let session = command.session
        let sequence = command.sequence
        guard let procedure = scriptEngine.addingScriptTexts(to: sent), replica.status.leads != nil, !isHeld else {
            return replica.onAnswer(.proposalRefused(origin, session, sequence, replica.notLeaderRefusal))
        }
        enqueue(.procedure(procedure), of: command, bytes, from: origin, previous: previous)
    }

    /// Whether the replicas have refused this command as too long, so that the leader has to run it.
    func isLongTransaction(_ id: CommandID) -> Bool {
        !failedAttempts.longTransactionFailures.isEmpty && failedAttempts.longTransactionFailures[id] != nil
    }

    /// Queues a transaction that this leader has to run. It first gets the corrections and limits that any other entry gets.
    func enqueueLongTransaction(from origin: NodeID, previous: UInt64, _ bytes: [UInt8]) {
        var limited = bytes
        LegacyWriteFixes.apply(to: &limited)
        replica.limits.addAnswerAndWorkLimits(to: &limited, of: origin, in: replica.group.configuration, at: replica.status.level)
        guard let command = try? SessionCommand(bytes: limited), case .transaction(let transaction) = command.mutation else { return }
        let long = LongTransaction(
            command: command, transaction: transaction, getsBudgetedAttempt: failedAttempts.wasLastRefusedAsLong(command.id))
        enqueue(.longTransaction(long), of: command, bytes, from: origin, previous: previous)
    }

    private func enqueue(_ body: ProcedureCall.Body, of command: SessionCommand, _ bytes: [UInt8], from origin: NodeID, previous: UInt64) {
        let call = ProcedureCall(
            body, of: command, from: origin,
            readHorizon: replica.status.ballotForReads == nil ? nil : replica.readHorizon.lastPossiblyChosenSlot,
            workUnitsPerLogEntryMax: replica.limits.workUnitsPerLogEntryMax)
        replica.propose(from: origin, session: command.session, sequence: command.sequence, previous: previous, command: bytes, call: call)
    }

    func checkWaitTimeouts() {
        shouldRetryLockWaiters = true
        slowProcedureRunner.endOverdueWaits()
    }

    func locksWereReleased() { shouldRetryLockWaiters = true }

    func interruptRunThatBlocksTable() { slowProcedureRunner.interruptRunThatBlocksTable() }

    func commandWasApplied(_ command: AppliedCommand) {
        guard command.kind == .ordinaryCommand else { return locksWereReleased() }
        guard replica.status.leads != nil, refreshLeaderBallot() else { return }
        let id = CommandID(session: command.session, sequence: command.sequence)
        // After any failed command, retry the scripts that wait for locks. It may have been a two-phase prepare that was expected to lock
        // their keys, and now has not.
        if case .failed = command.outcome { locksWereReleased() }
        // If the command failed, discard the predicted effects of the unapplied commands. They assumed that it and its session's later
        // commands succeed.
        if failedAttempts.recordOutcome(command.outcome, of: id) { logTail = .discarded }
    }

    /// If the leader's ballot has changed, discards the forecast of the unapplied writes, the running job's results and the recorded
    /// conflicts. Returns whether this replica leads.
    @discardableResult private func refreshLeaderBallot() -> Bool {
        if leaderBallot != replica.status.leads {
            leaderBallot = replica.status.leads
            logTail = .discarded
            jobInFlight?.isVoid = true
            failedAttempts.removeAll()
        }
        return leaderBallot != nil
    }

    func runNextProcedures() {
        refreshLeaderBallot()
        if jobInFlight == nil {
            if replica.proposals.oldestLogTailSequence == nil { logTail = .discarded }
            if replica.proposals.waitQueue.procedureCount > 0, exchange(&shouldRetryLockWaiters, with: false) {
                replica.proposals.retryScriptsBlockedByLocks()
            }
            if replica.proposals.queuedProcedureCount > 0 { startJob() }
        }
        slowProcedureRunner.startOrResumeRun()
    }

    private func startJob() {
        invariant(jobInFlight == nil, "at most one job is in flight")
        // Send all procedures to the slow scripts' thread if the engine can't run them on the table's thread, or the time is unknown.
        guard let budgeted = scriptEngine.tableThreadEngine, let time = replica.expiry.groupClockTime else {
            logTail = .discarded
            return replica.proposals.applyProcedureResults(processedUpTo: 0) { _, _ in .mustWait(.awaitsSlowScriptThread) }
        }
        // Wait until the table has applied what earlier leaders have left in the log. A script would miss those writes.
        guard replica.status.isReadable else { return }
        let countMax: Int =
            replica.isQuorumLatencyLow ? .max : max(Self.distantQuorumJobSizeMin, replica.proposals.queuedProcedureCount / 4)
        let proposals = replica.proposals.assignLogTailSequences(renumberingAll: logTail.isDiscarded, proceduresMax: countMax)
        guard let first = replica.proposals.oldestLogTailSequence, !proposals.isEmpty else { return }
        let moment = ProcedureJob.LeaderState(
            groupClockMilliseconds: time, featureLevel: replica.status.level, firstUnappliedProposalNumber: first,
            refusesWritesForFullDisk: replica.status.refusesWrites, loggedOutcomeBytesMax: replica.limits.loggedOutcomeBytesMax,
            commandsFailedByConflict: failedAttempts.failedCommands)
        let next = ProcedureJob(
            proposals, over: logTail.takeStateForJob(), at: moment, scriptEngine: budgeted, luaStepBudget: luaStepBudget)
        jobInFlight = (next, false)
        table.run(next)
    }

    func handleFinishedJob() {
        refreshLeaderBallot()
        guard let (job, isVoid) = jobInFlight.take(), !isVoid else { return }
        let result = job.takeResult()
        if !logTail.isDiscarded { logTail = .heldByScheduler(result.logTailState) }
        var isForecastWrong = false
        replica.proposals.applyProcedureResults(processedUpTo: result.lastProcessedProposalNumber) { proposal, call in
            switch isForecastWrong ? nil : result.verdictsByProposalNumber[proposal.sequenceInLogTail] {
            case nil: return .notRunYet
            case .producedLogEntry(let entry):
                guard let resolution = fallbackIfEntryRefused(entry: entry, of: call) else { return .producedLogEntry(entry) }
                isForecastWrong = true
                return resolution
            case .needsOwnThread: return .mustWait(.awaitsSlowScriptThread)
            case .awaitsLockedKeys(let keys): return .mustWait(.awaitsKeyUnlock, usedKeys: keys)
            }
        }
        if isForecastWrong { logTail = .discarded }
    }

    /// Checks whether a finished procedure's log entry can be proposed, and returns nil if so. Otherwise returns what happens instead: the
    /// client gets an error, or the procedure waits for the running slow script, with whose keys it conflicts.
    private func fallbackIfEntryRefused(entry: [UInt8], of call: ProcedureCall) -> ProposalQueue.ProcedureRunResult? {
        if let refusal = replica.refusal(of: entry) {
            guard case .procedure = call.body else { return .mustWait(.awaitsSlowScriptThread) }
            return .producedLogEntry(
                call.makeLogCommand(answering: Procedure.reply(error: replica.errorText(of: refusal)), at: replica.status.level).bytes)
        }
        return replica.proposals.waitQueue.keysConflictingWithRunningScript(of: entry).map {
            .mustWait(.blocked(.scriptUsingSameKeys), usedKeys: $0)
        }
    }
}
