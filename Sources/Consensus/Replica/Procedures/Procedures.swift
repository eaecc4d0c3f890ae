import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeRows
import DecreeShardState

/// Runs procedures where this node leads the shard (docs/internals/scripts.md). A procedure is a script or transaction that only the leader
/// runs. The log gets its effects: its writes, its reply, and the rows that it has read, as conditions.
///
/// A procedure waits in the queue of proposals like any command. A `ProcedureJob` runs it on the table's thread, within a budget of steps,
/// and shows it a forecast (`LogTail`) of the unapplied commands before it. Its effects then take its position in the queue, so nothing
/// conflicts, and many procedures share a commit. A procedure that exceeds the budget, or meets locked keys, moves to the `WaitQueue`.
final class Procedures {
    /// Where the leader's forecast of the unapplied commands is. It passes from one job to the next.
    private enum TailState {
        /// The forecast was wrong, or all its proposals have gone to the table. The next job builds a new one from all proposals.
        case discarded
        /// The running job has the forecast, and returns it with its result.
        case lentToJob
        /// No job runs, and the next one continues this forecast.
        case stored(LogTail.Memory)

        var isDiscarded: Bool { if case .discarded = self { true } else { false } }

        /// Moves the forecast out, so that the job can change it without a copy. Returns an empty one if none is stored.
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
    /// The job that is in flight. Its verdicts are void, and ignored, once the leader has changed or another entry has been queued ahead of
    /// its procedures.
    private var job: (job: ProcedureJob, isVoid: Bool)?
    /// Set when locks may have been released, so that the scripts which wait for locks get another try.
    private var shouldRetryLockedScripts: Bool = false
    /// The commands that have failed as out of order, until they have an outcome.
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

    /// Queues a procedure that the node `origin` has sent. Refuses it if `isHeld` is set, this replica does not lead, or the source of a
    /// script is missing. The node then has to send it again.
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
            // A script may have waited for the locks that a refused prepare would have taken.
            keysWereFreed()
            if failure == .outOfOrder { return recordConflict(of: id) }
        }
        if !conflictedCommands.isEmpty { conflictedCommands.remove(id) }
    }

    /// Records that a command has failed as out of order. Discards the forecast, which assumed that this command and its successors would
    /// succeed.
    private func recordConflict(of id: CommandID) {
        tail = .discarded
        if conflictedCommands.count >= Self.conflictsMax { conflictedCommands = [] }
        conflictedCommands.insert(id)
    }

    /// Discards the forecast, the job's verdicts and the conflicts if the ballot has changed. Returns whether this replica leads.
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
        // Without a budgeted port, a known time or feature level 3, all procedures go to the slow scripts' thread. Below that level the
        // effects are applied as of another time, and can't expect a collection that has no number yet.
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

    /// Returns what happens to a procedure whose effects can't be proposed: it answers with an error, or waits for the running slow script.
    /// Nil if the effects may enter the log.
    private func resolutionIfBlocked(to entry: [UInt8], of call: ProcedureCall) -> ProposalQueue.Resolution? {
        if let refusal = replica.refusal(of: entry) {
            return .entry(call.entry(answering: replica.errorText(of: refusal), at: replica.status.level).bytes)
        }
        return replica.proposals.waiting.keysConflictingWithRunningScript(of: entry).map { .waits(.blocked(.script), met: $0) }
    }
}
