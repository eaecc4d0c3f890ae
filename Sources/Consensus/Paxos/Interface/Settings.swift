/// Who answers linearizable reads.
package enum ReadMode: String, Hashable, Sendable, CaseIterable {
    /// The leader answers them while its lease holds, without asking a quorum.
    case lease
    /// The leader answers them after a quorum has confirmed that it still leads. No lease is used.
    case quorum
    /// The leader answers them, and so does each voter that has a table and holds a read lease.
    case everywhere

    /// The mode of a group for which the cluster file names none. Release 0.7.0 uses leases then, and can't answer rounds.
    package static func byDefault(at level: FeatureLevel = .newest) -> ReadMode { level.hasRounds ? .quorum : .lease }
}

/// The durations and limits of a group. Leases are counted on `CLOCK_BOOTTIME`.
package struct Settings: Hashable, Sendable {
    /// How often a leader sends heartbeats. Several fit into an election timeout, so that some may be lost.
    package var heartbeatInterval = TimeSpan.milliseconds(50)
    /// A leader that has sent no entries for this long sends half as many heartbeats.
    package var idleThreshold = TimeSpan.milliseconds(2000)
    /// A leader that has sent no entries for this long offers to stop the group's heartbeats (quiescence). Resuming them costs nothing, so
    /// this is short.
    package var quiescenceThreshold = TimeSpan.milliseconds(150)
    /// The longest time for which a quiescent group sends no heartbeats of its own. It still needs some, since only they carry the clock by
    /// which keys expire.
    package var quiescenceDurationMax = TimeSpan.milliseconds(60_000)
    /// The longest lease that a leader normally asks for. During a lease it answers reads without asking a quorum. A restarted replica
    /// promises nothing until a lease of this length must have expired.
    package var lease = TimeSpan.milliseconds(300)
    /// A busy leader asks for a lease of one heartbeat interval, plus 1.5 round trips, plus this margin.
    package var leaseMargin = TimeSpan.milliseconds(30)
    /// Nil for the default of the group's feature level.
    package var reads: ReadMode? = .lease
    /// How much faster or slower than true time a clock may run, in parts per thousand.
    package var clockDriftPerMille: Int64 = 10
    /// The largest random time that is added to a follower's election timeout, so that two rarely become candidates simultaneously.
    package var electionJitter = TimeSpan.milliseconds(80)
    /// How long a candidate waits for a quorum before it retries under a higher ballot. Arriving promises or fetched entries extend this.
    package var candidacyTimeout = TimeSpan.milliseconds(400)
    /// The longest round trip that elections adapt to. A candidate whose last attempt was answered too late waits up to this much longer.
    package var roundTripMax = TimeSpan.milliseconds(2000)
    /// How long a transfer of several messages waits for the next one before it fails. One message must cross the link in this time.
    package var transferTimeout = TimeSpan.milliseconds(5000)
    /// How long a candidate waits for the next message of a large promise before it asks again. The wait doubles with each retry.
    package var promisePartTimeout = TimeSpan.milliseconds(1000)
    /// A leader steps down after this long without a ledger sync, or without progress of its table while a follower's table advances.
    package var stallLimit = TimeSpan.milliseconds(1000)
    /// How long the preferred leader must have kept up before leadership moves to it.
    package var stableTimeBeforeHandover = TimeSpan.milliseconds(1000)
    /// How long a handover may take before the leader cancels it. The leader accepts no commands meanwhile.
    package var handoverTimeout = TimeSpan.milliseconds(500)
    /// How long a peer must have had streams with more voters than the leader before leadership moves to it. The two ends of a broken
    /// stream notice it within a second of each other.
    package var connectivityStableTime = TimeSpan.milliseconds(1500)
    package var introductionInterval = TimeSpan.milliseconds(100)
    /// How long a leader keeps working on a change of members after the operator last requested it.
    package var memberRequestTimeout = TimeSpan.milliseconds(5000)
    package var fetchTimeout = TimeSpan.milliseconds(300)
    /// How long a new chosen index may wait to be stored along with another write. After that it gets a write of its own, so an idle node's
    /// ledger soon shows acknowledged writes as chosen.
    package var chosenIndexWriteDelay = TimeSpan.milliseconds(100)
    /// Under steady writes, the chosen index in the ledger lags behind the true one by fewer slots than this. After a restart, those slots
    /// must be chosen again.
    package var chosenIndexLagSlotsMax = 512
    /// Under steady writes, the longest time for which the chosen index in the ledger may lag behind the true one.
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
    /// A follower with unapplied entries accepts no more while its log in memory holds more bytes than this. Set under a memory limit.
    package var followerLogBytesMax = Int.max
    /// The most entries that may be queued at the table, and not applied yet.
    package var applyQueueEntriesMax = 4096

    /// The most no-operations that a leader has in flight. It proposes them to use up the α slots before a new configuration takes effect.
    package var noOperationsInFlightMax = 512

    /// Whether a leader slows writes for a follower that would not catch up otherwise.
    package var throttlesWritesForCatchUp = true
    /// Whether back-off is on: a replica that grants a pre-vote postpones its own, and a leader waits longer after timeouts and handovers.
    /// Safety depends on neither this nor `throttlesWritesForCatchUp`, so the model checker turns both off.
    package var isBackoffEnabled = true
    /// The current multiplier of the timeouts with which a replica waits for its peers. It does not lengthen leases.
    var timeoutBackoffFactor: Int64 = 1
    /// How badly this node is starved of CPU. Normally 1, it grows each time the process stalls for longer than an election timeout.
    var starvationFactor: Int64 = 1

    package init() {}

    /// When the next heartbeat is due. The leaders on a machine align their heartbeats to a few moments per interval, so that those for one
    /// peer share a datagram. If all used the same moment, a thousand groups would overflow the peer's socket buffer.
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

    /// The duration of a read lease for a follower whose probe arrived at `moment`. Nil if none may be granted. The holder, the leader, and
    /// the other voters whose grants are in force have to be a quorum for the whole duration.
    /// - Parameter otherGrants: the end times of the leases that those other voters have granted.
    /// - Parameter grantsNeeded: how many followers make a quorum with the leader.
    func readLease(from moment: Instant, otherGrants: @autoclosure () -> [Instant], followersForQuorum: Int) -> TimeSpan? {
        guard followersForQuorum > 1 else { return lease }
        guard let end = otherGrants().sorted(by: >).dropFirst(followersForQuorum - 2).first, end > moment else { return nil }
        return min(lease, end - moment)
    }

    /// How long a follower waits without leader contact before it may become a candidate. By then its own grant is over.
    package var electionTimeout: TimeSpan { baseElectionTimeout * timeoutBackoffFactor }

    var baseElectionTimeout: TimeSpan { grantDuration(for: lease) }

    /// The time that the back-off adds to each timeout. A group also stays quiescent for this long after its lease has expired: an
    /// overloaded node renews leases late because of its active groups' heartbeats, and waking more groups would add to those.
    var backoffExtraTime: TimeSpan { baseElectionTimeout * (timeoutBackoffFactor - 1) }

    /// The delay that a CPU-starved node reports to its leaders in place of its disk's sync time. Zero unless the node is starved.
    var starvationDelay: TimeSpan { baseElectionTimeout * (starvationFactor - 1) }

    /// The size from which an entry counts as large. The event loop copies such an entry several times, and sends no heartbeat meanwhile.
    package static let largeEntryBytesMin: Int = 8 << 20

    /// How long a ledger sync may take before it counts as stalled, if the log in memory has `byteCount` bytes. Even a healthy disk needs
    /// longer for large entries.
    func stallLimit(holding byteCount: Int) -> TimeSpan { stallLimit * Int64(1 + byteCount / (12 << 20)) }

    /// A peer that has sent nothing for this long counts as silent.
    var peerTimeout: TimeSpan { baseElectionTimeout * 2 + backoffExtraTime }

    /// How long a message may take on the slowest supported link, which carries `messageBytesMax` in `transferTimeout`. It is at least
    /// `peerTimeout`, since a stream stalls for about that long while it repairs its own losses.
    func transitTimeMax(byteCount: Int) -> TimeSpan {
        max(peerTimeout, transferTimeout / Int64(messageBytesMax) * Int64(min(byteCount, messageBytesMax)))
    }

    /// For how long after a peer's stream has closed, messages that the peer sent earlier may still arrive.
    var lateMessageWindow: TimeSpan { heartbeatInterval / 2 }

    /// A candidate repeats its requests this often.
    var voteRetryInterval: TimeSpan { heartbeatInterval * 2 * timeoutBackoffFactor }

    /// The most messages of entries that one fetch may ask for.
    var messagesPerFetchMax: Int { min(max(1, bytesInFlightMax / messageBytesMax), 64) }
}
