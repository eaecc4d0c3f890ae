/// The members that an operator has requested. The request expires soon, since the operator may change their mind. `decree apply` repeats
/// it until the group has these members.
struct MembershipRequest: Hashable, Sendable {
    /// The requested members' nodes, ascending.
    let nodes: [NodeID]
    let expiresAt: Instant
}

/// Changes the members and the feature level through the log, one change at a time. A newcomer joins as a learner, and votes once it has
/// caught up (docs/internals/membership.md, "Replacing a member" and "Changing members").
extension Group {
    /// Whether a change of members or of replicated settings is in progress: its entry is not chosen yet, or the new configuration does not
    /// govern all open slots yet. Only one change of either kind may run at a time, since the leader has to know all members to check that
    /// they support new settings, and has to know the settings to admit a new member.
    var isChangeInFlight: Bool {
        isConfigurationPending || log.reconfigurationSlots.contains { $0 > chosenUpTo && log[$0]?.ballot == acceptor.ballot }
    }

    /// Takes the next step in a change of members, which this leader or an earlier one has begun.
    mutating func tickConfiguration(_ now: Instant, _ output: inout Output) {
        guard let current = leadership, current.isReadyAndNotHandingOver, proposalCapacity > 0, let newest = chosen.configurations.last
        else { return }
        if isConfigurationPending {
            return proposeNoOperations(after: current.lastProposedSlot, upTo: newest.slot.advanced(by: settings.alpha - 1), now, &output)
        }
        // Keep replicating to a removed member until it falls silent, since it learns of its removal from the log.
        if current.followers.contains(where: { !chosen.isMember($0.memberID) }) {
            leadership?.followers = current.followers.filter {
                chosen.isMember($0.memberID) || current.timeSinceReply(of: $0, at: now) <= settings.peerTimeout
            }
        }
        if let membershipRequest, now < membershipRequest.expiresAt { return changeMembers(to: membershipRequest.nodes, now, &output) }
        guard let learner = newest.configuration.nextPromotableLearner, !isChangeInFlight else { return }
        let next = newest.configuration.replacingMember(with: Configuration.Member(learner.memberID))
        // If promoting the learner does not enlarge the quorum, no write will wait for it, so it only has to be up to date right now.
        guard hasCaughtUp(learner, now) || next.quorum == newest.configuration.quorum && isNearlyCaughtUp(learner, now) else { return }
        output.notices.append(.promotingLearner(learner.node))
        propose([.configuration(next)], now, &output)
    }

    /// Fills the slots up to `end` with no-operations. A new configuration takes effect only α slots later, and there may be no writes.
    private mutating func proposeNoOperations(after last: Slot, upTo end: Slot, _ now: Instant, _ output: inout Output) {
        // Limit the batch, since a large one would leave slow nodes no time for heartbeats.
        let count = min(last.distance(to: end), proposalCapacity, settings.noOperationsInFlightMax - chosenUpTo.distance(to: last))
        propose(Array(repeating: .noOperation, count: max(0, count)), now, &output)
    }

    /// Raises the feature level once every member has said that it supports a higher one.
    mutating func tickFeatureLevel(_ now: Instant, _ output: inout Output) {
        guard let target = nextFeatureLevel(now), !isChangeInFlight, proposalCapacity > 0 else { return }
        output.notices.append(.raisingFeatureLevel(target))
        propose([.settings(ReplicatedSettings(level: target, alpha: settings.alpha))], now, &output)
    }

    /// The feature level to raise the group to, or nil. Normally every member must have reported that it supports that level. Two levels
    /// need no report: `floor`, since older releases can't connect, and the level that the first members reported during the bootstrap.
    func nextFeatureLevel(_ now: Instant) -> FeatureLevel? {
        let certain = max(.floor, chosen.newestConfiguration?.number == 1 ? chosen.initialFeatureLevel : .floor)
        if level < certain { return certain }
        guard leadership?.isReadyAndNotHandingOver == true, let supported = leadership?.levelSupportedByAll(at: now, settings) else {
            return nil
        }
        return supported > level ? supported : nil
    }

    // MARK: Replacing a member

    mutating func proposeReplacement(of node: NodeID, _ now: Instant, _ output: inout Output) -> ReplacementAnswer {
        guard let current = leadership, current.isReadyAndNotHandingOver else { return .refused(.doesNotLead) }
        guard let newest = chosen.newestConfiguration, newest.member(node) != nil, node != identity.node else {
            return .refused(.isLeaderOrNotMember)
        }
        guard let newcomer = peers.newcomer(at: node) else { return .refused(.hasNoNewcomer) }
        guard newcomer.level >= level else { return .refused(.isTooOld(for: level)) }
        // Remove the lost member's vote now. Otherwise the quorum would still count it while the learner catches up.
        let next = newest.replacingMember(with: Configuration.Member(newcomer.memberID, isVoter: false))
        // Every quorum has to include a full replica, both while the newcomer is a learner and once it votes.
        guard !next.members.hasWitnessQuorum, !next.members.filter(\.isVoter).hasWitnessQuorum else { return .refused(.tooManyWitnesses) }
        // Replace only a member that has fallen silent, so that a live one is not replaced by mistake. Silence does not prove that it is
        // dead, but safety does not depend on that.
        guard current.timeSinceReply(of: current.follower(at: node), at: now) > settings.peerTimeout else {
            return .refused(.memberMayBeAlive)
        }
        guard level >= .floor, !isChangeInFlight else { return .refused(.changeInFlight) }
        guard proposalCapacity > 0 else { return .refused(.slotWindowIsFull) }
        propose([.configuration(next)], now, &output)
        return .proposed(newcomer.memberID.incarnation)
    }

    // MARK: Changing members

    mutating func requestMembershipChange(_ nodes: [NodeID], _ now: Instant, _ output: inout Output) {
        let refusal = refusal(ofMembers: nodes)
        if refusal == nil {
            membershipRequest = MembershipRequest(nodes: nodes, expiresAt: now + settings.memberRequestTimeout)
            tickConfiguration(now, &output)
        }
        output.notices.append(.membersWanted(nodes, refusal))
    }

    private func refusal(ofMembers nodes: [NodeID]) -> ReplacementRefusal? {
        guard leadership?.isReadyAndNotHandingOver == true, let newest = chosen.newestConfiguration else { return .doesNotLead }
        guard level >= .floor else { return .changeInFlight }
        let missing = nodes.filter { newest.member($0) == nil }
        let newcomers = missing.compactMap { peers.newcomer(at: $0) }
        guard newcomers.count == missing.count else { return .hasNoNewcomer }
        let members = nodes.compactMap(newest.member) + newcomers.map { Configuration.Member($0.memberID) }
        guard !members.hasWitnessQuorum else { return .tooManyWitnesses }
        return newcomers.contains { $0.level < level } ? .isTooOld(for: level) : nil
    }

    /// Adds the newcomers as learners. Once they have caught up, one configuration makes them voters and removes the unwanted members.
    private mutating func changeMembers(to nodes: [NodeID], _ now: Instant, _ output: inout Output) {
        guard let newest = chosen.newestConfiguration, !isChangeInFlight else { return }
        // A learner's directory may have been deleted before the leader added it. It would never catch up, so replace it.
        for learner in newest.members where !learner.isVoter && nodes.contains(learner.node) {
            if case .proposed = proposeReplacement(of: learner.node, now, &output) { return }
        }
        let newcomers = nodes.filter { newest.member($0) == nil }.compactMap { peers.newcomer(at: $0) }
        // Check the newcomers' feature levels again: the group's level may have risen since the request was accepted.
        guard newcomers.allSatisfy({ $0.level >= level }) else { return }
        let learners = newcomers.map { Configuration.Member($0.memberID, isVoter: false) }
        guard learners.isEmpty else { return propose(members: newest.members + learners, after: newest, now, &output) }
        let wanted = newest.members.filter { nodes.contains($0.node) }
        guard wanted.count == nodes.count, wanted.allSatisfy({ $0.isVoter || hasCaughtUp($0, now) }) else { return }
        // Wait until most of the new members are up. Otherwise the group would lose its quorum.
        guard wanted.count(where: { isUpAndCurrent($0, now) }) > wanted.count / 2 else { return }
        // A new witness lacks the older log entries. So wait until all full replicas have caught up, and no longer need those entries from
        // the members that leave.
        if wanted.contains(where: \.isWitness),
            wanted.hasWitnessQuorum || wanted.contains(where: { !$0.isWitness && !isUpAndCurrent($0, now) })
        {
            return
        }
        var next = wanted.map { Configuration.Member($0.memberID) }
        if !nodes.contains(identity.node) {
            // A leader does not remove itself. It hands over to a remaining member, as soon as one of them is a voter.
            if let target = wanted.first(where: { $0.isVoter && !$0.isWitness && isUpAndCurrent($0, now) }) {
                return beginHandover(to: target.node, now, &output)
            }
            next.append(Configuration.Member(identity.memberID))
        }
        let isDone = next.count == newest.members.count && newest.members.allSatisfy(\.isVoter)
        if isDone { membershipRequest = nil } else { propose(members: next, after: newest, now, &output) }
    }

    private mutating func propose(members: [Configuration.Member], after newest: Configuration, _ now: Instant, _ output: inout Output) {
        let members = members.sorted { $0.node < $1.node }
        output.notices.append(.changesMembers(members))
        propose([.configuration(Configuration(number: newest.number + 1, members: members))], now, &output)
    }

    private func isUpAndCurrent(_ member: Configuration.Member, _ now: Instant) -> Bool {
        member.memberID == identity.memberID
            || leadership?.followers.contains { $0.memberID == member.memberID && $0.isStablyCaughtUp(at: now, settings) } ?? false
    }

    private func isNearlyCaughtUp(_ learner: Configuration.Member, _ now: Instant) -> Bool {
        guard let leadership, let follower = leadership.followers.first(where: { $0.memberID == learner.memberID }) else { return false }
        return follower.hasReplied(within: settings.heartbeatInterval * 4, at: now) && follower.acknowledged >= leadership.firstSlot
            && follower.appliedUpTo.distance(to: appliedUpTo) <= settings.alpha / 4
    }

    private func hasCaughtUp(_ learner: Configuration.Member, _ now: Instant) -> Bool {
        guard let leadership, let follower = leadership.followers.first(where: { $0.memberID == learner.memberID }) else { return false }
        guard follower.isStablyCaughtUp(at: now, settings), let since = follower.caughtUpSince else { return false }
        // A learner has caught up if it lacks few slots, or has kept pace for a long time. Under steady writes, a distant learner always
        // lacks a round trip's worth of slots.
        return follower.acknowledged.distance(to: leadership.lastProposedSlot) <= settings.alpha / 8
            || now - since >= settings.stableTimeBeforeHandover * 4
    }

    // MARK: Being removed

    /// When a learner that hears nothing from a leader asks its peers whether it is still a member. A voter learns that by campaigning.
    var membershipCheckDueAt: Instant {
        guard leads == nil, !isVoter, chosen.isMember(identity.memberID) else { return .distantFuture }
        return electionTimer.lastContactAt + settings.peerTimeout
    }

    mutating func tickMembershipCheck(_ now: Instant, _ output: inout Output) {
        guard now >= membershipCheckDueAt else { return }
        electionTimer.restartTimeout(from: now)
        electionTimer.forgetLeader()
        for memberID in otherMemberIDs { sendIntroduction(to: memberID.node, wantsAnswer: true, &output) }
    }

    /// Whether this replica knows that the group has removed it, and no longer needs its files.
    package var isRemovedFromGroup: Bool {
        guard rollbackReporter == nil else { return false }
        return isBootstrapped
            ? !chosen.isMember(identity.memberID) && chosen.newestConfiguration?.member(identity.node) == nil
            : bootstrap.isLeftOutOfConfiguration
    }
}

extension Configuration {
    /// The first learner that can be promoted without the witnesses alone becoming a quorum.
    fileprivate var nextPromotableLearner: Member? { members.first { !$0.isVoter && !(members.filter(\.isVoter) + [$0]).hasWitnessQuorum } }

    /// The next configuration, in which this member replaces the current one of its node.
    fileprivate func replacingMember(with member: Member) -> Configuration {
        Configuration(number: number + 1, members: members.map { $0.node == member.node ? member : $0 })
    }
}
