import DecreeHashing

/// Read-only queries, which the driver may make at any time.
extension Group {
    package var stage: Stage { bootstrap.stage }
    package var isBootstrapped: Bool { stage == .bootstrapped }
    package var promised: Ballot { acceptor.promised }
    package var chosenUpTo: Slot { chosen.upTo }
    package var queuedForApplyUpTo: Slot { applyProgress.queuedForApplyUpTo }
    package var appliedUpTo: Slot { applyProgress.appliedUpTo }
    /// Since when the table has had entries to apply without making progress. Nil if it has none.
    package var tableBusySince: Instant? { applyProgress.busySince }
    package var level: FeatureLevel { chosen.level }
    package var configuration: Configuration? { chosen.newestConfiguration }
    package var isHandingOver: Bool { leadership?.handover != nil }
    package var lastSlot: Slot { max(log.last, chosenUpTo) }
    package var leads: Ballot? { leadership?.ballot }
    package var leader: NodeID? { leads != nil ? identity.node : electionTimer.leader }
    package var hasUnchosenProposals: Bool { leadership.map { chosenUpTo < $0.lastProposedSlot } ?? false }
    /// Whether a chosen configuration does not govern all open slots yet.
    package var isConfigurationPending: Bool { chosen.activeConfigurations.count > 1 }
    /// The nodes that have yet to answer before the group can be bootstrapped.
    package var awaitedMembers: [NodeID] { stage.isBeforeBootstrap ? bootstrap.missingNodes : [] }
    /// Why the bootstrap can't finish without an operator. Nil if it still may.
    package var bootstrapBlocker: BootstrapBlocker? { bootstrap.blocker }
    /// The lagging follower for whose sake this leader throttles writes. Nil if it does not throttle.
    package var followerCausingThrottle: NodeID? { leadership?.followerCausingThrottle }
    /// The factor by which this replica has lengthened its timeouts after its own failures. The whole node's back-off is not included.
    package func ownBackoffFactor(at now: Instant) -> Int64 { leadershipBackoff.timeoutFactor(at: now) }

    /// How much longer this leader postpones a handover to the preferred leader. Nil unless it has backed off.
    package func handoverDelay(at now: Instant) -> TimeSpan? {
        guard leads != nil, preferredLeader ?? identity.node != identity.node, now < leadershipBackoff.nextHandoverAt else { return nil }
        return leadershipBackoff.nextHandoverAt - now
    }

    /// The peer that detected that this replica's directory was rolled back to an older copy, if any.
    package var rollbackReporter: NodeID? { bootstrap.membership.reporter }

    /// Whether the newest configuration governs all slots after this one. False before the bootstrap.
    package func isConfigurationInForce(after slot: Slot) -> Bool { chosen.isNewestInForce(at: slot.next) }

    var isVoter: Bool { isBootstrapped && chosen.isVoter(identity.memberID) }
    var otherMemberIDs: [MemberID] { chosen.activeMembers.compactMap { $0.node == identity.node ? nil : $0.memberID } }

    /// Whether this replica and `others` together are a quorum for every slot that is not chosen yet.
    func isQuorum(with others: [MemberID]) -> Bool { chosen.isQuorum(others + [identity.memberID]) }

    package var status: GroupStatus {
        let isMember = isBootstrapped && chosen.isMember(identity.memberID)
        // A removed member names no leader. The leader that it knew may be outdated, and might redirect clients back to it.
        return GroupStatus(
            leads: leads, leader: isMember ? leader : nil, isCandidate: candidacy != nil, isQuiescent: quiescence != nil, stage: stage,
            isMember: isMember, hasReplayedLog: applyProgress.hasReplayedLog, isReadable: isReadable, refusesWrites: refusesWrites,
            level: isMember ? level : max(level, bootstrap.lowestMemberLevel), initialFeatureLevel: chosen.initialFeatureLevel,
            chosenUpTo: chosenUpTo, horizon: horizon, ballotForReads: ballotForReads, readMode: readMode, readVote: readVote,
            openConfigurations: leads == nil ? nil : chosen.activeConfigurations.indices, mayClientsAwaitApply: mayClientsAwaitApply,
            hasUnchosenProposals: hasUnchosenProposals,
            awaitsOwnWrite: ownVoteCompletesQuorum || leadership?.hasUnsentMarks == true, hasApplyBacklog: hasApplyBacklog,
            hasUnsavedChosenIndex: durability.chosenIndexUnsavedSince != nil,
            proposalCapacity: proposalCapacity,
            proposalByteCapacity: proposalByteCapacity, deadline: deadline)
    }

    private var ballotForReads: Ballot? { isReadable || readLeaseEnd != nil ? promised : nil }

    private var mayClientsAwaitApply: Bool { leads != nil || acceptor.readLease != nil || acceptor.earlyLearningUpTo > appliedUpTo }

    /// Whether the leader's own vote would complete a quorum for a slot that is not known to be chosen.
    private var ownVoteCompletesQuorum: Bool {
        guard let leadership else { return false }
        let configuration = chosen.configurationGoverning(chosenUpTo.next)
        return leadership.followers.count { $0.acknowledged > chosenUpTo && configuration.isVoter($0.memberID) } >= configuration.quorum - 1
    }

    /// A checksum of the first members' nodes and incarnations. It is the same on every member for as long as the group exists, and no
    /// other group has it. 0 before the bootstrap.
    package var genesisChecksum: UInt64 {
        guard let genesis = chosen.configurations.first(where: { $0.slot == .none })?.configuration else { return 0 }
        return genesis.members.reduce(1) { Checksum.combine(Checksum.combine($0, UInt64($1.node.rawValue)), $1.incarnation.rawValue) }
    }

    package var load: GroupLoad {
        GroupLoad(
            unappliedSlotCount: unappliedEntryCount, open: chosenUpTo.distance(to: lastSlot),
            retainedEntryCount: max(0, log.start.distance(to: appliedUpTo.next)),
            logBytes: log.byteCount, unchosenSlotCount: leadership.map { chosenUpTo.distance(to: $0.lastProposedSlot) } ?? 0,
            outOfOrderAcceptCount: acceptor.outOfOrderAccepts.count, outOfOrderBytes: acceptor.outOfOrderBytes,
            bytesInFlight: leadership?.followers.map(\.window.bytesInFlight).max() ?? 0, pendingClaims: durability.pendingClaimCount)
    }

    /// The followers' progress, as the leader knows it. Empty if this replica does not lead.
    package var peerProgress: [PeerProgress] {
        leadership?.followers.map {
            PeerProgress(
                node: $0.node, incarnation: $0.memberID.incarnation, acknowledged: $0.acknowledged, appliedUpTo: $0.appliedUpTo,
                repliedAt: $0.repliedAt, heardAt: $0.repliedAt ?? $0.introducedAt, hasFreeSpace: $0.hasFreeSpace,
                supportedLevel: $0.supportedLevel)
        } ?? []
    }

    package func followers(heardSince moment: Instant) -> [NodeID] {
        leadership?.followers.compactMap { follower in follower.repliedAt.flatMap { $0 >= moment ? follower.node : nil } } ?? []
    }

    /// How many votes a quorum needs besides the leader's. `Int.max` before the bootstrap.
    package var otherVotesNeeded: Int { configuration.map { $0.quorum - 1 } ?? .max }

    // MARK: Reads

    /// The last time at which this replica certainly led: when it sent the newest heartbeat that a quorum has answered. Nil if it does not
    /// lead, or no quorum has answered yet.
    package var quorumConfirmedAt: Instant? { latestTimeReachedByQuorum { $0.echoedSendTime } }

    var readMode: ReadMode { settings.reads ?? .byDefault(at: level) }
    var usesLeases: Bool { readMode != .quorum }

    /// When the leader's lease ends. Nil if this replica has none. A group's only voter has an endless lease in every mode: nobody else can
    /// be elected, whatever the clocks do.
    var leaseEnd: Instant? {
        let end = latestTimeReachedByQuorum { $0.grantedLeaseEnd }
        return usesLeases || end == .distantFuture ? end : nil
    }

    /// Whether this leader holds its lease, or would hold one if its mode had leases.
    package func hasRecentQuorum(at now: Instant) -> Bool {
        usesLeases ? leaseHolds(at: now) : quorumConfirmedAt.map { $0 > now - settings.lease } ?? false
    }

    /// Whether this leader and one follower are a quorum of every open configuration, as they are among three voters.
    func makesQuorum(with memberID: MemberID) -> Bool { latestTimeReachedByQuorum { $0.memberID == memberID ? .zero : nil } != nil }

    /// Takes a time from each follower with `moment`, and returns the latest time that enough of them have reached to form a quorum with
    /// this leader.
    @inline(__always) private func latestTimeReachedByQuorum(_ moment: @escaping (Follower) -> Instant?) -> Instant? {
        guard let leadership else { return nil }
        var confirmed = Instant.distantFuture
        for open in chosen.activeConfigurations {
            let others = open.configuration.quorum - (open.configuration.isVoter(identity.memberID) ? 1 : 0)
            guard others > 0 else { continue }
            // This runs on every step of a leader, so it avoids sorting, which would allocate.
            let echoes = leadership.followers.lazy.compactMap { open.configuration.isVoter($0.memberID) ? moment($0) : nil }
            guard let echo = echoes.filter({ echo in echoes.count { $0 >= echo } >= others }).max() else { return nil }
            confirmed = min(confirmed, echo)
        }
        return confirmed
    }

    /// The lease and the table's staleness, from which the caller decides whether it may answer reads. Valid until the next `step`.
    package var readStatus: ReadStatus {
        ReadStatus(
            leaseEnd: leaseEnd ?? readLeaseEnd,
            isCurrentLeader: isReadable && appliedUpTo == horizon, freshAsOf: tableFreshness.freshAsOf)
    }

    /// Whether this leader may answer reads: it has applied all entries of earlier leaders, and its own first entry.
    package var isReadable: Bool { leadership?.isReadyForReads ?? false }

    package func leaseHolds(at now: Instant) -> Bool { leads != nil && readStatus.leaseHolds(at: now) }
    package func staleness(at now: Instant) -> TimeSpan? { readStatus.staleness(at: now) }
}
