import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState
import Synchronization

/// Runs the next procedures of a leader's queue on the table's thread. Each sees the effects of the commands before it in the log.
final class ProcedureJob: TableJob {
    enum ProcedureVerdict: Sendable {
        /// The procedure is done, and this encoded command replaces it in the log.
        case producedLogEntry([UInt8])
        /// The procedure has to run on its own thread. The job has skipped the later commands of its session.
        case needsOwnThread
        /// The procedure has to wait, since some of the keys are locked or will be. The job has skipped the later commands of its session.
        case awaitsLockedKeys(ReadWriteSet)
    }

    /// A copy of the leader's state from when the job was made, since the job runs on another thread.
    struct LeaderState {
        /// The time on the clock that the shard's replicas share (`GroupClock`), in Unix milliseconds.
        let groupClockMilliseconds: UInt64
        let featureLevel: FeatureLevel
        /// The proposals below this number have already been passed to the table to be applied.
        let firstUnappliedProposalNumber: UInt64
        let refusesWritesForFullDisk: Bool
        let loggedOutcomeBytesMax: Int
        /// The commands whose last attempt failed when it was applied, because the rows that it had read had changed, or because the
        /// command before it in its session had failed.
        let commandsFailedByConflict: Set<CommandID>
    }

    struct Result {
        let logTailState: LogTail.SavedState
        var verdictsByProposalNumber: [UInt64: ProcedureVerdict] = [:]
        /// The number of the last proposal that the job has processed. The job stops early once its budget of Lua steps is used up.
        var lastProcessedProposalNumber: UInt64 = 0
    }

    /// The part of a `Proposal` that may go to another thread.
    fileprivate struct SendableProposal {
        let proposalNumber: UInt64
        let encodedCommand: [UInt8]
        let procedureCall: ProcedureCall?
    }

    private let queuedProposals: [SendableProposal]
    fileprivate let leaderState: LeaderState
    fileprivate let scriptEngine: any BudgetedProcedurePort
    fileprivate let luaStepBudget: Int
    /// Carries the state of the `LogTail` to the table's thread, and the job's result back. The value is moved and never shared, so that
    /// copy-on-write does not duplicate that state.
    private let result: Mutex<Result?>

    /// `tail` holds the unapplied commands that earlier jobs have seen, and `proposals` are the ones that follow them.
    init(
        _ proposals: [Proposal], over tail: LogTail.SavedState, at moment: LeaderState, scriptEngine: any BudgetedProcedurePort,
        luaStepBudget: Int
    ) {
        queuedProposals = proposals.map {
            SendableProposal(proposalNumber: $0.sequenceInLogTail, encodedCommand: $0.command, procedureCall: $0.procedureToRun)
        }
        self.leaderState = moment
        self.scriptEngine = scriptEngine
        self.luaStepBudget = luaStepBudget
        result = Mutex(Result(logTailState: tail))
    }

    var keysToPrefetch: [Key] { queuedProposals.flatMap { $0.procedureCall?.declaredKeys ?? [] } }

    /// Moves the result out of the job. It has no verdicts until the job has run.
    func takeResult() -> Result { result.withLock { $0.take() } ?? Result(logTailState: .empty) }

    func run(on rows: any ReadableRows, _ machine: StateMachine) throws {
        var run = ProcedureJobRun(job: self, logTail: LogTail(takeResult().logTailState, over: rows, machine, luaStepBudget: luaStepBudget))
        let done = try run.runProcedures(in: queuedProposals)
        result.withLock { $0 = done }
    }
}

/// The working state of a `ProcedureJob` while it runs on the table's thread.
private struct ProcedureJobRun {
    typealias ProcedureVerdict = ProcedureJob.ProcedureVerdict

    let job: ProcedureJob
    let logTail: LogTail
    var usedLuaSteps: Int = 0
    /// The commands that this job leaves out: scripts that have to wait, and the later commands of their sessions.
    var skippedCommands: Set<CommandID> = []

    mutating func runProcedures(in items: [ProcedureJob.SendableProposal]) throws -> ProcedureJob.Result {
        logTail.removeAppliedEntries(below: job.leaderState.firstUnappliedProposalNumber)
        var verdicts = [UInt64: ProcedureVerdict](minimumCapacity: items.count)
        var reached: UInt64 = 0
        for item in items {
            // Stop once all procedures together have used as many Lua steps as a single one may. They occupy the table's thread, for which
            // log entries and reads are waiting.
            if usedLuaSteps >= job.luaStepBudget { break }
            reached = item.proposalNumber
            if let call = item.procedureCall {
                guard !skipIfPredecessorSkipped(call.id, after: call.previousSequenceInSession) else { continue }
                let verdict = try run(call, number: item.proposalNumber)
                switch verdict {
                case .needsOwnThread, .awaitsLockedKeys: skippedCommands.insert(call.id)
                case .producedLogEntry: break
                }
                verdicts[item.proposalNumber] = verdict
            } else if let command = try? SessionCommand(bytes: item.encodedCommand),
                !skipIfPredecessorSkipped(command.id, after: command.previous)
            {
                let isCarriedOut =
                    command.session == .none
                    || logTail.willExecute(command.id, after: command.previous, answeredBelow: command.answeredBelow)
                logTail.append(command, as: item.encodedCommand, number: item.proposalNumber, isCarriedOut: isCarriedOut)
            }
        }
        return ProcedureJob.Result(
            logTailState: logTail.stateForNextJob, verdictsByProposalNumber: verdicts, lastProcessedProposalNumber: reached)
    }

    private mutating func skipIfPredecessorSkipped(_ id: CommandID, after previous: UInt64) -> Bool {
        guard !skippedCommands.isEmpty, skippedCommands.contains(CommandID(session: id.session, sequence: previous)) else { return false }
        skippedCommands.insert(id)
        return true
    }

    private mutating func run(_ call: ProcedureCall, number: UInt64) throws -> ProcedureVerdict {
        let offset = logTail.stateMachine.clockOffset
        let time = max(
            offset.shardTime(of: max(job.leaderState.groupClockMilliseconds, logTail.latestGroupClockMilliseconds)),
            logTail.stagedTable.appliedRows.time)
        guard logTail.willExecute(call.id, after: call.previousSequenceInSession, answeredBelow: call.firstUnansweredSequence) else {
            return appendToLogTail(
                call.makeLogCommand(call.alwaysFailingTransaction(), Preconditions(time: time), offset, at: job.leaderState.featureLevel),
                number: number,
                isCarriedOut: false)
        }
        // If the session's previous command waits for locks, the script has to wait too, and before it runs. Other commands can wait after
        // they have entered the log, but a script's entry can't.
        if let predecessor = call.predecessorToWaitFor, logTail.isAwaitingLocks(predecessor) { return .awaitsLockedKeys(ReadWriteSet()) }
        let procedure: Procedure? = if case .procedure(let procedure) = call.body { procedure } else { nil }
        // If the last attempt failed because the rows that it had read did not match the table's, use the slow-script thread. Here, the
        // prediction of unapplied writes might be wrong again. But not if it failed only because the session's previous command did.
        if procedure != nil, !job.leaderState.commandsFailedByConflict.isEmpty, job.leaderState.commandsFailedByConflict.contains(call.id),
            !job.leaderState.commandsFailedByConflict.contains(
                CommandID(session: call.id.session, sequence: call.previousSequenceInSession))
        {
            return .needsOwnThread
        }
        let rows = BudgetedRows(logTail, at: time, level: job.leaderState.featureLevel, stepsMax: job.luaStepBudget)
        let found = try rows.run(call.body, with: job.scriptEngine)
        usedLuaSteps += job.luaStepBudget - rows.luaStepsLeft
        guard let result = found else {
            return (rows.firstError as? KeysLockedError).map { verdictForLockedKeys(call, for: $0.lockedKeys, number: number) }
                ?? .needsOwnThread
        }
        // Pass a long transaction to `SlowProcedureRunner` if its outcome is large or the disk is full. Only that type handles both.
        if procedure == nil,
            job.leaderState.refusesWritesForFullDisk || result.writesAndReply.reply?.count ?? 0 > job.leaderState.loggedOutcomeBytesMax
        {
            return .needsOwnThread
        }
        // On a full disk, log an entry that only holds the error reply. Refusing the script outside the log would make the session's later
        // commands retry, and among them may be the deletes that free space.
        if job.leaderState.refusesWritesForFullDisk, !result.writesAndReply.isReadOnly, procedure?.position != nil {
            let refusal = Transaction(conditions: [], commands: [], reply: Procedure.diskFullReply)
            return appendToLogTail(
                call.makeLogCommand(refusal, Preconditions(time: time), offset, at: job.leaderState.featureLevel), number: number)
        }
        let entry = call.makeLogCommand(result.transactionWithReadChecks, rows.preconditions, offset, at: job.leaderState.featureLevel)
        if !logTail.hasNoLockedOrMovedKeys || logTail.hasUnappliedLocks, case let used = ReadWriteSet(.mutation(entry.mutation)),
            logTail.stateMachine.deferred.overlaps(used) || logTail.willLockAnyKey(used)
        {
            return verdictForLockedKeys(call, for: used, number: number)
        }
        let verdict = appendToLogTail(entry, number: number)
        // Apply the script's writes to the in-memory overlay now: its keys are contended, so the next script will probably read them too.
        if rows.hasUsedKeyWithPendingWrite, !result.writesAndReply.isReadOnly, let changes = result.stagedChanges {
            try logTail.stageLastEntry(changes)
        }
        return verdict
    }

    /// Returns the verdict for a script that needs locked keys. The script waits, unless the locking transaction is overdue to commit or
    /// abort: then it answers with an error.
    private func verdictForLockedKeys(_ call: ProcedureCall, for keys: ReadWriteSet, number: UInt64) -> ProcedureVerdict {
        guard case .procedure = call.body else { return .needsOwnThread }
        guard logTail.stateMachine.deferred.parts.hasStalledLock(keys) else { return .awaitsLockedKeys(keys) }
        return appendToLogTail(
            call.makeLogCommand(answering: Procedure.reply(error: CommandFailure.undecided.errorText), at: job.leaderState.featureLevel),
            number: number)
    }

    private func appendToLogTail(_ entry: SessionCommand, number: UInt64, isCarriedOut: Bool = true) -> ProcedureVerdict {
        let bytes = entry.bytes
        logTail.append(entry, as: bytes, number: number, isCarriedOut: isCarriedOut)
        return .producedLogEntry(bytes)
    }
}
