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
    /// About 50 µs. The event loop serves nobody else meanwhile.
    private static let stepsAtOnceMax: Int = 5000
    /// A run's time counts as steps, so a busy machine makes any script slow now and then. Each quick run makes up for a slow one.
    private static let slowRunsMax: Int = 8
    private static let conflictsMax: Int = 8192
    /// If the quorum is far away, the first effects should be on their way while the next procedures run. Each job costs a pass
    /// over the queue, so one takes at least a quarter of it.
    private static let farJobCountMin: Int = 8

    private let port: any ProcedurePort
    private let history: ScriptHistory
    private let replica: Replica
    private let table: any TablePort
    private let stepsMax: Int
    private let slow: SlowProcedures

    private var ballot: Ballot?
    /// Nil while it would know no proposal, and after it has been wrong. Empty while a job has it.
    private var tail: LogTail.Memory?
    /// The verdicts of a job are void once the leader has changed, or an entry has gone before its procedures.
    private var job: (job: ProcedureJob, isVoid: Bool)?
    /// Locks may have ended since the scripts that have met some were last tried.
    private var mayRetry: Bool = false
    private var unloggedUpTo: [SessionID: UInt64] = [:]
    /// The commands that have failed as out of order, until they have an outcome.
    private var conflicts: Set<CommandID> = []
    /// Each session's highest procedure under any ballot. By this the leader knows a first attempt that the network has doubled.
    private var highest: [SessionID: UInt64] = [:]
    /// A node ignores an answer without an entry once it has sent the procedure again.
    private var retriedUpTo: [SessionID: UInt64] = [:]

    init(port: any ProcedurePort, replica: Replica, table: any TablePort, requestTimeout: TimeSpan) {
        self.port = port
        history = port.history
        self.replica = replica
        self.table = table
        stepsMax = replica.limits.procedureStepsMax
        slow = SlowProcedures(port: port, replica: replica, requestTimeout: requestTimeout)
        slow.onFinish = { [unowned self] in runNext() }
        slow.hasConflicted = { [unowned self] in conflicts.contains($0) }
        slow.onReorder = { [unowned self] in
            tail = nil
            job?.isVoid = true
        }
    }

    /// With `isHeld`, the node has to send the procedure again.
    func take(from origin: NodeID, previous: UInt64, _ bytes: [UInt8], isHeld: Bool) {
        guard let command = try? SessionCommand(bytes: bytes), case .procedure(var procedure) = command.mutation else { return }
        let session = command.session
        let sequence = command.sequence
        if sequence > highest[session] ?? 0 { highest[session] = sequence } else if procedure.isFirstAttempt { return }
        if !procedure.isFirstAttempt {
            retriedUpTo[session] = max(sequence, retriedUpTo[session] ?? 0)
            if replica.hasProposalRoom, let entry = replica.proposals.unlogged.entry(forRetry: command) {
                replica.sessions.logged(sequence, of: session)
                replica.proposals.add(entry)
                return replica.timing.requestIteration()
            }
        }
        for index in procedure.sources.indices { procedure.sources[index].text = port.text(of: procedure.sources[index]) }
        guard replica.status.leads != nil, !isHeld, procedure.sources.allSatisfy({ $0.text != nil }) else {
            return replica.onAnswer(.refused(origin, session, sequence, replica.notLeader))
        }
        let call = ProcedureCall(procedure, of: command, from: origin, workMax: replica.limits.entryWorkMax)
        replica.propose(from: origin, session: session, sequence: sequence, previous: previous, command: bytes, call: call)
    }

    /// Runs a procedure of this node on the event loop, if it will probably be a short read. Nil if it is none; nothing has happened then.
    /// It has no session, and no retry.
    func answerInline(_ procedure: Procedure) -> Outcome? {
        guard let name = procedure.name, let slowRuns = history[name].slowRunsLeft, let quick = port.quick,
            let point = replica.leasedTable?.point,
            point.time.time > 0
        else { return nil }
        return table.readInline(at: point) { applied, machine in
            let now: UInt64 = max(machine.clockOffset.shardTime(of: max(point.time.time, replica.horizon.time)), applied.time)
            let rows = QuickRows(
                over: applied, machine, at: now, level: replica.status.level, horizon: replica.horizon,
                stepsMax: min(stepsMax, Self.stepsAtOnceMax))
            let result: ProcedureResult? = quick.run(procedure, rows: rows)
            if rows.isOverBudget {
                history.update(name) { $0.slowRunsLeft = slowRuns > 0 ? slowRuns - 1 : nil }
            } else if slowRuns < Self.slowRunsMax, rows.failure == nil {
                history.update(name) { $0.slowRunsLeft = slowRuns + 1 }
            }
            guard let result, rows.failure == nil, !result.isStopped, result.effects.isReadOnly, rows.isLinearizable else {
                // A cache miss says nothing about the next call.
                let isNoRead: Bool = rows.failure is NeedsOwnThread ? !rows.isOverBudget : rows.failure == nil || rows.failure is KeysLocked
                if isNoRead { history.update(name) { $0.slowRunsLeft = nil } }
                return nil
            }
            return .value(result.effects.reply)
        }
    }

    /// Call this at each tick of the `WaitQueue`.
    func checkDeadlines() {
        mayRetry = true
        slow.endOverdueWaits()
    }

    func keysWereFreed() { mayRetry = true }

    func applied(_ command: AppliedCommand) {
        guard command.kind == .entry else { return keysWereFreed() }
        guard replica.status.leads != nil, followLeader() else { return }
        let id: CommandID = CommandID(session: command.session, sequence: command.sequence)
        if case .failed(let failure) = command.outcome {
            // A script may have waited for the locks that a refused prepare would have taken.
            keysWereFreed()
            if failure == .outOfOrder { return noteConflict(of: id) }
        }
        if !conflicts.isEmpty { conflicts.remove(id) }
    }

    /// `LogTail` has counted on the command, and on those behind it.
    private func noteConflict(of id: CommandID) {
        tail = nil
        unloggedUpTo[id.session] = nil
        if conflicts.count >= Self.conflictsMax { conflicts = [] }
        conflicts.insert(id)
    }

    /// Returns whether this replica leads.
    @discardableResult private func followLeader() -> Bool {
        if ballot != replica.status.leads {
            ballot = replica.status.leads
            tail = nil
            job?.isVoid = true
            unloggedUpTo = [:]
            conflicts = []
        }
        return ballot != nil
    }

    /// Call this in each event loop iteration.
    func runNext() {
        followLeader()
        if job == nil {
            if replica.proposals.firstNumber == nil { tail = nil }
            if replica.proposals.waiting.procedureCount > 0, exchange(&mayRetry, with: false) { replica.proposals.retryLockedScripts() }
            if replica.proposals.runnableCount > 0 { startJob() }
        }
        slow.advance()
    }

    private func startJob() {
        // Below feature level 3 the effects are applied as of another time, and can't expect a collection that has no number yet.
        guard let quick = port.quick, replica.status.level >= .v3, let time = replica.expiry.time else {
            tail = nil
            return replica.proposals.resolve(reached: 0) { _, _ in .waits(.awaitsThread) }
        }
        // The table lacks what earlier leaders have left in the log.
        guard replica.status.isReadable else { return }
        let countMax: Int = replica.isQuorumNear ? .max : max(Self.farJobCountMin, replica.proposals.runnableCount / 4)
        let proposals = replica.proposals.number(all: tail == nil, proceduresMax: countMax)
        guard let first = replica.proposals.firstNumber, !proposals.isEmpty else { return }
        let moment = ProcedureJob.Moment(
            time: time, level: replica.status.level, appliedBelow: first, isTableCurrent: replica.isTableCurrent, horizon: replica.horizon,
            refusesWrites: replica.status.refusesWrites,
            unloggedUpTo: unloggedUpTo, conflicts: conflicts)
        let next = ProcedureJob(proposals, over: tail.take() ?? .empty, at: moment, port: quick, stepsMax: stepsMax)
        job = (next, false)
        tail = .empty
        table.run(next)
    }

    func jobDone() {
        // The lease counts only if it holds after the rows were read.
        let hasLease: Bool = replica.holdsLeaseAndTime
        followLeader()
        guard let (job, isVoid) = job.take(), !isVoid else { return }
        let result: ProcedureJob.Result = job.takeResult()
        if tail != nil { tail = result.tail }
        var isForecastWrong: Bool = false
        replica.proposals.resolve(reached: result.reached) { proposal, call in
            switch isForecastWrong ? nil : result.verdicts[proposal.number] {
            case nil: return .open
            case .entry(let entry):
                guard let resolution = obstacle(to: entry, of: call) else { return log(entry, for: call) }
                isForecastWrong = true
                return resolution
            case .read(let reply, let entry):
                if hasLease, answer(call, reply) { return .gone }
                let bytes: [UInt8] = entry().bytes
                return obstacle(to: bytes, of: call) ?? log(bytes, for: call)
            case .slow: return .waits(.awaitsThread)
            case .locked(let keys): return .waits(.awaitsLocks, met: keys)
            }
        }
        if isForecastWrong { tail = nil }
    }

    /// Nil if the effects may enter the log.
    private func obstacle(to entry: [UInt8], of call: ProcedureCall) -> ProposalQueue.Resolution? {
        if let refusal = replica.refusal(of: entry) {
            return log(call.entry(answering: replica.errorText(of: refusal), at: replica.status.level).bytes, for: call)
        }
        return replica.proposals.waiting.overlapWithRun(of: entry).map { .waits(.behind(.script), met: $0) }
    }

    private func log(_ entry: [UInt8], for call: ProcedureCall) -> ProposalQueue.Resolution {
        replica.sessions.logged(call.id.sequence, of: call.id.session)
        return .entry(entry)
    }

    /// Returns false if the reply needs an entry after all.
    private func answer(_ call: ProcedureCall, _ reply: Bytes) -> Bool {
        // It must not take effect before the earlier commands of its connection.
        guard call.procedure.position == .first || !replica.sessions.hasUnapplied(call.id.session) else { return false }
        guard call.id.sequence > retriedUpTo[call.id.session] ?? 0, replica.proposals.unlogged.hasRoom(for: reply) else { return false }
        replica.proposals.unlogged.add(reply, of: call)
        replica.sessions.answeredWithoutEntry(call.id)
        unloggedUpTo[call.id.session] = max(call.id.sequence, unloggedUpTo[call.id.session] ?? 0)
        if let name = call.procedure.name { history.update(name) { $0.slowRunsLeft = $0.slowRunsLeft ?? 0 } }
        replica.onAnswer(.unlogged(call, reply))
        return true
    }
}
