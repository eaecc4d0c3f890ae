import DecreeInvariants
import DecreePaxos
import DecreeRows
import DecreeShardState
import DequeModule

/// The leader's commands, in the log's order, from their arrival until the table is given their entries. A command is first *queued*, then
/// taken into a batch, and then *proposed* with a slot. A queued procedure holds up the commands behind it until it has run. A command that
/// has to wait for longer moves to `waitQueue`, where others can pass it.
final class ProposalQueue {
    /// What happens to a queued procedure after an attempt to run it.
    enum ProcedureRunResult {
        /// The procedure has run, and this entry with its effects replaces it.
        case producedLogEntry([UInt8])
        /// The procedure moves to the wait queue, with the later commands of its session. `usedKeys` holds the keys that this attempt used.
        case mustWait(ProposalWaitQueue.State, usedKeys: ReadWriteSet = ReadWriteSet())
        case notRunYet
    }

    let waitQueue: ProposalWaitQueue
    /// The proposals that have slots, and whose entries the table has not been given yet.
    private var proposalsWithSlots: Deque<(slot: Slot, proposal: Proposal)> = []
    /// The batch that `takeBatch` has returned last, until `assignSlots` moves it to `proposalsWithSlots`.
    private var batchAwaitingSlots: [Proposal] = []
    private var queuedProposals: Deque<Proposal> = []
    /// Updates the time in a command that leaves the wait queue, so that its wait does not shorten the TTL that it sets.
    var refreshTimeInCommand: (inout [UInt8]) -> Void = { _ in }
    private var lastAssignedLogTailSequence: UInt64 = 0
    private var queuedByteCount: Int = 0
    private(set) var queuedProcedureCount: Int = 0

    init(waitQueue: ProposalWaitQueue) { self.waitQueue = waitQueue }

    /// The number of commands that have no slot yet, queued or waiting. `byteCount` and `procedureCount` cover the same commands.
    var count: Int { queuedProposals.count + waitQueue.count }
    var byteCount: Int { queuedByteCount + waitQueue.byteCount }
    var procedureCount: Int { queuedProcedureCount + waitQueue.procedureCount }

    /// Whether the first queued command can be proposed now. A procedure that has not run yet can't, and the wait queue is ignored. Callers
    /// keep scheduling event loop iterations while this is true, so counting those commands would make the loop spin.
    var hasProposableCommand: Bool { !queuedProposals.isEmpty && queuedProposals[0].procedureToRun == nil }

    /// Whether a `Mutation.step`, the entry that continues unfinished long commands, is queued.
    var hasQueuedLongCommandStep: Bool {
        queuedProposals.contains {
            guard $0.session == .none, case .step? = try? SessionCommand(bytes: $0.command).mutation else { return false }
            return true
        }
    }

    func add(_ proposal: Proposal) {
        var proposal = proposal
        if !waitQueue.addIfMustWait(&proposal) { append(proposal) }
    }

    /// Adds a command of the leader itself, which has no session and is dropped if the leadership ends. Unlike clients' writes, it is not
    /// held back while a split copies keys, since reads may be waiting for it to put the current time into the log.
    func addInternalCommand(_ command: [UInt8], of leader: NodeID) {
        add(Proposal(origin: leader, session: .none, sequence: 0, command: command))
    }

    private func append(_ proposal: Proposal) {
        adjustByteAndProcedureCounts(for: proposal, by: 1)
        queuedProposals.append(proposal)
    }

    private func adjustByteAndProcedureCounts(for proposal: Proposal, by change: Int) {
        queuedByteCount += change * proposal.command.count
        if proposal.procedureToRun != nil { queuedProcedureCount += change }
    }

    func enqueueReadyWaiters() {
        for var proposal in waitQueue.takeReadyProposals() {
            if proposal.procedureToRun == nil, proposal.session != .none { refreshTimeInCommand(&proposal.command) }
            append(proposal)
        }
    }

    /// Updates the time in the last queued command, if the leader itself issued that command and it carries a time. This saves a separate
    /// entry for the new time. Returns whether it did.
    func tryUpdateTimeInLastCommand(to time: UInt64) -> Bool {
        guard let last = queuedProposals.last, last.session == .none, SessionCommand.needsTime(last.command) else { return false }
        SessionCommand.write(time: time, into: &queuedProposals[queuedProposals.count - 1].command)
        return true
    }

    /// Removes and returns the commands for the next batch. It stops once `commandCapacity` or `byteCapacity` is reached, so the last
    /// command can overshoot them. The caller has to propose the commands, and then call `assignSlots`.
    func takeBatch(atMost countMax: Int, commandCapacity: Int, byteCapacity: Int) -> [[UInt8]] {
        invariant(batchAwaitingSlots.isEmpty, "the last batch has got its slots")
        var commands: [[UInt8]] = []
        commands.reserveCapacity(min(countMax, queuedProposals.count))
        var remaining = byteCapacity
        var commandCount = 0
        while commands.count < countMax, commandCount < commandCapacity, remaining > 0, hasProposableCommand {
            let proposal = queuedProposals.removeFirst()
            commandCount += SessionCommand.commandCount(in: proposal.command)
            queuedByteCount -= proposal.command.count
            remaining -= proposal.command.count
            commands.append(proposal.command)
            batchAwaitingSlots.append(proposal)
        }
        invariant(queuedByteCount >= 0 && queuedProcedureCount >= 0, "each proposal leaves the queue once")
        return commands
    }

    /// The nodes that have sent the commands of the batch that `takeBatch` has returned last.
    var originNodesOfLastBatch: [NodeID] {
        var nodes: [NodeID] = []
        for proposal in batchAwaitingSlots where !nodes.contains(proposal.origin) { nodes.append(proposal.origin) }
        return nodes
    }

    /// Records the slots that the batch from the last `takeBatch` has got. `entries` must begin with that batch's commands.
    func assignSlots(_ entries: [SlottedEntry]) {
        invariant(entries.count >= batchAwaitingSlots.count, "each command that was taken gets a slot")
        for (proposal, entry) in zip(batchAwaitingSlots, entries) { proposalsWithSlots.append((entry.slot, proposal)) }
        batchAwaitingSlots.removeAll(keepingCapacity: true)
    }

    func removeProposalsWithSlots(upTo slot: Slot) {
        while let first = proposalsWithSlots.first?.slot, first <= slot { proposalsWithSlots.removeFirst() }
    }

    /// Empties the queue, and returns the proposals that had no slot yet.
    func removeAll() -> [Proposal] {
        proposalsWithSlots = []
        queuedByteCount = 0
        queuedProcedureCount = 0
        return exchange(&queuedProposals, with: []) + waitQueue.removeAll()
    }

    // MARK: Scripts that run on the table's thread

    /// The oldest proposal's number in `LogTail`, which shows scripts the effects of unapplied proposals. Nil if there is no proposal, or
    /// if the oldest has not been passed to `LogTail`.
    var oldestLogTailSequence: UInt64? {
        (proposalsWithSlots.first?.proposal.sequenceInLogTail ?? queuedProposals.first?.sequenceInLogTail).flatMap { $0 == 0 ? nil : $0 }
    }

    /// Numbers and returns the proposals to pass to `LogTail`, which shows scripts the effects of unapplied proposals. It stops at the last
    /// queued procedure, or after `proceduresMax` of them. Proposals that were passed before are left out, unless `renumberingAll` is set
    /// because `LogTail` starts empty.
    func assignLogTailSequences(renumberingAll all: Bool, proceduresMax: Int) -> [Proposal] {
        guard let last = queuedProposals.indices.lazy.filter({ self.queuedProposals[$0].procedureToRun != nil }).prefix(proceduresMax).max()
        else {
            return []
        }
        var numbered: [Proposal] = []
        func number(_ proposal: inout Proposal) {
            guard all || proposal.sequenceInLogTail == 0 else { return }
            lastAssignedLogTailSequence += 1
            proposal.sequenceInLogTail = lastAssignedLogTailSequence
            numbered.append(proposal)
        }
        let firstProposed = all ? 0 : proposalsWithSlots.lastIndex { $0.proposal.sequenceInLogTail != 0 } ?? 0
        for index in firstProposed..<proposalsWithSlots.count { number(&proposalsWithSlots[index].proposal) }
        for index in 0...last { number(&queuedProposals[index]) }
        return numbered
    }

    /// Rebuilds the queue after the table's thread has tried to run its procedures. `resolution` returns the result for each one, in order.
    /// That thread got only as far as the proposal numbered `processedUpTo`, so later ones lose their numbers and are passed to it again.
    func applyProcedureResults(processedUpTo reached: UInt64, _ resolution: (Proposal, ProcedureCall) -> ProcedureRunResult) {
        guard let start = queuedProposals.firstIndex(where: { $0.procedureToRun != nil }) else { return }
        let rest = Array(queuedProposals[start...])
        queuedProposals.removeLast(rest.count)
        for var proposal in rest {
            adjustByteAndProcedureCounts(for: proposal, by: -1)
            if proposal.sequenceInLogTail > reached { proposal.sequenceInLogTail = 0 }
            if waitQueue.addIfPredecessorWaits(&proposal) { continue }
            switch proposal.procedureToRun.map({ resolution(proposal, $0) }) ?? .notRunYet {
            case .notRunYet: append(proposal)
            case .mustWait(let state, let usedKeys): waitQueue.addOrUpdate(script: &proposal, state, usedKeys: usedKeys)
            case .producedLogEntry(let command):
                waitQueue.remove(script: proposal.id)
                append(
                    Proposal(
                        origin: proposal.origin, session: proposal.session, sequence: proposal.sequence, command: command,
                        sequenceInLogTail: proposal.sequenceInLogTail))
            }
        }
        moveCommandsAheadOfProcedures(from: start)
        enqueueReadyWaiters()
    }

    /// Lets other sessions' commands overtake the procedures that the last `ProcedureJob` did not get to. Those procedures still run in the
    /// next job. A lock request does not overtake a script that has already waited, since a stream of transactions could then keep the
    /// script from running.
    private func moveCommandsAheadOfProcedures(from start: Int) {
        guard let first = queuedProposals[start...].firstIndex(where: { $0.procedureToRun != nil }),
            queuedProposals[first].sequenceInLogTail == 0
        else {
            return
        }
        var passing: [Proposal] = []
        var passed: [Proposal] = []
        var sessions: Set<SessionID> = []
        var barsLocks = false
        for proposal in queuedProposals[first...] {
            if proposal.procedureToRun != nil, proposal.summary?.firstWaitBeganAt != nil { barsLocks = true }
            if proposal.procedureToRun != nil || barsLocks && SessionCommand.takesLocks(proposal.command) {
                sessions.insert(proposal.session)
            }
            if sessions.contains(proposal.session) { passed.append(proposal) } else { passing.append(proposal) }
        }
        if !passing.isEmpty { queuedProposals.replaceSubrange(first..., with: passing + passed) }
    }

    /// Retries the scripts that found their keys locked. Until they have run, later writes and locks on those keys still wait for them.
    func retryScriptsBlockedByLocks() {
        for waiter in waitQueue.waiters where waiter.state == .awaitsKeyUnlock {
            waitQueue.setState(.retryingScript, of: waiter)
            if !waiter.needsSlowScriptThread { append(waiter.proposal) }
        }
    }

    // MARK: Scripts that run on the slow-script thread

    /// Whether a queued script has waited before, and is due to run on the table's thread ahead of `waiter`. The slow script `waiter`
    /// should then not start yet, since it would make that script wait again.
    func hasQueuedScript(dueBefore waiter: ProposalWaitQueue.Waiter) -> Bool {
        queuedProcedureCount > 0
            && queuedProposals.contains { proposal in
                guard proposal.procedureToRun != nil, let since = proposal.summary?.firstWaitBeganAt else { return false }
                return since <= waiter.waitingSince || waitQueue[proposal.id] == nil
            }
    }

    /// Returns the newest proposal that must reach the table before the slow script `call` may read it: the connection's previous command,
    /// or a command that changes or locks one of `keys`. Proposals whose rows are in `rowsWrittenBySlowScripts` need not be awaited.
    func newestBlockingProposal(toAwaitBy call: ProcedureCall, claiming keys: ReadWriteSet) -> ProposalSummary? {
        let predecessor = CommandID(session: call.id.session, sequence: call.previousSequenceInSession)
        let readsUnappliedRows = !call.watchesKeys && !keys.usesWholeDatabase
        func writer(_ proposal: inout Proposal) -> ProposalSummary? {
            guard proposal.procedureToRun == nil else { return nil }
            let summary = proposal.cachedSummary()
            guard summary.writtenRows == nil || !readsUnappliedRows else { return nil }
            let isInTheWay = summary.readWriteSet.overlaps(keys) || summary.lockRequest != nil && summary.readWriteSet.mayReadSameKey(keys)
            return isInTheWay || proposal.id == predecessor ? summary : nil
        }
        for index in queuedProposals.indices.reversed() { if let found = writer(&queuedProposals[index]) { return found } }
        for index in proposalsWithSlots.indices.reversed() { if let found = writer(&proposalsWithSlots[index].proposal) { return found } }
        return nil
    }

    /// The string values that earlier slow scripts have written, in entries that the table has not been given yet. The next script reads
    /// these instead of waiting for those entries, so that several scripts on one key share a commit.
    var rowsWrittenBySlowScripts: [Key: FoundRow?] {
        var rows: [Key: FoundRow?] = [:]
        for (_, proposal) in proposalsWithSlots { if let written = proposal.summary?.writtenRows { rows.merge(written) { $1 } } }
        for proposal in queuedProposals { if let written = proposal.summary?.writtenRows { rows.merge(written) { $1 } } }
        return rows
    }

    /// Whether the proposal with this summary is still in this queue, which means that the table has not been given it yet.
    func containsProposal(_ writer: ProposalSummary) -> Bool {
        proposalsWithSlots.contains { $0.proposal.summary === writer } || queuedProposals.contains { $0.summary === writer }
    }

    /// Replaces a waiting script with `command`, the log entry for its result, and queues that. If the script has run, the entry goes ahead
    /// of the queued scripts that have not, since those may need its keys. Returns whether it went ahead of any.
    func replaceScriptWithEntry(_ waiter: ProposalWaitQueue.Waiter, with command: [UInt8], _ summary: ProposalSummary?) -> Bool {
        var proposal = Proposal(
            origin: waiter.proposal.origin, session: waiter.proposal.session, sequence: waiter.proposal.sequence, command: command)
        proposal.summary = summary
        let index: Int? =
            queuedProcedureCount > 0 && waiter.state == .scriptIsRunning ? queuedProposals.firstIndex { $0.procedureToRun != nil } : nil
        adjustByteAndProcedureCounts(for: proposal, by: 1)
        queuedProposals.insert(proposal, at: index ?? queuedProposals.count)
        waitQueue.remove(script: proposal.id, waiter)
        enqueueReadyWaiters()
        return index != nil
    }
}
