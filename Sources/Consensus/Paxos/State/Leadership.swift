/// A leader's state under one ballot.
struct Leadership: Hashable, Sendable {
    let ballot: Ballot
    /// Replies to heartbeats from before this moment do not count for the lease.
    private(set) var since: Instant
    /// The first slot proposed under this ballot.
    let first: Slot
    /// See `Recovery.ownEntry`.
    let ownEntry: Slot?
    /// The last slot proposed, and its stamp.
    private(set) var last: Slot
    private var lastStamp: Stamp
    /// Whether the table has applied `ownEntry`. From then on the leader may answer reads.
    private(set) var isReady = false
    /// The last slot that a follower was allowed to learn early, and so may regard as chosen before this leader does.
    private(set) var markedUpTo: Slot = .none
    var followers: [Follower]
    var leaseSpans = LeaseSpans()
    private(set) var pauses = WritePauses()
    /// The follower for which writes are slowed.
    private(set) var pacedFor: NodeID?
    private(set) var nextHeartbeat: Instant
    private(set) var lastHeartbeat: Instant
    /// Since when heartbeats have offered quiescence. Nothing has been proposed since.
    private(set) var offersQuiescenceSince: Instant?
    private(set) var handover: PendingHandover?
    /// No handover begins before this moment. A handover that times out postpones it.
    private(set) var handoverNotBefore: Instant

    struct PendingHandover: Hashable, Sendable {
        let target: NodeID
        let deadline: Instant
    }

    init(ballot: Ballot, first: Slot, recovery: Recovery, followers: [MemberID], _ settings: Settings, at now: Instant) {
        self.ballot = ballot
        self.first = first
        ownEntry = recovery.ownEntry
        last = first.advanced(by: recovery.entries.count - 1)
        lastStamp = recovery.stamp
        since = now
        nextHeartbeat = now
        lastHeartbeat = now
        handoverNotBefore = now + settings.handoverStableTime
        self.followers = followers.map { Follower(memberID: $0, window: SendWindow(first: first, settings, at: now)) }
    }

    var deadline: Instant { min(handover?.deadline ?? .distantFuture, min(nextHeartbeat, firstReadLeaseEnd)) }

    /// The followers that have read leases, ascending.
    var holders: [NodeID] { followers.compactMap { $0.holder.holdsLease ? $0.node : nil } }
    var hasHolders: Bool { followers.contains { $0.holder.holdsLease } }
    var firstReadLeaseEnd: Instant { followers.reduce(.distantFuture) { min($0, $1.holder.endsAt ?? $0) } }
    var acknowledgedByHolders: Slot { followers.reduce(last) { $1.holder.holdsLease ? min($0, $1.acknowledged) : $0 } }
    var owesMarks: Bool { followers.contains { $0.awaitedMark != nil } }

    /// The message for a successor, if this leader gives up its lease now.
    var handoverMessage: Handover { Handover(ballot: ballot, holders: holders) }

    /// Whether the leader is ready and not handing over. Only then does it change members or settings.
    var isStable: Bool { isReady && handover == nil }

    func index(of memberID: MemberID) -> Int? { followers.firstIndex { $0.memberID == memberID } }
    func follower(at node: NodeID) -> Follower? { followers.first { $0.node == node } }
    func hasSentNoEntries(for span: TimeSpan, at now: Instant) -> Bool { followers.allSatisfy { now - $0.window.sentAt > span } }

    /// How long a follower has not replied, counted from `since` at the earliest.
    func silence(of follower: Follower?, at now: Instant) -> TimeSpan { now - max(follower?.repliedAt ?? since, since) }

    /// The highest feature level that all members support. Nil while a member is silent, since it may come back with an older release.
    func levelSupportedByAll(at now: Instant, _ settings: Settings) -> FeatureLevel? {
        guard followers.allSatisfy({ $0.hasReplied(within: settings.peerTimeout, at: now) }) else { return nil }
        return followers.reduce(settings.supportedLevel) { min($0, $1.supportedLevel) }
    }

    /// Assigns the next slots. Stamps never decrease, even if the wall clock does.
    mutating func propose(_ contents: [Entry.Content], stamp: Stamp) -> [SlottedEntry] {
        lastStamp = max(lastStamp, stamp)
        return contents.map { content in
            last = last.next
            return SlottedEntry(slot: last, entry: Entry(ballot: ballot, stamp: lastStamp, content: content))
        }
    }

    mutating func awaitHolders(at now: Instant) {
        for index in followers.indices where followers[index].holder.holdsLease {
            followers[index].holder.expect(last, acknowledged: followers[index].acknowledged, at: now)
        }
    }

    mutating func mark(upTo slot: Slot, for index: Int) {
        markedUpTo = max(markedUpTo, slot)
        if followers[index].awaitedMark == slot { followers[index].awaitedMark = nil }
    }

    mutating func recordApplied(upTo slot: Slot) { if let ownEntry, slot >= ownEntry { isReady = true } }
    mutating func heartbeatSent(at now: Instant, next: Instant) {
        lastHeartbeat = now
        nextHeartbeat = next
    }

    mutating func scheduleHeartbeatEarlier(to moment: Instant) { nextHeartbeat = min(nextHeartbeat, moment) }

    /// Decides whether writes pause until the next heartbeat. Writes are not slowed for a follower with a slow or full disk.
    mutating func updateWritePauses(at now: Instant, _ settings: Settings) -> Notice? {
        let intact = followers.lazy.filter {
            !$0.hasGoneSilent(at: now, settings) && $0.hasFreeSpace && $0.syncTime ?? .zero < DiskHealth.slowSync
        }
        let slowest = intact.filter { $0.pace.share < 1 }.min { $0.pace.share < $1.pace.share }
        pauses.advance(by: now - lastHeartbeat, share: slowest?.pace.share ?? 1)
        return exchange(&pacedFor, with: slowest?.node) == slowest?.node ? nil : .slowsWrites(for: slowest?.node)
    }

    /// Gives up the lease until a quorum answers a heartbeat sent from `moment` on.
    mutating func invalidateLease(before moment: Instant) {
        since = moment
        for index in followers.indices { followers[index].forgetEcho() }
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
