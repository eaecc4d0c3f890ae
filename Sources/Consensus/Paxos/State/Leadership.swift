/// A leader's state under one ballot.
struct Leadership: Hashable, Sendable {
    let ballot: Ballot
    /// When this replica was elected, or last detected a machine pause. Replies to earlier heartbeats do not count for the lease.
    private(set) var repliesCountFrom: Instant
    let firstSlot: Slot
    /// The slot of the no-operation that this leader proposed after the entries that it recovered (see `PhaseOneRecovery.ownEntrySlot`).
    let ownEntrySlot: Slot?
    private(set) var lastProposedSlot: Slot
    private var lastStamp: Stamp
    /// Whether the table has applied `ownEntrySlot`. From then on the leader may answer reads.
    private(set) var isReadyForReads = false
    /// The last slot that a follower was allowed to learn early, and so may regard as chosen before this leader does.
    private(set) var earlyLearningUpTo: Slot = .none
    var followers: [Follower]
    var leaseDurations = LeaseDurations()
    private(set) var writePauses = WritePauseSchedule()
    private(set) var followerCausingThrottle: NodeID?
    private(set) var nextHeartbeatTime: Instant
    private(set) var lastHeartbeatTime: Instant
    /// Since when heartbeats have offered quiescence. Nil if they do not. Any new proposal ends the offer.
    private(set) var offersQuiescenceSince: Instant?
    private(set) var handover: PendingHandover?
    /// No handover begins before this moment. A handover that times out postpones it.
    private(set) var handoverNotBefore: Instant

    struct PendingHandover: Hashable, Sendable {
        let target: NodeID
        let deadline: Instant
    }

    init(ballot: Ballot, first: Slot, recovery: PhaseOneRecovery, followers: [MemberID], _ settings: Settings, at now: Instant) {
        self.ballot = ballot
        firstSlot = first
        ownEntrySlot = recovery.ownEntrySlot
        lastProposedSlot = first.advanced(by: recovery.entries.count - 1)
        lastStamp = recovery.stamp
        repliesCountFrom = now
        nextHeartbeatTime = now
        lastHeartbeatTime = now
        handoverNotBefore = now + settings.stableTimeBeforeHandover
        self.followers = followers.map { Follower(memberID: $0, window: SendWindow(first: first, settings, at: now)) }
    }

    var deadline: Instant { min(handover?.deadline ?? .distantFuture, min(nextHeartbeatTime, firstReadLeaseEnd)) }

    var leaseHolders: [NodeID] { followers.compactMap { $0.readLeaseState.holdsLease ? $0.node : nil } }
    var hasReadLeaseHolders: Bool { followers.contains { $0.readLeaseState.holdsLease } }
    var firstReadLeaseEnd: Instant { followers.reduce(.distantFuture) { min($0, $1.readLeaseState.endsAt ?? $0) } }
    var acknowledgedByLeaseHolders: Slot {
        followers.reduce(lastProposedSlot) { $1.readLeaseState.holdsLease ? min($0, $1.acknowledged) : $0 }
    }
    var hasUnsentMarks: Bool { followers.contains { $0.unsentMarkSlot != nil } }

    /// The message that asks a successor to take over, once this leader gives up its lease.
    var handoverMessage: Handover { Handover(ballot: ballot, leaseHolders: leaseHolders) }

    /// Whether the leader is ready and not handing over. Only then does it change members or settings.
    var isReadyAndNotHandingOver: Bool { isReadyForReads && handover == nil }

    func index(of memberID: MemberID) -> Int? { followers.firstIndex { $0.memberID == memberID } }
    func follower(at node: NodeID) -> Follower? { followers.first { $0.node == node } }
    func hasSentNoEntries(for span: TimeSpan, at now: Instant) -> Bool { followers.allSatisfy { now - $0.window.sentAt > span } }

    /// How long the follower has been silent. Time before `repliesCountFrom` does not count.
    func timeSinceReply(of follower: Follower?, at now: Instant) -> TimeSpan {
        now - max(follower?.repliedAt ?? repliesCountFrom, repliesCountFrom)
    }

    /// The highest feature level that all members support. Nil while a member is silent, since it may come back with an older release.
    func levelSupportedByAll(at now: Instant, _ settings: Settings) -> FeatureLevel? {
        guard followers.allSatisfy({ $0.hasReplied(within: settings.peerTimeout, at: now) }) else { return nil }
        return followers.reduce(settings.supportedLevel) { min($0, $1.supportedLevel) }
    }

    /// Assigns the next slots to `contents`, and returns the entries. Their timestamps never decrease, even if the wall clock goes back.
    mutating func propose(_ contents: [Entry.Content], stamp: Stamp) -> [SlottedEntry] {
        lastStamp = max(lastStamp, stamp)
        return contents.map { content in
            lastProposedSlot = lastProposedSlot.next
            return SlottedEntry(slot: lastProposedSlot, entry: Entry(ballot: ballot, stamp: lastStamp, content: content))
        }
    }

    mutating func startTimingLeaseHolders(at now: Instant) {
        for index in followers.indices where followers[index].readLeaseState.holdsLease {
            followers[index].readLeaseState.startTimingAcknowledgement(
                lastProposedSlot, acknowledged: followers[index].acknowledged, at: now)
        }
    }

    mutating func recordMarkSent(upTo slot: Slot, for index: Int) {
        earlyLearningUpTo = max(earlyLearningUpTo, slot)
        if followers[index].unsentMarkSlot == slot { followers[index].unsentMarkSlot = nil }
    }

    mutating func recordApplied(upTo slot: Slot) { if let ownEntrySlot, slot >= ownEntrySlot { isReadyForReads = true } }
    mutating func heartbeatSent(at now: Instant, next: Instant) {
        lastHeartbeatTime = now
        nextHeartbeatTime = next
    }

    mutating func scheduleHeartbeatEarlier(to moment: Instant) { nextHeartbeatTime = min(nextHeartbeatTime, moment) }

    /// Decides whether writes pause until the next heartbeat, so that a lagging follower can catch up. A follower with a slow or full disk
    /// causes no pause. Returns a notice if the follower that causes the throttling has changed.
    mutating func updateWritePauses(at now: Instant, _ settings: Settings) -> Notice? {
        let intact = followers.lazy.filter {
            !$0.hasGoneSilent(at: now, settings) && $0.hasFreeSpace && $0.syncTime ?? .zero < DiskHealth.slowSyncThreshold
        }
        let slowest = intact.filter { $0.catchUpThrottle.writeTimeShare < 1 }.min {
            $0.catchUpThrottle.writeTimeShare < $1.catchUpThrottle.writeTimeShare
        }
        writePauses.advance(by: now - lastHeartbeatTime, writeTimeShare: slowest?.catchUpThrottle.writeTimeShare ?? 1)
        return exchange(&followerCausingThrottle, with: slowest?.node) == slowest?.node ? nil : .throttlingWrites(for: slowest?.node)
    }

    /// Gives up the lease until a quorum answers a heartbeat sent from `moment` on.
    mutating func invalidateLease(before moment: Instant) {
        repliesCountFrom = moment
        for index in followers.indices { followers[index].forgetLeaseGrant() }
    }

    mutating func beginHandover(to target: NodeID, deadline: Instant) { handover = PendingHandover(target: target, deadline: deadline) }
    mutating func cancelHandover(retryAt: Instant) {
        handover = nil
        handoverNotBefore = retryAt
    }
    mutating func offerQuiescence(at now: Instant) { offersQuiescenceSince = offersQuiescenceSince ?? now }

    mutating func withdrawQuiescenceOffer() {
        guard offersQuiescenceSince != nil else { return }
        offersQuiescenceSince = nil
        for index in followers.indices { followers[index].isQuiescent = false }
    }
}
