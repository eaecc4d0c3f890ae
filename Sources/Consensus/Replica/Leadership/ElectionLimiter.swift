package import DecreePaxos

/// Limits how many of a node's replicas are candidates at the same time. A candidacy writes to the disks of several nodes, so if a thousand
/// groups began their elections together, all of them would time out. It also spaces out handovers and the first elections of new groups.
/// The replicas of one event loop share one limiter.
package final class ElectionLimiter {
    private let concurrentCandidatesMax: Int
    private let heartbeatingLeadersMax: Int
    package let candidateCounter = ReplicaCounter()
    /// Counts the replicas that lead an active group. Only these send heartbeats of their own, since idle (quiescent) groups share the
    /// node's.
    fileprivate let heartbeatingLeaderCounter = ReplicaCounter()
    /// Counts the replicas that lead a newly created group, from its first election until it falls idle.
    fileprivate let leadersOfNewGroups = ReplicaCounter()
    /// Counts the replicas whose chosen index has advanced, and is not written to their ledgers yet.
    let replicasWithUnsavedChosenIndex = ReplicaCounter()
    /// When each node last won an election, in any group.
    private var lastElectionWonAt: [NodeID: Instant] = [:]

    private static let concurrentNewGroupsMax: Int = 16
    /// A node that won an election less than this long ago is probably campaigning in its groups one after another. So a group that prefers
    /// that node as leader waits for it, instead of electing another node.
    private static let campaignDelayAfterPeerWin = TimeSpan.milliseconds(500)
    /// A group without a leader waits at most this long for its preferred leader to campaign, before other replicas do.
    private static let preferredLeaderWaitMax = TimeSpan.milliseconds(20_000)

    /// Until this moment, peers that started together with this node may still be opening their files. So replicas here do not campaign in
    /// groups that prefer such a peer as leader.
    private var peerStartupGraceEndsAt = Instant.zero

    /// The earliest moment for this node's next handover of leadership. Handovers are spaced out, since the receiving replica campaigns
    /// immediately, ignoring its node's limit on candidates.
    private var nextHandoverAt = Instant.zero
    private static let handoverInterval = TimeSpan.milliseconds(10)

    package init(concurrentCandidatesMax: Int = 32, heartbeatingLeadersMax: Int = 64) {
        self.concurrentCandidatesMax = concurrentCandidatesMax
        self.heartbeatingLeadersMax = heartbeatingLeadersMax
    }

    /// Records that this node took `span` to open its files at startup. Peers that started together with it need about as long, so
    /// elections wait another `span / 2` for them.
    package func recordNodeStartup(took span: TimeSpan, at now: Instant) { peerStartupGraceEndsAt = now + span / 2 }

    package func recordElectionWinner(_ node: NodeID, at now: Instant) { lastElectionWonAt[node] = now }

    /// Whether a replica may become a candidate now. If its group prefers another node as leader, that peer gets time to campaign first: if
    /// this node won, it would soon have to hand leadership over.
    package func mayCampaign(preferredPeer preferred: NodeID?, leaderlessSince since: Instant, at now: Instant) -> Bool {
        guard candidateCounter.replicaCount < concurrentCandidatesMax else { return false }
        guard let preferred, now - since < Self.preferredLeaderWaitMax else { return true }
        return now >= peerStartupGraceEndsAt && lastElectionWonAt[preferred].map { now - $0 >= Self.campaignDelayAfterPeerWin } ?? true
    }

    /// Whether a replica that clients are waiting for may become a candidate now. It waits for no peer, and has turns beyond the usual ones.
    fileprivate var mayCampaignForClients: Bool { candidateCounter.replicaCount < 2 * concurrentCandidatesMax }

    /// Whether another newly created group may hold its first election. Each such group is busy for a while afterwards, and hundreds of
    /// them together would delay heartbeats and cause further elections. Candidates count towards the limit only while some new group has a
    /// leader here, since they may lack a majority and never win.
    fileprivate var hasCapacityForNewGroup: Bool {
        leadersOfNewGroups.replicaCount == 0
            || leadersOfNewGroups.replicaCount + candidateCounter.replicaCount < Self.concurrentNewGroupsMax
    }

    /// Whether this node's leaders send so many heartbeats that they use much of a CPU. The threshold is divided by `backoff`, the node's
    /// overload factor, since an overloaded node has less CPU time to spare.
    func hasManyHeartbeatingLeaders(backoff: Int64) -> Bool {
        heartbeatingLeaderCounter.replicaCount * Int(backoff) > heartbeatingLeadersMax
    }

    package func mayHandOverLeadership(at now: Instant) -> Bool { now >= nextHandoverAt }

    /// Records that a handover of leadership begins, and sets the earliest moment for the next one. A CPU-starved node runs only in short
    /// bursts, so it may begin several handovers together: as many as a peer allows concurrent candidates.
    package func recordHandover(at now: Instant, backoff: Int64 = 1, isStarvedOfCPU: Bool = false) {
        let interval = Self.handoverInterval * backoff
        let missedMax = isStarvedOfCPU ? interval * Int64(concurrentCandidatesMax - 1) : .zero
        nextHandoverAt = max(min(nextHandoverAt, now), now - missedMax) + interval
    }
}

/// Registers one replica's state with the node's `ElectionLimiter`, and asks that limiter whether the replica may campaign.
struct ElectionLimiterClient {
    private struct LimiterRegistrations {
        var asCandidate: ReplicaCounter.Registration?
        var asHeartbeatingLeader: ReplicaCounter.Registration?
        var asReplicaWithUnsavedChosenIndex: ReplicaCounter.Registration?
        /// Counts the replica as the leader of a newly created group, until the group falls idle. The count ends at `endsAt` at the latest,
        /// since a group with steady writes never falls idle.
        var asLeaderOfNewGroup: (token: ReplicaCounter.Registration, endsAt: Instant)?
    }

    let limiter: ElectionLimiter
    /// Whether commands have waited for this replica to open, and no leader has been known since.
    var isAwaitedByClients = false
    /// When the group last had a leader, or this replica started.
    private var lastHadLeaderAt: Instant
    private var limiterRegistrations = LimiterRegistrations()

    private static let newGroupPhaseDurationMax: TimeSpan = .milliseconds(1000)

    init(_ limiter: ElectionLimiter, at now: Instant) {
        self.limiter = limiter
        lastHadLeaderAt = now
    }

    func mayCampaign(_ status: GroupStatus, preferredPeer: NodeID?, at now: Instant) -> Bool {
        guard status.leads == nil else { return limiter.mayHandOverLeadership(at: now) }
        if isAwaitedByClients { return limiter.mayCampaignForClients }
        return (status.chosenUpTo > .none || limiter.hasCapacityForNewGroup)
            && limiter.mayCampaign(preferredPeer: preferredPeer, leaderlessSince: lastHadLeaderAt, at: now)
    }

    mutating func recordStatusChange(from old: GroupStatus, to new: GroupStatus, _ clocks: any TimingPort) {
        limiter.candidateCounter.update(&limiterRegistrations.asCandidate, isCounted: new.isCandidate)
        limiter.heartbeatingLeaderCounter.update(
            &limiterRegistrations.asHeartbeatingLeader, isCounted: new.leads != nil && !new.isQuiescent)
        limiter.replicasWithUnsavedChosenIndex.update(
            &limiterRegistrations.asReplicaWithUnsavedChosenIndex, isCounted: new.hasUnsavedChosenIndex)
        if let end = limiterRegistrations.asLeaderOfNewGroup?.endsAt, new.leads == nil || new.isQuiescent || clocks.now >= end {
            limiterRegistrations.asLeaderOfNewGroup = nil
        }
        if old.leads == nil, new.leads != nil, old.chosenUpTo == .none {
            limiterRegistrations.asLeaderOfNewGroup = (limiter.leadersOfNewGroups.register(), clocks.now + Self.newGroupPhaseDurationMax)
        }
        guard let leader = new.leader else { return }
        lastHadLeaderAt = clocks.now
        isAwaitedByClients = false
        if leader != old.leader { limiter.recordElectionWinner(leader, at: lastHadLeaderAt) }
    }

    /// Removes this replica from the limiter's counts now. Deallocation would do that too, but pending callbacks may keep a closed replica
    /// in memory for a while.
    mutating func close() { limiterRegistrations = LimiterRegistrations() }
}
