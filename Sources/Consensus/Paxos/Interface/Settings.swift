/// Who answers linearizable reads.
package enum ReadMode: String, Hashable, Sendable, CaseIterable {
    /// The leader, under its lease.
    case lease
    /// The leader, without a lease. Every read asks a quorum.
    case quorum
    /// The leader, and each full voter under a read lease.
    case everywhere
}

/// The durations and limits of a group. Leases are counted on `CLOCK_BOOTTIME`.
package struct Settings: Hashable, Sendable {
    /// How often a leader sends heartbeats. Several fit into an election timeout, so that some may be lost.
    package var heartbeatInterval = TimeSpan.milliseconds(50)
    /// A leader that has sent no entries for this long sends half as many heartbeats.
    package var idleThreshold = TimeSpan.milliseconds(2000)
    /// A leader that has sent no entries for this long offers quiescence. Waking costs nothing, so this is short.
    package var quiescenceThreshold = TimeSpan.milliseconds(150)
    /// The longest time for which a quiescent group sends no heartbeats of its own. They carry the clock by which keys expire.
    package var quiescenceDurationMax = TimeSpan.milliseconds(60_000)
    /// The longest lease, during which the leader answers reads without asking a quorum. A restarted replica always waits until such a
    /// lease must have expired.
    package var lease = TimeSpan.milliseconds(300)
    /// A busy leader asks for a lease of one heartbeat interval, plus 1.5 round trips, plus this margin.
    package var leaseMargin = TimeSpan.milliseconds(30)
    package var reads: ReadMode = .lease
    /// How much faster or slower than true time a clock may run, in parts per thousand.
    package var clockDriftPerMille: Int64 = 10
    /// The largest random time that is added to a follower's election timeout, so that two rarely become candidates simultaneously.
    package var electionJitter = TimeSpan.milliseconds(80)
    /// How long a candidate waits for a quorum before it retries under a higher ballot. An arriving promise or fetch extends it.
    package var candidacyTimeout = TimeSpan.milliseconds(400)
    /// The limit on the extra time that a candidate waits for a distant quorum, whose answers to its last attempt came too late.
    package var roundTripMax = TimeSpan.milliseconds(2000)
    /// How long a transfer of several messages waits for the next one before it fails. One message must cross the link in this time.
    package var transferTimeout = TimeSpan.milliseconds(5000)
    /// How long the next part of a promise may take before the candidate asks for it again. This doubles each time.
    package var promisePartTimeout = TimeSpan.milliseconds(1000)
    /// A leader steps down after this long without a ledger sync, or without progress of its table while a follower's table advances.
    package var stallLimit = TimeSpan.milliseconds(1000)
    /// How long the preferred leader must have kept up before leadership moves to it.
    package var stableTimeBeforeHandover = TimeSpan.milliseconds(1000)
    /// How long a leader refuses commands for a handover before it cancels the handover.
    package var handoverTimeout = TimeSpan.milliseconds(500)
    /// How long a peer must have had streams with more voters than the leader before leadership moves to it. The two ends of a broken
    /// stream notice it within a second of each other.
    package var connectivityStableTime = TimeSpan.milliseconds(1500)
    package var introductionInterval = TimeSpan.milliseconds(100)
    /// How long a leader works on a change of members after the last request for it.
    package var memberRequestTimeout = TimeSpan.milliseconds(5000)
    package var fetchTimeout = TimeSpan.milliseconds(300)
    /// How long a new chosen index may wait to be stored along with another write. After that it gets a write of its own, so an idle node's
    /// ledger soon shows acknowledged writes as chosen.
    package var chosenIndexWriteDelay = TimeSpan.milliseconds(100)
    /// Under steady writes, the stored chosen index lags by fewer slots than this. After a restart, those slots must be chosen again.
    package var chosenIndexLagSlotsMax = 512
    /// Under steady writes, the longest time for which the stored chosen index may lag.
    package var chosenIndexLagTimeMax = TimeSpan.milliseconds(100)

    /// α: slot *s* is governed by the configuration chosen at or below *s − α*. It also bounds the slots in flight. Every release
    /// bootstraps groups with this value. A value in the group's log takes precedence.
    package var alpha = 4096
    /// The highest feature level that this replica supports. It is below `newest` only when an older release is simulated.
    package var supportedLevel = FeatureLevel.newest
    /// The most bytes of entries in one message, unless a single entry is larger.
    package var messageBytesMax = 1 << 20
    /// The most bytes of entries that are sure to go by datagram. Longer messages may go by stream, which is slower but hardly loses any.
    package var datagramBytesMax = 1000
    /// A message with this many bytes of entries does not fit into a datagram, so it is always sent by stream.
    package var streamedMessageBytesMin = 2000
    /// The most bytes of unacknowledged entries in flight to one peer.
    package var bytesInFlightMax = 8 << 20
    /// How many applied entries are kept in memory for followers that are slightly behind.
    package var retainedEntriesMax = 4096
    package var retainedBytesMax = 4 << 20
    /// A leader takes no commands while its log in memory holds more bytes than this. The next leader may have to recover all of them over
    /// a connection.
    package var leaderLogBytesMax = 32 << 20
    /// Under a memory limit, a follower whose table is behind takes no entries while its log in memory holds more bytes than this.
    package var followerLogBytesMax = Int.max
    /// The most entries that may be queued at the table, and not applied yet.
    package var applyQueueEntriesMax = 4096

    /// The most no-operations that a leader has open at a time. It proposes them so that a new configuration takes effect soon.
    package var noOperationsInFlightMax = 512

    /// Whether a leader slows writes for a follower that would not catch up otherwise.
    package var throttlesWritesForCatchUp = true
    /// Whether a replica that grants a pre-vote postpones its own, and whether a leader backs off. Safety depends on neither this nor
    /// `throttlesWritesForCatchUp`, so the state explorer turns both off.
    package var isBackoffEnabled = true
    /// The current multiplier of the timeouts with which a replica waits for its peers. It does not lengthen leases.
    var backoff: Int64 = 1
    /// How badly this node is starved of CPU. Normally 1, it grows each time the process stalls for longer than an election timeout.
    var starvationFactor: Int64 = 1

    package init() {}

    /// When the next heartbeat is due. The leaders on a machine align their heartbeats to a few moments per interval, so that those for one
    /// peer share a datagram. With a single moment, the datagrams of a thousand groups would overflow the peer's socket buffer.
    func nextHeartbeatTime(of incarnation: Incarnation, after now: Instant, _ interval: TimeSpan) -> Instant {
        let interval = interval.nanoseconds
        guard interval > 0 else { return now }
        let offset = interval / Self.heartbeatPhaseCount * Int64(incarnation.rawValue % UInt64(Self.heartbeatPhaseCount))
        return Instant(nanoseconds: ((now.nanoseconds - offset) / interval + 1) * interval + offset)
    }

    private static let heartbeatPhaseCount: Int64 = 4

    /// How long a follower must honour a lease that it has granted. The lease is stretched by the worst clock drift: a slow clock at the
    /// leader, and a fast one at the follower.
    package func grantDuration(for lease: TimeSpan) -> TimeSpan {
        TimeSpan(nanoseconds: lease.nanoseconds * (1000 + clockDriftPerMille) / (1000 - clockDriftPerMille) + 1)
    }

    package var usesLeases: Bool { reads != .quorum }

    /// The duration of a read lease for a follower whose probe arrived at `moment`. Nil if none may be granted. The holder, the leader, and
    /// the other voters whose grants are in force have to be a quorum for the whole duration.
    /// - Parameter otherGrants: the end times of the leases that those other voters have granted.
    /// - Parameter grantsNeeded: how many followers make a quorum with the leader.
    func readLease(from moment: Instant, otherGrants: @autoclosure () -> [Instant], grantsNeeded: Int) -> TimeSpan? {
        guard grantsNeeded > 1 else { return lease }
        guard let end = otherGrants().sorted(by: >).dropFirst(grantsNeeded - 2).first, end > moment else { return nil }
        return min(lease, end - moment)
    }

    /// How long a follower waits without leader contact before it may become a candidate. By then its own grant is over.
    package var electionTimeout: TimeSpan { baseElectionTimeout * backoff }

    /// The election timeout without back-off.
    var baseElectionTimeout: TimeSpan { grantDuration(for: lease) }

    /// The time that the back-off adds to each timeout. A quiescent group also tolerates an expired lease for this long: on an overloaded
    /// node, it is the heartbeats of active groups that delay the renewal.
    var backoffExtraTime: TimeSpan { baseElectionTimeout * (backoff - 1) }

    /// The delay that a CPU-starved node reports to its leaders as if it were its disk's sync time. Zero on any other node.
    var starvationDelay: TimeSpan { baseElectionTimeout * (starvationFactor - 1) }

    /// The size from which an entry counts as long. An event loop copies such an entry several times, and sends no heartbeat meanwhile.
    package static let largeEntryBytesMin: Int = 8 << 20

    /// The stall limit for a log of `byteCount` bytes. It grows with the size, since even a healthy disk needs longer for long entries.
    func stallLimit(holding byteCount: Int) -> TimeSpan { stallLimit * Int64(1 + byteCount / (12 << 20)) }

    /// A peer that has sent nothing for this long counts as silent.
    var peerTimeout: TimeSpan { baseElectionTimeout * 2 + backoffExtraTime }

    /// How long a message may take on the slowest supported link, which carries `messageBytesMax` in `transferTimeout`. It is at least
    /// `peerTimeout`, since a stream stalls for about that long while it repairs its own losses.
    func transitTimeMax(byteCount: Int) -> TimeSpan {
        max(peerTimeout, transferTimeout / Int64(messageBytesMax) * Int64(min(byteCount, messageBytesMax)))
    }

    /// How long after a process's stream has closed its last messages may still be read.
    var lateMessageWindow: TimeSpan { heartbeatInterval / 2 }

    /// A candidate repeats its requests this often.
    var voteRetryInterval: TimeSpan { heartbeatInterval * 2 * backoff }

    /// The most messages of entries that one fetch may ask for.
    var messagesPerFetchMax: Int { min(max(1, bytesInFlightMax / messageBytesMax), 64) }
}
