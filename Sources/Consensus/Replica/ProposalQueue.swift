internal import DequeModule
import Invariants
internal import Paxos
import Rows
import ShardState

struct Proposal {
    let origin: NodeID
    let session: SessionID
    let sequence: UInt64
    var command: [UInt8]
    /// Set for a procedure that has not run yet. It keeps its position in the queue, and nothing behind it is proposed.
    var call: ProcedureCall?
    /// Ascends along the log's order for the proposals that `LogTail` knows, and is 0 for the others.
    var number: UInt64 = 0
}

/// The commands that a leader has taken and its table has not been given, in the log's order. A split can hold back the writes of its keys
/// (`WriteThrottle`), a slow script the later commands of its session, and an exclusive script all later writes (`WriteHold`).
final class ProposalQueue {
    /// What becomes of a procedure in the queue.
    enum Resolution {
        case entry([UInt8])
        /// It is answered, and leaves the queue.
        case gone
        /// It leaves the queue, and the later commands of its session wait for `resume`.
        case slow
        /// It leaves the queue, and so do the later commands of its session.
        case refused
        /// It stays as it is.
        case open
    }

    /// Those that have their slots.
    private var proposed: Deque<(slot: Slot, proposal: Proposal)> = []
    /// What `take` has returned last. Each is nil if it is an answer from `unlogged`.
    private var taken: [Proposal?] = []
    private var queued: Deque<Proposal> = []
    private(set) var throttled: ThrottledWrites = ThrottledWrites()
    /// For each session with a slow procedure, the commands behind it.
    private var parked: [(session: SessionID, proposals: Deque<Proposal>)] = []
    var unlogged: UnloggedReads = UnloggedReads()
    /// How many of `queued` may be proposed while a script's hold lasts.
    private var admittedCount: Int?
    private var lastNumber: UInt64 = 0
    private(set) var byteCount: Int = 0
    private(set) var procedureCount: Int = 0

    /// Of those that have no slot yet.
    var count: Int { parked.reduce(queued.count + throttled.count) { $0 + $1.proposals.count } }
    /// Writes that wait for something else do not count: they need no iteration of the event loop.
    var hasWork: Bool { !queued.isEmpty && queued[0].call == nil }

    var hasStep: Bool {
        queued.contains {
            guard $0.session == .none, case .step? = try? SessionCommand(bytes: $0.command).mutation else { return false }
            return true
        }
    }

    func add(_ proposal: Proposal) {
        byteCount += proposal.command.count
        if proposal.call != nil { procedureCount += 1 }
        if !throttled.hold(proposal) { append(proposal) }
    }

    private func append(_ proposal: Proposal) { if !park(proposal) { queued.append(proposal) } }

    /// Adds a command of the leader itself, which has no session and is lost with the leadership. No split holds it back, since reads may wait
    /// for the time that it logs.
    func addOwn(_ command: [UInt8], of leader: NodeID) {
        byteCount += command.count
        queued.append(Proposal(origin: leader, session: .none, sequence: 0, command: command))
    }

    /// Returns false unless the last command is the leader's own and logs the time.
    func updateTimeOfLast(to time: UInt64) -> Bool {
        guard let last = queued.last, last.session == .none, SessionCommand.needsTime(last.command) else { return false }
        SessionCommand.write(time: time, into: &queued[queued.count - 1].command)
        return true
    }

    /// The last command may go beyond `byteRoom`. The caller has to propose them, and to call `assign`.
    func take(atMost countMax: Int, byteRoom: Int) -> [[UInt8]] {
        invariant(taken.isEmpty, "the last batch has got its slots")
        var commands: [[UInt8]] = []
        commands.reserveCapacity(min(countMax, queued.count))
        var room = byteRoom
        while commands.count < countMax, room > 0, hasWork, admittedCount != 0 {
            if !unlogged.isEmpty, let answer = unlogged.takeEntry(before: queued[0]) {
                commands.append(answer.command)
                taken.append(nil)
            } else {
                let proposal = queued.removeFirst()
                byteCount -= proposal.command.count
                admittedCount? -= 1
                commands.append(proposal.command)
                taken.append(proposal)
            }
            room -= commands[commands.count - 1].count
        }
        invariant(byteCount >= 0 && procedureCount >= 0, "each proposal leaves the queue once")
        return commands
    }

    /// `entries` begin with the commands that were taken last.
    func assign(_ entries: [SlottedEntry]) {
        invariant(entries.count >= taken.count, "each command that was taken gets a slot")
        for case (let proposal?, let entry) in zip(taken, entries) { proposed.append((entry.slot, proposal)) }
        taken.removeAll(keepingCapacity: true)
    }

    func tableWasGiven(upTo slot: Slot) { while let first = proposed.first?.slot, first <= slot { proposed.removeFirst() } }

    /// Forgets everything, and returns what had no slot.
    func removeAll() -> [Proposal] {
        throttle([])
        defer { (proposed, queued, parked, unlogged, byteCount, procedureCount) = ([], [], [], UnloggedReads(), 0, 0) }
        if isHeld { admittedCount = 0 }
        return queued + parked.flatMap(\.proposals)
    }

    // MARK: Procedures

    /// The number of the first proposal that the table has not been given; nil if `LogTail` knows none of those.
    var firstNumber: UInt64? { (proposed.first?.proposal.number ?? queued.first?.number).flatMap { $0 == 0 ? nil : $0 } }

    /// Numbers and returns the proposals that `LogTail` does not know, up to the last procedure that no hold keeps back. With `all`, it
    /// knows none.
    func number(all: Bool, proceduresMax: Int) -> [Proposal] {
        var (last, count) = (0, 0)
        for index in 0..<(admittedCount ?? queued.count) where count < proceduresMax && queued[index].call != nil {
            (last, count) = (index, count + 1)
        }
        guard count > 0 else { return [] }
        var numbered: [Proposal] = []
        func number(_ proposal: inout Proposal) {
            guard all || proposal.number == 0 else { return }
            lastNumber += 1
            proposal.number = lastNumber
            numbered.append(proposal)
        }
        let firstProposed = all ? 0 : proposed.lastIndex { $0.proposal.number != 0 } ?? 0
        for index in firstProposed..<proposed.count { number(&proposed[index].proposal) }
        for index in 0...last { number(&queued[index]) }
        return numbered
    }

    /// Asks what becomes of each procedure, in their order. `LogTail` knows the proposals up to the number `reached`.
    /// Returns the commands behind refused procedures.
    @discardableResult func resolve(reached: UInt64, _ resolution: (Proposal, ProcedureCall) -> Resolution) -> [Proposal] {
        guard let start = queued.firstIndex(where: { $0.call != nil }) else { return [] }
        var refused: [SessionID] = []
        let rest = Array(queued[start...])
        queued.removeLast(rest.count)
        let admitted = admittedCount ?? 0
        defer { passProcedures(from: start) }
        for (offset, var proposal) in rest.enumerated() {
            if proposal.number > reached { proposal.number = 0 }
            if !park(proposal), resolve(&proposal, resolution, refused: &refused) {
                queued.append(proposal)
            } else if start + offset < admitted {
                admittedCount? -= 1
            }
        }
        return refused.flatMap(removeParked)
    }

    /// Commands of other sessions need not wait for the procedures that a job had no time for. Those run next all the same.
    private func passProcedures(from start: Int) {
        guard !isHeld, let first = queued[start...].firstIndex(where: { $0.call != nil }), queued[first].number == 0 else { return }
        var (passing, waiting, sessions): ([Proposal], [Proposal], Set<SessionID>) = ([], [], [])
        for proposal in queued[first...] {
            if proposal.call != nil { sessions.insert(proposal.session) }
            if sessions.contains(proposal.session) { waiting.append(proposal) } else { passing.append(proposal) }
        }
        if !passing.isEmpty { queued.replaceSubrange(first..., with: passing + waiting) }
    }

    /// Returns whether the proposal stays in the queue.
    private func resolve(_ proposal: inout Proposal, _ resolution: (Proposal, ProcedureCall) -> Resolution, refused: inout [SessionID])
        -> Bool
    {
        guard let call = proposal.call else { return true }
        var entry: [UInt8]?
        switch resolution(proposal, call) {
        case .open: return true
        case .entry(let command): entry = command
        case .gone: break
        case .slow: parked.append((proposal.session, []))
        case .refused:
            parked.append((proposal.session, []))
            refused.append(proposal.session)
        }
        procedureCount -= 1
        byteCount += (entry?.count ?? 0) - proposal.command.count
        (proposal.command, proposal.call) = (entry ?? [], nil)
        return entry != nil
    }

    private func park(_ proposal: Proposal) -> Bool {
        guard let index = parked.firstIndex(where: { $0.session == proposal.session }) else { return false }
        var proposal = proposal
        proposal.number = 0
        parked[index].proposals.append(proposal)
        return true
    }

    /// A slow procedure's effects pass the writes that it holds back, but no command of their own session.
    func add(effects proposal: Proposal) {
        byteCount += proposal.command.count
        guard let admitted = admittedCount else { return queued.append(proposal) }
        let behindOwn = queued.lastIndex { $0.session == proposal.session }.map { $0 + 1 } ?? 0
        let index = min(max(admitted, behindOwn), queued.count)
        queued.insert(proposal, at: index)
        admittedCount = index + 1
    }

    /// Takes out the command behind the session's slow procedure, if it is a procedure that is wanted.
    func takeParked(of session: SessionID, where isWanted: (ProcedureCall) -> Bool) -> ProcedureCall? {
        guard let index = parked.firstIndex(where: { $0.session == session }), let call = parked[index].proposals.first?.call,
            isWanted(call)
        else { return nil }
        byteCount -= parked[index].proposals.removeFirst().command.count
        procedureCount -= 1
        return call
    }

    /// The session's slow procedure has ended.
    func resume(_ session: SessionID) {
        if let index = parked.firstIndex(where: { $0.session == session }) { queued += parked.remove(at: index).proposals }
    }

    /// The session's procedure has been refused. Returns the commands behind it.
    func removeParked(of session: SessionID) -> [Proposal] {
        guard let index = parked.firstIndex(where: { $0.session == session }) else { return [] }
        let removed = Array(parked.remove(at: index).proposals)
        byteCount -= removed.reduce(0) { $0 + $1.command.count }
        procedureCount -= removed.count { $0.call != nil }
        return removed
    }

    // MARK: Holds

    /// Writes of these keys wait from now on. An empty list releases all writes.
    func throttle(_ keys: [KeyBounds]) {
        for proposal in throttled.use(keys) { append(proposal) }
    }

    var isHeld: Bool { admittedCount != nil }
    var hasHeldProposals: Bool { admittedCount.map { queued.count > $0 } ?? false }
    /// Everything that came before the hold has been proposed.
    var isDrained: Bool { admittedCount == 0 }

    func hold() { admittedCount = queued.count }

    func release() { admittedCount = nil }
}
