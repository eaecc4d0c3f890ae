/// Sends and handles introductions, and stores the stages that `Bootstrap` decides on.
extension Group {
    /// Adopts the nodes and the preferred leader from a new cluster file, without a restart. The log still decides which replicas vote.
    package mutating func use(firstMembers: [NodeID], otherNodes: [NodeID], preferredLeader: NodeID?) {
        if preferredLeader != self.preferredLeader { leadershipBackoff.forgetHandovers() }
        self.preferredLeader = preferredLeader
        guard bootstrap.updateNodes(firstMembers: firstMembers, otherNodes: otherNodes) else { return }
        nextIntroductionAt = .zero
        peers.addPeers(firstMembers)
    }

    mutating func tickBootstrap(_ now: Instant, _ output: inout Output) {
        guard now >= nextIntroductionAt else { return }
        let longest = settings.introductionInterval * 10
        // Repeat the introductions less and less often, since those of a thousand groups would slow down a peer that is still starting.
        // Once it is up, that peer introduces itself anyway.
        let backOff =
            stage != .notMember ? min((now - electionTimer.startupEndsAt) / 2, longest) : catchUp.snapshot == nil ? longest : .zero
        nextIntroductionAt = now + max(backOff, settings.introductionInterval)
        for node in bootstrap.introductionRecipients { sendIntroduction(to: node, wantsAnswer: true, &output) }
        // A non-member asks all nodes again, since one that had no replica may get one later and become leader.
        guard stage != .notMember else { return bootstrap.forgetNodesWithoutReplica() }
        // Try to advance the bootstrap on each tick too, since a group with a single member never receives an introduction.
        advanceBootstrap(now, &output)
        bootstrap.reportMissingNodes(&output)
    }

    mutating func handleNodeWithoutReplica(_ node: NodeID, _ now: Instant, _ output: inout Output) {
        if !isBootstrapped, bootstrap.record(nodesWithoutReplica: node), stage == .bootstrapping { advanceBootstrap(now, &output) }
    }

    func sendIntroduction(to node: NodeID, wantsAnswer: Bool, _ output: inout Output) {
        // A replica announces its bootstrap stage only once the ledger has synced that stage (see `Claim.enterStage`).
        guard !durability.isStagePending else { return }
        let members: [Configuration.Member] =
            switch stage {
            case .bootstrapping: bootstrap.knownFirstMembers
            case .ready: bootstrap.membership.genesis
            case .bootstrapped: chosen.activeMembers
            case .notMember: []
            }
        let level = stage == .ready ? max(chosen.initialFeatureLevel, .floor) : settings.supportedLevel
        let message = Introduction(
            stage: stage, members: members, origin: bootstrap.origin, supportedLevel: level,
            rememberedVotes: peers.rememberedVotes(of: node), wantsAnswer: wantsAnswer)
        send(.introduction(message), to: node, &output)
    }

    mutating func handle(_ message: Introduction, in envelope: Envelope, _ now: Instant, _ output: inout Output) {
        if message.wantsAnswer { sendIntroduction(to: envelope.from.node, wantsAnswer: false, &output) }
        if let index = leadership?.index(of: envelope.from.memberID) {
            if message.stage == .notMember, !chosen.isVoter(envelope.from.memberID) { leadership?.followers[index].introducedAt = now }
            if message.stage == .bootstrapped { scheduleEarlyHeartbeat(now) }
        }
        if isBootstrapped, message.stage == .bootstrapped { return checkMembership(against: message.members, in: envelope, now, &output) }
        switch bootstrap.receive(message, from: envelope.from, configuration: envelope.configuration, &output) {
        case .advance: advanceBootstrap(now, &output)
        case .enterStage(let stage, let genesis): enterStage(stage, genesis: genesis, now, &output)
        case .loseMembership(let reason): loseMembership(reason, now, &output)
        case .joinAsLearner: joinAsLearner(message.members, in: envelope, now)
        case nil: break
        }
    }

    /// Sends the next heartbeat early, for a follower that has just started. The delay lets the other peers finish their handshakes too.
    mutating func scheduleEarlyHeartbeat(_ now: Instant) { leadership?.scheduleHeartbeatEarlier(to: now + settings.heartbeatInterval / 5) }

    /// Learns from a peer with a newer configuration whether this replica is still a member.
    private mutating func checkMembership(
        against members: [Configuration.Member], in envelope: Envelope, _ now: Instant, _ output: inout Output
    ) {
        // A removed member gets no heartbeats, so it starts an election. Its peers answer with an introduction, which confirms the removal
        // even if its configuration is no newer than this replica's.
        let isFormer =
            envelope.configuration == chosen.newestConfiguration?.number && chosen.newestConfiguration?.member(identity.node) == nil
            && electionTimer.leader == nil
            && chosen.isMember(identity.memberID)
        guard envelope.configuration > chosen.newestConfiguration?.number ?? 0 || isFormer else { return }
        let own = members.first { $0.node == identity.node }
        // Ignore the sender if the configuration lists neither it nor this node. One removed member must not make another stop, since the
        // current members may still need their log entries.
        if own == nil, !members.contains(where: { $0.memberID == envelope.from.memberID }) { return }
        guard own?.memberID == identity.memberID else {
            return loseMembership(.reported(by: envelope.from.node, naming: own), now, &output)
        }
        // The sender's newer configuration lists this replica's incarnation, so it belongs to the same group and can be trusted.
        peers.addPeers(newer: Configuration(number: envelope.configuration, members: members))
    }

    private mutating func advanceBootstrap(_ now: Instant, _ output: inout Output) {
        guard let next = bootstrap.nextStage(isStagePending: durability.isStagePending) else { return }
        enterStage(next.stage, genesis: next.genesis, now, &output)
    }

    mutating func enterStage(
        _ stage: Stage, genesis: [Configuration.Member], reporter: NodeID? = nil, _ now: Instant, _ output: inout Output
    ) {
        bootstrap.membership = Membership(stage: stage, genesis: genesis, reporter: reporter)
        let first =
            stage == .bootstrapped ? [ChosenConfiguration(slot: .none, configuration: Configuration(number: 1, members: genesis))] : []
        for configuration in first { chosen.add(configuration) }
        var firstSettings: [ChosenSettings] = []
        if stage == .ready, let level = bootstrap.firstMemberLevels.commonFeatureLevel(to: genesis) {
            chosen.initialFeatureLevel = min(level, settings.supportedLevel)
            firstSettings = [
                ChosenSettings(slot: .none, settings: ReplicatedSettings(level: chosen.initialFeatureLevel, alpha: settings.alpha))
            ]
        }
        write(membership: bootstrap.membership, configurations: first, settings: firstSettings, now, &output)
        durability.holdUntilSynced(.enterStage(stage))
    }

    mutating func handleDurableStage(_ stage: Stage, _ now: Instant, _ output: inout Output) {
        nextIntroductionAt = now
        if stage == .ready { advanceBootstrap(now, &output) }
        if stage == .bootstrapped {
            electionTimer.reset(at: now)
            output.notices.append(.groupBootstrapped)
        }
        // Announce the new stage now instead of at the next retry. Ask for an answer, since some peers may not have sent anything yet.
        for node in bootstrap.otherFirstMembers { sendIntroduction(to: node, wantsAnswer: true, &output) }
    }

    /// Stops voting permanently. This replica has lost its promises, so it is safe again only once the group has replaced it.
    mutating func loseMembership(_ reason: NonMemberReason, _ now: Instant, _ output: inout Output) {
        guard stage != .notMember else { return }
        leadership = nil
        candidacy = nil
        catchUp.cancelFetch()
        if case .notInConfiguration = reason { bootstrap.isLeftOutOfConfiguration = true }
        enterStage(.notMember, genesis: bootstrap.membership.genesis, reporter: reason.reporter, now, &output)
        output.notices.append(.isNotMember(reason))
    }
}
