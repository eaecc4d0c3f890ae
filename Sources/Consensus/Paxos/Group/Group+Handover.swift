/// Moves leadership without an outage. The leader takes no new commands, and waits until everything is chosen and the target has
/// acknowledged it. Then it gives up its lease, and asks the target to become a candidate (Ongaro's thesis, §3.10).
extension Group {
    /// Cancels a handover that has timed out, or begins one. The reasons for a handover, by priority: a follower is connected to more
    /// voters; this node has a slow disk or is starved of CPU; another node is the preferred leader; this node's disk is full.
    mutating func tickHandover(_ now: Instant, _ output: inout Output) {
        guard let current = leadership else { return }
        if let handover = current.handover {
            if now >= handover.deadline { leadership?.cancelHandover(retryAt: now + settings.stableTimeBeforeHandover * 5) }
            return
        }
        guard now >= current.handoverNotBefore else { return }
        if tryHandOverForConnectivity(now, &output) { return }
        guard current.isReadyForReads, let target = betterLeader(than: current, now) else { return }
        leadershipBackoff.recordHandover(at: now, settings)
        beginHandover(to: target.node, now, &output)
    }

    private func betterLeader(than current: Leadership, _ now: Instant) -> Follower? {
        let preferred = now >= leadershipBackoff.nextHandoverAt ? preferredLeader : nil
        let fit = current.followers.filter { follower in
            if wouldRelieveStarvation(follower, now) { return isFitForStarvingLeader(follower, now) }
            return (hasFasterDisk(follower) || follower.node == preferred) && isFitSuccessor(follower, now)
        }
        let targets = fit.filter { hasEnoughConnectivity($0) && !hasSlowerDisk($0) }
        if let target = targets.first(where: { $0.node == preferred }) ?? targets.max(by: { successorRank($0) < successorRank($1) }) {
            return target
        }
        return hasFreeSpace ? nil : current.followers.first { isFitSuccessor($0, now) }
    }

    mutating func handOverToBestSuccessor(_ now: Instant, _ output: inout Output) {
        if leadership?.handover == nil, let target = bestSuccessor(now) { beginHandover(to: target, now, &output) }
    }

    mutating func beginHandover(to target: NodeID, _ now: Instant, _ output: inout Output) {
        let timeout = settings.handoverTimeout + (roundTripIfDistant(to: target) ?? .zero)
        leadership?.beginHandover(to: target, deadline: now + timeout)
        output.notices.append(.handsOver(to: target))
        // With a slow disk or too little CPU, waiting for the slots in flight would exceed the handover's deadline. So give up the lease
        // now. The successor recovers those slots.
        if slowSyncTime != nil || isStarvedOfCPU { releaseLease(to: target, now, &output) }
    }

    mutating func completeHandover(to target: NodeID, _ now: Instant, _ output: inout Output) {
        guard let last = leadership?.lastProposedSlot, chosenUpTo == last, appliedUpTo == last,
            leadership?.follower(at: target)?.acknowledged == last
        else { return }
        // Announce the chosen index first. Otherwise the target would have to fetch the last slots.
        if roundTripIfDistant(to: target) == nil { sendHeartbeats(now, &output) }
        releaseLease(to: target, now, &output)
    }

    /// Hands over without waiting for acknowledgements, because this leader's disk or table stalls. The successor recovers the open slots.
    mutating func resign(_ reason: StepDownReason, _ now: Instant, _ output: inout Output) {
        leadershipBackoff.recordTimeout(at: now, settings)
        if let target = bestSuccessor(now) { releaseLease(to: target, now, &output) }
        stepDown(reason, now, &output)
    }

    /// Gives up the lease, and then sends the handover. From here on, this replica neither reads nor proposes under its ballot. So the
    /// replicas that granted the lease may promise the target's ballot.
    private mutating func releaseLease(to target: NodeID, _ now: Instant, _ output: inout Output) {
        guard let release = leadership?.handoverMessage else { return }
        if let roundTrip = roundTripIfDistant(to: target) {
            // The new leader's first heartbeat takes two round trips. Ask for a longer lease, so that nobody else campaigns earlier.
            let span = settings.lease * timeoutFactor() + roundTrip * 2
            sendHeartbeats(now, askingFor: span, &output)
            grantedLease.extend(for: release.ballot, until: now + span)
        }
        stepDown(.handedOver(to: target), now, &output)
        send(.handover(release), to: target, &output)
    }

    /// The round trip time to a distant follower. Nil if the follower is near enough to be elected within the usual timeouts.
    private func roundTripIfDistant(to node: NodeID) -> TimeSpan? {
        guard let time = leadership?.follower(at: node)?.roundTrip, time > settings.candidacyTimeout / 3 else { return nil }
        return min(time, settings.roundTripMax)
    }

    // MARK: Successors

    func isVoter(_ follower: Follower) -> Bool { chosen.newestConfiguration?.isVoter(follower.memberID) ?? false }
    func canLead(_ follower: Follower) -> Bool { isVoter(follower) && !follower.memberID.incarnation.isWitness }
    private func isFitSuccessor(_ follower: Follower, _ now: Instant) -> Bool {
        canLead(follower) && follower.hasFreeSpace && follower.isStablyCaughtUp(at: now, settings)
    }

    /// Like `isFitSuccessor`, but also accepts a follower whose last reply is older, since a CPU-starved leader reads every reply late. A
    /// reply from before the group became quiescent does not count: the follower may have become starved too since then.
    private func isFitForStarvingLeader(_ follower: Follower, _ now: Instant) -> Bool {
        canLead(follower) && follower.hasFreeSpace && follower.isCurrent
            && follower.hasAnsweredGroupHeartbeat(within: settings.peerTimeout, at: now)
    }

    private func isLiveSuccessor(_ follower: Follower, _ now: Instant) -> Bool {
        canLead(follower) && follower.hasReplied(within: settings.electionTimeout, at: now)
    }

    private func bestSuccessor(_ now: Instant) -> NodeID? {
        leadership?.followers.filter { isLiveSuccessor($0, now) }.max { successorRank($0) < successorRank($1) }?.node
    }

    /// Ranks a possible successor: first by an up-to-date table, then by connectivity, free disk space, and the speed of its disk.
    private func successorRank(_ follower: Follower) -> (fitness: Int, acknowledged: Slot, order: Int) {
        let canAnswer = follower.appliedUpTo.distance(to: appliedUpTo) <= settings.alpha
        let diskFitness = (follower.hasFreeSpace ? 2 : 0) + (follower.syncTime ?? .zero < DiskHealth.slowSyncThreshold ? 1 : 0)
        let fitness = (canAnswer ? 8 : 0) + (hasEnoughConnectivity(follower) ? 4 : 0) + diskFitness
        return (fitness, follower.acknowledged, -Int(follower.node.rawValue))
    }

    // MARK: Connectivity

    /// The number of voters with a two-way stream to this replica, itself included. 0 before the bootstrap. Forwarded commands and large
    /// messages need streams, while heartbeats may still pass as datagrams (docs/internals/leadership.md, "Reach").
    var connectedVoterCount: Int {
        chosen.newestConfiguration?.members.count { $0.isVoter && ($0.node == identity.node || connectedPeers.contains($0.node)) } ?? 0
    }

    /// Whether the follower is connected to at least as many voters as this leader, or has not reported its count. A follower with fewer
    /// connections would only hand leadership back.
    private func hasEnoughConnectivity(_ follower: Follower) -> Bool {
        follower.connectedVoterCount == 0 || follower.connectedVoterCount >= connectedVoterCount
    }

    /// Begins a handover to a follower that is connected to more voters than this leader, and returns whether it did. The difference must
    /// have lasted a while: the two ends notice a restored stream at different times, and an overloaded node reads replies late.
    private mutating func tryHandOverForConnectivity(_ now: Instant, _ output: inout Output) -> Bool {
        let better = leadership?.followers.filter { follower in
            isLiveSuccessor(follower, now) && follower.hasFreeSpace
                && follower.betterConnectedSince.map { now - $0 >= settings.connectivityStableTime + settings.backoffExtraTime } ?? false
        }
        guard let target = better?.max(by: { ($0.connectedVoterCount, $0.acknowledged) < ($1.connectedVoterCount, $1.acknowledged) }) else {
            return false
        }
        // Without streams to a quorum, the slots in flight may never be chosen. So don't wait for them: the successor recovers them.
        let isCutOff = !isQuorum(with: otherMemberIDs.filter { connectedPeers.contains($0.node) })
        guard isCutOff || isReadable && target.isStablyCaughtUp(at: now, settings) && now >= leadershipBackoff.nextHandoverAt else {
            return false
        }
        leadershipBackoff.recordHandover(at: now, settings)
        output.notices.append(.peerIsBetterConnected(target.node, target.connectedVoterCount, than: connectedVoterCount))
        if isCutOff { releaseLease(to: target.node, now, &output) } else { beginHandover(to: target.node, now, &output) }
        return true
    }

    // MARK: Full disks

    /// Whether this leader refuses commands that need disk space: no quorum has free space, or the leader has none and can't hand over.
    /// Entries in flight still fit into the space that each node keeps in reserve.
    package var refusesWrites: Bool {
        guard let leadership else { return false }
        let hasQuorum = chosen.activeConfigurations.allSatisfy { open in
            let own = hasFreeSpace && open.configuration.isVoter(identity.memberID) ? 1 : 0
            return own + leadership.followers.count { $0.hasFreeSpace && open.configuration.isVoter($0.memberID) }
                >= open.configuration.quorum
        }
        guard hasQuorum, !hasFreeSpace else { return !hasQuorum }
        return leadership.handover == nil && !leadership.followers.contains { canLead($0) && $0.hasFreeSpace && $0.isCurrent }
    }
}
