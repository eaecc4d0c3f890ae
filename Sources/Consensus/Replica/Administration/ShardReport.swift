package import DecreePaxos

/// A replica's view of itself and its group at one moment, for `decree status`.
package struct ShardReport: Hashable, Sendable {
    package enum Role: String, Hashable, Sendable {
        case leader, follower
        /// The group is bootstrapping; `awaited` names the members that are missing.
        case bootstrapping = "unborn"
        /// The membership has another incarnation of this node, or none. This replica does not vote.
        case notMember = "stranger"
    }

    package let role: Role
    package let leader: NodeID?
    package let promised: Ballot
    package let incarnation: Incarnation
    package let boot: Boot
    /// Set if this replica's directory is an older copy of itself: the node that remembers a newer state of it.
    package let olderCopy: NodeID?
    package let chosenUpTo: Slot
    package let horizon: Slot
    package let appliedUpTo: Slot
    package let lastSlot: Slot
    /// To compare with another replica's hash at the same slot; nil until the first one is due.
    package let tableHash: TableHash?
    /// Tables that differ while no hash has a quorum, as far as this replica knows.
    package let dispute: TableDispute?
    /// Tells this group from one that a restore has made. 0 before the bootstrap.
    package let genesisChecksum: UInt64
    package let configurationNumber: UInt64
    package let members: [Configuration.Member]
    /// An earlier configuration still governs some open slots, so its quorum is needed too.
    package let isConfigurationPending: Bool
    /// The ledger has recorded that the newest configuration governs all open slots.
    package let isConfigurationStored: Bool
    /// First members that have not made contact yet.
    package let awaited: [NodeID]
    package let bootstrapBlocker: BootstrapBlocker?
    /// Set while the leader keeps changing: the elections of the last two minutes.
    package let recentElections: Int?
    /// How many times longer than usual the replica waits for its peers.
    package let timeoutFactor: Int64
    /// `Group.handoverDelay`.
    package let handoverDelay: TimeSpan?
    /// The follower for which this leader slows writes down.
    package let slowsWritesFor: NodeID?
    package let holdsLease: Bool
    /// Whether this follower answers linearizable reads.
    package let holdsReadLease: Bool
    /// The followers that this leader has granted read leases.
    package let holders: [NodeID]
    /// `ClientPort.forwardedReadCount`.
    package let forwardedReadCount: Int
    package let isQuiescent: Bool
    package let isHandingOver: Bool
    /// The group does not need this node, as far as the replica knows.
    package let isDispensable: Bool
    /// Nil if nothing bounds the age of the table.
    package let staleness: TimeSpan?
    /// The log has deleted its rows up to here, or soon will.
    package let compactedUpTo: Slot
    /// Whether this replica's own disk has room.
    package let hasFreeSpace: Bool
    /// How long a sync takes, if the disk is slow.
    package let slowSyncTime: TimeSpan?
    /// How long the ledger has owed a sync, if it stalls.
    package let ledgerStall: TimeSpan?
    /// How long the table has owed an entry or a read without progress, if it stalls.
    package let tableStall: TimeSpan?
    /// Set while a group that has begun empty does not know its keys: how long its leader has waited.
    package let rangeWait: TimeSpan?
    /// Nil if the replica awaits no snapshot.
    package let fetching: SnapshotFetch.Progress?
    /// The last snapshot that was made or offered here since the process started.
    package let newestSnapshot: SnapshotOffer?
    /// What the disk has lately lacked to make or receive a snapshot.
    package let snapshotShortage: DiskShortage?
    /// What a leader knows about the other replicas.
    package let peers: [PeerProgress]
    package let level: FeatureLevel
    package let alpha: Int
    /// Keys that a leader sends to other shards.
    package let keyMoves: [KeyMoveProgress]
    package let transactions: [OverdueTransaction]
    /// How far the shard's time is ahead of this node's wall clock. Nil unless the replica has a recent table, which knows of clock resets.
    package let clockLeadMilliseconds: Int64?

    /// The largest entries take a few seconds.
    private static let tableStallLimit: TimeSpan = .milliseconds(5000)

    init(
        _ replica: Replica, _ snapshots: SnapshotExchange, _ hashes: TableHashExchange, _ keyMoves: [KeyMoveProgress],
        _ transactions: [OverdueTransaction], forwardedReadCount: Int, rangeWait: TimeSpan?, at now: Instant
    ) {
        self.forwardedReadCount = forwardedReadCount
        self.rangeWait = rangeWait
        self.keyMoves = keyMoves
        self.transactions = transactions
        replica.updateLease()
        let group = replica.group
        role =
            switch group.stage {
            case .bootstrapping, .ready: .bootstrapping
            case .notMember: .notMember
            case .bootstrapped: group.leads != nil ? .leader : replica.status.isMember ? .follower : .notMember
            }
        leader = replica.status.leader
        promised = group.promised
        incarnation = group.identity.incarnation
        boot = group.identity.boot
        olderCopy = group.olderCopyReporter
        chosenUpTo = group.chosenUpTo
        horizon = group.horizon
        appliedUpTo = group.appliedUpTo
        lastSlot = group.lastSlot
        tableHash = hashes.newest
        dispute = hashes.dispute ?? snapshots.dispute
        genesisChecksum = group.genesisChecksum
        configurationNumber = group.configuration?.number ?? 0
        members = group.configuration?.members ?? []
        isConfigurationPending = group.isConfigurationPending
        isConfigurationStored = group.isConfigurationInForce(after: replica.log.syncedChosenUpTo)
        awaited = group.awaitedMembers
        bootstrapBlocker = group.bootstrapBlocker
        recentElections = replica.recentElections.worryingCount(at: now)
        timeoutFactor = max(replica.leases.backoff, group.ownBackoff(at: now))
        handoverDelay = group.handoverDelay(at: now)
        slowsWritesFor = group.slowsWritesFor
        holdsLease = group.leaseHolds(at: now)
        holdsReadLease = replica.isHolder && group.readStatus.leaseHolds(at: now)
        holders = group.holders
        isQuiescent = replica.status.isQuiescent
        isHandingOver = group.isHandingOver
        isDispensable = group.isDispensable
        staleness = group.staleness(at: now)
        compactedUpTo = replica.log.compactedUpTo
        hasFreeSpace = replica.log.hasFreeSpace
        slowSyncTime = group.isBootstrapped ? group.slowSyncTime : nil
        ledgerStall = group.ledgerStall(at: now)
        let isAwaiting = group.awaitsSnapshot != nil
        fetching = snapshots.progress ?? (isAwaiting ? SnapshotFetch.Progress.none : nil)
        // A replay after a start and the installation of a snapshot take as long as their size demands.
        let isServing: Bool = replica.status.isRolledForward && fetching == nil
        let busyTime: TimeSpan = now - min(group.tableBusySince ?? now, replica.reads.tableBusySince ?? now)
        tableStall = isServing && busyTime >= Self.tableStallLimit ? busyTime : nil
        newestSnapshot = snapshots.newest
        snapshotShortage = snapshots.shortage
        let isRecent: Bool = role == .leader || staleness.map { $0 < .milliseconds(10_000) } ?? false
        clockLeadMilliseconds = isRecent && !replica.isWitness && !isAwaiting ? replica.expiry.leadMilliseconds : nil
        peers = group.peerProgress
        level = group.level
        alpha = group.settings.alpha
    }
}

/// A problem with tables, snapshots or time that an operator should know of. The group's own notices are separate.
package enum ShardProblem: Hashable, Sendable {
    /// A node's table differs from those of a quorum.
    case differs(NodeID, at: Slot)
    /// Tables differ, and no hash has a quorum.
    case disputed(TableDispute)
    /// Other replicas had other rows at the slot of a snapshot of this replica's table.
    case snapshotContradicted(Slot, byQuorum: Bool)
    case snapshotRefused(Slot, String)
    case snapshotLacksSpace(DiskShortage)
    /// A node needs a snapshot, and its program can't read those of this node.
    case tooOldForSnapshot(NodeID)
    /// The shard's time is ahead of a quorum's wall clocks.
    case clockAhead(milliseconds: Int64)
}
