/// The members that an operator has requested. The request expires soon, since the operator may change their mind. `decree apply` repeats it until
/// the group has these members.
struct WantedMembers: Hashable, Sendable {
    /// Ascending.
    let nodes: [NodeID]
    let until: Instant
}

/// Changes which nodes have a replica. Newcomers become learners first. Once they have caught up, one configuration gives them their votes and
/// drops whoever is not wanted (docs/protocol.md, "Changing members").
extension Group {
    mutating func want(_ nodes: [NodeID], _ now: Instant, _ output: inout Output) {
        let refusal = refusal(ofMembers: nodes)
        if refusal == nil {
            wantedMembers = WantedMembers(nodes: nodes, until: now + settings.memberRequestTimeout)
            tickConfiguration(now, &output)
        }
        output.notices.append(.membersWanted(nodes, refusal))
    }

    private func refusal(ofMembers nodes: [NodeID]) -> ReplacementRefusal? {
        guard let current = leadership, current.isReady, current.transfer == nil, let newest = configurations.newest else {
            return .doesNotLead
        }
        guard level >= .replicatedSettings else { return .levelIsTooLow }
        let missing = nodes.filter { newest.member($0) == nil }
        let newcomers = missing.compactMap { peers.newcomer(at: $0) }
        guard newcomers.count == missing.count else { return .hasNoNewcomer }
        let added = newcomers.map { Configuration.Member(node: $0.life.node, incarnation: $0.life.incarnation) }
        guard !(nodes.compactMap(newest.member) + added).hasWitnessQuorum else { return .tooManyWitnesses }
        return newcomers.contains { $0.level < level } ? .isTooOld(for: level) : nil
    }

    /// Proposes the next configuration on the way, if it is time for one.
    mutating func changeMembers(to nodes: [NodeID], _ now: Instant, _ output: inout Output) {
        guard let newest = configurations.newest, !isChangeUnderWay else { return }
        // A learner's directory may have been deleted before the leader took it in. It would never catch up, so its successor replaces it.
        for learner in newest.members where !learner.isVoter && nodes.contains(learner.node) {
            if case .proposed = propose(replacementOf: learner.node, now, &output) { return }
        }
        let newcomers = nodes.filter { newest.member($0) == nil }.compactMap { peers.newcomer(at: $0) }
        // The level may have risen since the request was accepted.
        guard newcomers.allSatisfy({ $0.level >= level }) else { return }
        let learners = newcomers.map { newcomer in
            Configuration.Member(node: newcomer.life.node, incarnation: newcomer.life.incarnation, isVoter: false)
        }
        guard learners.isEmpty else { return propose(members: newest.members + learners, now, &output) }
        let wanted = newest.members.filter { nodes.contains($0.node) }
        guard wanted.count == nodes.count, wanted.allSatisfy({ $0.isVoter || mayVote($0, now) }), isMajorityThere(wanted, now) else {
            return
        }
        guard areFullReplicasReady(wanted, now) else { return }
        var next = wanted.map { Configuration.Member(node: $0.node, incarnation: $0.incarnation) }
        if !nodes.contains(identity.node) {
            // A leader does not remove itself. It hands over to somebody who stays, as soon as one of them votes.
            if let target = wanted.first(where: { $0.isVoter && !$0.isWitness && isThere($0, now) }) {
                return begin(transferTo: target.node, now, &output)
            }
            next.append(Configuration.Member(node: identity.node, incarnation: identity.incarnation))
        }
        if next.count == newest.members.count, newest.members.allSatisfy(\.isVoter) {
            wantedMembers = nil
        } else {
            propose(members: next, now, &output)
        }
    }

    private mutating func propose(members: [Configuration.Member], _ now: Instant, _ output: inout Output) {
        guard let newest = configurations.newest else { return }
        let members = members.sorted { $0.node < $1.node }
        output.notices.append(.changesMembers(members))
        propose(Configuration(number: newest.number + 1, members: members), now, &output)
    }

    /// A former member learns from the log that it has lost its place. Once it is silent, the leader sends it nothing more.
    mutating func forgetFormerMembers(_ now: Instant) {
        guard let current = leadership, current.progress.contains(where: { !isMember($0.life) }) else { return }
        let left = current.progress.filter { peer in
            isMember(peer.life) || now - max(peer.repliedAt ?? current.since, current.since) <= settings.electionTimeout * 2
        }
        leadership?.progress = left
    }

    /// When a replica without a vote asks whether it still has its place, since no leader contacts it. A voter finds out by asking for votes.
    var enquiryDueAt: Instant {
        guard leadership == nil, !isVoter, isMember(identity.life) else { return .distantFuture }
        return leaderContact.at + settings.electionTimeout * 2
    }

    mutating func tickEnquiry(_ now: Instant, _ output: inout Output) {
        guard now >= enquiryDueAt else { return }
        leaderContact.at = now
        leaderContact.leader = nil
        for life in otherLives { introduce(to: life.node, wantsAnswer: true, &output) }
    }

    /// The newest members, and those whose votes open slots still need. These must not take themselves for dispensable yet.
    var membersThatMatter: [Configuration.Member] {
        var members = configurations.newest?.members ?? []
        for open in configurations.open(above: chosenUpTo) {
            members += open.configuration.members.filter { member in !members.contains { $0.node == member.node } }
        }
        return members.sorted { $0.node < $1.node }
    }

    private func isThere(_ member: Configuration.Member, _ now: Instant) -> Bool {
        member.life == identity.life || leadership?.progress.contains { $0.life == member.life && keepsUp($0, now) } ?? false
    }

    /// The group would stop if most of its new members were down.
    private func isMajorityThere(_ members: [Configuration.Member], _ now: Instant) -> Bool {
        members.count { isThere($0, now) } > members.count / 2
    }

    /// A new witness lacks the older slots. So no full replica may still need them from the members that go.
    private func areFullReplicasReady(_ members: [Configuration.Member], _ now: Instant) -> Bool {
        guard members.contains(where: \.isWitness) else { return true }
        return !members.hasWitnessQuorum && members.allSatisfy { $0.isWitness || isThere($0, now) }
    }

    /// Whether the group does without this replica, as far as it has heard. Its files are of no use to anybody then.
    package var isDispensable: Bool {
        guard membership.reporter == nil else { return false }
        return isBootstrapped ? !isMember(identity.life) && configurations.newest?.member(identity.node) == nil : isLeftOut
    }
}
