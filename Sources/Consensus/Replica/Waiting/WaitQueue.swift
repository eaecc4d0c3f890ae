import DecreeInvariants
import DecreePaxos
import DecreeRows
import DecreeShardState

/// The commands that a leader has received and must not propose yet (docs/internals/waiting.md).
///
/// A script that runs, or that has found its keys locked, *claims* its keys. Later commands that would change or lock them wait behind it.
/// So do writes of keys whose copy to another shard has to catch up, and each command whose predecessor in its session waits. All other
/// commands pass. A *budgeted* script runs on the table's thread within a budget of steps, and a *slow* one on a thread of its own.
///
/// Claims only ensure progress. Safety rests on the conditions of a script's effects, and a new leader knows nothing of this queue.
final class WaitQueue {
    enum State: Equatable {
        /// The command waits for this reason, and leaves the queue as soon as the reason is gone.
        case blocked(Wait.Reason)
        /// A slow script waits for the script thread. It claims no keys until it runs.
        case awaitsThread
        /// A script has found keys that are locked in the log, and waits for those locks to end.
        case awaitsLocks
        /// A script is about to try again, and keeps its claim. A budgeted script is back in the `ProposalQueue`, and a slow one waits for
        /// its thread.
        case retrying
        case running

        var claimsKeys: Bool { self == .awaitsLocks || self == .retrying || self == .running }

        var reason: Wait.Reason {
            switch self {
            case .blocked(let reason): reason
            case .awaitsThread: .thread
            case .awaitsLocks, .retrying: .locks
            case .running: .run
            }
        }
    }

    final class Waiter {
        let proposal: Proposal
        let summary: ProposalSummary
        let waitingSince: Instant
        fileprivate(set) var state: State
        /// Whether the script has exceeded its budget on the table's thread, and so has to run on the thread for slow scripts.
        var isSlow: Bool = false
        /// Whether the script claims all keys and stops the log's time while it runs. It does after a conflict that its ordinary claim
        /// could not prevent, as when a key expires during its run.
        var isExclusive: Bool = false
        /// Whether the script may read from a `RowsView`. False once a view has failed: the script then reads through the table's thread,
        /// which will hit any fault of the file too, and report it.
        var mayUseView = true
        /// The time beyond its limit that the script's latest run has earned by working through stored data.
        var overtime: ScriptOvertime?
        /// Whether the running script is past its time limit, and continues on earned overtime. The writes behind it do not give up waiting
        /// meanwhile.
        var isInOvertime = false
        /// When the script first found its keys locked.
        fileprivate(set) var lockedSince: Instant?
        /// When the command's node is next told that the command still waits, so that the node does not send it again.
        fileprivate var nextAnnouncementAt: Instant

        fileprivate init(_ proposal: Proposal, _ summary: ProposalSummary, _ state: State, at now: Instant) {
            self.proposal = proposal
            self.summary = summary
            self.state = state
            waitingSince = summary.waitsSince ?? now
            summary.waitsSince = waitingSince
            nextAnnouncementAt = waitingSince + WaitQueue.announcementInterval / 2
        }
    }

    /// The union of the keys that scripts have claimed.
    private struct Claims {
        var keys = ReadWriteSet()
        /// Whether all new locks have to wait, because a script that lists keys waits for every lock to end. Such a script does not hold
        /// writes back meanwhile, since its wait for a long command may take minutes.
        var blocksAllNewLocks: Bool = false

        mutating func add(_ waiter: Waiter) {
            if waiter.state != .running, waiter.summary.readWriteSet.usesWholeDatabase {
                blocksAllNewLocks = true
            } else {
                keys.formUnion(waiter.summary.readWriteSet)
            }
        }
    }

    /// Deadlines are checked this often.
    private static let tickInterval: TimeSpan = .milliseconds(50)
    /// How often a node is told that its command still waits. This is well below the second of silence after which the node would send it
    /// again.
    private static let announcementInterval: TimeSpan = .milliseconds(400)

    private let timing: any TimingPort
    /// How long a write waits for scripts at most. It goes ahead after that, so that it is answered within its client's timeout.
    private let waitForScriptsMax: TimeSpan
    /// The waiting commands, oldest first.
    private(set) var waiters: [Waiter] = []
    /// The waiters by their IDs. The leader's own commands are missing here, since they have no session and so no ID.
    private var waitersByID: [CommandID: Waiter] = [:]
    private var claims = Claims()
    /// The scripts that locks have held up, directly or behind other scripts. Until such a script has run, later locks on its keys have to
    /// wait, even if the script has left this queue. Otherwise each script of a pipeline could run into a new transaction.
    private var scriptsDelayedByLocks: [CommandID: ProposalSummary] = [:]
    private(set) var runningScript: Waiter?
    /// The key ranges whose writes wait, so that their copy to another shard can catch up.
    private var throttledRanges: [KeyBounds] = []
    /// Whether a waiter may have become ready, so that `takeReady` has to check them all again.
    private var mayHaveReadyWaiters: Bool = false
    private(set) var byteCount: Int = 0
    private(set) var procedureCount: Int = 0
    /// The next moment at which `takeTick` returns true.
    private(set) var deadline: Instant = .distantFuture

    /// Tells whether a transaction already has locks in this shard. Its further requests must not wait for a script, since the script may
    /// be waiting for those locks.
    var hasLocks: (TransactionID) -> Bool = { _ in false }
    /// Called for each command that begins to wait.
    var onWait: (CommandID) -> Void = { _ in }

    init(timing: any TimingPort, requestTimeout: TimeSpan) {
        self.timing = timing
        waitForScriptsMax = requestTimeout / 5 * 3
    }

    var count: Int { waiters.count }

    subscript(id: CommandID) -> Waiter? { waitersByID.isEmpty ? nil : waitersByID[id] }

    // MARK: Entering

    /// Adds the proposal to this queue if it has to wait. Returns whether it does.
    func hold(_ proposal: inout Proposal) -> Bool {
        guard !waiters.isEmpty || !scriptsDelayedByLocks.isEmpty || !throttledRanges.isEmpty else { return false }
        let summary: ProposalSummary = proposal.summarize()
        guard let reason = waitReason(of: proposal, summary) else { return false }
        insert(&proposal, .blocked(reason))
        return true
    }

    /// Adds an already queued proposal to this queue if its predecessor has begun to wait since. Returns whether the proposal has to wait.
    func holdIfPredecessorWaits(_ proposal: inout Proposal) -> Bool {
        guard !waitersByID.isEmpty, hasWaitingPredecessor(proposal, proposal.summarize()) else { return false }
        guard let known = waitersByID[proposal.id] else {
            insert(&proposal, .blocked(.earlierCommand))
            return true
        }
        // This script was about to retry after locks, but its predecessor has been sent again, and waits. `LogTail` has left both out, so
        // the script has to wait behind its predecessor.
        if known.state == .retrying, !known.isSlow { set(.blocked(.earlierCommand), of: known) }
        return true
    }

    /// Makes a script wait in `state`, after an attempt to run it gave no result. The keys that the attempt has used, `met`, join its read
    /// and write set.
    func hold(script proposal: inout Proposal, _ state: State, met: ReadWriteSet) {
        let known: Waiter? = waitersByID[proposal.id]
        // Ignore a duplicate of the script that is running.
        guard known?.state != .running else { return }
        let waiter: Waiter = known ?? insert(&proposal, state)
        waiter.summary.readWriteSet.formUnion(met)
        waiter.isSlow = waiter.isSlow || state == .awaitsThread
        // A script that has waited for locks keeps its claim until it has the thread.
        set(known != nil && state == .awaitsThread ? .retrying : state, of: waiter)
    }

    @discardableResult private func insert(_ proposal: inout Proposal, _ state: State) -> Waiter {
        proposal.number = 0
        let summary: ProposalSummary = proposal.summarize()
        let waiter = Waiter(proposal, summary, state, at: timing.now)
        waiters.insert(waiter, at: waiters.lastIndex { $0.waitingSince <= waiter.waitingSince }.map { $0 + 1 } ?? 0)
        adjustTotals(for: waiter, by: 1)
        if proposal.session != .none { waitersByID[proposal.id] = waiter }
        if proposal.call != nil, !scriptsDelayedByLocks.isEmpty { scriptsDelayedByLocks[proposal.id] = summary }
        onWait(proposal.id)
        deadline = min(deadline, timing.now + Self.tickInterval)
        return waiter
    }

    private func adjustTotals(for waiter: Waiter, by change: Int) {
        byteCount += change * waiter.proposal.command.count
        if waiter.proposal.call != nil { procedureCount += change }
        invariant(byteCount >= 0 && procedureCount >= 0, "each waiter leaves the queue once")
    }

    private func hasWaitingPredecessor(_ proposal: Proposal, _ summary: ProposalSummary) -> Bool {
        summary.previousSequence != 0 && waitersByID[CommandID(session: proposal.session, sequence: summary.previousSequence)] != nil
    }

    /// Returns why the proposal has to wait, or nil if it may be proposed.
    private func waitReason(of proposal: Proposal, _ summary: ProposalSummary) -> Wait.Reason? {
        if runningScript?.isExclusive == true, proposal.call != nil || SessionCommand.needsTime(proposal.command) { return .script }
        // The leader's own commands wait only if they remove expired keys while a script lists keys: the list would change under it.
        guard proposal.session != .none else {
            return runningScript?.summary.readWriteSet.usesWholeDatabase == true && summary.readWriteSet != ReadWriteSet() ? .script : nil
        }
        if hasWaitingPredecessor(proposal, summary) { return .earlierCommand }
        if !throttledRanges.isEmpty, summary.locksWholeDatabase || summary.namedKeys.contains(where: isThrottled) { return .copy }
        if proposal.call == nil, hasWaitedLongEnough(summary) { return nil }
        guard let request = summary.lockRequest else { return claims.keys.overlaps(summary.readWriteSet) ? .script : nil }
        return request.isLock && !hasLocks(request.id) && blocksNewLocks(summary.readWriteSet, since: summary.waitsSince) ? .script : nil
    }

    /// Whether the command has waited for scripts as long as it has to. A write also waits through a script's overtime. A request for locks
    /// does not, since its transaction holds up other shards.
    private func hasWaitedLongEnough(_ summary: ProposalSummary) -> Bool {
        guard let since = summary.waitsSince, timing.now - since >= waitForScriptsMax else { return false }
        return summary.lockRequest != nil || runningScript?.isInOvertime != true
    }

    private func isThrottled(_ key: Key) -> Bool { throttledRanges.contains { $0.contains(key) } }

    /// Returns the keys of a budgeted script's entry if it conflicts with the running slow script, and nil otherwise.
    func keysConflictingWithRunningScript(of entry: [UInt8]) -> ReadWriteSet? {
        guard let script = runningScript else { return nil }
        let used: ReadWriteSet = ProposalSummary(entry).readWriteSet
        return script.isExclusive || used.overlaps(script.summary.readWriteSet) ? used : nil
    }

    /// Whether new locks on these keys would keep a script from running.
    func blocksNewLocks(_ keys: ReadWriteSet, since: Instant? = nil) -> Bool {
        !waiters.isEmpty && (claims.blocksAllNewLocks || claims.keys.overlaps(keys))
            || scriptsDelayedByLocks.values.contains { $0.waitsSince ?? .zero <= since ?? .distantFuture && $0.readWriteSet.overlaps(keys) }
    }

    // MARK: Scripts

    func set(_ state: State, of waiter: Waiter) {
        invariant(state != .running || runningScript == nil, "one slow script runs at a time")
        if runningScript === waiter { runningScript = nil }
        if state == .running { runningScript = waiter }
        if state == .running, waiter.isExclusive { waiter.summary.readWriteSet = .allKeys(isExclusive: true) }
        if state == .awaitsLocks { waiter.lockedSince = waiter.lockedSince ?? timing.now }
        if state == .awaitsLocks { scriptsDelayedByLocks[waiter.proposal.id] = waiter.summary }
        mayHaveReadyWaiters = mayHaveReadyWaiters || waiter.state == .running || waiter.state.claimsKeys && !state.claimsKeys
        waiter.state = state
        if case .blocked = state { mayHaveReadyWaiters = true }
        if state.claimsKeys { claims.add(waiter) }
    }

    /// Adds keys to the running script's claim.
    func claim(_ readWriteSet: ReadWriteSet) {
        runningScript?.summary.readWriteSet.formUnion(readWriteSet)
        claims.keys.formUnion(readWriteSet)
    }

    /// Removes a script that has got its entry or its answer. If the script was sent twice, `waiter` says which copy is meant.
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
        adjustTotals(for: waiter, by: -1)
    }

    // MARK: Leaving

    /// Makes writes to these key ranges wait from now on. They replace the ranges of the last call.
    func throttleWrites(_ ranges: [KeyBounds]) {
        guard ranges != throttledRanges else { return }
        throttledRanges = ranges
        mayHaveReadyWaiters = true
    }

    /// Removes and returns the commands whose wait has ended. Each comes after its predecessor in its session.
    func takeReady() -> [Proposal] {
        var ready: [Proposal] = []
        while exchange(&mayHaveReadyWaiters, with: false) {
            claims = Claims()
            if let script = runningScript { claims.add(script) }
            // A waiter yields only to the claims of earlier ones, and to the running script.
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
                if waiter.state.claimsKeys { claims.add(waiter) }
                staying.append(waiter)
            }
            // Go round again if some have left: a command may stand before its predecessor in `waiters`, and be ready only now.
            mayHaveReadyWaiters = staying.count < waiters.count && !staying.isEmpty
            waiters = staying
        }
        return ready
    }

    /// Returns true once in each `tickInterval` while commands wait, and schedules the next tick. The caller then checks deadlines.
    func takeTick() -> Bool {
        guard deadline != .distantFuture, timing.now >= deadline else { return false }
        deadline = waiters.isEmpty ? .distantFuture : timing.now + Self.tickInterval
        mayHaveReadyWaiters = true
        return true
    }

    /// Returns the commands whose nodes are due to be told that they still wait, and schedules the next such notice.
    func takeAnnouncements() -> [Proposal] {
        let now: Instant = timing.now
        let due: [Waiter] = waiters.filter { $0.nextAnnouncementAt <= now && $0.proposal.session != .none }
        for waiter in due { waiter.nextAnnouncementAt = now + Self.announcementInterval }
        return due.map(\.proposal)
    }

    /// Empties the queue, and returns its proposals. Budgeted scripts that are retrying are left out, since `ProposalQueue` has them too.
    func removeAll() -> [Proposal] {
        let removed: [Waiter] = exchange(&waiters, with: [])
        for waiter in removed { unregister(waiter) }
        invariant(byteCount == 0 && procedureCount == 0, "the totals count only the waiters")
        claims = Claims()
        scriptsDelayedByLocks = [:]
        return removed.filter { $0.state != .retrying || $0.isSlow }.map(\.proposal)
    }

    var waits: [Wait] {
        waiters.map { waiter in
            var wait = Wait(.leader, for: waiter.state.reason, age: timing.now - waiter.waitingSince, key: waiter.summary.namedKeys.first)
            wait.node = waiter.proposal.origin
            return wait
        }
    }
}
