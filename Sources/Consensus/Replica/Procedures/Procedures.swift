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
/// `WaitQueue`.
final class Procedures {
    /// Says who holds the `LogTail`, the forecast of what the unapplied commands will write. It passes from one `ProcedureJob` to the next.
    private enum TailState {
        /// There is no forecast: it was wrong, or all its commands have gone to the table. The next job builds a new one from all pending
        /// proposals.
        case discarded
        /// The running `ProcedureJob` has the `LogTail`, and returns it with its result.
        case lentToJob
        /// No `ProcedureJob` runs. The next one continues with this state of the `LogTail`.
        case stored(LogTail.Memory)

        var isDiscarded: Bool { if case .discarded = self { true } else { false } }

        /// Moves the stored `LogTail` state out, so that the job can change it without a copy. Returns an empty state if none is stored.
        mutating func lendToJob() -> LogTail.Memory {
            guard case .stored(let memory) = exchange(&self, with: .lentToJob) else { return .empty }
            return memory
        }
    }

    private static let conflictsMax: Int = 8192
    /// If the quorum is far away, a job runs only some of the queued procedures, so that their effects replicate while the next ones run.
    /// It takes at least this many, and at least a quarter of the queue, since each job costs a pass over the queue.
    private static let farQuorumProceduresPerJobMin: Int = 8

    private let port: any ProcedurePort
    private let replica: Replica
    private let table: any TablePort
    private let stepsMax: Int
    private let slowProcedures: SlowProcedures

    private var ballot: Ballot?
    private var tail: TailState = .discarded
    /// The job that is running on the table's thread. `isVoid` says that its results have to be ignored, because the leader has changed, or
    /// another entry has been queued ahead of its procedures.
    private var job: (job: ProcedureJob, isVoid: Bool)?
    /// Set when locks may have been released, so that the scripts which wait for locks get another try.
    private var shouldRetryLockedScripts: Bool = false
    /// The commands whose last attempt failed with `outOfOrder`: the rows that they had read had changed, or their predecessor in the
    /// session had failed. Each stays here until a retry is applied.
    private var conflictedCommands: Set<CommandID> = []

    init(port: any ProcedurePort, replica: Replica, table: any TablePort, requestTimeout: TimeSpan) {
        self.port = port
        self.replica = replica
        self.table = table
        stepsMax = replica.limits.procedureStepsMax
        slowProcedures = SlowProcedures(port: port, replica: replica, requestTimeout: requestTimeout)
        slowProcedures.onFinish = { [unowned self] in runNext() }
        slowProcedures.hasConflicted = { [unowned self] in conflictedCommands.contains($0) }
        slowProcedures.onReorder = { [unowned self] in
            tail = .discarded
            job?.isVoid = true
        }
    }

    /// Queues a procedure that the node `origin` has sent. Refuses it if this replica does not lead, lacks the text of a script, or is not
    /// ready for scripts yet (`isHeld`). The node then has to send it again.
    func enqueue(from origin: NodeID, previous: UInt64, _ bytes: [UInt8], isHeld: Bool) {
        guard let command = try? SessionCommand(bytes: bytes), case .procedure(let sent) = command.mutation else { return }
        let session = command.session
        let sequence = command.sequence
        guard let procedure = port.addingTexts(to: sent), replica.status.leads != nil, !isHeld else {
            return replica.onAnswer(.refused(origin, session, sequence, replica.notLeaderRefusal))
        }
        let call = ProcedureCall(procedure, of: command, from: origin, workMax: replica.limits.entryWorkMax)
        replica.propose(from: origin, session: session, sequence: sequence, previous: previous, command: bytes, call: call)
    }

    func checkDeadlines() {
        shouldRetryLockedScripts = true
        slowProcedures.endOverdueWaits()
    }

    func keysWereFreed() { shouldRetryLockedScripts = true }

    func abandonView() { slowProcedures.abandonView() }

    func commandWasApplied(_ command: AppliedCommand) {
        guard command.kind == .entry else { return keysWereFreed() }
        guard replica.status.leads != nil, resetIfLeaderChanged() else { return }
        let id = CommandID(session: command.session, sequence: command.sequence)
        if case .failed(let failure) = command.outcome {
            // Retry the scripts that wait for locks. The failed command may be a two-phase prepare, whose locks they were expecting.
            keysWereFreed()
            if failure == .outOfOrder { return recordConflict(of: id) }
        }
        if !conflictedCommands.isEmpty { conflictedCommands.remove(id) }
    }

    /// Records that a command has failed with `outOfOrder` when it was applied. Discards the forecast of the unapplied writes, which
    /// assumed that this command and the later ones of its session would succeed.
    private func recordConflict(of id: CommandID) {
        tail = .discarded
        if conflictedCommands.count >= Self.conflictsMax { conflictedCommands = [] }
        conflictedCommands.insert(id)
    }

    /// If the leader's ballot has changed, discards the forecast of the unapplied writes, the running job's results and the recorded
    /// conflicts. Returns whether this replica leads.
    @discardableResult private func resetIfLeaderChanged() -> Bool {
        if ballot != replica.status.leads {
            ballot = replica.status.leads
            tail = .discarded
            job?.isVoid = true
            conflictedCommands = []
        }
        return ballot != nil
    }

    func runNext() {
        resetIfLeaderChanged()
        if job == nil {
            if replica.proposals.firstLogTailNumber == nil { tail = .discarded }
            if replica.proposals.waiting.procedureCount > 0, exchange(&shouldRetryLockedScripts, with: false) {
                replica.proposals.retryLockedScripts()
            }
            if replica.proposals.queuedProcedureCount > 0 { startJob() }
        }
        slowProcedures.advance()
    }

    private func startJob() {
        invariant(job == nil, "at most one job is in flight")
        // Send all procedures to the slow scripts' thread if the engine can't run them on the table's thread, the time is unknown, or the
        // feature level is below 3. Below that level a script's writes are not applied as of the time that it saw, and its log entry can't
        // refer to a collection that an unapplied command creates.
        guard let budgeted = port.budgetedPort, replica.status.level >= .v3, let time = replica.expiry.time else {
            tail = .discarded
            return replica.proposals.resolveProcedures(reached: 0) { _, _ in .waits(.awaitsThread) }
        }
        // Wait until the table has applied what earlier leaders have left in the log. A script would miss those writes.
        guard replica.status.isReadable else { return }
        let countMax: Int = replica.isQuorumNear ? .max : max(Self.farQuorumProceduresPerJobMin, replica.proposals.queuedProcedureCount / 4)
        let proposals = replica.proposals.numberForLogTail(all: tail.isDiscarded, proceduresMax: countMax)
        guard let first = replica.proposals.firstLogTailNumber, !proposals.isEmpty else { return }
        let moment = ProcedureJob.LeaderState(
            time: time, level: replica.status.level, firstUnappliedNumber: first, refusesWrites: replica.status.refusesWrites,
            conflicts: conflictedCommands)
        let next = ProcedureJob(proposals, over: tail.lendToJob(), at: moment, port: budgeted, stepsMax: stepsMax)
        job = (next, false)
        table.run(next)
    }

    func jobDone() {
        resetIfLeaderChanged()
        guard let (job, isVoid) = job.take(), !isVoid else { return }
        let result: ProcedureJob.Result = job.takeResult()
        if !tail.isDiscarded { tail = .stored(result.tail) }
        var isForecastWrong: Bool = false
        replica.proposals.resolveProcedures(reached: result.lastProcessedNumber) { proposal, call in
            switch isForecastWrong ? nil : result.verdicts[proposal.number] {
            case nil: return .unresolved
            case .entry(let entry):
                guard let resolution = resolutionIfBlocked(to: entry, of: call) else { return .entry(entry) }
                isForecastWrong = true
                return resolution
            case .slow: return .waits(.awaitsThread)
            case .locked(let keys): return .waits(.awaitsLocks, met: keys)
            }
        }
        if isForecastWrong { tail = .discarded }
    }

    /// Checks whether a finished procedure's log entry can be proposed, and returns nil if so. Otherwise returns what happens instead: the
    /// client gets an error, or the procedure waits for the running slow script, with whose keys it conflicts.
    private func resolutionIfBlocked(to entry: [UInt8], of call: ProcedureCall) -> ProposalQueue.Resolution? {
        if let refusal = replica.refusal(of: entry) {
            return .entry(call.entry(answering: replica.errorText(of: refusal), at: replica.status.level).bytes)
        }
        return replica.proposals.waiting.keysConflictingWithRunningScript(of: entry).map { .waits(.blocked(.script), met: $0) }
    }
}
