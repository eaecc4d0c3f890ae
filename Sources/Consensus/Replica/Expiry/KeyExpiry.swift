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
    private struct BallotState {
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
        var removalsInFlight: Deque<Bool> = []
        var pacedSearchesInFlight: Int = 0
    }

    /// How many paced searches may have removals in flight while no client is active. With active clients and a near quorum only one may,
    /// so that their commands run between two removals.
    private static let idleInFlightMax: Int = 8
    /// With a far quorum, one paced search may have removals in flight for each span of this length in the round trip.
    private static let roundTripPerSearch: TimeSpan = .milliseconds(5)
    private static let farInFlightMax: Int = 32
    private static let clientIdleAfter: TimeSpan = .milliseconds(50)

    private let node: NodeID
    private let limits: ShardLimits
    private let proposals: ProposalQueue
    private let table: any TablePort
    private let timing: any TimingPort
    private let readLease: ReadLease
    private var clock = GroupClock()
    private var ballotState = BallotState()
    private var lastRequestAt: Instant = .zero
    /// The group's feature level as of the last `tick`.
    private var level: FeatureLevel = .v2
    private var hasReportedClockAhead: Bool = false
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
        clock.record(wallClock: timing.stamp, of: node, at: timing.now)
        return ballotState.electorate.map { clock.wallTime(by: $0, at: timing.now) } ?? .unknown
    }

    private func reportIfClockIsAhead() {
        guard let shardTime, case .agreed(let wall) = wallTime() else { return }
        let lead = Int64(clamping: shardTime) - Int64(clamping: wall)
        if lead < ClockReset.toleratedMilliseconds / 2 { hasReportedClockAhead = false }
        guard lead > ClockReset.toleratedMilliseconds, !hasReportedClockAhead else { return }
        hasReportedClockAhead = true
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
        case .heartbeat where !isLeader: clock.adoptLeaderTime(envelope.clock, at: timing.now)
        case .heartbeatReply: clock.record(wallClock: envelope.clock, of: envelope.from.node, at: timing.now)
        case .promise: clock.record(wallClock: envelope.clock, of: envelope.from.node, at: timing.now, inPromise: true)
        default: break
        }
    }

    func pauseNoticed() { clock.resetAfterPause() }

    // MARK: Deleting expired keys

    func recordClientRequest(at now: Instant) { lastRequestAt = now }

    /// The group's time at which the next search is due. Nil if no key has a TTL, or while a search or too many removals are in flight.
    private var searchDueAt: UInt64? {
        guard ballotState.search == nil, ballotState.hasDebt || mayStartPacedSearch else { return nil }
        return ballotState.searchesFromStart ? 0 : ballotState.nextExpiry
    }

    private var mayStartPacedSearch: Bool {
        guard ballotState.pacedSearchesInFlight > 0 else { return true }
        let nearCount: Int = timing.now - max(lastRequestAt, readLease.checkedAt) < Self.clientIdleAfter ? 1 : Self.idleInFlightMax
        if ballotState.pacedSearchesInFlight < nearCount { return true }
        // Allow more only for a far quorum, and while no proposal is queued. Otherwise they would only pile up in the queue.
        guard let roundTrip = ballotState.farRoundTrip, proposals.count == 0 else { return false }
        return ballotState.pacedSearchesInFlight
            < min(Int(roundTrip.nanoseconds / Self.roundTripPerSearch.nanoseconds), Self.farInFlightMax)
    }

    /// Corrects the leader's time and asks the table for expired keys, as far as either is due.
    func tick(under ballot: Ballot, at level: FeatureLevel, farRoundTrip: @autoclosure () -> TimeSpan?, electorate: () -> Electorate?) {
        self.level = level
        let isNew = ballotState.ballot != ballot
        if isNew { ballotState = BallotState(ballot: ballot) }
        let now = timing.now
        // Search from the start once the time is known again. Keys that the table has already reported may be left over: without a time the
        // leader can't propose their removal, and the next time may be earlier.
        if clock.time(at: now) == nil {
            ballotState.searchesFromStart = true
            ballotState.removalsInFlight = []
            ballotState.pacedSearchesInFlight = 0
        }
        if isNew || clock.isCorrectionDue(at: now), let electorate = electorate() {
            clock.record(wallClock: timing.stamp, of: node, at: now)
            clock.correct(by: electorate, at: now)
            (ballotState.electorate, ballotState.farRoundTrip) = (electorate, farRoundTrip())
            reportIfClockIsAhead()
        }
        guard let time = clock.time(at: now), let dueAt = searchDueAt, dueAt <= time else { return }
        let search: Search = mayStartPacedSearch ? .paced : .debt
        table.findExpired(at: time, fromStart: ballotState.searchesFromStart, onlyDebt: search == .debt)
        ballotState.search = search
        ballotState.searchesFromStart = false
        ballotState.searchedAt = time
    }

    /// The next moment at which `tick` has something to do.
    func deadline(under ballot: Ballot?) -> Instant {
        guard ballot != nil, ballotState.ballot == ballot, let dueAt = searchDueAt else { return .distantFuture }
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
            if isLeader, case .agreed(let wall) = wallTime() { clock.advance(toAtLeast: clock.offset.groupTime(of: wall), at: timing.now) }
        }
        let isLogAhead: Bool = report.time > time ?? .max
        clock.advance(toAtLeast: report.time, at: timing.now)
        if isLeader, isLogAhead { reportIfClockIsAhead() }
        ballotState.nextExpiry = report.nextExpiry
        ballotState.hasDebt = report.hasDebt
        guard let expired = report.expiredKeys else { return }
        let search: Search? = ballotState.search.take()
        guard isLeader, !expired.isEmpty else { return }
        propose(removals: ExpiryWork.entries(of: expired, fieldCounts: report.fieldCounts), isPaced: search == .paced)
    }

    private func propose(removals: [[Key]], isPaced: Bool) {
        // Use no earlier time than the search did, although a correction may have set the clock back. Otherwise the entry would not delete
        // the keys, and the table reports each key only once.
        guard let time = time.map({ max($0, ballotState.searchedAt) }) else { return }
        let count: Int = removals.reduce(0) { $0 + propose(removing: $1, at: time) }
        invariant(count > 0, "a search that finds keys leads to an entry")
        ballotState.removalsInFlight += repeatElement(false, count: count - 1)
        ballotState.removalsInFlight.append(isPaced)
        if isPaced { ballotState.pacedSearchesInFlight += 1 }
    }

    func removalApplied() {
        if ballotState.removalsInFlight.popFirst() == true { ballotState.pacedSearchesInFlight -= 1 }
        invariant(ballotState.pacedSearchesInFlight >= 0, "each paced search ends once")
    }

    // MARK: Logging the time

    /// Adds the time to a command whose effect depends on it. Returns false if this leader does not know the time yet.
    func addTime(to command: inout [UInt8], at level: FeatureLevel) -> Bool {
        guard level >= .v2 else { return true }
        let needsTime = SessionCommand.needsTime(command)
        guard needsTime || ballotState.nextExpiry != nil else { return true }
        guard let time else { return !needsTime }
        if SessionCommand.isClockReset(command), !addWallTime(to: &command) { return false }
        if needsTime { Corrections.apply(to: &command, atLevel: level.rawValue) }
        write(time, into: &command)
        return true
    }

    /// Writes the current time into a command that has waited, so that the wait does not use up its TTL. A clock reset keeps its time,
    /// which has to match the wall time in it.
    func renewTime(of command: inout [UInt8]) {
        if let time, !SessionCommand.isClockReset(command), ballotState.ballot != nil { write(time, into: &command) }
    }

    /// Forgets which time has been logged, so that it is logged again when needed. This runs when a command begins to wait, since the time
    /// in that command does not reach the log meanwhile.
    func forgetLoggedTime() { ballotState.loggedTime = 0 }

    private func write(_ time: UInt64, into command: inout [UInt8]) {
        // Log the time first if a key has expired since the last logged time, because the command may depend on that key.
        if let next = ballotState.nextExpiry, ballotState.loggedTime < max(next, 1), next <= time { logTime(time) }
        guard SessionCommand.needsTime(command) else { return }
        SessionCommand.write(time: time, into: &command)
        ballotState.loggedTime = max(ballotState.loggedTime, time)
    }

    /// Whether this replica knows enough about the time to answer reads: it knows the group's time, or no key can expire. The log's time is
    /// no substitute, since a read at it could find a key that expired while all nodes were down. A new leader soon learns the group's
    /// time.
    func knowsTimeForReads(at level: FeatureLevel) -> Bool { clock.isKnown || level < .v2 || ballotState.nextExpiry == nil }

    /// Whether this replica knows enough about the time to answer this query. A read of rows for a transaction across shards always needs
    /// the group's time, even if no key has a TTL yet: the coordinator counts new TTLs from it.
    func knowsTime(for query: Query, at level: FeatureLevel) -> Bool {
        guard case .part(let part) = query, part.wantsRows else { return knowsTimeForReads(at: level) }
        return clock.isKnown
    }

    /// Proposes an entry with the group's time, for a read that waits until the log has reached that time. This is needed even if a write
    /// carries the time, since only the leader's own entry wakes the read.
    func logTimeForRead() { if let time { logTime(time) } }

    /// Writes the quorum's wall time into a clock reset, or 0 if the clocks disagree. Returns false until the leader knows the log's time,
    /// and has recent readings of the wall clocks.
    private func addWallTime(to command: inout [UInt8]) -> Bool {
        switch wallTime() {
        case .unknown: return false
        case .disputed: SessionCommand.write(wallTime: 0, into: &command)
        case .agreed(let wall): SessionCommand.write(wallTime: wall, into: &command)
        }
        return ballotState.nextExpiry != 0
    }

    private func logTime(_ time: UInt64) {
        if proposals.updateTimeOfLast(to: time) {
            ballotState.loggedTime = max(ballotState.loggedTime, time)
        } else {
            propose(removing: [], at: time)
        }
    }

    /// Proposes the removal of these keys, and returns how many entries that takes.
    @discardableResult private func propose(removing keys: [Key], at time: UInt64) -> Int {
        ballotState.loggedTime = max(ballotState.loggedTime, time)
        let commands: [[UInt8]] = limits.removalCommands(of: keys, at: time, level: level)
        for command in commands { proposals.addLeaderCommand(command, of: node) }
        timing.requestIteration()
        return commands.count
    }
}
