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

    /// What the event loop knew when it made the job.
    struct LeaderState {
        /// The group's time.
        let time: UInt64
        let level: FeatureLevel
        /// The table has been given the proposals below this number.
        let firstUnappliedNumber: UInt64
        /// Whether the group refuses writes because its disks are full.
        let refusesWrites: Bool
        /// The commands whose conditions or predecessors have failed.
        let conflicts: Set<CommandID>
    }

    struct Result {
        let tail: LogTail.Memory
        /// The verdict on each procedure, by its `Proposal.number`.
        var verdicts: [UInt64: Verdict] = [:]
        /// The number of the last proposal that the job has processed before its budget or its proposals ran out.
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
    /// Carries the tail to the table's thread, and the whole result back. It is moved out and in, so that the tail is never copied.
    private let result: Mutex<Result?>

    /// `proposals` are those that `tail` does not know yet.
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
    /// The scripts that will wait, and the commands that follow them.
    var skippedCommands: Set<CommandID> = []

    mutating func process(of items: [ProcedureJob.SendableProposal]) throws -> ProcedureJob.Result {
        tail.removeAppliedEntries(below: job.leaderState.firstUnappliedNumber)
        var verdicts = [UInt64: Verdict](minimumCapacity: items.count)
        var reached: UInt64 = 0
        for item in items {
            // Stop once the procedures have used one budget together, since log entries and reads wait for the table meanwhile.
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
        // A script's effects can't wait in the log, so the script waits here until its predecessor has passed the locks.
        if let predecessor = call.orderedPredecessor, tail.waitsForLocks(predecessor) { return .locked(ReadWriteSet()) }
        // A procedure whose own conditions have failed runs as a slow script: the forecast was wrong for it once, and might be again.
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
        // On a full disk, answer through an entry without writes. A refusal would cost the session's later commands a retry, and among them
        // may be the deletes that free space.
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
        // Stage these effects now: the keys are contended, so the next script will probably need them too.
        if rows.usesUnappliedKeys, !result.effects.isReadOnly, let changes = result.changes { try tail.stageLast(changes) }
        return verdict
    }

    /// Returns the verdict for a script that has met locks. It waits, unless the locking transaction's decision is overdue: then it answers
    /// with an error.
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
