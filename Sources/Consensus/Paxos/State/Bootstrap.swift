/// The replica's stage in the group's bootstrap, which happens once (docs/internals/bootstrap.md).
///
/// The stages are bootstrapping → ready (this replica has stored the incarnations of all first members) → bootstrapped (all confirm that
/// they stored the same ones). A replica does not vote before that. If the group knows it under another incarnation, it is not a member:
/// its ledger is gone, and its promises with it.
struct Bootstrap: Hashable, Sendable {
    /// What the group has to do about an introduction.
    enum Action {
        /// Call `nextStage`, and enter the stage that it returns.
        case advance
        case enterStage(Stage, genesis: [Configuration.Member])
        case loseMembership(NonMemberReason)
        /// The group has added this replica as a learner.
        case joinAsLearner
    }

    /// The slot from which a new learner can start, as reported by `sender`: a snapshot at `slot` or later includes the configuration with
    /// the number `configuration`.
    struct JoinPoint: Hashable, Sendable {
        let configuration: UInt64
        let slot: Slot
        let sender: NodeID
    }

    private let identity: ReplicaIdentity
    let origin: BootstrapOrigin
    /// The stage and the first members, as the ledger holds them or will once its writes are synced.
    var membership: Membership
    /// The first members' nodes, from the cluster file. Ascending.
    private var firstMembers: [NodeID]
    /// The cluster's other nodes. They may have replicas of an existing group, and a second group must not form beside it.
    private var otherNodes: [NodeID]
    /// The first members whose incarnations are known so far, ascending by node.
    private(set) var knownFirstMembers: [Configuration.Member]
    private let supportedLevel: FeatureLevel
    private(set) var firstMemberLevels: FirstMemberLevels
    /// The nodes that have confirmed that they stored the same list of first members as this replica.
    private var nodesConfirmingMembers: [NodeID] = []
    /// The stored first members that have lost their directories: their nodes came back as non-members, with another incarnation.
    private var lostFirstMembers: [NodeID] = []
    /// The nodes that the bootstrap still waits for, as last reported in a `waitingFor` notice.
    private(set) var missingNodes: [NodeID] = []
    private var nodesWithOtherOrigin: [NodeID] = []
    private var nodesWithoutReplica: [NodeID] = []
    /// The feature levels that the members have reported to this non-member.
    private var levelsByMember: [NodeID: FeatureLevel] = [:]
    /// Whether the group is known to exist already, perhaps on other nodes only. A peer has shown that by reporting itself as a non-member.
    private var groupExists = false
    /// A first member that has stored a different list of first members.
    private var nodeWithOtherMemberList: NodeID?
    private var reportedBlocker: BootstrapBlocker?
    /// Whether a member has reported that the group's configuration does not include this node.
    var isLeftOutOfConfiguration = false
    /// The last `JoinPoint` that this non-member has seen in a message of a leader or a candidate.
    private(set) var joinPoint: JoinPoint?

    init(
        identity: ReplicaIdentity, origin: BootstrapOrigin, membership: Membership, firstMembers: [NodeID], otherNodes: [NodeID],
        supportedLevel: FeatureLevel
    ) {
        self.identity = identity
        self.supportedLevel = supportedLevel
        firstMemberLevels = FirstMemberLevels(own: identity.memberID, supporting: supportedLevel)
        self.origin = origin
        self.membership = membership
        self.firstMembers = firstMembers.sorted()
        self.otherNodes = otherNodes.filter { $0 != identity.node }
        knownFirstMembers = membership.genesis.isEmpty ? [Configuration.Member(identity.memberID)] : membership.genesis
    }

    var stage: Stage { membership.stage }
    var otherFirstMembers: [NodeID] { firstMembers.filter { $0 != identity.node } }
    var lowestMemberLevel: FeatureLevel { levelsByMember.values.min() ?? .v1 }

    var introductionRecipients: [NodeID] {
        otherFirstMembers + (asksAllNodes ? otherNodes.filter { !nodesWithoutReplica.contains($0) } : [])
    }

    /// Whether this replica also introduces itself to nodes that are not first members. The cluster file may assign an existing group to
    /// new nodes only, which would then bootstrap a second group. So the lowest first member asks all other nodes. That suffices, since no
    /// group is bootstrapped without it.
    private var asksAllNodes: Bool {
        stage == .notMember || groupExists || !firstMembers.contains(identity.node)
            || stage == .bootstrapping && identity.node == firstMembers.first
    }

    /// Whether every node that this replica has to ask has said that it has no replica.
    private var hasRuledOutExistingGroup: Bool { !asksAllNodes || otherNodes.allSatisfy(nodesWithoutReplica.contains) }

    /// Whether all other first members have stored the same member list. One that has lost its directory never will, so a majority then
    /// decides without it. The lost member may have been the one to check that no other node has this group already, so this replica must
    /// then have done that check itself.
    private var isGenesisConfirmed: Bool {
        if nodesConfirmingMembers.count == firstMembers.count - 1 { return true }
        let open = membership.genesis.map(\.node).filter {
            $0 != identity.node && (lostFirstMembers.contains($0) || !nodesConfirmingMembers.contains($0))
        }
        return !open.isEmpty && open.allSatisfy(lostFirstMembers.contains) && 2 * open.count < membership.genesis.count
            && hasRuledOutExistingGroup
    }

    var blocker: BootstrapBlocker? {
        if stage == .bootstrapping, knownFirstMembers.map(\.node) == firstMembers, knownFirstMembers.hasWitnessQuorum {
            return .tooManyWitnesses
        }
        guard stage == .ready, !isGenesisConfirmed else { return nil }
        return 2 * lostFirstMembers.count >= membership.genesis.count
            ? .lostMembers(lostFirstMembers.sorted()) : nodeWithOtherMemberList.map { .memberListDiffers(at: $0) }
    }

    /// Adopts the nodes of a new cluster file. Returns true if that restarts the bootstrap.
    mutating func updateNodes(firstMembers: [NodeID], otherNodes: [NodeID]) -> Bool {
        // In the `ready` stage, keep the old first members: they are already stored, and their confirmations are being counted.
        let first = stage == .ready ? self.firstMembers : firstMembers.sorted()
        let restarts = stage == .bootstrapping && first != self.firstMembers
        if restarts {
            self = Bootstrap(
                identity: identity, origin: origin, membership: membership, firstMembers: first, otherNodes: [],
                supportedLevel: supportedLevel)
        }
        self.firstMembers = first
        self.otherNodes = (firstMembers + otherNodes).filter { $0 != identity.node && !first.contains($0) }
        return restarts
    }

    /// The stage that this replica may enter now, if any.
    func nextStage(isStagePending: Bool) -> (stage: Stage, genesis: [Configuration.Member])? {
        if stage == .ready, !isStagePending, isGenesisConfirmed { return (.bootstrapped, membership.genesis) }
        guard stage == .bootstrapping, knownFirstMembers.map(\.node) == firstMembers, hasRuledOutExistingGroup else { return nil }
        guard firstMemberLevels.commonFeatureLevel(to: knownFirstMembers) != nil else { return nil }
        // Don't bootstrap if most first members are witnesses. That happens if their directories were made under different cluster files.
        return knownFirstMembers.hasWitnessQuorum ? nil : (.ready, knownFirstMembers)
    }

    mutating func reportMissingNodes(_ output: inout Output) {
        let heard = stage == .ready ? nodesConfirmingMembers : firstMemberLevels.nodes + nodesWithoutReplica
        let awaited = (otherFirstMembers + (stage == .bootstrapping && asksAllNodes ? otherNodes : [])).filter { !heard.contains($0) }
        if awaited != missingNodes, !awaited.isEmpty { output.notices.append(.waitingFor(awaited)) }
        missingNodes = awaited
        if let blocker, blocker != reportedBlocker { output.notices.append(.cannotBootstrap(blocker)) }
        reportedBlocker = blocker
    }

    /// Inspects a message that this non-member can't handle yet, and updates `joinPoint`. Returns true if the group may have added it.
    mutating func recordJoinPoint(_ envelope: Envelope) -> Bool {
        // Find a chosen slot at or after the entry with the sender's configuration. A leader starts a new ballot after each change of
        // members, so the slot before its ballot's first one will do.
        let slot: Slot? =
            switch envelope.message {
            case .heartbeat(let message) where message.ballotFirstSlot > .none: message.ballotFirstSlot.previous
            case .prepare(let message) where message.from > .none: message.from.previous
            case .preVote(let message): message.chosenUpTo
            default: nil
            }
        guard stage == .notMember, let slot, [identity.incarnation, .unknown].contains(envelope.to.incarnation) else { return false }
        joinPoint = JoinPoint(configuration: envelope.configuration, slot: slot, sender: envelope.from.node)
        return true
    }

    /// Records that the node has no replica of the group. Returns false if that was already known.
    mutating func record(nodesWithoutReplica node: NodeID) -> Bool { nodesWithoutReplica.appendIfAbsent(node) }
    mutating func forgetNodesWithoutReplica() { nodesWithoutReplica = [] }

    /// Records a member's feature level. Levels of former members are dropped, since no later message would correct them.
    mutating func recordFeatureLevel(of node: NodeID, from message: Introduction) {
        let members = message.members.map(\.node)
        guard members.contains(node) else { return }
        levelsByMember = levelsByMember.filter { members.contains($0.key) }
        levelsByMember[node] = message.supportedLevel
    }

    mutating func receive(_ message: Introduction, from sender: ReplicaIdentity, configuration: UInt64, _ output: inout Output) -> Action? {
        // Only replicas that started with the same data (none, or the same backup) may form a group. Once the group exists, that no longer
        // matters: a replica gets what it lacks from the log or a snapshot.
        if stage.isBeforeBootstrap, message.stage.isBeforeBootstrap, message.origin != origin {
            if nodesWithOtherOrigin.appendIfAbsent(sender.node) { output.notices.append(.peerHasOtherOrigin(sender.node)) }
            return nil
        }
        let own = message.members.first { $0.node == identity.node }
        switch (stage, message.stage) {
        case (.bootstrapping, .notMember): groupExists = true
        case (.ready, .notMember):
            groupExists = true
            let isSuccessor = membership.genesis.contains { $0.node == sender.node && $0.memberID != sender.memberID }
            if isSuccessor, lostFirstMembers.appendIfAbsent(sender.node) { return .advance }
        case (.bootstrapped, _), (.notMember, .bootstrapping), (.notMember, .ready), (.notMember, .notMember), (.ready, .bootstrapping):
            break
        case (.notMember, .bootstrapped):
            isLeftOutOfConfiguration = own == nil
            recordFeatureLevel(of: sender.node, from: message)
            // Join only if listed as a learner, which has never voted. A non-member that is listed as a voter has lost its votes.
            if let own, own.memberID == identity.memberID, !own.isVoter { return .joinAsLearner }
        case (.bootstrapping, .bootstrapped), (.ready, .bootstrapped):
            guard own?.memberID == identity.memberID else { return .loseMembership(.reported(by: sender.node, naming: own)) }
            // If this ledger lacks the group's first members, the replica can't be a member: it has lost its state, or it was down while
            // the others bootstrapped without it.
            let hasGenesis = stage == .ready && (configuration > 1 || message.members == membership.genesis)
            return hasGenesis
                ? .enterStage(.bootstrapped, genesis: membership.genesis) : .loseMembership(.ledgerLacksGroup(ofGroupOf: sender.node))
        case (.bootstrapping, .bootstrapping):
            guard firstMembers.contains(sender.node) else { return nil }
            firstMemberLevels.recordLevel(from: message, of: sender)
            // The sender has a new incarnation, and another member may already have stored its old one. So collect all incarnations again.
            if knownFirstMembers.contains(where: { $0.node == sender.node && $0.memberID != sender.memberID }) {
                knownFirstMembers = [Configuration.Member(identity.memberID)]
            }
            knownFirstMembers = (knownFirstMembers.filter { $0.node != sender.node } + [Configuration.Member(sender.memberID)]).sorted {
                $0.node < $1.node
            }
            return .advance
        case (.bootstrapping, .ready):
            guard own?.memberID == identity.memberID else { return .loseMembership(.reported(by: sender.node, naming: own)) }
            firstMemberLevels.recordLevel(from: message, of: sender)
            if hasRuledOutExistingGroup, firstMemberLevels.commonFeatureLevel(to: message.members) != nil {
                return .enterStage(.ready, genesis: message.members)
            }
        case (.ready, .ready):
            guard message.members == membership.genesis else {
                nodeWithOtherMemberList = sender.node
                return nil
            }
            _ = nodesConfirmingMembers.appendIfAbsent(sender.node)
            return .advance
        }
        return nil
    }
}

extension [NodeID] {
    fileprivate mutating func appendIfAbsent(_ node: NodeID) -> Bool {
        guard !contains(node) else { return false }
        append(node)
        return true
    }
}
