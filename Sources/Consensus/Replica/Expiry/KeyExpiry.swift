import DecreeInvariants
import DecreePaxos
import DecreeRows
import DecreeShardState
import DequeModule

/// Runs the replicas' shared clock for TTLs (`GroupClock`), and deletes expired keys through the log while this replica leads
/// (docs/internals/expiry.md).
///
/// Replicas read no clock when they apply entries. They expire keys by the newest time that an entry has carried, the *log's time*. So the
/// leader puts the current time into the log before any write or read that may depend on a key which has just expired. It also has the
/// table search for expired keys, and proposes entries that each remove a bounded number of them.
final class KeyExpiry {
    private enum Search {
        /// An ordinary search for expired keys. It starts only if few earlier searches still await the deletion of their keys.
        case paced
        /// An extra search that keeps deletion ahead of the writes that set TTLs. It finds only as many expired keys as those writes call
        /// for (`KeyRemovalCost`), and does not wait for earlier deletions.
        case debt
    }

    /// The leader's expiry state, which starts afresh with each ballot.
    private struct BallotState {
        var ballot: Ballot?
        /// When the next key expires, or somewhat earlier. 0 until the table has answered, and nil if no key has a TTL.
        var nextExpiry: UInt64? = 0
        /// The newest group clock time that this leader has written into a proposed command.
        var loggedTime: UInt64 = 0
        /// The search for expired keys that the table is running, if any.
        var search: Search?
        var hasDebt: Bool = false
        /// The voters whose wall clocks steer the group clock. This and `roundTripIfQuorumIsDistant` are refreshed each time that clock is
        /// slewed.
        var electorate: Electorate?
        var farRoundTrip: TimeSpan?
        /// The group clock's time as of which the last search has looked for expired keys.
        var searchedAt: UInt64 = 0
        /// Whether the next search has to report all expired keys. Normally the table leaves out those that it has already reported.
        var searchesFromStart: Bool = true
        /// One flag for each proposed entry that removes expired keys and is not applied yet, oldest first. It is true for the last entry
        /// of a rate-limited search, which ends that search.
        var removalsInFlight: Deque<Bool> = []
        var pacedSearchesInFlight: Int = 0
    }

    /// A search for expired keys is in flight until the entries that delete its keys are applied. This is the limit on such searches while
    /// no client is active. With active clients and a nearby quorum the limit is 1, so that their commands run between the deletions.
    private static let idleInFlightMax: Int = 8
    /// If the round trip to the quorum is long, the limit on searches in flight is that round trip divided by this.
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

    // MARK: The replicas' shared clock for TTLs

    /// The time on the replicas' shared clock for TTLs, in milliseconds since 1970. Nil until this replica has learned it.
    var time: UInt64? { time(at: timing.now) }

    func time(at now: Instant) -> UInt64? { clock.time(at: now) }

    var clockLead: GroupClock.Lead? { clock.knownLead }
    var clockOffset: ClockOffset { clock.offset }

    /// The time by which keys expire: the group clock's time, less the total by which `DECREE RESETCLOCK` has set it back.
    var shardTime: UInt64? { time.map(clock.offset.shardTime) }

    /// How far the time by which keys expire is ahead of this node's wall clock.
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

    /// Returns the message with a clock reading added. A heartbeat gets the group clock's time, for the followers to adopt. A heartbeat
    /// reply or a promise gets this node's wall clock, by which the leader steers the group clock.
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

    /// When the next search for expired keys is due, by the group clock. Nil if no key has a TTL, while a search runs, or while too many
    /// earlier searches await the deletion of their keys.
    private var searchDueAt: UInt64? {
        guard ballotState.search == nil, ballotState.hasDebt || mayStartPacedSearch else { return nil }
        return ballotState.searchesFromStart ? 0 : ballotState.nextExpiry
    }

    private var mayStartPacedSearch: Bool {
        guard ballotState.pacedSearchesInFlight > 0 else { return true }
        let nearCount: Int = timing.now - max(lastRequestAt, readLease.checkedAt) < Self.clientIdleAfter ? 1 : Self.idleInFlightMax
        if ballotState.pacedSearchesInFlight < nearCount { return true }
        // Allow more searches only if the round trip to the quorum is long, and no proposal is queued. Otherwise their delete entries would
        // only pile up in the proposal queue.
        guard let roundTrip = ballotState.farRoundTrip, proposals.count == 0 else { return false }
        return ballotState.pacedSearchesInFlight
            < min(Int(roundTrip.nanoseconds / Self.roundTripPerSearch.nanoseconds), Self.farInFlightMax)
    }

    /// Does the leader's periodic work when it is due: slews the group clock towards the quorum's wall clocks, and asks the table for
    /// expired keys.
    func tick(under ballot: Ballot, at level: FeatureLevel, farRoundTrip: @autoclosure () -> TimeSpan?, electorate: () -> Electorate?) {
        self.level = level
        let isNew = ballotState.ballot != ballot
        if isNew { ballotState = BallotState(ballot: ballot) }
        let now = timing.now
        // While the group clock is not set, the leader can't propose deletions, so keys that the table has already reported may be left
        // over. The clock may also come back with an earlier time. So the next search has to report all expired keys again.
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
        // If the group clock is not set, as after a machine pause, wake up for the next attempt to set it. Nothing else would wake an idle
        // group.
        if time == nil { return clock.correctionDueAt }
        return dueAt > 0 ? clock.instant(of: dueAt) : .distantFuture
    }

    func received(_ report: TableExpiry, isLeader: Bool) {
        if report.clockOffset.milliseconds > clock.offset.milliseconds {
            clock.offset = report.clockOffset
            // The table has applied a `DECREE RESETCLOCK`, so the group clock has to run further ahead of the wall clocks. Jump there now,
            // since a restarted leader may have set its clock before it knew of the reset.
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
        // Give the entries at least the time of the search, even if the clock has been slewed back since. With an earlier time they would
        // not delete the keys, and the table would not report those keys again.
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

    // MARK: Writing the clock's time into log entries

    /// Writes the group clock's time into a command whose effect depends on it, such as one that sets a TTL. Returns false if this leader
    /// has not learned the time yet.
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

    /// Writes the current time into a command that has waited, so that the wait does not use up its TTL. A `DECREE RESETCLOCK` keeps its
    /// old time, which has to match the wall clock reading that it also carries.
    func renewTime(of command: inout [UInt8]) {
        if let time, !SessionCommand.isClockReset(command), ballotState.ballot != nil { write(time, into: &command) }
    }

    /// Forgets the newest time that was written into a proposal, so that the time is proposed again when needed. This runs when a command
    /// is held back, since the time in that command does not reach the log meanwhile.
    func forgetLoggedTime() { ballotState.loggedTime = 0 }

    private func write(_ time: UInt64, into command: inout [UInt8]) {
        // If a key has expired since the last proposed time, first propose the current time, so that the command finds that key expired.
        if let next = ballotState.nextExpiry, ballotState.loggedTime < max(next, 1), next <= time { logTime(time) }
        guard SessionCommand.needsTime(command) else { return }
        SessionCommand.write(time: time, into: &command)
        ballotState.loggedTime = max(ballotState.loggedTime, time)
    }

    /// Whether this replica can tell which keys have expired, as it must to answer reads: its group clock is set, or no key has a TTL. The
    /// newest time in the log is no substitute, since by that time a key that expired while all nodes were down would still exist. A new
    /// leader sets its clock soon.
    func knowsTimeForReads(at level: FeatureLevel) -> Bool { clock.isKnown || level < .v2 || ballotState.nextExpiry == nil }

    /// Whether this replica knows the time well enough to answer this query. A query that reads rows for a transaction across shards always
    /// needs the group clock, even if no key has a TTL yet: the transaction's coordinator computes new expiry times from it.
    func knowsTime(for query: Query, at level: FeatureLevel) -> Bool {
        guard case .part(let part) = query, part.wantsRows else { return knowsTimeForReads(at: level) }
        return clock.isKnown
    }

    /// Proposes an entry with the current time, for a read that waits until a key's expiry is in the log. This is needed even if a client's
    /// write carries that time too, since only an entry of the leader itself makes the replica retry the read.
    func logTimeForRead() { if let time { logTime(time) } }

    /// Writes the time of a quorum's wall clocks into a `DECREE RESETCLOCK` command, or 0 if they disagree. Returns false until the leader
    /// has recent readings of those clocks, and its table has reported the newest time in the log.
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
