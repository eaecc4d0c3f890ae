import Commands
import Paxos
import ShardState

/// Keeps the group's time, and expires keys while this replica leads (docs/protocol.md, "Expiry").
///
/// Each entry of the log deletes a bounded number of expired keys. An entry also logs the time before any write or read that may depend on a
/// key which has just expired.
final class KeyExpiry {
    /// What a leader knows under one ballot.
    private struct Term {
        var ballot: Ballot?
        /// When the next key expires, or somewhat earlier. 0 until the table has answered, and nil if no key has a TTL.
        var nextExpiry: UInt64? = 0
        /// The newest time that a proposal carries.
        var loggedTime: UInt64 = 0
        var isSearching: Bool = false
        /// The time of the last search.
        var searchedAt: UInt64 = 0
        /// The next search also has to report the keys that earlier ones have reported.
        var searchesFromStart: Bool = true
        /// Proposals with expired keys that are not applied yet.
        var removalsInFlight: Int = 0
    }

    /// While clients are active, only one removal is in flight, so that their commands run between two removals.
    private static let removalsInFlightMax: Int = 8
    private static let clientActivity: TimeSpan = .milliseconds(50)

    private let node: NodeID
    private let limits: ShardLimits
    private let proposals: ProposalQueue
    private let table: any TablePort
    private let timing: any TimingPort
    private var clock: GroupClock = GroupClock()
    private var term: Term = Term()
    private var lastRequestAt: Instant = .zero
    /// As of the last `tick`.
    private var level: FeatureLevel = .replicatedSettings

    init(node: NodeID, limits: ShardLimits, proposals: ProposalQueue, table: any TablePort, timing: any TimingPort) {
        self.node = node
        self.limits = limits
        self.proposals = proposals
        self.table = table
        self.timing = timing
    }

    // MARK: The group's time

    /// Nil while this replica does not know the time.
    var time: UInt64? { time(at: timing.now) }

    func time(at now: Instant) -> UInt64? { clock.time(at: now) }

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
        let inFlightMax = timing.now - lastRequestAt < Self.clientActivity ? 1 : Self.removalsInFlightMax
        return term.isSearching || term.removalsInFlight >= inFlightMax ? nil : term.searchesFromStart ? 0 : term.nextExpiry
    }

    /// Corrects the leader's time and asks the table for expired keys, as far as either is due.
    func tick(under ballot: Ballot, at level: FeatureLevel, electorate: () -> Electorate?) {
        self.level = level
        let isNew = term.ballot != ballot
        if isNew { term = Term(ballot: ballot) }
        let now = timing.now
        // Without the time the leader can't propose removals, and the next time may be earlier. So reported keys may be left.
        if clock.time(at: now) == nil { (term.searchesFromStart, term.removalsInFlight) = (true, 0) }
        if isNew || clock.isCorrectionDue(at: now), let electorate = electorate() {
            clock.note(wallClock: timing.stamp, of: node, at: now)
            clock.correct(by: electorate, at: now)
        }
        guard let time = clock.time(at: now), let dueAt = searchDueAt, dueAt <= time else { return }
        table.findExpired(at: time, fromStart: term.searchesFromStart)
        (term.isSearching, term.searchesFromStart, term.searchedAt) = (true, false, time)
    }

    /// The next moment at which `tick` has something to do.
    func deadline(under ballot: Ballot?) -> Instant {
        guard ballot != nil, term.ballot == ballot, let dueAt = searchDueAt else { return .distantFuture }
        // After a pause the leader has to find the time again, and nothing else wakes a quiescent group.
        if time == nil { return clock.correctionDueAt }
        return dueAt > 0 ? clock.instant(of: dueAt) : .distantFuture
    }

    func received(_ report: TableExpiry, isLeader: Bool) {
        clock.reaches(report.time, at: timing.now)
        term.nextExpiry = report.next
        guard let expired = report.expired else { return }
        term.isSearching = false
        guard !expired.isEmpty else { return }
        term.removalsInFlight += 1
        if isLeader { logTime(removing: expired) }
    }

    /// The keys that this replica has removed since its start, because they had expired.
    private(set) var removedCount: Int64 = 0

    func removalApplied(_ outcome: Outcome) {
        term.removalsInFlight = max(0, term.removalsInFlight - 1)
        if case .integer(let count) = outcome { removedCount += count }
    }

    // MARK: Logging the time

    /// Adds the time to a command whose effect depends on it. Returns false if this leader does not know the time yet.
    func addTime(to command: inout [UInt8], at level: FeatureLevel) -> Bool {
        guard level >= .replicatedSettings else { return true }
        let needsTime = SessionCommand.needsTime(command)
        guard needsTime || term.nextExpiry != nil else { return true }
        guard let time else { return !needsTime }
        // The command may depend on a key that has expired since the logged time.
        if let next = term.nextExpiry, term.loggedTime < max(next, 1), next <= time { logTime(removing: []) }
        if needsTime {
            Corrections.apply(to: &command, atLevel: level.rawValue)
            SessionCommand.write(time: time, into: &command)
            term.loggedTime = max(term.loggedTime, time)
        }
        return true
    }

    /// A read waits until the log has reached the group's time.
    func logTimeForRead() { if let time, term.loggedTime < time { logTime(removing: []) } }

    private func logTime(removing keys: [[UInt8]]) {
        guard var time else { return }
        // A correction may have set the time back since the search. The keys would then stay, and the table names each only once.
        if !keys.isEmpty { time = max(time, term.searchedAt) }
        term.loggedTime = max(term.loggedTime, time)
        if keys.isEmpty, proposals.updateTimeOfLast(to: time) { return }
        for command in limits.removals(of: keys, at: time, level: level) { proposals.addOwn(command, of: node) }
        timing.requestIteration()
    }
}
