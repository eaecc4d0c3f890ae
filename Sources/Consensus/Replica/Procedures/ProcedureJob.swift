import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState
import Synchronization

/// Runs the next procedures of a leader's queue on the table's thread. Each sees the effects of the commands that come before it in the
/// log.
final class ProcedureJob: TableJob {
    enum Verdict: Sendable {
        /// The procedure is done, and this encoded command replaces it in the log.
        case entry([UInt8])
        /// The procedure has to run on its own thread. The job has skipped the later commands of its session.
        case slow
        /// The procedure has to wait, since some of these keys are locked or will be. The job has skipped the later commands of its
        /// session.
        case locked(ReadWriteSet)
    }

    /// A copy of the leader's state from when the job was made, since the job runs on another thread.
    struct LeaderState {
        /// The time on the clock that the shard's replicas share (`GroupClock`), in Unix milliseconds.
        let time: UInt64
        let level: FeatureLevel
        /// The proposals below this number have already been passed to the table to be applied.
        let firstUnappliedNumber: UInt64
        /// Whether the group refuses writes because its disks are full.
        let refusesWrites: Bool
        /// The commands whose last attempt failed when it was applied, because the rows that it had read had changed, or because the
        /// command before it in its session had failed.
        let conflicts: Set<CommandID>
    }

    struct Result {
        let tail: LogTail.Memory
        /// The verdict on each procedure, by its `Proposal.number`.
        var verdicts: [UInt64: Verdict] = [:]
        /// The number of the last proposal that the job has processed. The job stops early once its budget of Lua steps is used up.
        var lastProcessedNumber: UInt64 = 0
    }

    /// The part of a `Proposal` that may go to another thread.
    fileprivate struct SendableProposal {
        let number: UInt64
        let command: [UInt8]
        let call: ProcedureCall?
    }

    private let items: [SendableProposal]
    fileprivate let leaderState: LeaderState
    fileprivate let port: any BudgetedProcedurePort
    fileprivate let stepsMax: Int
    /// Carries the state of the `LogTail` to the table's thread, and the whole result back. The value is moved out and in, so that
    /// copy-on-write never duplicates that state.
    private let result: Mutex<Result?>

    /// `tail` holds the unapplied commands that earlier jobs have seen, and `proposals` are the ones that follow them.
    init(_ proposals: [Proposal], over tail: LogTail.Memory, at moment: LeaderState, port: any BudgetedProcedurePort, stepsMax: Int) {
        items = proposals.map { SendableProposal(number: $0.number, command: $0.command, call: $0.call) }
        self.leaderState = moment
        self.port = port
        self.stepsMax = stepsMax
        result = Mutex(Result(tail: tail))
    }

    var keys: [Key] { items.flatMap { $0.call?.procedure.keys ?? [] } }

    /// Moves the result out of the job. It has no verdicts until the job has run.
    func takeResult() -> Result { result.withLock { $0.take() } ?? Result(tail: .empty) }

    func run(on rows: any ReadableRows, _ machine: StateMachine) throws {
        var run = JobExecution(job: self, tail: LogTail(takeResult().tail, over: rows, machine, stepsMax: stepsMax))
        let done = try run.process(of: items)
        result.withLock { $0 = done }
    }
}

/// The working state of a `ProcedureJob` while it runs on the table's thread.
private struct JobExecution {
    typealias Verdict = ProcedureJob.Verdict

    let job: ProcedureJob
    let tail: LogTail
    var usedSteps: Int = 0
    /// The commands that this job leaves out: scripts that have to wait, and the later commands of their sessions.
    var skippedCommands: Set<CommandID> = []

    mutating func process(of items: [ProcedureJob.SendableProposal]) throws -> ProcedureJob.Result {
        tail.removeAppliedEntries(below: job.leaderState.firstUnappliedNumber)
        var verdicts = [UInt64: Verdict](minimumCapacity: items.count)
        var reached: UInt64 = 0
        for item in items {
            // Stop once all procedures together have used as many Lua steps as a single one may. They occupy the table's thread, for which
            // log entries and reads are waiting.
            if usedSteps >= job.stepsMax { break }
            reached = item.number
            if let call = item.call {
                guard !skipIfPredecessorSkipped(call.id, after: call.previousSequence) else { continue }
                let verdict: Verdict = try run(call, number: item.number)
                switch verdict {
                case .slow, .locked: skippedCommands.insert(call.id)
                case .entry: break
                }
                verdicts[item.number] = verdict
            } else if let command = try? SessionCommand(bytes: item.command), !skipIfPredecessorSkipped(command.id, after: command.previous)
            {
                let isCarriedOut =
                    command.session == .none || tail.willExecute(command.id, after: command.previous, answeredBelow: command.answeredBelow)
                tail.append(command, as: item.command, number: item.number, isCarriedOut: isCarriedOut)
            }
        }
        return ProcedureJob.Result(tail: tail.memory, verdicts: verdicts, lastProcessedNumber: reached)
    }

    private mutating func skipIfPredecessorSkipped(_ id: CommandID, after previous: UInt64) -> Bool {
        guard !skippedCommands.isEmpty, skippedCommands.contains(CommandID(session: id.session, sequence: previous)) else { return false }
        skippedCommands.insert(id)
        return true
    }

    private mutating func run(_ call: ProcedureCall, number: UInt64) throws -> Verdict {
        let offset: ClockOffset = tail.machine.clockOffset
        let time = max(offset.shardTime(of: max(job.leaderState.time, tail.time)), tail.table.base.time)
        guard tail.willExecute(call.id, after: call.previousSequence, answeredBelow: call.answeredBelow) else {
            return append(
                call.entry(call.alwaysFailingEffects(), Preconditions(time: time), offset, at: .v3), number: number, isCarriedOut: false)
        }
        // If the previous command of the session waits for locks, the script has to wait too. It does so here, before it runs, since a
        // script's log entry can't be deferred as other commands can.
        if let predecessor = call.orderedPredecessor, tail.waitsForLocks(predecessor) { return .locked(ReadWriteSet()) }
        // Run the procedure on its own thread if its last attempt failed because the rows that it had read were wrong. The forecast of the
        // unapplied writes might be wrong for it again. A failure that only followed from its predecessor's does not count.
        if !job.leaderState.conflicts.isEmpty, job.leaderState.conflicts.contains(call.id),
            !job.leaderState.conflicts.contains(CommandID(session: call.id.session, sequence: call.previousSequence))
        {
            return .slow
        }
        let rows = BudgetedRows(tail, at: time, level: job.leaderState.level, stepsMax: job.stepsMax)
        let found = try rows.run(call.procedure, with: job.port)
        usedSteps += job.stepsMax - rows.stepsLeft
        guard let result = found else {
            return (rows.failure as? KeysLocked).map { verdictOnLocks(call, for: $0.keys, number: number) } ?? .slow
        }
        // On a full disk, log an entry that only holds the error reply. Refusing the script outside the log would make the session's later
        // commands retry, and among them may be the deletes that free space.
        if job.leaderState.refusesWrites, !result.effects.isReadOnly, call.procedure.position != nil {
            let refusal = Transaction(conditions: [], commands: [], reply: Procedure.diskFullReply)
            return append(call.entry(refusal, Preconditions(time: time), offset, at: .v3), number: number)
        }
        let entry = call.entry(result.transaction, rows.preconditions, offset, at: job.leaderState.level)
        if !tail.areAllKeysFree || tail.hasUnappliedLocks, case let used = ReadWriteSet(.mutation(entry.mutation)),
            tail.machine.deferred.overlap(used) || tail.willLock(used)
        {
            return verdictOnLocks(call, for: used, number: number)
        }
        let verdict: Verdict = append(entry, number: number)
        // Apply the script's writes to the in-memory overlay now: its keys are contended, so the next script will probably read them too.
        if rows.usesUnappliedKeys, !result.effects.isReadOnly, let changes = result.changes { try tail.stageLast(changes) }
        return verdict
    }

    /// Returns the verdict for a script that needs locked keys. The script waits, unless the locking transaction is overdue to commit or
    /// abort: then it answers with an error.
    private func verdictOnLocks(_ call: ProcedureCall, for keys: ReadWriteSet, number: UInt64) -> Verdict {
        guard tail.machine.deferred.parts.stall(keys) else { return .locked(keys) }
        return append(call.entry(answering: CommandFailure.undecided.errorText, at: .v3), number: number)
    }

    private func append(_ entry: SessionCommand, number: UInt64, isCarriedOut: Bool = true) -> Verdict {
        let bytes: [UInt8] = entry.bytes
        tail.append(entry, as: bytes, number: number, isCarriedOut: isCarriedOut)
        return .entry(bytes)
    }
}
