import DecreeInvariants
import DecreePaxos
import DecreeRows
import DecreeShardState

/// The commands that a leader has taken and must not propose yet (docs/internals/waiting.md).
///
/// A script that runs, or that has met locked keys, *claims* its keys. Later commands that would change or lock them wait behind it. So do
/// writes of keys that a split has to catch up with, and each command whose predecessor waits. All other commands pass.
///
/// Claims only ensure progress. Safety rests on the conditions of a script's effects, and a new leader knows nothing of this queue.
final class WaitQueue {
    enum State: Equatable {
        /// It leaves the queue as soon as the reason is gone.
        case behind(Wait.Reason)
        /// A slow script that claims nothing until it runs.
        case awaitsThread
        /// A script that has met keys which are locked in the log.
        case awaitsLocks
        /// The same after locks have ended. A quick script is among the proposals again, and a slow one is next on its thread.
        case retrying
        case running

        var claimsKeys: Bool { self == .awaitsLocks || self == .retrying || self == .running }

        var reason: Wait.Reason {
            switch self {
            case .behind(let reason): reason
            case .awaitsThread: .thread
            case .awaitsLocks, .retrying: .locks
            case .running: .run
            }
        }
    }

    final class Waiter {
        let proposal: Proposal
        let summary: ProposalSummary
        let since: Instant
        fileprivate(set) var state: State
        /// The script has exceeded the budget of the table's thread.
        var isSlow: Bool = false
        /// The script has met a conflict in spite of its claim, as when a key expires during its run. So it gets all keys, and the log's time
        /// stands still while it runs.
        var isExclusive: Bool = false
        /// False once a view has failed to read the file. The table's thread will meet the cause, and report it.
        var mayUseView = true
        /// What the script's last run has earned.
        var overtime: ScriptOvertime?
        /// The running script is past its time limit, and still works through stored data. No write stops waiting meanwhile.
        var isInOvertime = false
        /// When the script first met locks.
        fileprivate(set) var lockedSince: Instant?
        /// When its node is next told that it waits.
        fileprivate var announcesAt: Instant

        fileprivate init(_ proposal: Proposal, _ summary: ProposalSummary, _ state: State, at now: Instant) {
            self.proposal = proposal
            self.summary = summary
            self.state = state
            since = summary.waitsSince ?? now
            summary.waitsSince = since
            announcesAt = since + WaitQueue.announcementInterval / 2
        }
    }

    /// The keys of some scripts together.
    private struct Claims {
        var keys = ReadWriteSet()
        /// A script that lists keys waits for all locks to end. It keeps only new locks back, since a long command may take minutes.
        var barsAllLocks: Bool = false

        mutating func add(_ waiter: Waiter) {
            if waiter.state != .running, waiter.summary.readWriteSet.usesWholeDatabase {
                barsAllLocks = true
            } else {
                keys.formUnion(waiter.summary.readWriteSet)
            }
        }
    }

    /// Deadlines are checked this often.
    private static let tickInterval: TimeSpan = .milliseconds(50)
    /// A node sends a command again after a second without a sign of it.
    private static let announcementInterval: TimeSpan = .milliseconds(400)

    private let timing: any TimingPort
    /// A command stops waiting for scripts after this time, so that it is answered within its client's timeout.
    private let yieldTimeMax: TimeSpan
    /// Ascending by `since`.
    private(set) var waiters: [Waiter] = []
    /// The leader's own commands have no identity, and are missing here.
    private var byID: [CommandID: Waiter] = [:]
    private var claims = Claims()
    /// The scripts that locks have held up, directly or behind others. They keep later locks off their keys until they have run, even outside
    /// this queue. Otherwise each script of a pipeline could meet a new transaction.
    private var delayed: [CommandID: ProposalSummary] = [:]
    private(set) var running: Waiter?
    private var copiedRanges: [KeyBounds] = []
    /// Whether a waiter may have become ready.
    private var needsReview: Bool = false
    private(set) var byteCount: Int = 0
    private(set) var procedureCount: Int = 0
    /// The next moment at which `takeTick` is true.
    private(set) var deadline: Instant = .distantFuture

    /// Whether a transaction has locks in this shard. A script may be waiting for those, so its prepare has to pass.
    var hasLocks: (TransactionID) -> Bool = { _ in false }
    /// Called for each command that begins to wait.
    var onWait: (CommandID) -> Void = { _ in }

    init(timing: any TimingPort, requestTimeout: TimeSpan) {
        self.timing = timing
        yieldTimeMax = requestTimeout / 5 * 3
    }

    var count: Int { waiters.count }

    subscript(id: CommandID) -> Waiter? { byID.isEmpty ? nil : byID[id] }

    // MARK: Entering

    /// Returns false if the command need not wait.
    func hold(_ proposal: inout Proposal) -> Bool {
        guard !waiters.isEmpty || !delayed.isEmpty || !copiedRanges.isEmpty else { return false }
        let summary: ProposalSummary = proposal.summarize()
        guard let reason = blocker(to: proposal, summary) else { return false }
        insert(&proposal, .behind(reason))
        return true
    }

    /// The same for a command that was admitted before its predecessor had to wait.
    func holdIfFollower(_ proposal: inout Proposal) -> Bool {
        guard !byID.isEmpty, followsWaiter(proposal, proposal.summarize()) else { return false }
        guard let known = byID[proposal.id] else {
            insert(&proposal, .behind(.earlierCommand))
            return true
        }
        // The script has met locks, and its predecessor has been sent again since. `LogTail` has left both out.
        if known.state == .retrying, !known.isSlow { set(.behind(.earlierCommand), of: known) }
        return true
    }

    /// A script has left the proposals without a result. It has met the keys `met`.
    func hold(script proposal: inout Proposal, _ state: State, met: ReadWriteSet) {
        let known: Waiter? = byID[proposal.id]
        // A second copy of a running script adds nothing.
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
        waiters.insert(waiter, at: waiters.lastIndex { $0.since <= waiter.since }.map { $0 + 1 } ?? 0)
        count(waiter, by: 1)
        if proposal.session != .none { byID[proposal.id] = waiter }
        if proposal.call != nil, !delayed.isEmpty { delayed[proposal.id] = summary }
        onWait(proposal.id)
        deadline = min(deadline, timing.now + Self.tickInterval)
        return waiter
    }

    private func count(_ waiter: Waiter, by change: Int) {
        byteCount += change * waiter.proposal.command.count
        if waiter.proposal.call != nil { procedureCount += change }
        invariant(byteCount >= 0 && procedureCount >= 0, "each waiter leaves the queue once")
    }

    private func followsWaiter(_ proposal: Proposal, _ summary: ProposalSummary) -> Bool {
        summary.previous != 0 && byID[CommandID(session: proposal.session, sequence: summary.previous)] != nil
    }

    private func blocker(to proposal: Proposal, _ summary: ProposalSummary) -> Wait.Reason? {
        if running?.isExclusive == true, proposal.call != nil || SessionCommand.needsTime(proposal.command) { return .script }
        // Expired keys would change the set of keys under a script that lists them.
        guard proposal.session != .none else {
            return running?.summary.readWriteSet.usesWholeDatabase == true && summary.readWriteSet != ReadWriteSet() ? .script : nil
        }
        if followsWaiter(proposal, summary) { return .earlierCommand }
        if !copiedRanges.isEmpty, summary.locksWholeDatabase || summary.namedKeys.contains(where: isCopied) { return .copy }
        if proposal.call == nil, hasYieldedEnough(summary) { return nil }
        guard let request = summary.lockRequest else { return claims.keys.overlaps(summary.readWriteSet) ? .script : nil }
        return request.isLock && !hasLocks(request.id) && barsLocks(summary.readWriteSet, since: summary.waitsSince) ? .script : nil
    }

    /// A request for locks does not wait for overtime, since its transaction holds up other shards.
    private func hasYieldedEnough(_ summary: ProposalSummary) -> Bool {
        guard let since = summary.waitsSince, timing.now - since >= yieldTimeMax else { return false }
        return summary.lockRequest != nil || running?.isInOvertime != true
    }

    private func isCopied(_ key: Key) -> Bool { copiedRanges.contains { $0.contains(key) } }

    /// The keys of a quick script's effects, if these would get in the way of the running script.
    func overlapWithRun(of entry: [UInt8]) -> ReadWriteSet? {
        guard let running else { return nil }
        let used: ReadWriteSet = ProposalSummary(entry).readWriteSet
        return running.isExclusive || used.overlaps(running.summary.readWriteSet) ? used : nil
    }

    /// Whether new locks on these keys would keep a script from running.
    func barsLocks(_ keys: ReadWriteSet, since: Instant? = nil) -> Bool {
        !waiters.isEmpty && (claims.barsAllLocks || claims.keys.overlaps(keys))
            || delayed.values.contains { $0.waitsSince ?? .zero <= since ?? .distantFuture && $0.readWriteSet.overlaps(keys) }
    }

    // MARK: Scripts

    func set(_ state: State, of waiter: Waiter) {
        invariant(state != .running || running == nil, "one slow script runs at a time")
        if running === waiter { running = nil }
        if state == .running { running = waiter }
        if state == .running, waiter.isExclusive { waiter.summary.readWriteSet = .allKeys(isExclusive: true) }
        if state == .awaitsLocks { waiter.lockedSince = waiter.lockedSince ?? timing.now }
        if state == .awaitsLocks { delayed[waiter.proposal.id] = waiter.summary }
        needsReview = needsReview || waiter.state == .running || waiter.state.claimsKeys && !state.claimsKeys
        waiter.state = state
        if case .behind = state { needsReview = true }
        if state.claimsKeys { claims.add(waiter) }
    }

    /// The running script needs further keys.
    func claim(_ readWriteSet: ReadWriteSet) {
        running?.summary.readWriteSet.formUnion(readWriteSet)
        claims.keys.formUnion(readWriteSet)
    }

    /// A script has its entry, or its answer. `waiter` tells one copy of it from another.
    func remove(script id: CommandID, _ waiter: Waiter? = nil) {
        if !delayed.isEmpty, delayed.removeValue(forKey: id) != nil { needsReview = true }
        guard let waiter = waiter ?? self[id], let index = waiters.firstIndex(where: { $0 === waiter }) else { return }
        waiters.remove(at: index)
        forget(waiter)
        needsReview = true
    }

    private func forget(_ waiter: Waiter) {
        if running === waiter { running = nil }
        if byID[waiter.proposal.id] === waiter { byID[waiter.proposal.id] = nil }
        count(waiter, by: -1)
    }

    // MARK: Leaving

    /// Writes of these keys wait from now on.
    func throttle(_ ranges: [KeyBounds]) {
        guard ranges != copiedRanges else { return }
        copiedRanges = ranges
        needsReview = true
    }

    /// Returns the commands that need not wait any longer, each behind its predecessor.
    func takeReady() -> [Proposal] {
        var ready: [Proposal] = []
        while exchange(&needsReview, with: false) {
            claims = Claims()
            if let running { claims.add(running) }
            // A waiter yields only to the claims of earlier ones, and to the running script.
            var staying: [Waiter] = []
            for waiter in waiters {
                if case .behind = waiter.state {
                    guard let reason = blocker(to: waiter.proposal, waiter.summary) else {
                        forget(waiter)
                        ready.append(waiter.proposal)
                        continue
                    }
                    waiter.state = .behind(reason)
                }
                if waiter.state.claimsKeys { claims.add(waiter) }
                staying.append(waiter)
            }
            // A follower may have begun to wait before its predecessor.
            needsReview = staying.count < waiters.count && !staying.isEmpty
            waiters = staying
        }
        return ready
    }

    /// True at regular intervals while commands wait.
    func takeTick() -> Bool {
        guard deadline != .distantFuture, timing.now >= deadline else { return false }
        deadline = waiters.isEmpty ? .distantFuture : timing.now + Self.tickInterval
        needsReview = true
        return true
    }

    /// Returns the commands whose nodes should hear again that they wait.
    func takeAnnouncements() -> [Proposal] {
        let now: Instant = timing.now
        let due: [Waiter] = waiters.filter { $0.announcesAt <= now && $0.proposal.session != .none }
        for waiter in due { waiter.announcesAt = now + Self.announcementInterval }
        return due.map(\.proposal)
    }

    /// Returns all but the quick scripts that are among the proposals again.
    func removeAll() -> [Proposal] {
        let removed: [Waiter] = exchange(&waiters, with: [])
        for waiter in removed { forget(waiter) }
        claims = Claims()
        delayed = [:]
        return removed.filter { $0.state != .retrying || $0.isSlow }.map(\.proposal)
    }

    var waits: [Wait] {
        waiters.map { waiter in
            var wait = Wait(.leader, for: waiter.state.reason, age: timing.now - waiter.since, key: waiter.summary.namedKeys.first)
            wait.node = waiter.proposal.origin
            return wait
        }
    }
}
