package import DecreePaxos
import DecreeShardState

/// The clock that a group's replicas share for TTLs, as one replica knows it. The docs call its value the *group's time*
/// (docs/internals/expiry.md).
///
/// The leader runs this clock, and its heartbeats tell the followers. It advances with the leader's monotonic clock, and is slewed towards
/// a time that the wall clocks of a quorum have reached. So a single wall clock that is wrong, or jumps, can't make a key expire early.
package struct GroupClock {
    /// How many nanoseconds this shared clock is ahead of the node's monotonic clock. Nil until this replica has learned the time.
    private var nanosecondsAheadOfMonotonic: Int64?
    private var lastAdjustedAt = Instant.zero
    private var wallClockOffsetsFromMonotonic: [NodeID: Int64] = [:]
    private var wallClockLastHeardAt: [NodeID: Instant] = [:]
    /// The total by which `DECREE RESETCLOCK` commands have set the expiry time back. This clock never jumps back. Instead it runs this far
    /// ahead of the wall clocks, and the offset is subtracted when keys are expired.
    var totalClockSetback: ClockOffset = .zero
    /// The nodes whose last wall clock reading came with a Paxos promise. Such a reading is less reliable than one from a heartbeat reply,
    /// since a promise may have been delayed for a long time.
    private var nodesWithReadingFromPromise: Set<NodeID> = []
    /// When a leader that sets this clock for the first time stops waiting for the nodes' wall clock readings to agree, and uses those that
    /// it has. Nil unless they have disagreed.
    private var wallClockAgreementDeadline: Instant?

    /// Slewing towards the wall clocks makes this clock run faster or slower by at most this many parts in a thousand.
    private static let slewRatePerMilleMax: Int64 = 1
    /// The assumed bound on the drift between two nodes' monotonic clocks, in parts in a thousand.
    private static let monotonicDriftPerMilleMax: Int64 = 20
    /// The leader slews this clock towards the quorum's wall clocks about this often.
    private static let slewInterval = TimeSpan.milliseconds(1000)
    private static let retryIntervalWhileTimeUnknown = TimeSpan.milliseconds(10)
    /// If two nodes' wall clocks differ by more than this, one of them is taken to be wrong.
    private static let initialWallClockSkewMax: TimeSpan = .milliseconds(100)
    private static let wallClockAgreementTimeout: TimeSpan = .milliseconds(500)
    /// `DECREE RESETCLOCK` trusts only wall clock readings that are at most this old, and that differ by at most this much.
    private static let quorumWallTimeTolerance: TimeSpan = .milliseconds(1000)

    package init() {}

    /// The difference between the group clock and this node's monotonic clock. With a copy of it, another thread can read the group clock.
    struct OffsetFromMonotonic: Equatable {
        fileprivate let nanoseconds: Int64

        func unixMilliseconds(at now: Instant) -> UInt64 { UInt64(max(0, now.nanoseconds + nanoseconds) / 1_000_000) }
    }

    var offsetFromMonotonic: OffsetFromMonotonic? { nanosecondsAheadOfMonotonic.map(OffsetFromMonotonic.init) }
    var isTimeKnown: Bool { nanosecondsAheadOfMonotonic != nil }

    /// Reads this clock, in Unix milliseconds. Nil until this replica has learned the time from a leader or from a quorum's wall clocks.
    package func unixMilliseconds(at now: Instant) -> UInt64? { offsetFromMonotonic?.unixMilliseconds(at: now) }

    /// The instant of the node's monotonic clock at which this clock will show `time`.
    package func monotonicInstant(of time: UInt64) -> Instant {
        guard let nanosecondsAheadOfMonotonic, time < UInt64(Int64.max / 1_000_000) else { return .distantFuture }
        return Instant(nanoseconds: Int64(time) * 1_000_000 - nanosecondsAheadOfMonotonic)
    }

    private static func offsetFromMonotonicClock(of stamp: Stamp, at now: Instant) -> Int64 {
        Int64(min(stamp.rawValue, UInt64(Int64.max / 2_000_000))) * 1_000_000 - now.nanoseconds
    }

    /// Sets a follower's clock from the time in a leader's heartbeat. A delayed heartbeat carries an old time, so the clock goes back no
    /// further than drift can explain. If it fell behind and this follower became leader, the TTLs that it set would expire early under the
    /// leader after it.
    package mutating func adoptLeaderTime(_ time: Stamp, at now: Instant) {
        guard time > .zero else { return }
        let received = Self.offsetFromMonotonicClock(of: time, at: now)
        let drift = (now - lastAdjustedAt).nanoseconds / 1000 * Self.monotonicDriftPerMilleMax
        nanosecondsAheadOfMonotonic = nanosecondsAheadOfMonotonic.map { max($0 - drift, received) } ?? received
        lastAdjustedAt = now
    }

    package mutating func record(wallClock: Stamp, of node: NodeID, at now: Instant, inPromise: Bool = false) {
        guard wallClock > .zero else { return }
        wallClockOffsetsFromMonotonic[node] = Self.offsetFromMonotonicClock(of: wallClock, at: now)
        wallClockLastHeardAt[node] = now
        if inPromise {
            nodesWithReadingFromPromise.insert(node)
        } else if !nodesWithReadingFromPromise.isEmpty {
            nodesWithReadingFromPromise.remove(node)
        }
    }

    /// Moves this clock forward to `time` if it is behind, as when a log entry carries a later time. Does nothing if the clock is not set.
    package mutating func advance(toAtLeast time: UInt64, at now: Instant) {
        guard let nanosecondsAheadOfMonotonic else { return }
        self.nanosecondsAheadOfMonotonic = max(
            nanosecondsAheadOfMonotonic, Self.offsetFromMonotonicClock(of: Stamp(rawValue: time), at: now))
    }

    var nextSlewAt: Instant {
        lastAdjustedAt + (nanosecondsAheadOfMonotonic == nil ? Self.retryIntervalWhileTimeUnknown : Self.slewInterval)
    }

    package func isSlewDue(at now: Instant) -> Bool { now >= nextSlewAt }

    /// Slews the leader's clock slightly towards the latest time that a quorum's wall clocks have reached. If the clock is not set yet, it
    /// is set to that time.
    package mutating func slewTowardsWallClocks(of electorate: VoterSet, at now: Instant) {
        let sinceLast = now - lastAdjustedAt
        lastAdjustedAt = now
        let leads = electorate.voters.compactMap(targetOffset).sorted(by: >)
        guard leads.count >= electorate.quorumSize, electorate.quorumSize > 0 else { return }
        let reached = leads[electorate.quorumSize - 1]
        if let nanosecondsAheadOfMonotonic {
            let most = sinceLast.nanoseconds / 1000 * Self.slewRatePerMilleMax
            self.nanosecondsAheadOfMonotonic = nanosecondsAheadOfMonotonic + min(max(reached - nanosecondsAheadOfMonotonic, -most), most)
        } else {
            // If the wall clocks disagree, wait for more readings before setting this clock, since the lowest reading may be wrong or
            // delayed. A clock that starts behind catches up only slowly, and a key that moves to another shard meanwhile expires early by
            // that lag.
            if leads[0] - reached > Self.initialWallClockSkewMax.nanoseconds {
                // First wait for a quorum's heartbeat replies, whose readings are fresh. That costs nothing, since a leader without those
                // replies could not get anything chosen either.
                guard
                    electorate.voters.count(where: { wallClockOffsetsFromMonotonic[$0] != nil && !nodesWithReadingFromPromise.contains($0) }
                    )
                        >= electorate.quorumSize
                else {
                    return
                }
                let deadline = wallClockAgreementDeadline ?? now + Self.wallClockAgreementTimeout
                wallClockAgreementDeadline = deadline
                guard now >= deadline else { return }
            }
            nanosecondsAheadOfMonotonic = reached
        }
    }

    /// The value that `nanosecondsAheadOfMonotonic` should have according to one node's wall clock. Nil without a reading from that node.
    private func targetOffset(byWallClockOf node: NodeID) -> Int64? {
        wallClockOffsetsFromMonotonic[node].map {
            $0 + Int64(min(totalClockSetback.milliseconds, UInt64(Int64.max / 4_000_000))) * 1_000_000
        }
    }

    enum QuorumWallTime {
        /// Too few nodes have sent their wall clocks lately, as in an idle group that sends no heartbeats.
        case unknown
        case clocksDisagree
        case agreed(UInt64)
    }

    /// The current time according to the voters' wall clocks, if a quorum of them agree within `quorumWallTimeTolerance`.
    func quorumWallTime(of electorate: VoterSet, at now: Instant) -> QuorumWallTime {
        let recent: [NodeID] = electorate.voters.filter { node in
            wallClockLastHeardAt[node].map { now - $0 <= Self.quorumWallTimeTolerance } ?? false
        }
        let leads = recent.compactMap { wallClockOffsetsFromMonotonic[$0] }.sorted(by: >)
        guard leads.count >= electorate.quorumSize, electorate.quorumSize > 0 else { return .unknown }
        for (latest, reached) in zip(leads, leads.dropFirst(electorate.quorumSize - 1))
        where latest - reached <= Self.quorumWallTimeTolerance.nanoseconds {
            return .agreed(UInt64(max(0, now.nanoseconds + reached) / 1_000_000))
        }
        return .clocksDisagree
    }

    /// Forgets the time and all wall clock readings, and keeps only `totalClockSetback`. They are stored relative to the monotonic clock,
    /// which stood still while the machine was paused.
    package mutating func resetAfterMachinePause() {
        let kept = totalClockSetback
        self = GroupClock()
        totalClockSetback = kept
    }
}
