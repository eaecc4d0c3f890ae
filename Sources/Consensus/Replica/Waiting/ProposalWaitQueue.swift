import DecreeInvariants
import DecreePaxos
import DecreeRows
import DecreeShardState

/// The commands that a leader has received and must not propose yet (docs/internals/waiting.md).
///
/// A script that runs, or that has found its keys locked, *claims* its keys: later commands that would change or lock them wait here until
/// it is done. Writes also wait while a copy of their keys to another shard catches up, and so does each command whose predecessor in its
/// session waits. A script first runs on the table's thread, within an instruction limit. If it exceeds that, it is *slow*, and runs again
/// on a separate thread.
///
/// Claims only keep scripts from being retried for ever. Safety does not need them: a script's writes are applied only if the rows that it
/// has read are unchanged. A new leader knows nothing of this queue.
final class ProposalWaitQueue {
    enum State: Equatable {
        /// The command waits for the given reason, and leaves the queue as soon as that no longer applies.
        case blocked(WaitingCommand.Reason)
        /// The script is too slow for the table's thread, and waits for the slow-script thread. It holds up no writes to its keys until it
        /// runs.
        case awaitsSlowScriptThread
        /// The script has found its keys locked by a transaction across shards or a long command, and waits for those locks to end.
        case awaitsKeyUnlock
        /// The script is about to run again, and still holds up writes to its keys. It is back in the `ProposalQueue`, or waits for the
        /// slow-script thread.
        case retryingScript
        case scriptIsRunning

        var claimsKeys: Bool { self == .awaitsKeyUnlock || self == .retryingScript || self == .scriptIsRunning }

        var reason: WaitingCommand.Reason {
            switch self {
            case .blocked(let reason): reason
            case .awaitsSlowScriptThread: .slowScriptThread
            case .awaitsKeyUnlock, .retryingScript: .lockedKeys
            case .scriptIsRunning: .ownScriptIsRunning
            }
        }
    }

    final class Waiter {
        let proposal: Proposal
        let summary: ProposalSummary
        let waitingSince: Instant
        fileprivate(set) var state: State
        /// Whether the script has exceeded its instruction limit on the table's thread, and so has to run on the thread for slow scripts.
        var needsSlowScriptThread: Bool { slowScriptQueueNumber != 0 }
        /// The script's position in the order in which scripts get the slow-script thread. A connection's next script gets a number only
        /// once its previous one has run, so connections take turns.
        fileprivate var slowScriptQueueNumber: UInt64 = 0
        /// Whether the script holds up all writes while it runs, and all entries that would expire keys (`ScriptKeyClaim`).
        fileprivate(set) var isExclusive: Bool = false
        /// The time limit of the script's latest run on the slow-script thread.
        fileprivate(set) var timeLimit: ScriptTimeLimit?
        /// When the script first found its keys locked.
        fileprivate(set) var firstBlockedByLocksAt: Instant?
        /// When the node that sent the command is next told that it still waits, so that the node does not send it again.
        fileprivate var nextStillWaitingNoticeAt: Instant

        fileprivate init(_ proposal: Proposal, _ summary: ProposalSummary, _ state: State, at now: Instant) {
            self.proposal = proposal
            self.summary = summary
            self.state = state
            waitingSince = summary.firstWaitBeganAt ?? now
            summary.firstWaitBeganAt = waitingSince
            nextStillWaitingNoticeAt = waitingSince + ProposalWaitQueue.stillWaitingNoticeInterval / 2
        }
    }

    /// The keys that waiting scripts have reserved (claimed). Other commands that would change or lock them have to wait.
    private struct KeysClaimedByScripts {
        var keys = ReadWriteSet()
        /// Whether all new locks have to wait. This is so while a script that uses the whole database, as with `KEYS`, waits for every
        /// existing lock to end. Writes are not held up meanwhile, since a long command can keep that script waiting for minutes.
        var blocksAllNewLocks: Bool = false

        mutating func add(_ waiter: Waiter) {
            // Skip the running script, whose keys are checked separately. It can have so many that adding them would block the event loop.
            guard waiter.state != .scriptIsRunning else { return }
            if waiter.summary.readWriteSet.usesWholeDatabase {
                blocksAllNewLocks = true
            } else {
                keys.formUnion(waiter.summary.readWriteSet)
            }
        }
    }

    private static let timeoutCheckInterval: TimeSpan = .milliseconds(50)
    /// How often the node that sent a command is told that it still waits. A node resends a command after a second without any answer, so
    /// this is well below a second.
    private static let stillWaitingNoticeInterval: TimeSpan = .milliseconds(400)

    private let timing: any TimingPort
    /// The longest that a write waits behind waiting scripts that use its keys. It is then proposed anyway, so that it is answered before
    /// the request times out.
    private let waitBehindScriptsTimeout: TimeSpan
    /// The waiting commands, oldest first.
    private(set) var waiters: [Waiter] = []
    /// The waiters by their IDs. The leader's own commands are missing here, since they have no session and so no ID.
    private var waitersByID: [CommandID: Waiter] = [:]
    private var keysClaimedByScripts = KeysClaimedByScripts()
    /// The scripts that have had to wait for locked keys, or behind such a script. New locks on their keys wait until they have run, even
    /// once they have left this queue. Otherwise new transactions could lock the keys again ahead of each script of a pipeline.
    private var scriptsDelayedByLocks: [CommandID: ProposalSummary] = [:]
    private(set) var runningScript: Waiter?
    private var lastSlowScriptQueueNumber: UInt64 = 0
    /// The key ranges that a split or merge is copying to another shard, and whose writes wait so that the copy can catch up.
    private var rangesWithPausedWrites: [KeyBounds] = []
    /// Whether a waiter may have become ready, so that `takeReadyProposals` has to check them all again.
    private var mayHaveReadyWaiters: Bool = false
    private(set) var byteCount: Int = 0
    private(set) var procedureCount: Int = 0
    private(set) var nextTimeoutCheckAt: Instant = .distantFuture

    /// Tells whether a transaction already has locks in this shard. Its further requests must not wait for a script, since the script may
    /// be waiting for those locks.
    var transactionHoldsLocks: (TransactionID) -> Bool = { _ in false }
    var onWaitBegan: (CommandID) -> Void = { _ in }

    init(timing: any TimingPort, procedureTimeout: TimeSpan) {
        self.timing = timing
        waitBehindScriptsTimeout = procedureTimeout / 5 * 3
    }

    var count: Int { waiters.count }

    subscript(id: CommandID) -> Waiter? { waitersByID.isEmpty ? nil : waitersByID[id] }

    // MARK: Deciding which commands have to wait

    func addIfMustWait(_ proposal: inout Proposal) -> Bool {
        guard !waiters.isEmpty || !scriptsDelayedByLocks.isEmpty || !rangesWithPausedWrites.isEmpty else { return false }
        let summary = proposal.cachedSummary()
        guard let reason = waitReason(of: proposal, summary) else { return false }
        insert(&proposal, .blocked(reason))
        return true
    }

    /// Adds a proposal from the `ProposalQueue` to this queue if its predecessor in its session has meanwhile begun to wait. Returns
    /// whether the proposal has to wait.
    func addIfPredecessorWaits(_ proposal: inout Proposal) -> Bool {
        guard !waitersByID.isEmpty, hasWaitingPredecessor(proposal, proposal.cachedSummary()) else { return false }
        guard let known = waitersByID[proposal.id] else {
            insert(&proposal, .blocked(.earlierCommand))
            return true
        }
        // This script was about to be retried. But the session's previous command has been resent and now waits, so the table's thread has
        // skipped the script. Make it wait behind that command.
        if known.state == .retryingScript, !known.needsSlowScriptThread { setState(.blocked(.earlierCommand), of: known) }
        return true
    }

    /// Makes a script wait in `state`, after an attempt to run it could not finish. The keys that the attempt has used, `usedKeys`, are
    /// added to the script's read and write set.
    func addOrUpdate(script proposal: inout Proposal, _ state: State, usedKeys met: ReadWriteSet) {
        let known = waitersByID[proposal.id]
        // Ignore a duplicate of the script that is running.
        guard known?.state != .scriptIsRunning else { return }
        let waiter = known ?? insert(&proposal, state)
        waiter.summary.readWriteSet.formUnion(met)
        if state == .awaitsSlowScriptThread, !waiter.needsSlowScriptThread {
            lastSlowScriptQueueNumber += 1
            waiter.slowScriptQueueNumber = lastSlowScriptQueueNumber
        }
        // A script that was already waiting, such as for locks, keeps its keys reserved while it waits for the slow-script thread.
        setState(known != nil && state == .awaitsSlowScriptThread ? .retryingScript : state, of: waiter)
    }

    @discardableResult private func insert(_ proposal: inout Proposal, _ state: State) -> Waiter {
        proposal.sequenceInLogTail = 0
        let summary = proposal.cachedSummary()
        let waiter = Waiter(proposal, summary, state, at: timing.now)
        waiters.insert(waiter, at: waiters.lastIndex { $0.waitingSince <= waiter.waitingSince }.map { $0 + 1 } ?? 0)
        adjustByteAndProcedureCounts(for: waiter, by: 1)
        if proposal.session != .none { waitersByID[proposal.id] = waiter }
        if proposal.procedureToRun != nil, !scriptsDelayedByLocks.isEmpty { scriptsDelayedByLocks[proposal.id] = summary }
        onWaitBegan(proposal.id)
        nextTimeoutCheckAt = min(nextTimeoutCheckAt, timing.now + Self.timeoutCheckInterval)
        return waiter
    }

    private func adjustByteAndProcedureCounts(for waiter: Waiter, by change: Int) {
        byteCount += change * waiter.proposal.command.count
        if waiter.proposal.procedureToRun != nil { procedureCount += change }
        invariant(byteCount >= 0 && procedureCount >= 0, "each waiter leaves the queue once")
    }

    private func hasWaitingPredecessor(_ proposal: Proposal, _ summary: ProposalSummary) -> Bool {
        summary.previousSequence != 0 && waitersByID[CommandID(session: proposal.session, sequence: summary.previousSequence)] != nil
    }

    private func waitReason(of proposal: Proposal, _ summary: ProposalSummary) -> WaitingCommand.Reason? {
        if runningScript?.isExclusive == true, proposal.procedureToRun != nil || SessionCommand.needsTime(proposal.command) {
            return .scriptUsingSameKeys
        }
        // A command of the leader itself has no session. It waits only if it removes expired keys while a running script uses the whole
        // database, as with `KEYS`, since that would change what the script has read.
        guard proposal.session != .none else {
            return runningScript?.summary.readWriteSet.usesWholeDatabase == true && summary.readWriteSet != ReadWriteSet()
                ? .scriptUsingSameKeys : nil
        }
        if hasWaitingPredecessor(proposal, summary) { return .earlierCommand }
        if !rangesWithPausedWrites.isEmpty, summary.usesWholeDatabase || summary.keysInArguments.contains(where: areWritesPaused) {
            return .keyCopyToOtherShard
        }
        // A write always waits for a running script that uses its keys: the script's time is limited, and the write would only force it to
        // run again. A request for locks waits only until a timeout, since its transaction holds up other shards.
        if summary.lockRequest == nil, isClaimedByRunningScript(summary.readWriteSet) { return .scriptUsingSameKeys }
        if proposal.procedureToRun == nil, let since = summary.firstWaitBeganAt, timing.now - since >= waitBehindScriptsTimeout {
            return nil
        }
        guard let request = summary.lockRequest else {
            return keysClaimedByScripts.keys.overlaps(summary.readWriteSet) ? .scriptUsingSameKeys : nil
        }
        return request.isLock && !transactionHoldsLocks(request.id)
            && wouldLocksDelayScript(summary.readWriteSet, requestedAt: summary.firstWaitBeganAt) ? .scriptUsingSameKeys : nil
    }

    private func isClaimedByRunningScript(_ keys: ReadWriteSet) -> Bool { runningScript?.summary.readWriteSet.overlaps(keys) ?? false }

    private func areWritesPaused(_ key: Key) -> Bool { rangesWithPausedWrites.contains { $0.contains(key) } }

    /// Returns the keys of `entry` if they conflict with the script that is running on the slow-script thread, and nil otherwise. `entry`
    /// holds the effects of another script, which ran on the table's thread.
    func keysConflictingWithRunningScript(of entry: [UInt8]) -> ReadWriteSet? {
        guard let script = runningScript else { return nil }
        let used = ProposalSummary(entry).readWriteSet
        return script.isExclusive || used.overlaps(script.summary.readWriteSet) ? used : nil
    }

    /// Whether new locks on these keys would keep a script from running.
    func wouldLocksDelayScript(_ keys: ReadWriteSet, requestedAt since: Instant? = nil) -> Bool {
        !waiters.isEmpty
            && (keysClaimedByScripts.blocksAllNewLocks || keysClaimedByScripts.keys.overlaps(keys) || isClaimedByRunningScript(keys))
            || scriptsDelayedByLocks.values.contains {
                $0.firstWaitBeganAt ?? .zero <= since ?? .distantFuture && $0.readWriteSet.overlaps(keys)
            }
    }

    // MARK: Tracking waiting and running scripts

    func setState(_ state: State, of waiter: Waiter) {
        invariant(state != .scriptIsRunning || runningScript == nil, "one slow script runs at a time")
        if runningScript === waiter { runningScript = nil }
        if state == .scriptIsRunning { runningScript = waiter }
        if state == .awaitsKeyUnlock { waiter.firstBlockedByLocksAt = waiter.firstBlockedByLocksAt ?? timing.now }
        if state == .awaitsKeyUnlock { scriptsDelayedByLocks[waiter.proposal.id] = waiter.summary }
        mayHaveReadyWaiters = mayHaveReadyWaiters || waiter.state == .scriptIsRunning || waiter.state.claimsKeys && !state.claimsKeys
        waiter.state = state
        if case .blocked = state { mayHaveReadyWaiters = true }
        if state.claimsKeys { keysClaimedByScripts.add(waiter) }
    }

    var nextSlowScript: Waiter? {
        waiters.lazy.filter { $0.needsSlowScriptThread && ($0.state == .awaitsSlowScriptThread || $0.state == .retryingScript) }
            .min { $0.slowScriptQueueNumber < $1.slowScriptQueueNumber }
    }

    /// Marks the script as running. Later writes to `keys` wait until it has ended.
    func startScript(_ waiter: Waiter, claiming keys: ReadWriteSet, isExclusive: Bool, timeLimit: ScriptTimeLimit) {
        waiter.summary.readWriteSet = keys
        waiter.isExclusive = isExclusive
        waiter.timeLimit = timeLimit
        setState(.scriptIsRunning, of: waiter)
    }

    /// Removes a script that is done: its writes are ready to be proposed, or it has been answered. If the script was sent twice, `waiter`
    /// says which copy is meant.
    func remove(script id: CommandID, _ waiter: Waiter? = nil) {
        if !scriptsDelayedByLocks.isEmpty, scriptsDelayedByLocks.removeValue(forKey: id) != nil { mayHaveReadyWaiters = true }
        guard let waiter = waiter ?? self[id], let index = waiters.firstIndex(where: { $0 === waiter }) else { return }
        waiters.remove(at: index)
        unregister(waiter)
        mayHaveReadyWaiters = true
    }

    private func unregister(_ waiter: Waiter) {
        if runningScript === waiter { runningScript = nil }
        if waitersByID[waiter.proposal.id] === waiter { waitersByID[waiter.proposal.id] = nil }
        adjustByteAndProcedureCounts(for: waiter, by: -1)
    }

    // MARK: Releasing waiting commands

    /// Makes writes to these key ranges wait from now on, and releases those that waited for other ranges.
    func pauseWritesToRanges(_ ranges: [KeyBounds]) {
        guard ranges != rangesWithPausedWrites else { return }
        rangesWithPausedWrites = ranges
        mayHaveReadyWaiters = true
    }

    /// Removes and returns the commands whose wait has ended. Each comes after its predecessor in its session.
    func takeReadyProposals() -> [Proposal] {
        var ready: [Proposal] = []
        while exchange(&mayHaveReadyWaiters, with: false) {
            keysClaimedByScripts = KeysClaimedByScripts()
            // Rebuild the set of keys that scripts have reserved, oldest waiter first. So a command waits only for older scripts, and for
            // the running one.
            var staying: [Waiter] = []
            for waiter in waiters {
                if case .blocked = waiter.state {
                    guard let reason = waitReason(of: waiter.proposal, waiter.summary) else {
                        unregister(waiter)
                        ready.append(waiter.proposal)
                        continue
                    }
                    waiter.state = .blocked(reason)
                }
                if waiter.state.claimsKeys { keysClaimedByScripts.add(waiter) }
                staying.append(waiter)
            }
            // Repeat if any command was released. The next command of its session may come earlier in `waiters`, and be ready only now.
            mayHaveReadyWaiters = staying.count < waiters.count && !staying.isEmpty
            waiters = staying
        }
        return ready
    }

    /// Returns true once in each `timeoutCheckInterval` while commands wait, and schedules the next check. The caller then checks for
    /// timeouts.
    func beginTimeoutCheckIfDue() -> Bool {
        guard nextTimeoutCheckAt != .distantFuture, timing.now >= nextTimeoutCheckAt else { return false }
        nextTimeoutCheckAt = waiters.isEmpty ? .distantFuture : timing.now + Self.timeoutCheckInterval
        mayHaveReadyWaiters = true
        return true
    }

    /// Returns the commands whose sending nodes are due for a notice that the command still waits, and schedules the next such notices.
    func takeProposalsDueForWaitNotice() -> [Proposal] {
        let now = timing.now
        let due = waiters.filter { $0.nextStillWaitingNoticeAt <= now && $0.proposal.session != .none }
        for waiter in due { waiter.nextStillWaitingNoticeAt = now + Self.stillWaitingNoticeInterval }
        return due.map(\.proposal)
    }

    /// Empties the queue, and returns its proposals. Scripts that are being retried on the table's thread are left out, since they are in
    /// the `ProposalQueue` too, which returns them.
    func removeAll() -> [Proposal] {
        let removed = exchange(&waiters, with: [])
        for waiter in removed { unregister(waiter) }
        invariant(byteCount == 0 && procedureCount == 0, "the totals count only the waiters")
        keysClaimedByScripts = KeysClaimedByScripts()
        scriptsDelayedByLocks = [:]
        return removed.filter { $0.state != .retryingScript || $0.needsSlowScriptThread }.map(\.proposal)
    }

    var waitingCommands: [WaitingCommand] {
        waiters.map { waiter in
            var wait = WaitingCommand(
                .leader, for: waiter.state.reason, timeWaited: timing.now - waiter.waitingSince,
                firstKey: waiter.summary.keysInArguments.first)
            wait.originNode = waiter.proposal.origin
            return wait
        }
    }
}
