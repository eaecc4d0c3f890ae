package import DecreePaxos
import DecreeShardState

/// The clock that a group's replicas share for TTLs, as one replica knows it. The docs call its value the *group's time*
/// (docs/internals/expiry.md).
///
/// The leader runs this clock, and its heartbeats tell the followers. It advances with the leader's monotonic clock, and is slewed towards
/// a time that the wall clocks of a quorum have reached. So a single wall clock that is wrong, or jumps, can't make a key expire early.
package struct GroupClock {
    /// How many nanoseconds this shared clock is ahead of the node's monotonic clock. Nil until this replica has learned the time.
    private var lead: Int64?
    private var correctedAt = Instant.zero
    /// How many nanoseconds each node's wall clock is ahead of this node's monotonic clock.
    private var wallClockLeads: [NodeID: Int64] = [:]
    private var lastReadingAt: [NodeID: Instant] = [:]
    /// The total by which `DECREE RESETCLOCK` has set the time for key expiry back. This clock is not set back itself, so it is kept this
    /// far ahead of the wall clocks.
    var offset: ClockOffset = .zero
    /// The nodes whose last wall clock reading came with a Paxos promise. Such a reading is less reliable than one from a heartbeat reply,
    /// since a promise may have been delayed for a long time.
    private var nodesLastHeardByPromise: Set<NodeID> = []
    /// A leader that has to set this clock for the first time waits for more wall clock readings if the first ones disagree. At this
    /// deadline it uses those that it has.
    private var readingsDeadline: Instant?

    /// Slewing towards the wall clocks makes this clock run faster or slower by at most this many parts in a thousand.
    private static let correctionPerMille: Int64 = 1
    /// The assumed bound on the drift between two nodes' monotonic clocks, in parts in a thousand.
    private static let driftPerMille: Int64 = 20
    /// The leader slews this clock towards the quorum's wall clocks about this often.
    private static let correctionInterval = TimeSpan.milliseconds(1000)
    private static let firstCorrectionInterval = TimeSpan.milliseconds(10)
    /// If two nodes' wall clocks differ by more than this, one of them is taken to be wrong.
    private static let wallClockSpreadMax: TimeSpan = .milliseconds(100)
    private static let readingsWaitMax: TimeSpan = .milliseconds(500)
    /// `DECREE RESETCLOCK` trusts only wall clock readings that are at most this old, and that differ by at most this much.
    private static let resetPrecision: TimeSpan = .milliseconds(1000)

    package init() {}

    /// The difference between the group clock and this node's monotonic clock. With a copy of it, another thread can read the group clock.
    struct Lead: Equatable {
        fileprivate let nanoseconds: Int64

        func time(at now: Instant) -> UInt64 { UInt64(max(0, now.nanoseconds + nanoseconds) / 1_000_000) }
    }

    /// The difference between this clock and the node's monotonic clock. Nil until this replica has learned the time.
    var knownLead: Lead? { lead.map(Lead.init) }
    var isKnown: Bool { lead != nil }

    /// Reads this clock, in milliseconds since 1970. Nil until this replica has learned the time from a leader or from a quorum's wall
    /// clocks.
    package func time(at now: Instant) -> UInt64? { knownLead?.time(at: now) }

    /// The instant of the node's monotonic clock at which this clock will show `time`.
    package func instant(of time: UInt64) -> Instant {
        guard let lead, time < UInt64(Int64.max / 1_000_000) else { return .distantFuture }
        return Instant(nanoseconds: Int64(time) * 1_000_000 - lead)
    }

    private static func leadOverMonotonicClock(of stamp: Stamp, at now: Instant) -> Int64 {
        Int64(min(stamp.rawValue, UInt64(Int64.max / 2_000_000))) * 1_000_000 - now.nanoseconds
    }

    /// Sets a follower's clock from the time in a leader's heartbeat. A delayed heartbeat carries an old time, so the clock goes back no
    /// further than drift can explain. Otherwise, if this follower became leader, the TTLs that it set would expire early under the next
    /// leader.
    package mutating func adoptLeaderTime(_ time: Stamp, at now: Instant) {
        guard time > .zero else { return }
        let received = Self.leadOverMonotonicClock(of: time, at: now)
        let drift = (now - correctedAt).nanoseconds / 1000 * Self.driftPerMille
        lead = lead.map { max($0 - drift, received) } ?? received
        correctedAt = now
    }

    package mutating func record(wallClock: Stamp, of node: NodeID, at now: Instant, inPromise: Bool = false) {
        guard wallClock > .zero else { return }
        wallClockLeads[node] = Self.leadOverMonotonicClock(of: wallClock, at: now)
        lastReadingAt[node] = now
        if inPromise {
            nodesLastHeardByPromise.insert(node)
        } else if !nodesLastHeardByPromise.isEmpty {
            nodesLastHeardByPromise.remove(node)
        }
    }

    /// Moves this clock forward to `time` if it is behind, as when a log entry carries a later time. Does nothing if the clock is not set
    /// yet.
    package mutating func advance(toAtLeast time: UInt64, at now: Instant) {
        guard let lead else { return }
        self.lead = max(lead, Self.leadOverMonotonicClock(of: Stamp(rawValue: time), at: now))
    }

    var correctionDueAt: Instant { correctedAt + (lead == nil ? Self.firstCorrectionInterval : Self.correctionInterval) }

    package func isCorrectionDue(at now: Instant) -> Bool { now >= correctionDueAt }

    /// Slews the leader's clock slightly towards the latest time that a quorum's wall clocks have reached. If the clock is not set yet, it
    /// is set to that time.
    package mutating func correct(by electorate: Electorate, at now: Instant) {
        let sinceLast = now - correctedAt
        correctedAt = now
        let leads = electorate.voters.compactMap(targetLead).sorted(by: >)
        guard leads.count >= electorate.quorum, electorate.quorum > 0 else { return }
        let reached = leads[electorate.quorum - 1]
        if let lead {
            let most = sinceLast.nanoseconds / 1000 * Self.correctionPerMille
            self.lead = lead + min(max(reached - lead, -most), most)
        } else {
            // If the wall clocks disagree, wait for more readings before setting this clock, since the earliest reading may be wrong or
            // delayed. A clock that starts behind catches up only slowly, and keys that move to another shard lose that lag from their
            // TTLs.
            if leads[0] - reached > Self.wallClockSpreadMax.nanoseconds {
                // First wait for a quorum's heartbeat replies, whose readings are fresh. That costs nothing, since a leader without those
                // replies could not get anything chosen either.
                guard
                    electorate.voters.count(where: { wallClockLeads[$0] != nil && !nodesLastHeardByPromise.contains($0) })
                        >= electorate.quorum
                else {
                    return
                }
                let deadline = readingsDeadline ?? now + Self.readingsWaitMax
                readingsDeadline = deadline
                guard now >= deadline else { return }
            }
            lead = reached
        }
    }

    /// The offset from the monotonic clock that this clock should have, going by one node's wall clock. Nil without a reading from that
    /// node.
    private func targetLead(by node: NodeID) -> Int64? {
        wallClockLeads[node].map { $0 + Int64(min(offset.milliseconds, UInt64(Int64.max / 4_000_000))) * 1_000_000 }
    }

    enum WallTime {
        /// Too few nodes have sent their wall clocks lately, as in an idle group that sends no heartbeats.
        case unknown
        case disputed
        case agreed(UInt64)
    }

    /// The current time according to the voters' wall clocks, if a quorum of them agree within `wallClockAgreementTolerance`.
    func wallTime(by electorate: Electorate, at now: Instant) -> WallTime {
        let recent: [NodeID] = electorate.voters.filter { node in lastReadingAt[node].map { now - $0 <= Self.resetPrecision } ?? false }
        let leads: [Int64] = recent.compactMap { wallClockLeads[$0] }.sorted(by: >)
        guard leads.count >= electorate.quorum, electorate.quorum > 0 else { return .unknown }
        for (latest, reached) in zip(leads, leads.dropFirst(electorate.quorum - 1))
        where latest - reached <= Self.resetPrecision.nanoseconds {
            return .agreed(UInt64(max(0, now.nanoseconds + reached) / 1_000_000))
        }
        return .disputed
    }

    /// Forgets the time and all wall clock readings, and keeps only `clockResetOffset`. They are stored relative to the monotonic clock,
    /// which stood still while the machine was paused.
    package mutating func resetAfterPause() {
        let kept: ClockOffset = offset
        self = GroupClock()
        offset = kept
    }
}
