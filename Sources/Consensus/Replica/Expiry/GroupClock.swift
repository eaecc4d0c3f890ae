package import DecreePaxos
import DecreeShardState

/// The time by which a group's keys expire, as one replica knows it (docs/internals/expiry.md).
///
/// The leader decides on it, and its heartbeats tell the others. The time advances with the leader's monotonic clock, and is corrected
/// slowly towards a time that the wall clocks of a quorum have reached. So no single wall clock that is wrong, or is set, lets a key
/// expire early.
package struct GroupClock {
    /// How many nanoseconds the group's time is ahead of this node's monotonic clock. Nil while this replica does not know the time.
    private var lead: Int64?
    private var correctedAt = Instant.zero
    /// How many nanoseconds each node's wall clock is ahead of this node's monotonic clock.
    private var wallClockLeads: [NodeID: Int64] = [:]
    private var lastReadingAt: [NodeID: Instant] = [:]
    /// The group's time is meant to be this far ahead of the wall clocks.
    var offset: ClockOffset = .zero
    /// The nodes whose last clock reading came with a Paxos promise. Such a reading is less reliable than one from a heartbeat reply, since
    /// a promise may have been delayed for long.
    private var nodesLastHeardByPromise: Set<NodeID> = []
    /// The deadline at which a leader that does not know the time stops waiting for better readings of wall clocks, and uses those it has.
    private var readingsDeadline: Instant?

    /// A correction makes the time run faster or slower by at most this.
    private static let correctionPerMille: Int64 = 1
    /// How far two monotonic clocks may drift apart.
    private static let driftPerMille: Int64 = 20
    /// The leader corrects the time about this often.
    private static let correctionInterval = TimeSpan.milliseconds(1000)
    private static let firstCorrectionInterval = TimeSpan.milliseconds(10)
    /// If wall clocks differ by more than this, one of them is taken to be wrong.
    private static let wallClockSpreadMax: TimeSpan = .milliseconds(100)
    private static let readingsWaitMax: TimeSpan = .milliseconds(500)
    /// A clock reset uses only wall clock readings that are at most this old, and that agree within this span.
    private static let resetPrecision: TimeSpan = .milliseconds(1000)

    package init() {}

    /// The offset of the group's time from the monotonic clock. With a copy of it, another thread can compute the group's time.
    struct Lead: Equatable {
        fileprivate let nanoseconds: Int64

        func time(at now: Instant) -> UInt64 { UInt64(max(0, now.nanoseconds + nanoseconds) / 1_000_000) }
    }

    /// Nil while this replica does not know the time.
    var knownLead: Lead? { lead.map(Lead.init) }
    var isKnown: Bool { lead != nil }

    /// The group's time in milliseconds since 1970, or nil while this replica does not know it.
    package func time(at now: Instant) -> UInt64? { knownLead?.time(at: now) }

    /// The instant of the monotonic clock at which the group's time reaches `time`.
    package func instant(of time: UInt64) -> Instant {
        guard let lead, time < UInt64(Int64.max / 1_000_000) else { return .distantFuture }
        return Instant(nanoseconds: Int64(time) * 1_000_000 - lead)
    }

    private static func leadOverMonotonicClock(of stamp: Stamp, at now: Instant) -> Int64 {
        Int64(min(stamp.rawValue, UInt64(Int64.max / 2_000_000))) * 1_000_000 - now.nanoseconds
    }

    /// Takes the time from a leader's heartbeat. A delayed heartbeat carries an old time, and must not set the clock back: TTLs
    /// that begin afterwards would expire early under another leader.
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

    /// Moves the group's time forward to `time` if it is behind, as when the log has a later time. Does nothing while the time is unknown.
    package mutating func advance(toAtLeast time: UInt64, at now: Instant) {
        guard let lead else { return }
        self.lead = max(lead, Self.leadOverMonotonicClock(of: Stamp(rawValue: time), at: now))
    }

    var correctionDueAt: Instant { correctedAt + (lead == nil ? Self.firstCorrectionInterval : Self.correctionInterval) }

    package func isCorrectionDue(at now: Instant) -> Bool { now >= correctionDueAt }

    /// Moves a leader's time slightly towards the latest time that a quorum's wall clocks have reached. A leader that does not know the
    /// time yet starts from that time.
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
            // If the clocks disagree, wait for more readings: the slowest clock of a bare quorum may be wrong, or its reading delayed. The
            // group's time would then lag for long, and keys would lose that much of their TTLs when they move to a shard that does not
            // lag.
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

    /// The value that `lead` should have according to one node's wall clock. Nil without a reading from that node.
    private func targetLead(by node: NodeID) -> Int64? {
        wallClockLeads[node].map { $0 + Int64(min(offset.milliseconds, UInt64(Int64.max / 4_000_000))) * 1_000_000 }
    }

    enum WallTime {
        /// Too few nodes have sent their clocks lately, as in a quiescent group.
        case unknown
        case disputed
        case agreed(UInt64)
    }

    /// The time that the wall clocks of a quorum show now.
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

    /// Forgets the time and all clock readings, and keeps only `offset`. They are wrong after a pause of the machine, which stops the
    /// monotonic clock.
    package mutating func resetAfterPause() {
        let kept: ClockOffset = offset
        self = GroupClock()
        offset = kept
    }
}
