/// What a leader knows of one follower, from its heartbeat replies.
struct Follower: Hashable, Sendable {
    /// The follower's node and incarnation. A later incarnation has acknowledged nothing, so it gets a `Follower` of its own.
    let memberID: MemberID
    var window: SendWindow
    var readLeaseState = FollowerReadLease()
    var catchUpThrottle = CatchUpThrottle()
    /// The slot that the follower may learn early. The leader sends it a `Mark` once its own write of that slot is synced.
    var awaitedMark: Slot?
    /// Whether the follower has accepted the current offer of quiescence.
    var isQuiescent = false
    /// The newest `Heartbeat.sentAt` that the follower has echoed.
    private(set) var echoedSendTime: Instant?
    /// The end of the lease that the follower has granted.
    private(set) var grantEnd: Instant?
    /// When a learner that waits for its first snapshot last introduced itself. It does not answer heartbeats yet.
    var introducedAt: Instant?
    private(set) var repliedAt: Instant?
    private(set) var appliedUpTo = Slot.none
    private(set) var storedUpTo = Slot.none
    private(set) var hasFreeSpace = true
    /// The last `HeartbeatReply.syncTime`. Nil if the follower never reported one.
    private(set) var syncTime: TimeSpan?
    private(set) var supportedLevel = FeatureLevel.floor
    /// The last `HeartbeatReply.connectedVoterCount`. 0 if the follower never reported one.
    private(set) var connectedVoterCount = 0
    /// Since when the follower has been connected to more voters than the leader.
    private(set) var betterConnectedSince: Instant?
    /// Since when the follower's table has kept up with the leader's.
    private(set) var caughtUpSince: Instant?
    /// Whether, in its last reply, the follower's applied index was more than α slots behind the leader's.
    private var isFarBehind = false
    /// Since when the follower has applied more than the leader.
    private var aheadOfLeaderSince: Instant?
    /// What the leader had applied at `leaderAppliedSampledAt`.
    private var leaderAppliedSample = Slot.none
    private var leaderAppliedSampledAt = Instant.zero
    /// The follower's newest clock reading (`HeartbeatReply.probe`), taken in the process `probeBoot`.
    private var probe: Instant?
    private var probeBoot = Boot.unknown
    /// A clock reading that can be echoed once a quorum confirms this leader after `waitingProbeArrivedAt`. Newer readings do not replace it, or a
    /// leader without a lease would never echo one.
    private var waitingProbe: Instant?
    private var waitingProbeArrivedAt = Instant.zero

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

    /// Like `hasReplied`, but counts only the group's own heartbeats. Replies to the node's shared heartbeats carry no follower state.
    func hasReported(within span: TimeSpan, at now: Instant) -> Bool { now - leaderAppliedSampledAt <= span }

    /// Whether the follower has replied under this ballot, and then stopped.
    func hasGoneSilent(at now: Instant, _ settings: Settings) -> Bool {
        repliedAt != nil && !hasReplied(within: settings.peerTimeout, at: now)
    }

    var isCurrent: Bool { caughtUpSince != nil && !isFarBehind }

    /// Whether the follower is fit to lead or to vote: it has kept up for a while, and has replied just now.
    func isStablyCaughtUp(at now: Instant, _ settings: Settings) -> Bool {
        guard let caughtUpSince, isCurrent else { return false }
        return now - caughtUpSince >= allowedLag(settings) * 2
            && hasReplied(within: settings.heartbeatInterval * 4 * settings.backoff, at: now)
    }

    /// - Parameter boot: the follower's current boot.
    /// - Parameter lease: the lease duration that the answered heartbeat asked for.
    mutating func record(_ reply: HeartbeatReply, lease: TimeSpan, boot: Boot, _ settings: Settings, at now: Instant) {
        if hasGoneSilent(at: now, settings) {
            caughtUpSince = nil
            catchUpThrottle = CatchUpThrottle()
        }
        grantEnd = max(grantEnd ?? reply.sentAt, reply.sentAt + lease)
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
            waitingProbe = nil
            probeBoot = boot
        }
        probe = max(probe ?? reply.probe, reply.probe)
        if waitingProbe == nil {
            waitingProbe = reply.probe
            waitingProbeArrivedAt = now
        }
    }

    /// Updates whether the follower keeps up, which it does if it has applied what the leader had applied `allowedLag` earlier. One whose
    /// ledger or table stalls does not, however few entries it lacks. Otherwise leadership could move to a replica that can't answer.
    ///
    /// A lag of more than α slots counts only while it lasts. A distant follower has one after each burst of writes.
    mutating func updateLagAndConnectivity(leaderApplied: Slot, leaderConnectivity: Int, _ settings: Settings, at now: Instant) {
        betterConnectedSince = connectedVoterCount > leaderConnectivity ? betterConnectedSince ?? now : nil
        aheadOfLeaderSince = appliedUpTo > leaderApplied ? aheadOfLeaderSince ?? now : nil
        isFarBehind = appliedUpTo.distance(to: leaderApplied) > settings.alpha
        // Clear `leaderAppliedSample` for a follower that is still catching up, so that it counts as current as soon as it is near.
        if isFarBehind, caughtUpSince == nil {
            leaderAppliedSample = .none
        } else if now - leaderAppliedSampledAt >= allowedLag(settings) {
            caughtUpSince = appliedUpTo >= leaderAppliedSample ? caughtUpSince ?? now : nil
            leaderAppliedSample = leaderApplied
            leaderAppliedSampledAt = now
        }
    }

    /// The tolerated lag. It exceeds a round trip, since no reply can reflect what the leader applied within the last one.
    private func allowedLag(_ settings: Settings) -> TimeSpan { max(settings.stableTimeBeforeHandover / 2, roundTrip * 3 / 2) }

    func isAhead(of leaderApplied: Slot, for span: TimeSpan, at now: Instant) -> Bool {
        appliedUpTo > leaderApplied && aheadOfLeaderSince.map { now - $0 >= span } ?? false
    }

    /// Returns the follower's clock reading for the next heartbeat to echo: the newest under a lease, else one from before `quorumConfirmedAt`.
    mutating func takeProbeToEcho(of boot: Boot?, quorumConfirmedAt: Instant?, holdsLease: Bool) -> Instant? {
        let isConfirmed = quorumConfirmedAt.map { $0 >= waitingProbeArrivedAt } ?? false
        defer { if isConfirmed { waitingProbe = nil } }
        guard probeBoot == boot else { return nil }
        return holdsLease ? probe : isConfirmed ? waitingProbe : nil
    }

    /// Records a reply to the node's heartbeat, which stands in for those of a quiescent group.
    mutating func recordSharedHeartbeatReply(echoedSendTime: Instant, grantEnd: Instant, repliedAt: Instant) {
        self.echoedSendTime = echoedSendTime
        self.grantEnd = grantEnd
        self.repliedAt = repliedAt
    }

    mutating func forgetLeaseGrant() {
        echoedSendTime = nil
        grantEnd = nil
    }
}
