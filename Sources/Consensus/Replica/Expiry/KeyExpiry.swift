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
    private enum ExpiredKeySearch {
        /// An ordinary search for expired keys. It starts only if the keys from all but a few earlier searches have been deleted.
        case rateLimited
        /// An extra search, so that keys are deleted faster than clients set new TTLs. It finds only as many expired keys as those writes
        /// require (`KeyRemovalCost`), and does not wait for earlier deletions.
        case keepUpWithTTLWrites
    }

    /// The leader's expiry state, which starts afresh with each ballot.
    private struct LeaderExpiryState {
        var ballot: Ballot?
        /// When the next key expires, or somewhat earlier. 0 until the table has answered, and nil if no key has a TTL.
        var nextKeyExpiryTime: UInt64? = 0
        /// The newest group clock time that this leader has written into a proposed command.
        var newestProposedClockTime: UInt64 = 0
        var runningSearch: ExpiredKeySearch?
        var removalsLagBehindTTLWrites: Bool = false
        /// The voters whose wall clocks steer the group clock. This and `roundTripIfQuorumIsDistant` are refreshed when that clock is
        /// slewed.
        var clockVoters: VoterSet?
        var roundTripIfQuorumIsDistant: TimeSpan?
        /// The group clock's time at the last search for expired keys.
        var lastSearchTime: UInt64 = 0
        /// Whether the next search has to report all expired keys. Normally the table leaves out those that it has already reported.
        var mustSearchAllKeysAgain: Bool = true
        /// One flag for each proposed entry that removes expired keys and is not applied yet, oldest first. A flag is true if its entry is
        /// the last one of a rate-limited search: once it is applied, that search no longer counts as in flight.
        var pendingRemovalEndsSearchFlags: Deque<Bool> = []
        var rateLimitedSearchesInFlight: Int = 0
    }

    /// The most searches for expired keys in flight while no client is active. A search is in flight until its keys have been deleted. With
    /// active clients and a nearby quorum the limit is 1, so that their commands run between the deletions.
    private static let searchesInFlightWhileIdleMax: Int = 8
    /// If the round trip to the quorum is long, the limit on searches in flight is that round trip divided by this.
    private static let roundTripPerSearchInFlight: TimeSpan = .milliseconds(5)
    private static let searchLimitForDistantQuorum: Int = 32
    private static let clientIdleThreshold: TimeSpan = .milliseconds(50)

    private let node: NodeID
    private let limits: ShardLimits
    private let proposals: ProposalQueue
    private let table: any TablePort
    private let timing: any TimingPort
    private let readPermit: ReadPermit
    private var clock = GroupClock()
    private var leaderState = LeaderExpiryState()
    private var lastClientRequestAt: Instant = .zero
    private var hasWarnedOfClockSkew: Bool = false
    var onProblem: (ShardProblem) -> Void = { _ in }

    init(node: NodeID, limits: ShardLimits, proposals: ProposalQueue, table: any TablePort, timing: any TimingPort, readPermit: ReadPermit)
    {
        self.node = node
        self.limits = limits
        self.proposals = proposals
        self.table = table
        self.timing = timing
        self.readPermit = readPermit
    }

    // MARK: The replicas' shared clock for TTLs

    /// The time on the replicas' shared clock for TTLs, in milliseconds since 1970. Nil until this replica has learned it.
    var groupClockTime: UInt64? { groupClockTime(at: timing.now) }

    func groupClockTime(at now: Instant) -> UInt64? { clock.unixMilliseconds(at: now) }

    var clockOffsetFromMonotonic: GroupClock.OffsetFromMonotonic? { clock.offsetFromMonotonic }
    var totalClockSetback: ClockOffset { clock.totalClockSetback }

    /// The time by which keys expire: the group clock's time, less the total by which `DECREE RESETCLOCK` has set it back.
    var expiryClockTime: UInt64? { groupClockTime.map(clock.totalClockSetback.shardTime) }

    /// How far the clock by which keys expire is ahead of this node's wall clock. Nil while the group clock is not set.
    var millisecondsAheadOfWallClock: Int64? {
        expiryClockTime.map { Int64(clamping: $0) - Int64(clamping: timing.wallClockStamp.rawValue) }
    }

    private func quorumWallTime() -> GroupClock.QuorumWallTime {
        clock.record(wallClock: timing.wallClockStamp, of: node, at: timing.now)
        return leaderState.clockVoters.map { clock.quorumWallTime(of: $0, at: timing.now) } ?? .unknown
    }

    private func warnIfAheadOfWallClocks() {
        guard let expiryClockTime, case .agreed(let wall) = quorumWallTime() else { return }
        let lead = Int64(clamping: expiryClockTime) - Int64(clamping: wall)
        if lead < ClockReset.toleratedLeadMilliseconds / 2 { hasWarnedOfClockSkew = false }
        guard lead > ClockReset.toleratedLeadMilliseconds, !hasWarnedOfClockSkew else { return }
        hasWarnedOfClockSkew = true
        onProblem(.expiryClockAheadOfWallClocks(milliseconds: lead))
    }

    /// Returns the message with a clock reading added. A heartbeat gets the group clock's time, for the followers to adopt. A heartbeat
    /// reply or a promise gets this node's wall clock, by which the leader steers the group clock.
    func addingClockReading(to envelope: Envelope) -> Envelope {
        let stamp: Stamp
        switch envelope.message {
        case .heartbeat: stamp = groupClockTime.map(Stamp.init(rawValue:)) ?? .zero
        case .heartbeatReply, .promise: stamp = timing.wallClockStamp
        default: return envelope
        }
        var envelope = envelope
        envelope.clock = stamp
        return envelope
    }

    func recordClockReading(of envelope: Envelope, isLeader: Bool) {
        switch envelope.message {
        case .heartbeat where !isLeader: clock.adoptLeaderTime(envelope.clock, at: timing.now)
        case .heartbeatReply: clock.record(wallClock: envelope.clock, of: envelope.from.node, at: timing.now)
        case .promise: clock.record(wallClock: envelope.clock, of: envelope.from.node, at: timing.now, inPromise: true)
        default: break
        }
    }

    func handleMachinePause() { clock.resetAfterMachinePause() }

    // MARK: Deleting expired keys

    func recordClientRequest(at now: Instant) { lastClientRequestAt = now }

    /// When the next search for expired keys is due, by the group clock. Nil if no key has a TTL, while a search runs, or while too many
    /// earlier searches await the deletion of their keys.
    private var nextSearchDueTime: UInt64? {
        guard leaderState.runningSearch == nil, leaderState.removalsLagBehindTTLWrites || mayStartRateLimitedSearch else { return nil }
        return leaderState.mustSearchAllKeysAgain ? 0 : leaderState.nextKeyExpiryTime
    }

    private var mayStartRateLimitedSearch: Bool {
        guard leaderState.rateLimitedSearchesInFlight > 0 else { return true }
        let nearCount: Int =
            timing.now - max(lastClientRequestAt, readPermit.lastUsedAt) < Self.clientIdleThreshold ? 1 : Self.searchesInFlightWhileIdleMax
        if leaderState.rateLimitedSearchesInFlight < nearCount { return true }
        // Allow more searches only if the round trip to the quorum is long, and no proposal is queued. Otherwise their delete entries would
        // only pile up in the proposal queue.
        guard let roundTrip = leaderState.roundTripIfQuorumIsDistant, proposals.count == 0 else { return false }
        return leaderState.rateLimitedSearchesInFlight
            < min(Int(roundTrip.nanoseconds / Self.roundTripPerSearchInFlight.nanoseconds), Self.searchLimitForDistantQuorum)
    }

    /// Does the leader's periodic work when it is due: slews the group clock towards the quorum's wall clocks, and asks the table for
    /// expired keys.
    func tick(
        under ballot: Ballot, roundTripIfDistant farRoundTrip: @autoclosure () -> TimeSpan?,
        electorate: () -> VoterSet?
    ) {
        let isNew = leaderState.ballot != ballot
        if isNew { leaderState = LeaderExpiryState(ballot: ballot) }
        let now = timing.now
        // While the group clock is not set, the leader can't propose deletions, so keys that the table has already reported may be left
        // over. The clock may also come back with an earlier time. So the next search has to report all expired keys again.
        if clock.unixMilliseconds(at: now) == nil {
            leaderState.mustSearchAllKeysAgain = true
            leaderState.pendingRemovalEndsSearchFlags = []
            leaderState.rateLimitedSearchesInFlight = 0
        }
        if isNew || clock.isSlewDue(at: now), let electorate = electorate() {
            clock.record(wallClock: timing.wallClockStamp, of: node, at: now)
            clock.slewTowardsWallClocks(of: electorate, at: now)
            (leaderState.clockVoters, leaderState.roundTripIfQuorumIsDistant) = (electorate, farRoundTrip())
            warnIfAheadOfWallClocks()
        }
        guard let time = clock.unixMilliseconds(at: now), let dueAt = nextSearchDueTime, dueAt <= time else { return }
        let search: ExpiredKeySearch = mayStartRateLimitedSearch ? .rateLimited : .keepUpWithTTLWrites
        table.findExpiredKeys(
            at: time, includingReported: leaderState.mustSearchAllKeysAgain, onlyToOffsetTTLWrites: search == .keepUpWithTTLWrites)
        leaderState.runningSearch = search
        leaderState.mustSearchAllKeysAgain = false
        leaderState.lastSearchTime = time
    }

    func nextTickAt(under ballot: Ballot?) -> Instant {
        guard ballot != nil, leaderState.ballot == ballot, let dueAt = nextSearchDueTime else { return .distantFuture }
        // If the group clock is not set, as after a machine pause, wake up for the next attempt to set it. Nothing else would wake an idle
        // group.
        if groupClockTime == nil { return clock.nextSlewAt }
        return dueAt > 0 ? clock.monotonicInstant(of: dueAt) : .distantFuture
    }

    func received(_ report: KeyExpiryReport, isLeader: Bool) {
        if report.totalClockSetback.milliseconds > clock.totalClockSetback.milliseconds {
            clock.totalClockSetback = report.totalClockSetback
            // The table has applied a `DECREE RESETCLOCK`, so the group clock has to run further ahead of the wall clocks. Jump there now,
            // since a restarted leader may have set its clock before it knew of the reset.
            if isLeader, case .agreed(let wall) = quorumWallTime() {
                clock.advance(toAtLeast: clock.totalClockSetback.groupTime(of: wall), at: timing.now)
            }
        }
        let isLogAhead = report.newestAppliedEntryTime > groupClockTime ?? .max
        clock.advance(toAtLeast: report.newestAppliedEntryTime, at: timing.now)
        if isLeader, isLogAhead { warnIfAheadOfWallClocks() }
        leaderState.nextKeyExpiryTime = report.nextKeyExpiryTime
        leaderState.removalsLagBehindTTLWrites = report.removalsLagBehindTTLWrites
        guard let expired = report.expiredKeys else { return }
        let search = leaderState.runningSearch.take()
        guard isLeader, !expired.isEmpty else { return }
        proposeRemovals(
            KeyRemovalCost.splitIntoLogEntries(expired, fieldCounts: report.expiredHashFieldCounts), isRateLimited: search == .rateLimited)
    }

    private func proposeRemovals(_ removals: [[Key]], isRateLimited isPaced: Bool) {
        // Date the delete entries no earlier than the search, even if the clock has been slewed back since. With an earlier time, the keys
        // would not count as expired and would stay, and the table would not report them again.
        guard let time = groupClockTime.map({ max($0, leaderState.lastSearchTime) }) else { return }
        let count = removals.reduce(0) { $0 + proposeRemoval(of: $1, at: time) }
        invariant(count > 0, "a search that finds keys leads to an entry")
        leaderState.pendingRemovalEndsSearchFlags += repeatElement(false, count: count - 1)
        leaderState.pendingRemovalEndsSearchFlags.append(isPaced)
        if isPaced { leaderState.rateLimitedSearchesInFlight += 1 }
    }

    func recordKeyRemovalApplied() {
        if leaderState.pendingRemovalEndsSearchFlags.popFirst() == true { leaderState.rateLimitedSearchesInFlight -= 1 }
        invariant(leaderState.rateLimitedSearchesInFlight >= 0, "each paced search ends once")
    }

    // MARK: Writing the clock's time into log entries

    /// Writes the group clock's time into a command whose effect depends on it, such as one that sets a TTL. Returns false if this leader
    /// has not learned the time yet.
    func tryAddGroupClockTime(to command: inout [UInt8]) -> Bool {
        let needsTime = SessionCommand.needsTime(command)
        guard needsTime || leaderState.nextKeyExpiryTime != nil else { return true }
        guard let groupClockTime else { return !needsTime }
        if SessionCommand.isClockReset(command), !tryAddQuorumWallTime(to: &command) { return false }
        if needsTime { LegacyWriteFixes.apply(to: &command) }
        writeGroupClockTime(groupClockTime, into: &command)
        return true
    }

    /// Updates the time in a command that has been held back, so that its wait does not shorten the TTL that it sets. A `DECREE RESETCLOCK`
    /// keeps its old time, which has to match the wall clock reading that it also carries.
    func refreshGroupClockTime(of command: inout [UInt8]) {
        if let groupClockTime, !SessionCommand.isClockReset(command), leaderState.ballot != nil {
            writeGroupClockTime(groupClockTime, into: &command)
        }
    }

    /// Forgets the newest time that was written into a proposal, so that the time is proposed again when needed. This runs when a command
    /// is held back, since the time in that command does not reach the log meanwhile.
    func forgetProposedClockTime() { leaderState.newestProposedClockTime = 0 }

    private func writeGroupClockTime(_ time: UInt64, into command: inout [UInt8]) {
        // If a key has expired since the last proposed time, first propose the current time, so that the command finds that key expired.
        if let next = leaderState.nextKeyExpiryTime, leaderState.newestProposedClockTime < max(next, 1), next <= time {
            proposeClockTime(time)
        }
        guard SessionCommand.needsTime(command) else { return }
        SessionCommand.write(time: time, into: &command)
        leaderState.newestProposedClockTime = max(leaderState.newestProposedClockTime, time)
    }

    /// Whether this replica can tell which keys have expired, as it must to answer reads: its group clock is set, or no key has a TTL. The
    /// newest time in the log is no substitute, since by that time a key that expired while all nodes were down would still exist. A new
    /// leader sets its clock soon.
    var knowsTimeForReads: Bool { clock.isTimeKnown || leaderState.nextKeyExpiryTime == nil }

    /// Whether this replica knows the time well enough to answer this query. A query that reads rows for a transaction across shards always
    /// needs the group clock, even if no key has a TTL yet: the transaction's coordinator computes new expiry times from it.
    func knowsTimeForExpiry(for query: Query) -> Bool {
        guard case .part(let part) = query, part.wantsRows else { return knowsTimeForReads }
        return clock.isTimeKnown
    }

    /// Proposes an entry that carries the current time, for a read that may report a key as expired only once the log has reached that
    /// time. A client's write with the same time would not do: the replica retries such reads only after an entry of the leader itself.
    func proposeClockTimeForWaitingRead() { if let groupClockTime { proposeClockTime(groupClockTime) } }

    /// Writes the time of a quorum's wall clocks into a `DECREE RESETCLOCK` command, or 0 if they disagree. Returns false until the leader
    /// has recent readings of those clocks, and its table has reported the newest time in the log.
    private func tryAddQuorumWallTime(to command: inout [UInt8]) -> Bool {
        switch quorumWallTime() {
        case .unknown: return false
        case .clocksDisagree: SessionCommand.write(wallTime: 0, into: &command)
        case .agreed(let wall): SessionCommand.write(wallTime: wall, into: &command)
        }
        return leaderState.nextKeyExpiryTime != 0
    }

    private func proposeClockTime(_ time: UInt64) {
        if proposals.tryUpdateTimeInLastCommand(to: time) {
            leaderState.newestProposedClockTime = max(leaderState.newestProposedClockTime, time)
        } else {
            proposeRemoval(of: [], at: time)
        }
    }

    /// Proposes the removal of these keys, and returns how many entries that takes.
    @discardableResult private func proposeRemoval(of keys: [Key], at time: UInt64) -> Int {
        leaderState.newestProposedClockTime = max(leaderState.newestProposedClockTime, time)
        let commands = limits.removalCommands(ofExpiredKeys: keys, at: time)
        for command in commands { proposals.addInternalCommand(command, of: node) }
        timing.scheduleEndOfIteration()
        return commands.count
    }
}
