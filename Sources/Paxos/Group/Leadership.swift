/// What a leader keeps track of under its ballot.
struct Leadership: Hashable, Sendable {
    let ballot: Ballot
    /// Replies to heartbeats from before this moment do not count for the lease.
    var since: Instant
    /// The first slot proposed under this ballot.
    let first: Slot
    /// The leader's own first entry, after everything that phase 1 reported. Once it is applied, the leader may answer reads. Nil where the
    /// reported entries fill the window of α slots. Then this ballot recovers that window, and another one the rest.
    let ownEntry: Slot?
    /// The last slot proposed.
    var last: Slot
    /// The stamp of `last`.
    var lastStamp: Stamp
    var isReady = false
    var progress: [Progress]
    var nextHeartbeat: Instant
    /// When a heartbeat last left.
    var heartbeatAt: Instant
    /// Since when heartbeats offer quiescence. Nothing has been proposed since.
    var offersSince: Instant?
    var transfer: Transfer?
    /// No handover begins before this moment. A handover that was called off postpones it.
    var transferNotBefore: Instant

    struct Transfer: Hashable, Sendable {
        let target: NodeID
        let deadline: Instant
    }

    struct TimedSlot: Hashable, Sendable {
        let slot: Slot
        let sentAt: Instant
    }

    /// How far one peer has come.
    struct Progress: Hashable, Sendable {
        /// The life that this progress belongs to. Its successor has acknowledged nothing, and gets a progress of its own.
        let life: Life
        /// The last slot that the peer has acknowledged under this ballot.
        var acknowledged: Slot
        /// The next slot to send.
        var next: Slot
        var flightBytes = 0
        /// The limit on `flightBytes`. A resend lowers it, and each further acknowledgement doubles it.
        var flightBytesMax: Int
        var sentAt: Instant
        /// When the oldest unacknowledged message became the oldest. That is when it was sent with nothing before it, or when the one
        /// before it was acknowledged.
        var oldestAt: Instant
        var timeout: RetryTimeout
        /// The newest slot ever sent.
        var sentUpTo: Slot
        /// The slot whose round trip is measured. It was sent only once. With several copies, nobody could tell which one an answer is to.
        var timed: TimedSlot?
        /// The newest `sentAt` of this leader's heartbeats that the peer has echoed.
        var echoed: Instant?
        var repliedAt: Instant?
        /// Whether the peer has taken the present offer of quiescence.
        var isQuiescent = false
        /// What was acknowledged as of the last reply that could have seen everything sent. The same number twice means loss.
        var seenAcknowledged: Slot?
        /// The last slot after which the peer reported a gap, and the leader resent what follows.
        var gapFilledAfter: Slot?
        var gapFilledAt = Instant.zero
        /// Since when the peer has kept up. `mark` is what the leader had applied at `markedAt`. The peer keeps up if it has applied each
        /// mark by the time of the next.
        var currentSince: Instant?
        var mark = Slot.none
        var markedAt = Instant.zero
        var appliedUpTo = Slot.none
        /// The last `HeartbeatReply.storedUpTo`.
        var storedUpTo = Slot.none
        /// Whether the peer's disk had room for more than its reserve.
        var hasRoom = true
        /// How many voters the peer has streams with, itself included, as it last said. 0 where it never did.
        var reach = 0
        /// Since when the peer has reached more voters than this leader.
        var reachesMoreSince: Instant?
        /// The highest level that the peer's program supports, as it last said.
        var supportedLevel = FeatureLevel.first
        /// The peer's newest probe.
        var probe: Instant?
        /// The boot of the peer on whose clock the probe was read.
        var probeBoot = Boot.unknown
        /// A probe of the same boot that waits for a quorum's proof of leadership from after its arrival. Newer probes do not replace it.
        /// Otherwise none would ever be answered where there is no lease.
        var waitingProbe: Instant?
        /// When `waitingProbe` arrived.
        var waitingSince = Instant.zero

        var node: NodeID { life.node }
    }

    var deadline: Instant {
        transfer.map { min($0.deadline, nextHeartbeat) } ?? nextHeartbeat
    }

    func index(of node: NodeID) -> Int? { progress.firstIndex { $0.node == node } }

    func index(of life: Life) -> Int? { progress.firstIndex { $0.life == life } }
}
