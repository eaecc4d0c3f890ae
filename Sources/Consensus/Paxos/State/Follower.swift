/// What a leader knows of one follower, from its heartbeat replies.
struct Follower: Hashable, Sendable {
    /// The follower's node and incarnation. A new incarnation on that node has acknowledged nothing yet, and gets a new `Follower` record.
    let memberID: MemberID
    var window: SendWindow
    var readLeaseState = FollowerReadLease()
    var catchUpThrottle = CatchUpThrottle()
    /// The slot up to which the follower will be allowed to count votes itself. The leader sends that permission, a `Mark`, once it has
    /// synced the slot.
    var unsentMarkSlot: Slot?
    /// Whether the follower has accepted the current offer of quiescence.
    var isQuiescent = false
    /// The newest `Heartbeat.sentAt` that the follower has echoed.
    private(set) var echoedSendTime: Instant?
    private(set) var grantedLeaseEnd: Instant?
    /// When a learner that waits for its first snapshot last introduced itself. It does not answer heartbeats yet.
    var introducedAt: Instant?
    private(set) var repliedAt: Instant?
    private(set) var appliedUpTo = Slot.none
    private(set) var storedUpTo = Slot.none
    private(set) var hasFreeSpace = true
    /// The follower's disk sync time, as last reported. Nil if it never reported one.
    private(set) var syncTime: TimeSpan?
    private(set) var supportedLevel = FeatureLevel.floor
    /// How many voters the follower is connected to, as last reported. 0 if it never reported that.
    private(set) var connectedVoterCount = 0
    /// Since when the follower has been connected to more voters than the leader.
    private(set) var betterConnectedSince: Instant?
    /// Since when the follower's table has kept up with the leader's.
    private(set) var caughtUpSince: Instant?
    /// Whether, in its last reply, the follower's applied index was more than α slots behind the leader's.
    private var isFarBehind = false
    /// Since when the follower's applied index has been ahead of the leader's.
    private var aheadOfLeaderSince: Instant?
    private var leaderAppliedSample = Slot.none
    private var leaderAppliedSampledAt = Instant.zero
    /// The follower's newest clock reading (`HeartbeatReply.probe`), taken in the process `probeBoot`.
    private var probe: Instant?
    private var probeBoot = Boot.unknown
    /// A clock reading of the follower that the leader may echo once a quorum has confirmed its leadership after `awaitingProbeArrivedAt`.
    /// Newer readings do not replace it: without a lease, the newest would always be too recent to echo.
    private var probeAwaitingQuorum: Instant?
    private var awaitingProbeArrivedAt = Instant.zero

    init(memberID: MemberID, window: SendWindow) {
        self.memberID = memberID
        self.window = window
    }

    var node: NodeID { memberID.node }
    var acknowledged: Slot { window.acknowledged }

    /// The round trip time of the newest answered heartbeat.
    var roundTrip: TimeSpan {
        guard let echoedSendTime, let repliedAt else { return .zero }
        return repliedAt - echoedSendTime
    }

    func hasReplied(within span: TimeSpan, at now: Instant) -> Bool { repliedAt.map { now - $0 <= span } ?? false }

    /// Whether the follower has answered one of this group's own heartbeats within `span`. Unlike `hasReplied`, this ignores replies to the
    /// node's shared heartbeats, which say nothing about the follower's state.
    func hasAnsweredGroupHeartbeat(within span: TimeSpan, at now: Instant) -> Bool { now - leaderAppliedSampledAt <= span }

    /// Whether the follower has replied under this ballot, and then stopped.
    func hasGoneSilent(at now: Instant, _ settings: Settings) -> Bool {
        repliedAt != nil && !hasReplied(within: settings.peerTimeout, at: now)
    }

    var isCurrent: Bool { caughtUpSince != nil && !isFarBehind }

    /// Whether the follower is fit to lead or to vote: it has kept up for a while, and has replied just now.
    func isStablyCaughtUp(at now: Instant, _ settings: Settings) -> Bool {
        guard let caughtUpSince, isCurrent else { return false }
        return now - caughtUpSince >= allowedLag(settings) * 2
            && hasReplied(within: settings.heartbeatInterval * 4 * settings.timeoutBackoffFactor, at: now)
    }

    /// Records a heartbeat reply. `lease` is the duration that the heartbeat asked for, and `boot` is the follower's current process.
    mutating func record(_ reply: HeartbeatReply, lease: TimeSpan, boot: Boot, _ settings: Settings, at now: Instant) {
        if hasGoneSilent(at: now, settings) {
            caughtUpSince = nil
            catchUpThrottle = CatchUpThrottle()
        }
        grantedLeaseEnd = max(grantedLeaseEnd ?? reply.sentAt, reply.sentAt + lease)
        echoedSendTime = max(echoedSendTime ?? reply.sentAt, reply.sentAt)
        repliedAt = now
        appliedUpTo = max(appliedUpTo, reply.appliedUpTo)
        storedUpTo = reply.storedUpTo ?? .none
        hasFreeSpace = reply.hasFreeSpace
        supportedLevel = reply.supportedLevel
        // Keep the last known count if the reply has none, as in version 3 of the wire protocol.
        if reply.connectedVoterCount > 0 { connectedVoterCount = Int(reply.connectedVoterCount) }
        syncTime = reply.syncTime ?? syncTime
        // A reboot of the follower's machine resets its clock, so probes of two boots are not comparable.
        if probeBoot != boot {
            probe = nil
            probeAwaitingQuorum = nil
            probeBoot = boot
        }
        probe = max(probe ?? reply.probe, reply.probe)
        if probeAwaitingQuorum == nil {
            probeAwaitingQuorum = reply.probe
            awaitingProbeArrivedAt = now
        }
    }

    /// Updates whether the follower keeps up: it must have applied what the leader had applied `allowedLag` ago. So a follower with a
    /// stalled ledger or table does not keep up, however few entries it lacks, and leadership does not move to it.
    ///
    /// Lagging by more than α slots does not reset `caughtUpSince`, since a distant follower does that after each burst of writes.
    mutating func updateLagAndConnectivity(leaderApplied: Slot, leaderConnectivity: Int, _ settings: Settings, at now: Instant) {
        betterConnectedSince = connectedVoterCount > leaderConnectivity ? betterConnectedSince ?? now : nil
        aheadOfLeaderSince = appliedUpTo > leaderApplied ? aheadOfLeaderSince ?? now : nil
        isFarBehind = appliedUpTo.distance(to: leaderApplied) > settings.alpha
        // While a follower is still catching up, set it no target, so that it counts as caught up as soon as it is within α slots.
        if isFarBehind, caughtUpSince == nil {
            leaderAppliedSample = .none
        } else if now - leaderAppliedSampledAt >= allowedLag(settings) {
            caughtUpSince = appliedUpTo >= leaderAppliedSample ? caughtUpSince ?? now : nil
            leaderAppliedSample = leaderApplied
            leaderAppliedSampledAt = now
        }
    }

    /// How long a follower may lag and still count as keeping up. This exceeds a round trip, since no reply can be more recent than that.
    private func allowedLag(_ settings: Settings) -> TimeSpan { max(settings.stableTimeBeforeHandover / 2, roundTrip * 3 / 2) }

    func isAhead(of leaderApplied: Slot, for span: TimeSpan, at now: Instant) -> Bool {
        appliedUpTo > leaderApplied && aheadOfLeaderSince.map { now - $0 >= span } ?? false
    }

    /// Returns the follower's clock reading for the next heartbeat to echo. With `needsNoConfirmation`, that is the newest reading.
    /// Otherwise it must have arrived before a quorum last confirmed the leader.
    mutating func takeProbeToEcho(of boot: Boot?, quorumConfirmedAt: Instant?, needsNoConfirmation: Bool) -> Instant? {
        let isConfirmed = quorumConfirmedAt.map { $0 >= awaitingProbeArrivedAt } ?? false
        defer { if isConfirmed { probeAwaitingQuorum = nil } }
        guard probeBoot == boot else { return nil }
        return needsNoConfirmation ? probe : isConfirmed ? probeAwaitingQuorum : nil
    }

    /// Records the follower's reply to a shared heartbeat, which the node sends on behalf of all its quiescent groups.
    mutating func recordSharedHeartbeatReply(echoedSendTime: Instant, grantedLeaseEnd: Instant, repliedAt: Instant) {
        self.echoedSendTime = echoedSendTime
        self.grantedLeaseEnd = grantedLeaseEnd
        self.repliedAt = repliedAt
    }

    mutating func forgetLeaseGrant() {
        echoedSendTime = nil
        grantedLeaseEnd = nil
    }
}
