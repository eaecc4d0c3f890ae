/// The group's bootstrap. It happens once, when all first members have exchanged their incarnations and stored them.
///
/// The stages are bootstrapping → ready (this replica has stored all incarnations) → bootstrapped (all say that they stored the same ones).
/// An empty directory votes for nothing before that. A member of an existing group says that the group exists. A replica that the group
/// knows under another incarnation is not a member: its ledger is gone, and its promises with it.
struct Bootstrap: Hashable, Sendable {
    /// The members whose incarnations are known so far, ascending by node.
    var known: [Configuration.Member]
    /// The nodes that have stored the very same first members.
    var confirmed: [NodeID] = []
    var nextIntroduction = Instant.zero
    /// The nodes that the last notice named.
    var missing: [NodeID] = []
    /// The nodes that began with another origin.
    var different: [NodeID] = []
    /// The nodes that have said that they have no replica of this group.
    var without: [NodeID] = []
    /// What the programs of the group's members support, as far as a replica without a place has heard.
    private(set) var levels: [NodeID: FeatureLevel] = [:]
    /// A first member is not a member of the group. So the group exists already, perhaps on other nodes only.
    var isLate = false
    var hasReportedWitnesses = false

    init(own: ReplicaIdentity, genesis: [Configuration.Member]) {
        known = genesis.isEmpty ? [Configuration.Member(node: own.node, incarnation: own.incarnation)] : genesis
    }

    /// A former member does not count. Nothing would ever correct what it has said last.
    mutating func learnLevel(of node: NodeID, from message: Introduction) {
        let members = message.members.map(\.node)
        guard members.contains(node) else { return }
        levels = levels.filter { members.contains($0.key) }
        levels[node] = message.supportedLevel
    }

    mutating func learn(_ replica: ReplicaIdentity) {
        known.removeAll { $0.node == replica.node }
        known.append(Configuration.Member(node: replica.node, incarnation: replica.incarnation))
        known.sort { $0.node < $1.node }
    }
}

extension Group {
    mutating func tickBootstrap(_ now: Instant, _ output: inout Output) {
        guard now >= bootstrap.nextIntroduction else { return }
        let isIdle = stage == .notMember && awaited == nil
        let longest = settings.introductionInterval * 10
        // A peer that starts late introduces itself. Until then, a thousand groups must not take the time that it needs to start.
        let waiting = stage == .notMember ? .zero : min((now - listensUntil) / 2, longest)
        bootstrap.nextIntroduction = now + (isIdle ? longest : max(waiting, settings.introductionInterval))
        for node in firstMembers where node != identity.node { introduce(to: node, wantsAnswer: true, &output) }
        if looksElsewhere {
            for node in otherNodes where !bootstrap.without.contains(node) { introduce(to: node, wantsAnswer: true, &output) }
        }
        if stage == .notMember {
            // A node may get a replica later, and lead.
            bootstrap.without = []
            return
        }
        if stage == .bootstrapping { gather(now, &output) }
        // A group of one has no peer that could confirm it.
        if stage == .ready { bearIfConfirmed(now, &output) }
        let heard = stage == .ready ? bootstrap.confirmed : bootstrap.known.map(\.node) + bootstrap.without
        let missing = (firstMembers + (stage == .bootstrapping && looksElsewhere ? otherNodes : [])).filter { node in
            node != identity.node && !heard.contains(node)
        }
        if missing != bootstrap.missing {
            bootstrap.missing = missing
            if !missing.isEmpty { output.notices.append(.waitingFor(missing)) }
        }
    }

    /// Whether this replica asks all nodes of the cluster, and not only the first members. Nodes may have been told to have replicas of a group that
    /// exists on others. If all of its replicas were to be moved at once, the new ones would bootstrap a second group. The lowest first member sees
    /// to that for all, since no group is bootstrapped without it.
    private var looksElsewhere: Bool {
        stage == .notMember || bootstrap.isLate || !firstMembers.contains(identity.node)
            || stage == .bootstrapping && identity.node == firstMembers.first
    }

    /// Whether no group can exist on nodes that are no first members, as far as this replica has to know.
    private var isFirstGroup: Bool { !looksElsewhere || otherNodes.allSatisfy(bootstrap.without.contains) }

    mutating func hasNoReplica(_ node: NodeID, _ now: Instant, _ output: inout Output) {
        guard !isBootstrapped, !bootstrap.without.contains(node) else { return }
        bootstrap.without.append(node)
        if stage == .bootstrapping { gather(now, &output) }
    }

    /// The nodes that a bootstrap waits for.
    package var awaitedMembers: [NodeID] { isBootstrapped || stage == .notMember ? [] : bootstrap.missing }

    func introduce(to node: NodeID, wantsAnswer: Bool, _ output: inout Output) {
        let members =
            switch stage {
            case .bootstrapping: bootstrap.known
            case .ready: membership.genesis
            case .bootstrapped: membersThatMatter
            case .notMember: [Configuration.Member]()
            }
        // A replica tells its stage only once that is durable (see `Claim.enter`).
        guard !pendingClaims.holdsStage else { return }
        let message = Introduction(
            stage: stage, members: members, origin: origin, supportedLevel: settings.supportedLevel, recollection: recollection(of: node),
            wantsAnswer: wantsAnswer)
        send(.introduction(message), to: node, &output)
    }

    /// - Parameter configuration: the number of the newest configuration that the sender knows.
    mutating func handle(
        _ message: Introduction, from replica: ReplicaIdentity, configuration: UInt64, _ now: Instant, _ output: inout Output
    ) {
        if message.wantsAnswer { introduce(to: replica.node, wantsAnswer: false, &output) }
        // An older release would take a witness for a full replica.
        guard !isWitness || isBootstrapped || message.supportedLevel >= .replicatedSettings else { return }
        guard begins(like: message, replica.node, &output) else { return }
        let own = message.members.first { $0.node == identity.node }
        switch (stage, message.stage) {
        case (.bootstrapping, .notMember), (.ready, .notMember): bootstrap.isLate = true
        case (_, .notMember), (.bootstrapped, .bootstrapping), (.bootstrapped, .ready), (.notMember, .bootstrapping), (.notMember, .ready):
            break
        case (.bootstrapped, .bootstrapped):
            let newest = configurations.newest
            // Nobody sends a former member what is chosen. It has asked for votes, and this is the answer.
            let isFormer =
                configuration == newest?.number && newest?.member(identity.node) == nil && leaderContact.leader == nil
                && isMember(identity.life)
            guard configuration > newest?.number ?? 0 || isFormer else { return }
            // Former members must not send each other away: the present ones may still need what they know.
            if own == nil, !message.members.contains(where: { $0.life == replica.life }) { return }
            // If the newer configuration does not name this life, the group has given its place to another one.
            guard own?.life == identity.life else { return loseMembership(.by(replica.node, naming: own), now, &output) }
            handle(ofNewer: Configuration(number: configuration, members: message.members))
        case (.notMember, .bootstrapped):
            isLeftOut = own == nil
            bootstrap.learnLevel(of: replica.node, from: message)
            // A learner has never voted. A replica that is named as a voter, but is not a member, has forgotten its votes, and must not join.
            if let own, own.life == identity.life, !own.isVoter { join(askingFirst: replica.node, now, &output) }
        case (_, .bootstrapped):
            guard own?.life == identity.life else { return loseMembership(.by(replica.node, naming: own), now, &output) }
            // A group is bootstrapped only after all first members have stored each other. This ledger has forgotten that it did.
            guard stage == .ready else {
                return loseMembership(.knowsNothing(ofGroupOf: replica.node), now, &output)
            }
            enter(.bootstrapped, genesis: membership.genesis, now, &output)
        case (.bootstrapping, .bootstrapping):
            guard firstMembers.contains(replica.node) else { return }
            bootstrap.learn(replica)
            gather(now, &output)
        case (.bootstrapping, .ready):
            guard own?.life == identity.life else { return loseMembership(.by(replica.node, naming: own), now, &output) }
            if isFirstGroup { enter(.ready, genesis: message.members, now, &output) }
        case (.ready, .bootstrapping): break
        case (.ready, .ready):
            guard message.members == membership.genesis else { return }
            if !bootstrap.confirmed.contains(replica.node) { bootstrap.confirmed.append(replica.node) }
            bearIfConfirmed(now, &output)
        }
    }

    /// Whether the sender began with the same origin. Only such members bootstrap together. The origin does not matter once a group exists:
    /// what a replica lacks of it comes by log or snapshot.
    private mutating func begins(like message: Introduction, _ node: NodeID, _ output: inout Output) -> Bool {
        let isBootstrap = (stage == .bootstrapping || stage == .ready) && (message.stage == .bootstrapping || message.stage == .ready)
        guard isBootstrap, message.origin != origin else { return true }
        if !bootstrap.different.contains(node) {
            bootstrap.different.append(node)
            output.notices.append(.differsInOrigin(node))
        }
        return false
    }

    private mutating func gather(_ now: Instant, _ output: inout Output) {
        guard bootstrap.known.map(\.node) == firstMembers, isFirstGroup, hasEnoughFullReplicas(&output) else { return }
        enter(.ready, genesis: bootstrap.known, now, &output)
    }

    private mutating func bearIfConfirmed(_ now: Instant, _ output: inout Output) {
        guard stage == .ready, !pendingClaims.holdsStage, bootstrap.confirmed.count == firstMembers.count - 1 else { return }
        enter(.bootstrapped, genesis: membership.genesis, now, &output)
    }

    mutating func enter(
        _ stage: Stage, genesis: [Configuration.Member], reporter: NodeID? = nil, _ now: Instant, _ output: inout Output
    ) {
        membership = Membership(stage: stage, genesis: genesis, reporter: reporter)
        var chosen: [ChosenConfiguration] = []
        if stage == .bootstrapped {
            let configuration = Configuration(number: 1, members: genesis)
            configurations.add(configuration, chosenAt: .none)
            chosen = [ChosenConfiguration(slot: .none, configuration: configuration)]
        }
        let number = write(membership: membership, configurations: chosen, now, &output)
        pendingClaims.hold(.enter(stage), until: number)
    }

    mutating func stageIsDurable(_ stage: Stage, _ now: Instant, _ output: inout Output) {
        bootstrap.nextIntroduction = now
        switch stage {
        case .bootstrapping, .notMember: break
        case .ready: bearIfConfirmed(now, &output)
        case .bootstrapped:
            leaderContact = LeaderContact(at: now)
            output.notices.append(.groupBootstrapped)
        }
        // Tells the others at once, so that nobody waits for the next introduction. It is not marked as an answer, since some of them may
        // not have sent anything yet.
        for node in firstMembers where node != identity.node { introduce(to: node, wantsAnswer: true, &output) }
    }

    /// Stops voting for good. This replica's promises are gone, and only its replacement by the group makes it safe again.
    mutating func loseMembership(_ reason: NonMemberReason, _ now: Instant, _ output: inout Output) {
        guard stage != .notMember else { return }
        leadership = nil
        candidacy = nil
        fetching = nil
        if case .notNamed = reason { isLeftOut = true }
        enter(.notMember, genesis: membership.genesis, reporter: reason.reporter, now, &output)
        output.notices.append(.isNotMember(reason))
    }
}

extension NonMemberReason {
    /// A member names another life of this replica's node, or none.
    fileprivate static func by(_ node: NodeID, naming member: Configuration.Member?) -> NonMemberReason {
        member == nil ? .notNamed(by: node) : .knownOtherwise(by: node)
    }
}
