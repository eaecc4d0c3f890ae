import DecreePaxos
import DecreeRows
import DecreeShardState
import DequeModule

/// Keeps the group's time, and expires keys while this replica leads (docs/internals/expiry.md).
///
/// Each entry of the log deletes a bounded number of expired keys. An entry also logs the time before any write or read that may depend on a
/// key which has just expired.
final class KeyExpiry {
    private enum Search {
        /// The leader limits how many of these have removals in flight.
        case paced
        /// It finds only what writes owe (`ExpiryWork`), and never waits.
        case debt
    }

    /// What a leader knows under one ballot.
    private struct Term {
        var ballot: Ballot?
        /// When the next key expires, or somewhat earlier. 0 until the table has answered, and nil if no key has a TTL.
        var nextExpiry: UInt64? = 0
        /// The newest time that a proposal carries.
        var loggedTime: UInt64 = 0
        /// Nil unless the table is searching.
        var search: Search?
        var hasDebt: Bool = false
        /// The voters and their distance, as of the last correction of the time.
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

    /// While clients are active and the quorum is near, only one paced removal is in flight, so that their commands run between two removals.
    private static let idleInFlightMax: Int = 8
    /// If the quorum is far, a removal is in flight for each such part of the round trip.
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
    /// As of the last `tick`.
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

    /// Nil while this replica does not know the time.
    var time: UInt64? { time(at: timing.now) }

    func time(at now: Instant) -> UInt64? { clock.time(at: now) }

    var clockLead: GroupClock.Lead? { clock.knownLead }
    var clockOffset: ClockOffset { clock.offset }

    /// The time by which keys expire.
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

    /// Heartbeats carry the group's time. Their replies and promises carry the sender's wall clock.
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

    /// The group's time at which the next search is due. Nil while the search waits for an event.
    private var searchDueAt: UInt64? {
        guard term.search == nil, term.hasDebt || hasPacingBudget else { return nil }
        return term.searchesFromStart ? 0 : term.nextExpiry
    }

    private var hasPacingBudget: Bool {
        guard term.pacedInFlight > 0 else { return true }
        let nearCount: Int = timing.now - max(lastRequestAt, readLease.checkedAt) < Self.clientActivity ? 1 : Self.idleInFlightMax
        if term.pacedInFlight < nearCount { return true }
        // Further removals would only pile up in the queue.
        guard let roundTrip = term.farRoundTrip, proposals.count == 0 else { return false }
        return term.pacedInFlight < min(Int(roundTrip.nanoseconds / Self.spacing.nanoseconds), Self.farInFlightMax)
    }

    /// Corrects the leader's time and asks the table for expired keys, as far as either is due.
    func tick(under ballot: Ballot, at level: FeatureLevel, farRoundTrip: @autoclosure () -> TimeSpan?, electorate: () -> Electorate?) {
        self.level = level
        let isNew = term.ballot != ballot
        if isNew { term = Term(ballot: ballot) }
        let now = timing.now
        // Without the time the leader can't propose removals, and the next time may be earlier. So reported keys may be left.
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
        // After a pause the leader has to find the time again, and nothing else wakes a quiescent group.
        if time == nil { return clock.correctionDueAt }
        return dueAt > 0 ? clock.instant(of: dueAt) : .distantFuture
    }

    func received(_ report: TableExpiry, isLeader: Bool) {
        if report.clockOffset.milliseconds > clock.offset.milliseconds {
            clock.offset = report.clockOffset
            // After a restart, the leader may have begun its time before its table applied the reset.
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
        // A correction may have set the time back since the search. The keys would then stay, and the table names each only once.
        guard let time = time.map({ max($0, term.searchedAt) }) else { return }
        let count: Int = removals.reduce(0) { $0 + propose(removing: $1, at: time) }
        term.removals += repeatElement(false, count: count - 1)
        term.removals.append(isPaced)
        if isPaced { term.pacedInFlight += 1 }
    }

    func removalApplied() {
        if term.removals.popFirst() == true { term.pacedInFlight -= 1 }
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

    /// A command that has waited gets the present time, or its TTL would be used up. The time of a clock reset has to fit its wall time.
    func renewTime(of command: inout [UInt8]) {
        if let time, !SessionCommand.isClockReset(command), term.ballot != nil { write(time, into: &command) }
    }

    /// A command that carries the time has to wait, and so does not bring that time into the log.
    func forgetLoggedTime() { term.loggedTime = 0 }

    private func write(_ time: UInt64, into command: inout [UInt8]) {
        // The command may depend on a key that has expired since the logged time.
        if let next = term.nextExpiry, term.loggedTime < max(next, 1), next <= time { log(time) }
        guard SessionCommand.needsTime(command) else { return }
        SessionCommand.write(time: time, into: &command)
        term.loggedTime = max(term.loggedTime, time)
    }

    /// The log's time may be old, so a read at it could find a key that expired while all nodes were down. A new leader soon learns the group's.
    func hasTimeForReads(at level: FeatureLevel) -> Bool { clock.isKnown || level < .v2 || term.nextExpiry == nil }

    /// A coordinator counts TTLs from the time of the rows that it reads, also if none of them has a TTL yet.
    func hasTime(for query: Query, at level: FeatureLevel) -> Bool {
        guard case .part(let part) = query, part.wantsRows else { return hasTimeForReads(at: level) }
        return clock.isKnown
    }

    /// A read waits until the log has reached the group's time. Only the leader's own entry wakes it, even if a write has that time.
    func logTimeForRead() { if let time { log(time) } }

    /// Returns false until the leader knows the log's time, and has recent readings of the wall clocks.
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

    /// Returns the number of entries.
    @discardableResult private func propose(removing keys: [Key], at time: UInt64) -> Int {
        term.loggedTime = max(term.loggedTime, time)
        let commands: [[UInt8]] = limits.removals(of: keys, at: time, level: level)
        for command in commands { proposals.addOwn(command, of: node) }
        timing.requestIteration()
        return commands.count
    }
}
