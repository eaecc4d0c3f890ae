import DecreeInvariants
import DecreePaxos
import DecreeRows
import DecreeShardState
import DequeModule

/// The commands that a leader has taken and its table has not been given, in the log's order. Those that must wait are in `waiting` meanwhile.
final class ProposalQueue {
    /// What becomes of a procedure in the queue.
    enum Resolution {
        case entry([UInt8])
        /// It moves to `waiting`, and so do the commands that follow it. It has met these keys.
        case waits(WaitQueue.State, met: ReadWriteSet = ReadWriteSet())
        /// It stays as it is.
        case open
    }

    let waiting: WaitQueue
    /// Those that have their slots.
    private var proposed: Deque<(slot: Slot, proposal: Proposal)> = []
    /// What `take` has returned last.
    private var taken: [Proposal] = []
    private var queued: Deque<Proposal> = []
    /// Called for each write whose wait ends, before it is queued.
    var renewTime: (inout [UInt8]) -> Void = { _ in }
    private var lastNumber: UInt64 = 0
    private var queuedByteCount: Int = 0
    /// The procedures in `queued`.
    private(set) var runnableCount: Int = 0

    init(waiting: WaitQueue) { self.waiting = waiting }

    /// These three count the commands that have no slot yet.
    var count: Int { queued.count + waiting.count }
    var byteCount: Int { queuedByteCount + waiting.byteCount }
    var procedureCount: Int { runnableCount + waiting.procedureCount }

    /// Commands that wait for something else do not count: they need no iteration of the event loop.
    var hasWork: Bool { !queued.isEmpty && queued[0].call == nil }

    var hasStep: Bool {
        queued.contains {
            guard $0.session == .none, case .step? = try? SessionCommand(bytes: $0.command).mutation else { return false }
            return true
        }
    }

    func add(_ proposal: Proposal) {
        var proposal: Proposal = proposal
        if !waiting.hold(&proposal) { append(proposal) }
    }

    /// Adds a command of the leader itself, which has no session and is lost with the leadership. No split holds it back, since reads may wait
    /// for the time that it logs.
    func addOwn(_ command: [UInt8], of leader: NodeID) { add(Proposal(origin: leader, session: .none, sequence: 0, command: command)) }

    private func append(_ proposal: Proposal) {
        count(proposal, by: 1)
        queued.append(proposal)
    }

    private func count(_ proposal: Proposal, by change: Int) {
        queuedByteCount += change * proposal.command.count
        if proposal.call != nil { runnableCount += change }
    }

    /// Queues the commands whose wait has ended.
    func admitWaiters() {
        for var proposal in waiting.takeReady() {
            if proposal.call == nil, proposal.session != .none { renewTime(&proposal.command) }
            append(proposal)
        }
    }

    /// Returns false unless the last command is the leader's own and logs the time.
    func updateTimeOfLast(to time: UInt64) -> Bool {
        guard let last = queued.last, last.session == .none, SessionCommand.needsTime(last.command) else { return false }
        SessionCommand.write(time: time, into: &queued[queued.count - 1].command)
        return true
    }

    /// The last entry may go beyond `commandCapacity` and `byteCapacity`. The caller has to propose them, and to call `assign`.
    func take(atMost countMax: Int, commandCapacity: Int, byteCapacity: Int) -> [[UInt8]] {
        invariant(taken.isEmpty, "the last batch has got its slots")
        var commands: [[UInt8]] = []
        commands.reserveCapacity(min(countMax, queued.count))
        var remaining = byteCapacity
        var commandCount = 0
        while commands.count < countMax, commandCount < commandCapacity, remaining > 0, hasWork {
            let proposal = queued.removeFirst()
            commandCount += SessionCommand.commandCount(in: proposal.command)
            queuedByteCount -= proposal.command.count
            remaining -= proposal.command.count
            commands.append(proposal.command)
            taken.append(proposal)
        }
        invariant(queuedByteCount >= 0 && runnableCount >= 0, "each proposal leaves the queue once")
        return commands
    }

    /// The nodes whose clients wait for the commands that were taken last.
    var takenOrigins: [NodeID] {
        var nodes: [NodeID] = []
        for proposal in taken where !nodes.contains(proposal.origin) { nodes.append(proposal.origin) }
        return nodes
    }

    /// `entries` begin with the commands that were taken last.
    func assign(_ entries: [SlottedEntry]) {
        invariant(entries.count >= taken.count, "each command that was taken gets a slot")
        for (proposal, entry) in zip(taken, entries) { proposed.append((entry.slot, proposal)) }
        taken.removeAll(keepingCapacity: true)
    }

    func tableWasGiven(upTo slot: Slot) { while let first = proposed.first?.slot, first <= slot { proposed.removeFirst() } }

    /// Forgets everything, and returns what had no slot.
    func removeAll() -> [Proposal] {
        proposed = []
        queuedByteCount = 0
        runnableCount = 0
        return exchange(&queued, with: []) + waiting.removeAll()
    }

    // MARK: Quick scripts

    /// The number of the first proposal that the table has not been given; nil if `LogTail` knows none of those.
    var firstNumber: UInt64? { (proposed.first?.proposal.number ?? queued.first?.number).flatMap { $0 == 0 ? nil : $0 } }

    /// Numbers and returns the proposals that `LogTail` does not know, up to the last procedure. With `all`, it knows none.
    func number(all: Bool, proceduresMax: Int) -> [Proposal] {
        guard let last = queued.indices.lazy.filter({ self.queued[$0].call != nil }).prefix(proceduresMax).max() else { return [] }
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
    func resolve(reached: UInt64, _ resolution: (Proposal, ProcedureCall) -> Resolution) {
        guard let start = queued.firstIndex(where: { $0.call != nil }) else { return }
        let rest: [Proposal] = Array(queued[start...])
        queued.removeLast(rest.count)
        for var proposal in rest {
            count(proposal, by: -1)
            if proposal.number > reached { proposal.number = 0 }
            if waiting.holdIfFollower(&proposal) { continue }
            switch proposal.call.map({ resolution(proposal, $0) }) ?? .open {
            case .open: append(proposal)
            case .waits(let state, let met): waiting.hold(script: &proposal, state, met: met)
            case .entry(let command):
                waiting.remove(script: proposal.id)
                append(
                    Proposal(
                        origin: proposal.origin, session: proposal.session, sequence: proposal.sequence, command: command,
                        number: proposal.number))
            }
        }
        passProcedures(from: start)
        admitWaiters()
    }

    /// Commands of other sessions need not wait for the procedures that a job had no time for. Those run next all the same.
    /// No lock passes a script that has waited already: one transaction after the other would keep it from running.
    private func passProcedures(from start: Int) {
        guard let first = queued[start...].firstIndex(where: { $0.call != nil }), queued[first].number == 0 else { return }
        var passing: [Proposal] = []
        var passed: [Proposal] = []
        var sessions: Set<SessionID> = []
        var barsLocks: Bool = false
        for proposal in queued[first...] {
            if proposal.call != nil, proposal.summary?.waitsSince != nil { barsLocks = true }
            if proposal.call != nil || barsLocks && SessionCommand.takesLocks(proposal.command) { sessions.insert(proposal.session) }
            if sessions.contains(proposal.session) { passed.append(proposal) } else { passing.append(proposal) }
        }
        if !passing.isEmpty { queued.replaceSubrange(first..., with: passing + passed) }
    }

    /// Lets the scripts that have met locks try again. They keep their claims meanwhile.
    func retryLockedScripts() {
        for waiter in waiting.waiters where waiter.state == .awaitsLocks {
            waiting.set(.retrying, of: waiter)
            if !waiter.isSlow { append(waiter.proposal) }
        }
    }

    // MARK: Slow scripts

    /// Whether a quick script has waited for its turn, and would lose it to this slow one.
    func hasScript(before waiter: WaitQueue.Waiter) -> Bool {
        runnableCount > 0
            && queued.contains { proposal in
                guard proposal.call != nil, let since = proposal.summary?.waitsSince else { return false }
                return since <= waiter.since || waiting[proposal.id] == nil
            }
    }

    /// The last command that will change or lock some of these keys, and that the table has not been given.
    func lastWriter(of keys: ReadWriteSet) -> ProposalSummary? {
        func writer(_ proposal: inout Proposal) -> ProposalSummary? {
            guard proposal.call == nil else { return nil }
            let summary: ProposalSummary = proposal.summarize()
            let isInTheWay: Bool = summary.readWriteSet.overlaps(keys) || summary.lockRequest != nil && summary.readWriteSet.shares(keys)
            return isInTheWay ? summary : nil
        }
        for index in queued.indices.reversed() { if let found = writer(&queued[index]) { return found } }
        for index in proposed.indices.reversed() { if let found = writer(&proposed[index].proposal) { return found } }
        return nil
    }

    /// Whether the table has yet to be given a command that `lastWriter` has returned.
    func contains(_ writer: ProposalSummary) -> Bool {
        proposed.contains { $0.proposal.summary === writer } || queued.contains { $0.summary === writer }
    }

    /// Ends a script's wait with this entry. It goes before the quick scripts that have not run, since those may need its keys.
    /// Returns whether there were any.
    func finish(_ waiter: WaitQueue.Waiter, with command: [UInt8], _ summary: ProposalSummary?) -> Bool {
        var proposal = Proposal(
            origin: waiter.proposal.origin, session: waiter.proposal.session, sequence: waiter.proposal.sequence, command: command)
        proposal.summary = summary
        let index: Int? = runnableCount > 0 && waiter.state == .running ? queued.firstIndex { $0.call != nil } : nil
        count(proposal, by: 1)
        queued.insert(proposal, at: index ?? queued.count)
        waiting.remove(script: proposal.id, waiter)
        admitWaiters()
        return index != nil
    }
}
