import Commands
internal import Paxos
import Rows
import ShardState

/// Carries out procedures where this node leads the shard (docs/internals/scripts.md).
///
/// A procedure waits in the queue of proposals like any command. It runs on the table's thread, and sees the commands before it. Its effects
/// then take its position, so nothing conflicts, and many procedures share a commit. One that is too slow for that goes to `SlowProcedures`.
final class Procedures {
    /// About 50 µs. The event loop serves nobody else meanwhile.
    private static let stepsAtOnceMax: Int = 5000
    private static let readersMax: Int = 1024
    /// If the quorum is far away, the first effects should be on their way while the next procedures run.
    private static let farJobCountMax: Int = 8

    private let port: any ProcedurePort
    private let replica: Replica
    private let table: any TablePort
    private let stepsMax: Int
    private let slow: SlowProcedures

    private var ballot: Ballot?
    /// Nil while it would know no proposal, and after it has been wrong. Empty while a job has it.
    private var tail: LogTail.Memory?
    private var job: (job: ProcedureJob, ballot: Ballot?)?
    private var unloggedUpTo: [SessionID: UInt64] = [:]
    /// Each session's first command that has failed as out of order, until it has an outcome.
    private var conflicts: [SessionID: UInt64] = [:]
    /// Each session's highest procedure under any ballot. By this the leader knows a first attempt that the network has doubled.
    private var highest: [SessionID: UInt64] = [:]
    /// A node ignores an answer without an entry once it has sent the procedure again.
    private var retriedUpTo: [SessionID: UInt64] = [:]

    /// The scripts and functions that were reads when they ran last.
    private var readers: Set<Bytes> = []

    init(port: any ProcedurePort, replica: Replica, table: any TablePort, stepsMax: Int, holdTimeMax: TimeSpan) {
        (self.port, self.replica, self.table, self.stepsMax) = (port, replica, table, stepsMax)
        slow = SlowProcedures(port: port, replica: replica, holdTimeMax: holdTimeMax)
        slow.onFinish = { [unowned self] in runNext() }
    }

    /// The next moment at which `tick` has something to do.
    var deadline: Instant { slow.deadline }

    /// With `isHeld`, the node has to send the procedure again.
    func take(from origin: NodeID, previous: UInt64, _ bytes: [UInt8], isHeld: Bool) {
        guard let command = try? SessionCommand(bytes: bytes), case .procedure(var procedure) = command.mutation else { return }
        let (session, sequence) = (command.session, command.sequence)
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
        guard let ballot = replica.status.leads, !isHeld, procedure.sources.allSatisfy({ $0.text != nil }) else {
            return replica.onAnswer(.refused(origin, session, sequence, replica.notLeader))
        }
        let call = ProcedureCall(procedure, of: command, from: origin, under: ballot, workMax: replica.limits.entryWorkMax)
        replica.propose(from: origin, session: session, sequence: sequence, previous: previous, command: bytes, call: call)
    }

    /// Runs a procedure of this node on the event loop, if it will probably be a short read. Nil if it is none; nothing has happened then.
    /// It has no session, and no retry.
    func answerAtOnce(_ procedure: Procedure) -> Outcome? {
        guard let name = procedure.name, readers.contains(name), let quick = port.quick, let time = replica.timeForReadAtOnce, time.time > 0
        else { return nil }
        return table.readAtOnce(at: time) { applied, machine in
            let now: UInt64 = max(machine.clockOffset.shardTime(of: time.time), applied.time)
            let rows = QuickRows(over: applied, machine, at: now, stepsMax: min(stepsMax, Self.stepsAtOnceMax))
            guard let result = quick.run(procedure, rows: rows), rows.failure == nil, !result.isStopped, result.effects.isReadOnly,
                !rows.usesExpiry
            else {
                // A cache miss says nothing about the next call.
                if rows.failure == nil || rows.failure is NeedsOwnThread { readers.remove(name) }
                return nil
            }
            return .value(result.effects.reply)
        }
    }

    /// Call this in each event loop iteration.
    func tick() {
        slow.tick()
        runNext()
    }

    /// Procedures wait for these. New transactions across shards would keep them waiting.
    var awaitedKeys: [Key] { slow.awaitedKeys.values.flatMap(\.self) }

    func keysWereFreed() { slow.keysWereFreed() }

    func applied(_ command: AppliedCommand) {
        guard command.kind == .entry else { return slow.keysWereFreed() }
        slow.applied(command)
        guard replica.status.leads != nil, followLeader() else { return }
        if command.outcome == .failed(.outOfOrder) {
            // `LogTail` has counted on the command, and on those behind it.
            (tail, unloggedUpTo[command.session]) = (nil, nil)
            conflicts[command.session] = min(command.sequence, conflicts[command.session] ?? .max)
        } else if !conflicts.isEmpty, command.sequence >= conflicts[command.session] ?? .max {
            conflicts[command.session] = nil
        }
    }

    /// Returns whether this replica leads.
    @discardableResult private func followLeader() -> Bool {
        if ballot != replica.status.leads { (ballot, tail, unloggedUpTo, conflicts) = (replica.status.leads, nil, [:], [:]) }
        return ballot != nil
    }

    private func runNext() {
        followLeader()
        if job == nil {
            if replica.proposals.firstNumber == nil { tail = nil }
            if replica.proposals.procedureCount > 0 { startJob() }
        }
        slow.runNext()
    }

    private func startJob() {
        // Below feature level 3 the effects are applied as of another time, and can't expect a collection that has no number yet.
        guard let quick = port.quick, replica.status.level >= .v3, let time = replica.expiry.time else {
            replica.proposals.resolve(reached: 0) { _, call in runSlowly(call) }
            return
        }
        // The table lacks what earlier leaders have left in the log.
        guard replica.status.isReadable else { return }
        let proposals = replica.proposals.number(all: tail == nil, proceduresMax: replica.isQuorumNear ? .max : Self.farJobCountMax)
        guard let first = replica.proposals.firstNumber, !proposals.isEmpty else { return }
        let moment = ProcedureJob.Moment(
            time: time, appliedBelow: first, isTableCurrent: replica.isTableCurrent, refusesWrites: replica.status.refusesWrites,
            unloggedUpTo: unloggedUpTo, conflicts: conflicts)
        let next = ProcedureJob(proposals, over: tail.take() ?? .empty, at: moment, port: quick, stepsMax: stepsMax)
        (job, tail) = ((next, ballot), .empty)
        table.run(next)
    }

    func jobDone() {
        guard let (job, ballot) = job.take() else { return }
        // The lease counts only if it holds after the rows were read.
        let hasLease = replica.nowUnderLease != nil
        guard followLeader(), ballot == self.ballot else { return }
        let result = job.takeResult()
        if tail != nil { tail = result.tail }
        let refused = replica.proposals.resolve(reached: result.reached) { proposal, call in
            switch result.verdicts[proposal.number] {
            case nil: .open
            case .entry(let entry): propose(entry, for: call)
            case .read(let reply, let entry): hasLease && answer(call, reply) ? .gone : propose(entry().bytes, for: call)
            case .slow: runSlowly(call)
            }
        }
        replica.refuse(refused)
    }

    private func propose(_ entry: [UInt8], for call: ProcedureCall) -> ProposalQueue.Resolution {
        if let refusal = replica.refusal(of: entry) {
            tail = nil
            replica.refuse(call, refusal)
            return .refused
        }
        replica.sessions.logged(call.id.sequence, of: call.id.session)
        return .entry(entry)
    }

    /// Returns false if the reply needs an entry after all.
    private func answer(_ call: ProcedureCall, _ reply: Bytes) -> Bool {
        // It must not take effect before the earlier commands of its connection.
        guard call.procedure.position == .first || !replica.sessions.hasUnapplied(call.id.session) else { return false }
        guard call.id.sequence > retriedUpTo[call.id.session] ?? 0, replica.proposals.unlogged.hasRoom(for: reply) else { return false }
        replica.proposals.unlogged.add(reply, of: call)
        unloggedUpTo[call.id.session] = call.id.sequence
        if readers.count >= Self.readersMax { readers = [] }
        if let name = call.procedure.name { readers.insert(name) }
        replica.onAnswer(.unlogged(call, reply))
        return true
    }

    private func runSlowly(_ call: ProcedureCall) -> ProposalQueue.Resolution {
        slow.add(call, hasConflicted: conflicts[call.id.session] == call.id.sequence)
        return .slow
    }
}

extension Procedure {
    /// The hash of its script, or the name of its function. Nil for a transaction.
    fileprivate var name: Bytes? { isTransaction ? nil : requests.first?.dropFirst().first }
}
