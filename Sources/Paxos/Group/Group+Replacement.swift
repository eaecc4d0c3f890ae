/// Replaces a lost member through the log. Its place goes to the next life of its node, first as a learner, and as a voter once it has
/// caught up. There is one change at a time (docs/protocol.md, "Replacing a member").
extension Group {
    mutating func replace(_ node: NodeID, _ now: Instant, _ output: inout Output) {
        output.notices.append(.replacement(of: node, propose(replacementOf: node, now, &output)))
    }

    mutating func propose(replacementOf node: NodeID, _ now: Instant, _ output: inout Output) -> ReplacementAnswer {
        guard let current = leadership, current.isReady, current.transfer == nil else { return .refused(.doesNotLead) }
        guard let newest = configurations.newest, newest.member(node) != nil, node != identity.node else { return .refused(.isNoMember) }
        guard let newcomer = peers.newcomer(at: node) else { return .refused(.hasNoNewcomer) }
        guard newcomer.level >= levelOfMembers else { return .refused(.isTooOld(for: levelOfMembers)) }
        if let refusal = refusal(ofWitnessesWith: newcomer.life, in: newest) { return .refused(refusal) }
        // This check keeps a living member from being replaced by mistake. Silence does not prove that the member is dead, and no safety rests on it.
        let heardAt = current.progress.first { $0.node == node }?.repliedAt ?? current.since
        guard now - max(heardAt, current.since) > settings.electionTimeout * 2 else { return .refused(.mayBeAlive) }
        guard !isChangeUnderWay else { return .refused(.changeUnderWay) }
        guard proposalRoom > 0 else { return .refused(.hasNoRoom) }
        // The lost life loses its vote at once. Otherwise nobody could make up for that vote while the learner catches up.
        propose(newest.with(Configuration.Member(node: node, incarnation: newcomer.life.incarnation, isVoter: false)), now, &output)
        return .proposed(newcomer.life.incarnation)
    }

    /// What all members support. A group that has begun with witnesses may have lost a member before it could raise its level.
    private var levelOfMembers: FeatureLevel { hasWitnesses ? max(level, .replicatedSettings) : level }

    /// Every quorum has to hold a full replica, both while the newcomer learns and once it votes.
    private func refusal(ofWitnessesWith life: Life, in newest: Configuration) -> ReplacementRefusal? {
        if life.incarnation.isWitness, levelOfMembers < .replicatedSettings { return .levelIsTooLow }
        let next = newest.with(Configuration.Member(node: life.node, incarnation: life.incarnation, isVoter: false)).members
        return next.hasWitnessQuorum || next.filter(\.isVoter).hasWitnessQuorum ? .tooManyWitnesses : nil
    }

    /// Whether a change of members or settings is still under way. That is so while one is not chosen, or a configuration does not govern all open
    /// slots yet. The two exclude each other: a new member has to support the settings, and the leader asks all members before it changes them.
    var isChangeUnderWay: Bool {
        var slot = chosenUpTo.next
        while slot <= log.last {
            switch log[slot]?.content {
            case .configuration, .settings: return true
            case .noOperation, .command, nil: slot = slot.next
            }
        }
        return isConfigurationPending
    }

    /// Goes on with a change that this leader, or one before it, has begun.
    mutating func tickConfiguration(_ now: Instant, _ output: inout Output) {
        guard let current = leadership, current.isReady, current.transfer == nil, proposalRoom > 0 else { return }
        if let newest = configurations.chosen.last, isConfigurationPending {
            return fill(upTo: newest.slot.advanced(by: settings.alpha).previous, now, &output)
        }
        forgetFormerMembers(now)
        if let wantedMembers, now < wantedMembers.until { return changeMembers(to: wantedMembers.nodes, now, &output) }
        guard let newest = configurations.newest, let learner = newest.nextLearner, mayVote(learner, now),
            !isChangeUnderWay
        else { return }
        output.notices.append(.promotes(learner.node))
        propose(
            newest.with(Configuration.Member(node: learner.node, incarnation: learner.incarnation, isVoter: true)), now, &output)
    }

    /// Whether a learner has caught up.
    func mayVote(_ learner: Configuration.Member, _ now: Instant) -> Bool {
        guard let current = leadership, let peer = current.progress.first(where: { $0.life == learner.life }) else { return false }
        return keepsUp(peer, now) && peer.acknowledged.distance(to: current.last) <= settings.alpha / 8
    }

    /// Fills the window with no-operations, so that a configuration governs soon even where nobody writes.
    private mutating func fill(upTo end: Slot, _ now: Instant, _ output: inout Output) {
        guard let current = leadership else { return }
        // Nodes that are slow would have no time for heartbeats.
        let open = chosenUpTo.distance(to: current.last)
        let count = min(current.last.distance(to: end), proposalRoom, settings.fillingEntriesMax - open)
        propose(contents: Array(repeating: .noOperation, count: max(0, count)), stamp: current.lastStamp, now, &output)
    }

    mutating func propose(_ configuration: Configuration, _ now: Instant, _ output: inout Output) {
        guard let current = leadership else { return }
        propose(contents: [.configuration(configuration)], stamp: current.lastStamp, now, &output)
    }
}

extension Configuration {
    /// The first learner whose vote leaves a full replica in every quorum.
    fileprivate var nextLearner: Member? { members.first { !$0.isVoter && !(members.filter(\.isVoter) + [$0]).hasWitnessQuorum } }

    /// The next configuration, with this member in place of its node's present one.
    fileprivate func with(_ member: Member) -> Configuration {
        Configuration(number: number + 1, members: members.map { $0.node == member.node ? member : $0 })
    }
}
