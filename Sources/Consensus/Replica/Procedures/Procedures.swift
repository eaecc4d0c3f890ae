import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// Carries out procedures where this node leads the shard (docs/internals/scripts.md).
///
/// A procedure waits in the queue of proposals like any command. It runs on the table's thread, and sees the commands before it. Its effects
/// then take its position, so nothing conflicts, and many procedures share a commit. One that is too slow for that, or meets locked keys, moves
/// to the `WaitQueue`.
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
    /// If the quorum is far away, the first effects should be on their way while the next procedures run. Each job costs a pass
    /// over the queue, so one takes at least a quarter of it.
    private static let farJobCountMin: Int = 8

    private let port: any ProcedurePort
    private let replica: Replica
    private let table: any TablePort
    private let stepsMax: Int
    private let slow: SlowProcedures

    private var ballot: Ballot?
    private var tail: TailState = .discarded
    /// The verdicts of a job are void once the leader has changed, or an entry has gone before its procedures.
    private var job: (job: ProcedureJob, isVoid: Bool)?
    /// Locks may have ended since the scripts that have met some were last tried.
    private var mayRetry: Bool = false
    /// The commands that have failed as out of order, until they have an outcome.
    private var conflicts: Set<CommandID> = []

    init(port: any ProcedurePort, replica: Replica, table: any TablePort, requestTimeout: TimeSpan) {
        self.port = port
        self.replica = replica
        self.table = table
        stepsMax = replica.limits.procedureStepsMax
        slow = SlowProcedures(port: port, replica: replica, requestTimeout: requestTimeout)
        slow.onFinish = { [unowned self] in runNext() }
        slow.hasConflicted = { [unowned self] in conflicts.contains($0) }
        slow.onReorder = { [unowned self] in
            tail = .discarded
            job?.isVoid = true
        }
    }

    /// With `isHeld`, the node has to send the procedure again.
    func take(from origin: NodeID, previous: UInt64, _ bytes: [UInt8], isHeld: Bool) {
        guard let command = try? SessionCommand(bytes: bytes), case .procedure(let sent) = command.mutation else { return }
        let session = command.session
        let sequence = command.sequence
        guard let procedure = port.addingTexts(to: sent), replica.status.leads != nil, !isHeld else {
            return replica.onAnswer(.refused(origin, session, sequence, replica.notLeader))
        }
        let call = ProcedureCall(procedure, of: command, from: origin, workMax: replica.limits.entryWorkMax)
        replica.propose(from: origin, session: session, sequence: sequence, previous: previous, command: bytes, call: call)
    }

    func checkDeadlines() {
        mayRetry = true
        slow.endOverdueWaits()
    }

    func keysWereFreed() { mayRetry = true }

    func giveViewUp() { slow.giveViewUp() }

    func applied(_ command: AppliedCommand) {
        guard command.kind == .entry else { return keysWereFreed() }
        guard replica.status.leads != nil, followLeader() else { return }
        let id = CommandID(session: command.session, sequence: command.sequence)
        if case .failed(let failure) = command.outcome {
            // A script may have waited for the locks that a refused prepare would have taken.
            keysWereFreed()
            if failure == .outOfOrder { return noteConflict(of: id) }
        }
        if !conflicts.isEmpty { conflicts.remove(id) }
    }

    /// `LogTail` has counted on the command, and on those behind it.
    private func noteConflict(of id: CommandID) {
        tail = .discarded
        if conflicts.count >= Self.conflictsMax { conflicts = [] }
        conflicts.insert(id)
    }

    /// Returns whether this replica leads.
    @discardableResult private func followLeader() -> Bool {
        if ballot != replica.status.leads {
            ballot = replica.status.leads
            tail = .discarded
            job?.isVoid = true
            conflicts = []
        }
        return ballot != nil
    }

    func runNext() {
        followLeader()
        if job == nil {
            if replica.proposals.firstNumber == nil { tail = .discarded }
            if replica.proposals.waiting.procedureCount > 0, exchange(&mayRetry, with: false) { replica.proposals.retryLockedScripts() }
            if replica.proposals.runnableCount > 0 { startJob() }
        }
        slow.advance()
    }

    private func startJob() {
        // Below feature level 3 the effects are applied as of another time, and can't expect a collection that has no number yet.
        guard let budgeted = port.budgeted, replica.status.level >= .v3, let time = replica.expiry.time else {
            tail = .discarded
            return replica.proposals.resolve(reached: 0) { _, _ in .waits(.awaitsThread) }
        }
        // The table lacks what earlier leaders have left in the log.
        guard replica.status.isReadable else { return }
        let countMax: Int = replica.isQuorumNear ? .max : max(Self.farJobCountMin, replica.proposals.runnableCount / 4)
        let proposals = replica.proposals.number(all: tail.isDiscarded, proceduresMax: countMax)
        guard let first = replica.proposals.firstNumber, !proposals.isEmpty else { return }
        let moment = ProcedureJob.Moment(
            time: time, level: replica.status.level, appliedBelow: first, refusesWrites: replica.status.refusesWrites, conflicts: conflicts)
        let next = ProcedureJob(proposals, over: tail.lendToJob(), at: moment, port: budgeted, stepsMax: stepsMax)
        job = (next, false)
        table.run(next)
    }

    func jobDone() {
        followLeader()
        guard let (job, isVoid) = job.take(), !isVoid else { return }
        let result: ProcedureJob.Result = job.takeResult()
        if !tail.isDiscarded { tail = .stored(result.tail) }
        var isForecastWrong: Bool = false
        replica.proposals.resolve(reached: result.reached) { proposal, call in
            switch isForecastWrong ? nil : result.verdicts[proposal.number] {
            case nil: return .open
            case .entry(let entry):
                guard let resolution = blocker(to: entry, of: call) else { return .entry(entry) }
                isForecastWrong = true
                return resolution
            case .slow: return .waits(.awaitsThread)
            case .locked(let keys): return .waits(.awaitsLocks, met: keys)
            }
        }
        if isForecastWrong { tail = .discarded }
    }

    /// Nil if the effects may enter the log.
    private func blocker(to entry: [UInt8], of call: ProcedureCall) -> ProposalQueue.Resolution? {
        if let refusal = replica.refusal(of: entry) {
            return .entry(call.entry(answering: replica.errorText(of: refusal), at: replica.status.level).bytes)
        }
        return replica.proposals.waiting.overlapWithRun(of: entry).map { .waits(.behind(.script), met: $0) }
    }
}
