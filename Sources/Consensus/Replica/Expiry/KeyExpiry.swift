import DecreeInvariants
import DecreePaxos
import DecreeRows
import DecreeShardState
import DequeModule

/// Keeps the group's time, and deletes expired keys through the log while this replica leads (docs/internals/expiry.md).
///
/// The *group's time* runs on the leader's clock. The *log's time* is the newest time that an entry carries, and replicas apply entries by
/// it alone. So the leader logs the time before any write or read that may depend on a key which has just expired. It also has the table
/// *search* for expired keys, and proposes *removals*: entries that each delete a bounded number of them.
final class KeyExpiry {
    private enum Search {
        /// An ordinary search. It starts only while few earlier ones still have removals in flight.
        case paced
        /// A search for only as many keys as recent writes owe (`ExpiryWork`). It does not wait for removals in flight.
        case debt
    }

    /// The leader's expiry state, which starts afresh with each ballot.
    private struct Term {
        var ballot: Ballot?
        /// When the next key expires, or somewhat earlier. 0 until the table has answered, and nil if no key has a TTL.
        var nextExpiry: UInt64? = 0
        /// The newest time that a proposal carries.
        var loggedTime: UInt64 = 0
        /// The search that the table is running, if any.
        var search: Search?
        var hasDebt: Bool = false
        /// The voters as of the last correction of the time. `farRoundTrip` is from the same moment.
        var electorate: Electorate?
        var farRoundTrip: TimeSpan?
        /// The time of the last search.
        var searchedAt: UInt64 = 0
        /// The next search also has to report the keys that earlier ones have reported.
        var searchesFromStart: Bool = true
        /// For each proposal with expired keys that is not applied yet: whether it is the last one of a paced search.
        var removals: Deque<Bool> = []
        var pacedInFlight: Int = 0
    }

    /// How many paced searches may have removals in flight while no client is active. With active clients and a near quorum only one may,
    /// so that their commands run between two removals.
    private static let idleInFlightMax: Int = 8
    /// With a far quorum, one paced search may have removals in flight for each span of this length in the round trip.
    private static let spacing: TimeSpan = .milliseconds(5)
    private static let farInFlightMax: Int = 32
    private static let clientActivity: TimeSpan = .milliseconds(50)

    private let node: NodeID
    private let limits: ShardLimits
    private let proposals: ProposalQueue
    private let table: any TablePort
    private let timing: any TimingPort
    private let readLease: ReadLease
    private var clock = GroupClock()
    private var term = Term()
    private var lastRequestAt: Instant = .zero
    /// The group's feature level as of the last `tick`.
    private var level: FeatureLevel = .v2
    private var isAheadReported: Bool = false
    var onProblem: (ShardProblem) -> Void = { _ in }

    init(node: NodeID, limits: ShardLimits, proposals: ProposalQueue, table: any TablePort, timing: any TimingPort, readLease: ReadLease) {
        self.node = node
        self.limits = limits
        self.proposals = proposals
        self.table = table
        self.timing = timing
        self.readLease = readLease
    }

    // MARK: The group's time

    /// The group's time in milliseconds since 1970, or nil while this replica does not know it.
    var time: UInt64? { time(at: timing.now) }

    func time(at now: Instant) -> UInt64? { clock.time(at: now) }

    var clockLead: GroupClock.Lead? { clock.knownLead }
    var clockOffset: ClockOffset { clock.offset }

    /// The time by which keys expire: the group's time, less the offset from clock resets.
    var shardTime: UInt64? { time.map(clock.offset.shardTime) }

    /// How far the shard's time is ahead of this node's wall clock.
    var leadMilliseconds: Int64? { shardTime.map { Int64(clamping: $0) - Int64(clamping: timing.stamp.rawValue) } }

    private func wallTime() -> GroupClock.WallTime {
        clock.note(wallClock: timing.stamp, of: node, at: timing.now)
        return term.electorate.map { clock.wallTime(by: $0, at: timing.now) } ?? .unknown
    }

    private func reportLead() {
        guard let shardTime, case .agreed(let wall) = wallTime() else { return }
        let lead = Int64(clamping: shardTime) - Int64(clamping: wall)
        if lead < ClockReset.toleratedMilliseconds / 2 { isAheadReported = false }
        guard lead > ClockReset.toleratedMilliseconds, !isAheadReported else { return }
        isAheadReported = true
        onProblem(.clockAhead(milliseconds: lead))
    }

    /// Returns the envelope with a clock reading: the group's time for a heartbeat, and this node's wall clock for a heartbeat reply or a
    /// promise.
    func addingClock(to envelope: Envelope) -> Envelope {
        let stamp: Stamp
        switch envelope.message {
        case .heartbeat: stamp = time.map(Stamp.init(rawValue:)) ?? .zero
        case .heartbeatReply, .promise: stamp = timing.stamp
        default: return envelope
        }
        var envelope = envelope
        envelope.clock = stamp
        return envelope
    }

    func readClock(of envelope: Envelope, isLeader: Bool) {
        switch envelope.message {
        case .heartbeat where !isLeader: clock.follow(envelope.clock, at: timing.now)
        case .heartbeatReply: clock.note(wallClock: envelope.clock, of: envelope.from.node, at: timing.now)
        case .promise: clock.note(wallClock: envelope.clock, of: envelope.from.node, at: timing.now, inPromise: true)
        default: break
        }
    }

    func pauseNoticed() { clock.forget() }

    // MARK: Deleting expired keys

    func clientRequested(at now: Instant) { lastRequestAt = now }

    /// The group's time at which the next search is due. Nil if no key has a TTL, or while a search or too many removals are in flight.
    private var searchDueAt: UInt64? {
        guard term.search == nil, term.hasDebt || hasPacingBudget else { return nil }
        return term.searchesFromStart ? 0 : term.nextExpiry
    }

    private var hasPacingBudget: Bool {
        guard term.pacedInFlight > 0 else { return true }
        let nearCount: Int = timing.now - max(lastRequestAt, readLease.checkedAt) < Self.clientActivity ? 1 : Self.idleInFlightMax
        if term.pacedInFlight < nearCount { return true }
        // Allow more only for a far quorum, and while no proposal is queued. Otherwise they would only pile up in the queue.
        guard let roundTrip = term.farRoundTrip, proposals.count == 0 else { return false }
        return term.pacedInFlight < min(Int(roundTrip.nanoseconds / Self.spacing.nanoseconds), Self.farInFlightMax)
    }

    /// Corrects the leader's time and asks the table for expired keys, as far as either is due.
    func tick(under ballot: Ballot, at level: FeatureLevel, farRoundTrip: @autoclosure () -> TimeSpan?, electorate: () -> Electorate?) {
        self.level = level
        let isNew = term.ballot != ballot
        if isNew { term = Term(ballot: ballot) }
        let now = timing.now
        // Search from the start once the time is known again. Keys that the table has already reported may be left over: without a time the
        // leader can't propose their removal, and the next time may be earlier.
        if clock.time(at: now) == nil {
            term.searchesFromStart = true
            term.removals = []
            term.pacedInFlight = 0
        }
        if isNew || clock.isCorrectionDue(at: now), let electorate = electorate() {
            clock.note(wallClock: timing.stamp, of: node, at: now)
            clock.correct(by: electorate, at: now)
            (term.electorate, term.farRoundTrip) = (electorate, farRoundTrip())
            reportLead()
        }
        guard let time = clock.time(at: now), let dueAt = searchDueAt, dueAt <= time else { return }
        let search: Search = hasPacingBudget ? .paced : .debt
        table.findExpired(at: time, fromStart: term.searchesFromStart, onlyDebt: search == .debt)
        term.search = search
        term.searchesFromStart = false
        term.searchedAt = time
    }

    /// The next moment at which `tick` has something to do.
    func deadline(under ballot: Ballot?) -> Instant {
        guard ballot != nil, term.ballot == ballot, let dueAt = searchDueAt else { return .distantFuture }
        // Wake up for the next correction: after a machine pause the leader has to find the time again, and nothing else would wake a
        // quiescent group.
        if time == nil { return clock.correctionDueAt }
        return dueAt > 0 ? clock.instant(of: dueAt) : .distantFuture
    }

    func received(_ report: TableExpiry, isLeader: Bool) {
        if report.clockOffset.milliseconds > clock.offset.milliseconds {
            clock.offset = report.clockOffset
            // The offset has grown, so jump ahead to match it. After a restart, the leader may have set its time before its table applied
            // the clock reset.
            if isLeader, case .agreed(let wall) = wallTime() { clock.reaches(clock.offset.groupTime(of: wall), at: timing.now) }
        }
        let isLogAhead: Bool = report.time > time ?? .max
        clock.reaches(report.time, at: timing.now)
        if isLeader, isLogAhead { reportLead() }
        term.nextExpiry = report.next
        term.hasDebt = report.hasDebt
        guard let expired = report.expired else { return }
        let search: Search? = term.search.take()
        guard isLeader, !expired.isEmpty else { return }
        propose(removals: ExpiryWork.entries(of: expired, fieldCounts: report.fieldCounts), isPaced: search == .paced)
    }

    private func propose(removals: [[Key]], isPaced: Bool) {
        // Use no earlier time than the search did, although a correction may have set the clock back. Otherwise the entry would not delete
        // the keys, and the table reports each key only once.
        guard let time = time.map({ max($0, term.searchedAt) }) else { return }
        let count: Int = removals.reduce(0) { $0 + propose(removing: $1, at: time) }
        invariant(count > 0, "a search that finds keys leads to an entry")
        term.removals += repeatElement(false, count: count - 1)
        term.removals.append(isPaced)
        if isPaced { term.pacedInFlight += 1 }
    }

    func removalApplied() {
        if term.removals.popFirst() == true { term.pacedInFlight -= 1 }
        invariant(term.pacedInFlight >= 0, "each paced search ends once")
    }

    // MARK: Logging the time

    /// Adds the time to a command whose effect depends on it. Returns false if this leader does not know the time yet.
    func addTime(to command: inout [UInt8], at level: FeatureLevel) -> Bool {
        guard level >= .v2 else { return true }
        let needsTime = SessionCommand.needsTime(command)
        guard needsTime || term.nextExpiry != nil else { return true }
        guard let time else { return !needsTime }
        if SessionCommand.isClockReset(command), !addWallTime(to: &command) { return false }
        if needsTime { Corrections.apply(to: &command, atLevel: level.rawValue) }
        write(time, into: &command)
        return true
    }

    /// Writes the current time into a command that has waited, so that the wait does not use up its TTL. A clock reset keeps its time,
    /// which has to match the wall time in it.
    func renewTime(of command: inout [UInt8]) {
        if let time, !SessionCommand.isClockReset(command), term.ballot != nil { write(time, into: &command) }
    }

    /// Forgets which time has been logged, so that it is logged again when needed. This runs when a command begins to wait, since the time
    /// in that command does not reach the log meanwhile.
    func forgetLoggedTime() { term.loggedTime = 0 }

    private func write(_ time: UInt64, into command: inout [UInt8]) {
        // Log the time first if a key has expired since the last logged time, because the command may depend on that key.
        if let next = term.nextExpiry, term.loggedTime < max(next, 1), next <= time { log(time) }
        guard SessionCommand.needsTime(command) else { return }
        SessionCommand.write(time: time, into: &command)
        term.loggedTime = max(term.loggedTime, time)
    }

    /// Whether this replica knows enough about the time to answer reads: it knows the group's time, or no key can expire. The log's time is
    /// no substitute, since a read at it could find a key that expired while all nodes were down. A new leader soon learns the group's
    /// time.
    func hasTimeForReads(at level: FeatureLevel) -> Bool { clock.isKnown || level < .v2 || term.nextExpiry == nil }

    /// Whether this replica knows enough about the time to answer this query. A read of rows for a transaction across shards always needs
    /// the group's time, even if no key has a TTL yet: the coordinator counts new TTLs from it.
    func hasTime(for query: Query, at level: FeatureLevel) -> Bool {
        guard case .part(let part) = query, part.wantsRows else { return hasTimeForReads(at: level) }
        return clock.isKnown
    }

    /// Proposes an entry with the group's time, for a read that waits until the log has reached that time. This is needed even if a write
    /// carries the time, since only the leader's own entry wakes the read.
    func logTimeForRead() { if let time { log(time) } }

    /// Writes the quorum's wall time into a clock reset, or 0 if the clocks disagree. Returns false until the leader knows the log's time,
    /// and has recent readings of the wall clocks.
    private func addWallTime(to command: inout [UInt8]) -> Bool {
        switch wallTime() {
        case .unknown: return false
        case .disputed: SessionCommand.write(wallTime: 0, into: &command)
        case .agreed(let wall): SessionCommand.write(wallTime: wall, into: &command)
        }
        return term.nextExpiry != 0
    }

    private func log(_ time: UInt64) {
        if proposals.updateTimeOfLast(to: time) { term.loggedTime = max(term.loggedTime, time) } else { propose(removing: [], at: time) }
    }

    /// Proposes the removal of these keys, and returns how many entries that takes.
    @discardableResult private func propose(removing keys: [Key], at time: UInt64) -> Int {
        term.loggedTime = max(term.loggedTime, time)
        let commands: [[UInt8]] = limits.removals(of: keys, at: time, level: level)
        for command in commands { proposals.addOwn(command, of: node) }
        timing.requestIteration()
        return commands.count
    }
}
