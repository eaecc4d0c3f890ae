import Commands
internal import DequeModule
internal import Paxos
import Rows
import ShardState

/// Carries out procedures where this node leads the shard: one after the other, each on the rows as the one before has left them. Many
/// scripts for one key thus share one commit (docs/protocol.md, "Scripts").
///
/// The effects enter the log under the session and sequence of the procedure. The entry says what the procedure has found: if another command
/// has changed that meanwhile, nothing happens. The procedure then runs again exclusively, while other writes are held back.
final class ProcedureQueue {
    private typealias CommandID = UnappliedEffects.CommandID

    private struct Waiting {
        let origin: NodeID
        let id: CommandID
        /// The command that the session has sent before.
        let previous: UInt64
        let command: SessionCommand
        let procedure: Procedure
        var isExclusive: Bool
    }

    private let port: any ProcedurePort
    private let replica: Replica
    private let waitingMax: Int

    private var ballot: Ballot?
    private var waiting: Deque<Waiting> = []
    /// A split holds these back. They join `waiting` together when it releases the writes, so that none waits for a second hold.
    private var throttled: [Waiting] = []
    private var running: (id: CommandID, view: ProcedureView)?
    private var unapplied = UnappliedEffects()
    /// Each session's last procedure that has an outcome. A late copy of it does not run.
    private var settledUpTo: [SessionID: UInt64] = [:]
    private var hold: WriteHold
    private var contended = ContendedKeys()

    init(port: any ProcedurePort, replica: Replica, waitingMax: Int, holdTimeMax: TimeSpan) {
        self.port = port
        self.replica = replica
        self.waitingMax = waitingMax
        hold = WriteHold(replica, timeMax: holdTimeMax)
    }

    /// The replica is gone, and a script may outlive it. Its thread must not wait for rows.
    deinit { running?.view.fail(.unavailable) }

    private var now: Instant { replica.timing.now }

    /// The next moment at which `tick` has something to do.
    var deadline: Instant { hold.deadline }

    func take(from origin: NodeID, previous: UInt64, _ bytes: [UInt8]) {
        guard let command = try? SessionCommand(bytes: bytes), case .procedure(let procedure) = command.mutation else { return }
        let id = CommandID(session: command.session, sequence: command.sequence)
        followLeader()
        let new = Waiting(
            origin: origin, id: id, previous: previous, command: command, procedure: procedure,
            isExclusive: contended.includes(procedure.keys, at: now))
        let writes = replica.proposals.throttled
        if writes.isActive, writes.concerns(procedure.keys) || throttled.contains(where: { $0.id.session == id.session }) {
            guard throttled.count < waitingMax else { return refuse(new, .busy) }
            return throttled.append(new)
        }
        admit(new)
        runNext()
    }

    private func admit(_ new: Waiting) {
        let id = new.id
        guard ballot != nil else { return refuse(new) }
        // The first copy's outcome also answers this retry.
        guard running?.id != id, !unapplied.contains(id) else { return }
        // A retry goes before its session's later procedures.
        let index = waiting.firstIndex { $0.id.sequence >= id.sequence && $0.id.session == id.session } ?? waiting.count
        if index < waiting.count, waiting[index].id == id {
            let wasExclusive = waiting[index].isExclusive
            waiting[index] = new
            if wasExclusive { waiting[index].isExclusive = true }
        } else {
            guard waiting.count < waitingMax else { return refuse(new, .busy) }
            waiting.insert(new, at: index)
        }
    }

    /// Call this in each event loop iteration.
    func tick() {
        followLeader()
        if now >= hold.deadline {
            hold.release()
            running?.view.holdHasEnded()
        }
        if !throttled.isEmpty, !replica.proposals.throttled.isActive {
            let released = throttled
            throttled = []
            for procedure in released { admit(procedure) }
        }
        runNext()
    }

    func applied(_ command: AppliedCommand) {
        guard !unapplied.isEmpty, let keys = unapplied.remove(CommandID(session: command.session, sequence: command.sequence)) else {
            return
        }
        if command.outcome != .failed(.outOfOrder) {
            settledUpTo[command.session] = max(command.sequence, settledUpTo[command.session] ?? 0)
        }
        // Below feature level 3 a conflict is an outcome like that of a watched key.
        if command.outcome == .failed(.outOfOrder) || command.outcome == .transaction(nil) {
            contended.add(keys, at: now)
            if let view = running?.view, view.usesUnapplied { view.fail(.conflict) }
        }
        running?.view.effectsWereApplied()
    }

    private func followLeader() {
        guard ballot != replica.status.leads else { return }
        ballot = replica.status.leads
        unapplied = UnappliedEffects()
        settledUpTo = [:]
        hold.release()
        let refused = waiting
        waiting = []
        for procedure in refused { refuse(procedure) }
        running?.view.fail(.unavailable)
    }

    private func refuse(_ procedure: Waiting, _ refusal: Refusal? = nil) {
        replica.onAnswer(.refused(procedure.origin, procedure.id.session, procedure.id.sequence, refusal ?? replica.notLeader))
    }

    private func runNext() {
        while running == nil, let next = waiting.first {
            guard let time = replica.expiry.time, replica.follows(next.previous, of: next.id.session) else {
                refuse(waiting.removeFirst())
                continue
            }
            guard next.id.sequence > settledUpTo[next.id.session] ?? 0 else {
                proposeNothing(for: waiting.removeFirst(), keys: [next.procedure.keys.first ?? []], at: time)
                continue
            }
            // To end a hold for one procedure would cost the next exclusive one another commit.
            let isExclusive = next.isExclusive || hold.lasts(at: now) || contended.includes(next.procedure.keys, at: now)
            if !isExclusive { hold.release() }
            guard !isExclusive || hold.acquire(areEffectsApplied: unapplied.isEmpty, at: now), !unapplied.deletesAll else { return }
            run(waiting.removeFirst(), at: time, isExclusive: isExclusive)
        }
        if running == nil { hold.release() }
    }

    private func run(_ procedure: Waiting, at time: UInt64, isExclusive: Bool) {
        let view = ProcedureView(
            at: time, featureLevel: replica.status.level.rawValue, isExclusive: isExclusive,
            unapplied: { [weak self] in self?.unapplied ?? UnappliedEffects() },
            table: { [weak replica] query, completion in
                guard let replica else { return completion(nil) }
                replica.readLocally(query, atLogTime: true) { completion($0.outcome) }
            })
        running = (procedure.id, view)
        port.run(procedure.procedure, at: time, rows: view) { [weak self] result in self?.finished(procedure, view, result) }
    }

    private func finished(_ procedure: Waiting, _ view: ProcedureView, _ result: ProcedureResult?) {
        followLeader()
        running = nil
        switch (view.failure, result) {
        // A stopped script has no conditions. It may have met effects that will not happen, beside the writes that prevent them.
        case (nil, let result?) where result.isStopped && view.usesUnapplied && !view.isExclusive && !unapplied.isEmpty:
            repeatExclusively(procedure)
        case (nil, let result?): propose(procedure, result, result.isStopped ? Premises(time: view.premises.time) : view.premises)
        case (.moved(let keys)?, _): proposeNothing(for: procedure, keys: keys, at: view.premises.time)
        case (.conflict?, _) where !view.isExclusive:
            contended.add(procedure.procedure.keys, at: now)
            repeatExclusively(procedure)
        case (.needsExclusiveRun?, _): repeatExclusively(procedure)
        default: refuse(procedure)
        }
        runNext()
        // The hold may have a new deadline.
        replica.timing.requestIteration()
    }

    private func repeatExclusively(_ procedure: Waiting) {
        var procedure = procedure
        procedure.isExclusive = true
        waiting.prepend(procedure)
    }

    /// Its condition never holds. The client's node gets the outcome that the session has kept, or learns that another shard has the keys.
    private func proposeNothing(for procedure: Waiting, keys: [[UInt8]], at time: UInt64) {
        let transaction = Transaction(conditions: keys.map { WatchedKey(key: $0, modifiedSlot: .max) }, commands: [])
        propose(procedure, ProcedureResult(transaction: transaction, written: [], deletesAll: false), Premises(time: time))
    }

    private func propose(_ procedure: Waiting, _ result: ProcedureResult, _ premises: Premises) {
        let id = procedure.id
        let effects = replica.status.level >= .third ? result.transaction.resting(on: premises) : result.transaction
        let command = SessionCommand(
            session: id.session, sequence: id.sequence, answeredBelow: procedure.command.answeredBelow,
            previous: procedure.command.previous, mutation: .transaction(effects), time: premises.time)
        let isTaken = replica.propose(
            from: procedure.origin, session: id.session, sequence: id.sequence, previous: procedure.previous, command: command.bytes,
            isEffects: true)
        if isTaken { unapplied.add(result, of: id, naming: procedure.procedure.keys) }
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
