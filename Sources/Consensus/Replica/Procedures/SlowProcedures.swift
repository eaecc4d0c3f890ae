import Commands
internal import DequeModule
internal import Paxos
import Rows
import ShardState

/// Carries out procedures on a thread of their own, one after the other, while the table goes on applying (docs/internals/scripts.md). The
/// later commands of a procedure's session wait for it. Other commands do not.
///
/// The entry says what the procedure has found: if another command has changed that meanwhile, nothing happens. The procedure then runs
/// again exclusively, while other writes are held back.
final class SlowProcedures {
    private struct Waiting {
        let call: ProcedureCall
        var isExclusive: Bool
    }

    private let port: any ProcedurePort
    private let replica: Replica
    /// Called after each run. It has to call `runNext`.
    var onFinish: () -> Void = {}

    private var ballot: Ballot?
    /// At most one of each session.
    private var waiting: Deque<Waiting> = []
    private var running: ProcedureView?
    /// The offset under which the last run got its time. A clock reset may end during the run.
    private var clockOffset: ClockOffset = .zero
    private var lockedOut: LockedOutProcedures
    /// Whether a deferred command has finished during the present run.
    private var wereKeysFreed: Bool = false
    /// The keys of the procedures that have met locks, until their effects are proposed.
    private(set) var awaitedKeys: [CommandID: [Key]] = [:]
    private var unapplied = UnappliedEffects()
    /// Each session's last procedure that has an outcome. A late copy of it does not run.
    private var settledUpTo: [SessionID: UInt64] = [:]
    private var hold: WriteHold
    private var contended = ContendedKeys()

    init(port: any ProcedurePort, replica: Replica, holdTimeMax: TimeSpan) {
        self.port = port
        self.replica = replica
        hold = WriteHold(replica, timeMax: holdTimeMax)
        lockedOut = LockedOutProcedures(timeMax: holdTimeMax)
    }

    /// The replica is gone, and a script may outlive it. Its thread must not wait for rows.
    deinit { running?.fail(.unavailable) }

    private var now: Instant { replica.timing.now }

    /// The next moment at which `tick` has something to do.
    var deadline: Instant { min(hold.deadline, lockedOut.deadline) }

    func add(_ call: ProcedureCall, hasConflicted: Bool) {
        followLeader()
        waiting.append(Waiting(call: call, isExclusive: hasConflicted || contended.includes(call.procedure.keys, at: now)))
    }

    /// Call this in each event loop iteration.
    func tick() {
        followLeader()
        if hold.deadline != .distantFuture, now >= hold.deadline {
            hold.release()
            running?.holdHasEnded()
        }
        if lockedOut.deadline != .distantFuture { for call in lockedOut.takeOverdue(at: now) { refuse(call, .busy) } }
    }

    func keysWereFreed() {
        wereKeysFreed = true
        guard lockedOut.deadline != .distantFuture else { return }
        waiting += lockedOut.takeAll().map { Waiting(call: $0, isExclusive: false) }
        replica.timing.requestIteration()
    }

    func applied(_ command: AppliedCommand) {
        guard !unapplied.isEmpty, let keys = unapplied.remove(.init(session: command.session, sequence: command.sequence)) else { return }
        if command.outcome != .failed(.outOfOrder) {
            settledUpTo[command.session] = max(command.sequence, settledUpTo[command.session] ?? 0)
        }
        // Below feature level 3 a conflict is an outcome like that of a watched key.
        if command.outcome == .failed(.outOfOrder) || command.outcome == .transaction(nil) {
            contended.add(keys, at: now)
            if let view = running, view.usesUnapplied { view.fail(.conflict) }
        }
        running?.effectsWereApplied()
    }

    private func followLeader() {
        guard ballot != replica.status.leads else { return }
        ballot = replica.status.leads
        unapplied = UnappliedEffects()
        settledUpTo = [:]
        hold.release()
        for call in exchange(&waiting, with: []).map(\.call) + lockedOut.takeAll() { refuse(call) }
        running?.fail(.unavailable)
    }

    private func refuse(_ call: ProcedureCall, _ refusal: Refusal? = nil) {
        awaitedKeys[call.id] = nil
        replica.refuse(call, refusal ?? replica.notLeader)
        if call.ballot == replica.status.leads { replica.refuse(replica.proposals.removeParked(of: call.id.session)) }
        replica.timing.requestIteration()
    }

    func runNext() {
        while running == nil, let next = waiting.first {
            let call = next.call
            clockOffset = replica.expiry.clockOffset
            guard let time = replica.expiry.shardTime else {
                refuse(waiting.removeFirst().call)
                continue
            }
            // The first copy's outcome also answers a retry.
            guard !unapplied.contains(call.id) else {
                awaitedKeys[call.id] = nil
                replica.proposals.resume(waiting.removeFirst().call.id.session)
                replica.timing.requestIteration()
                continue
            }
            guard call.id.sequence > settledUpTo[call.id.session] ?? 0 else {
                propose(call.noEffects(), for: waiting.removeFirst().call, Preconditions(time: time))
                continue
            }
            // To end a hold for one procedure would cost the next exclusive one another commit.
            let isExclusive = next.isExclusive || hold.lasts(at: now) || contended.includes(call.procedure.keys, at: now)
            if !isExclusive { hold.release() }
            guard !isExclusive || hold.acquire(areEffectsApplied: unapplied.isEmpty, at: now), !unapplied.deletesAll else { return }
            run(waiting.removeFirst().call, at: time, isExclusive: isExclusive)
        }
        if running == nil { hold.release() }
    }

    private func run(_ call: ProcedureCall, at time: UInt64, isExclusive: Bool) {
        let view = ProcedureView(
            at: time, featureLevel: replica.status.level.rawValue, isExclusive: isExclusive,
            unapplied: { [weak self] in self?.unapplied ?? UnappliedEffects() },
            table: { [weak replica] query, completion in
                guard let replica else { return completion(nil) }
                // A script whose effects have met a lock runs exclusively.
                replica.read(query, waitingFor: isExclusive ? .users : .writers) { completion($0.outcome) }
            })
        (running, wereKeysFreed) = (view, false)
        let isEarly = !isExclusive && call.procedure.position != .first && replica.sessions.hasUnapplied(call.id.session)
        port.run(call.procedure, at: time, rows: view) { [weak self] result in self?.finished(call, view, result, isEarly: isEarly) }
    }

    /// `isEarly`: the run may have lacked the writes of earlier commands of its pipeline.
    private func finished(_ call: ProcedureCall, _ view: ProcedureView, _ result: ProcedureResult?, isEarly: Bool) {
        followLeader()
        running = nil
        switch (view.failure, result) {
        // A stopped script has no conditions. It may have met effects that will not happen, beside the writes that prevent them.
        case (nil, let result?) where result.isStopped && view.usesUnapplied && !view.isExclusive && !unapplied.isEmpty:
            repeatExclusively(call)
        case (nil, let result?) where result.isStopped && isEarly:
            propose(
                Transaction(conditions: [], expected: view.expectedRows, commands: [], reply: result.effects.reply), for: call,
                view.preconditions)
        case (nil, let result?):
            propose(result, for: call, result.isStopped ? Preconditions(time: view.preconditions.time) : view.preconditions)
        case (.moved(let keys)?, _): propose(call.noEffects(naming: keys), for: call, Preconditions(time: view.preconditions.time))
        case (.conflict?, _) where !view.isExclusive:
            contended.add(call.procedure.keys, at: now)
            repeatExclusively(call)
        case (.needsExclusiveRun?, _): repeatExclusively(call)
        case (.undecided?, _): refuse(call, .busy)
        case (.locked(let keys)?, _):
            awaitedKeys[call.id] = call.procedure.keys + keys
            if !lockedOut.add(call, at: now) { refuse(call, .busy) }
            if wereKeysFreed { keysWereFreed() }
        default: refuse(call)
        }
        onFinish()
        // The hold may have a new deadline.
        replica.timing.requestIteration()
    }

    private func repeatExclusively(_ call: ProcedureCall) { waiting.prepend(Waiting(call: call, isExclusive: true)) }

    private func propose(_ effects: Transaction, for call: ProcedureCall, _ preconditions: Preconditions) {
        propose(ProcedureResult(transaction: effects, written: [], deletesAll: false), for: call, preconditions)
    }

    private func propose(_ result: ProcedureResult, for call: ProcedureCall, _ preconditions: Preconditions) {
        let (id, entry) = (call.id, call.entry(result.transaction, preconditions, clockOffset, at: replica.status.level).bytes)
        if let refusal = replica.refusal(of: entry) { return refuse(call, refusal) }
        awaitedKeys[id] = nil
        replica.sessions.logged(id.sequence, of: id.session)
        replica.proposals.add(effects: Proposal(origin: call.origin, session: id.session, sequence: id.sequence, command: entry))
        unapplied.add(result, of: id, naming: call.procedure.keys)
        replica.timing.requestIteration()
        // Another call of a script that lists keys would be slow too. It shares this hold, or it would cost a commit of its own.
        let next = replica.proposals.takeParked(of: id.session) {
            preconditions.keySet != nil && $0.procedure.requests.first?.prefix(2) == call.procedure.requests.first?.prefix(2)
        }
        if let next { waiting.append(Waiting(call: next, isExclusive: true)) } else { replica.proposals.resume(id.session) }
    }
}

/// The keys of procedures that have recently met a conflict. Procedures that name one of them run exclusively from the start.
private struct ContendedKeys {
    private static let memory = TimeSpan.milliseconds(1000)
    private static let countMax = 4096

    /// The empty key also stands for procedures that name none.
    private var keys: Set<[UInt8]> = []
    private var until = Instant.zero

    func includes(_ named: [[UInt8]], at now: Instant) -> Bool {
        now < until && (named.isEmpty ? keys.contains([]) : named.contains(where: keys.contains))
    }

    mutating func add(_ named: [[UInt8]], at now: Instant) {
        if now >= until || keys.count >= Self.countMax { keys = [] }
        keys.formUnion(named.isEmpty ? [[]] : Array(named.prefix(Self.countMax)))
        until = now + Self.memory
    }
}
