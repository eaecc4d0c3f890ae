/// A replica's role in a quiescent group.
enum Quiescence: Hashable, Sendable {
    case leads(since: Instant)
    case follows(NodeID, HeartbeatGroupID)
}

/// Quiescence: an idle group stops its own heartbeats, and `NodeLeases` sends them for it (docs/internals/quiescence.md).
extension Group {
    /// Ends quiescence, so that the usual deadlines apply again.
    mutating func endQuiescence() {
        quiescence = nil
        leadership?.withdrawQuiescenceOffer()
    }

    /// When a quiescent leader next sends heartbeats of its own. The times of a node's groups are staggered.
    var quiescenceEndsAt: Instant? {
        guard let quiescence else { return nil }
        guard case .leads(let since) = quiescence else { return .distantFuture }
        let end = since + settings.quiescenceDurationMax - settings.quiescenceDurationMax / 64 * Int64(identity.incarnation.rawValue % 32)
        return leadershipBackoff.nextHandoverAt > since ? min(end, leadershipBackoff.nextHandoverAt) : end
    }

    /// If the group is idle, offers its followers to stop the heartbeats (quiescence), and returns the group's ID in the node's shared
    /// heartbeats. Otherwise ends any quiescence, and returns nil.
    mutating func offerQuiescence(_ now: Instant) -> HeartbeatGroupID? {
        guard let heartbeatID, isIdleForQuiescence(now) else {
            endQuiescence()
            return nil
        }
        leadership?.offerQuiescence(at: now)
        quiesceIfAgreed(now)
        return heartbeatID
    }

    mutating func recordQuiescenceReply(in message: HeartbeatReply, at index: Int, _ now: Instant) {
        guard let since = leadership?.offersQuiescenceSince else { return }
        guard isIdleForQuiescence(now) else { return endQuiescence() }
        // Ignore replies to an earlier offer, since more slots may have been chosen since.
        if message.sentAt >= since { leadership?.followers[index].isQuiescent = message.isQuiescent && message.appliedUpTo == chosen.upTo }
        quiesceIfAgreed(now)
    }

    private mutating func quiesceIfAgreed(_ now: Instant) {
        let isAgreed = leadership?.followers.allSatisfy { $0.isQuiescent || isFollowerSilent($0, now) } ?? false
        quiescence = isAgreed ? quiescence ?? .leads(since: now) : nil
    }

    /// Whether the group is idle: its leader has nothing to do but send heartbeats.
    private func isIdleForQuiescence(_ now: Instant) -> Bool {
        guard let leadership, leadership.isReadyAndNotHandingOver, appliedUpTo == leadership.lastProposedSlot,
            durability.unsyncedSince == nil,
            hasFreeSpace,
            leadership.hasSentNoEntries(for: settings.quiescenceThreshold, at: now), mayRelyOnSharedHeartbeats(now),
            !isConfigurationPending,
            now >= membershipRequest?.expiresAt ?? now, nextFeatureLevel(now) == nil
        else { return false }
        return leadership.followers.allSatisfy { follower in
            let isCurrent = follower.acknowledged == leadership.lastProposedSlot && follower.appliedUpTo == leadership.lastProposedSlot
            let isPreferred = follower.node == preferredLeader && !hasSlowerDisk(follower) && now >= leadershipBackoff.nextHandoverAt
            let isFaster = hasFasterDisk(follower) || wouldRelieveStarvation(follower, now)
            let mayTakeOver = canLead(follower) && (isPreferred || follower.betterConnectedSince != nil || isFaster)
            guard isVoter(follower) else { return false }
            if isFollowerSilent(follower, now) { return !follower.readLeaseState.holdsLease }
            // Don't become quiescent while a read lease has yet to be granted or ended, since shared heartbeats can only renew read leases.
            return isCurrent && !mayTakeOver && follower.readLeaseState.holdsLease == shouldHoldLease(follower)
        }
    }

    private func mayRelyOnSharedHeartbeats(_ now: Instant) -> Bool {
        (usesLeases || level.hasRounds) && hasRecentQuorum(at: now - settings.backoffExtraTime)
    }

    /// Whether the follower is silent, in which case quiescence does not wait for it. When it returns, it introduces itself or asks for
    /// votes, which wakes the group.
    private func isFollowerSilent(_ follower: Follower, _ now: Instant) -> Bool {
        !follower.hasReplied(within: settings.peerTimeout, at: now)
    }
}

extension Input {
    /// Whether this input wakes a quiescent group. All do, except ticks and the messages that arrive while a group becomes quiescent.
    var endsQuiescence: Bool {
        switch self {
        case .ticked: false
        case .received(let envelope):
            switch envelope.message {
            case .heartbeatReply, .readGrant: false
            default: true
            }
        default: true
        }
    }
}
