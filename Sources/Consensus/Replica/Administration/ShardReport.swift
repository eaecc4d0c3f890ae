package import DecreePaxos

/// A replica's view of itself and its group at one moment, for `decree status`.
package struct ShardReport: Hashable, Sendable {
    package enum Role: String, Hashable, Sendable {
        case leader, follower
        /// The group is bootstrapping; `awaitedMembers` names the members that are missing.
        case bootstrapping = "unborn"
        /// The membership has another incarnation of this node, or none. This replica does not vote.
        case notMember = "stranger"
    }

    package let role: Role
    package let leader: NodeID?
    package let promised: Ballot
    package let incarnation: Incarnation
    package let boot: Boot
    /// The peer that remembers a newer state of this replica than its directory holds. Set only if the directory was put back to an older
    /// copy.
    package let olderCopyReporter: NodeID?
    package let chosenUpTo: Slot
    package let horizon: Slot
    package let appliedUpTo: Slot
    package let lastSlot: Slot
    /// The table's newest hash, to compare with another replica's at the same slot. Nil until the first one is computed.
    package let tableHash: TableHash?
    /// Tables that differ while no hash has a quorum, as far as this replica knows.
    package let dispute: TableDispute?
    /// Identifies the group, and differs for a group that was restored from its backup. 0 before the bootstrap.
    package let genesisChecksum: UInt64
    package let configurationNumber: UInt64
    package let members: [Configuration.Member]
    /// Whether an earlier configuration still governs some open slots, so that its quorum is needed too.
    package let isConfigurationPending: Bool
    /// Whether the ledger has recorded that the newest configuration governs all open slots.
    package let isConfigurationStored: Bool
    /// First members that have not made contact yet.
    package let awaitedMembers: [NodeID]
    package let bootstrapBlocker: BootstrapBlocker?
    /// The number of elections in the last two minutes. Nil unless the leader keeps changing.
    package let unstableElectionCount: Int?
    /// How many times longer than usual the replica waits for its peers.
    package let timeoutFactor: Int64
    /// How long this leader still waits before it hands over to the preferred leader. Nil unless it has backed off.
    package let handoverDelay: TimeSpan?
    /// The follower for which this leader slows writes down.
    package let slowsWritesFor: NodeID?
    package let holdsLease: Bool
    /// Whether this follower answers linearizable reads.
    package let holdsReadLease: Bool
    /// The followers that this leader has granted read leases.
    package let readLeaseHolders: [NodeID]
    /// How many reads of this node's connections have gone to a leader on another node.
    package let forwardedReadCount: Int
    package let isQuiescent: Bool
    package let isHandingOver: Bool
    /// Whether the replica knows that the group has removed it, and no longer needs its files.
    package let isDispensable: Bool
    /// How far the table may be behind the leader, in time. Nil if no bound is known.
    package let staleness: TimeSpan?
    /// The log has deleted its rows up to here, or soon will.
    package let compactedUpTo: Slot
    /// Whether this replica's own disk has free space.
    package let hasFreeSpace: Bool
    /// How long a sync takes, if the disk is slow.
    package let slowSyncTime: TimeSpan?
    /// How long the ledger's pending sync has taken so far. Nil unless the ledger stalls.
    package let ledgerStall: TimeSpan?
    /// How long the table has had entries or reads pending without progress. Nil unless that has reached `tableStallLimit`.
    package let tableStall: TimeSpan?
    /// How long the leader of a group that started empty has waited to learn which keys it serves. Nil unless the replica awaits that.
    package let keyRangeWaitTime: TimeSpan?
    /// The progress of the snapshot that this replica fetches. Nil if it awaits none.
    package let snapshotFetchProgress: SnapshotFetch.Progress?
    /// The last snapshot that was made or offered here since the process started.
    package let newestSnapshot: SnapshotOffer?
    /// The disk space that was recently lacking to make or receive a snapshot, if any.
    package let snapshotShortage: DiskShortage?
    /// What a leader knows about the other replicas.
    package let peers: [PeerProgress]
    package let level: FeatureLevel
    package let alpha: Int
    /// The progress of this leader's moves of keys to other shards.
    package let keyMoves: [KeyMoveProgress]
    package let overdueTransactions: [OverdueTransaction]
    /// How far the shard's time is ahead of this node's wall clock. Nil unless the table is recent, since an outdated one may have missed a
    /// clock reset.
    package let clockLeadMilliseconds: Int64?

    /// A table without progress for this long is reported as stalled. The limit is high because the largest entries take a few seconds.
    private static let tableStallLimit: TimeSpan = .milliseconds(5000)

    init(
        _ replica: Replica, _ snapshots: SnapshotExchange, _ hashes: TableHashExchange, _ keyMoves: [KeyMoveProgress],
        _ transactions: [OverdueTransaction], forwardedReadCount: Int, keyRangeWaitTime: TimeSpan?, at now: Instant
    ) {
        self.forwardedReadCount = forwardedReadCount
        self.keyRangeWaitTime = keyRangeWaitTime
        self.keyMoves = keyMoves
        self.overdueTransactions = transactions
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
        olderCopyReporter = group.olderCopyReporter
        chosenUpTo = group.chosenUpTo
        horizon = group.horizon
        appliedUpTo = group.appliedUpTo
        lastSlot = group.lastSlot
        tableHash = hashes.newestHash
        dispute = hashes.dispute ?? snapshots.dispute
        genesisChecksum = group.genesisChecksum
        configurationNumber = group.configuration?.number ?? 0
        members = group.configuration?.members ?? []
        isConfigurationPending = group.isConfigurationPending
        isConfigurationStored = group.isConfigurationInForce(after: replica.log.syncedChosenUpTo)
        awaitedMembers = group.awaitedMembers
        bootstrapBlocker = group.bootstrapBlocker
        unstableElectionCount = replica.recentElections.countIfUnstable(at: now)
        timeoutFactor = max(replica.leases.backoff, group.ownBackoff(at: now))
        handoverDelay = group.handoverDelay(at: now)
        slowsWritesFor = group.slowsWritesFor
        holdsLease = group.leaseHolds(at: now)
        holdsReadLease = replica.isReadLeaseHolder && group.readStatus.leaseHolds(at: now)
        readLeaseHolders = group.holders
        isQuiescent = replica.status.isQuiescent
        isHandingOver = group.isHandingOver
        isDispensable = group.isDispensable
        staleness = group.staleness(at: now)
        compactedUpTo = replica.log.compactedUpTo
        hasFreeSpace = replica.log.hasFreeSpace
        slowSyncTime = group.isBootstrapped ? group.slowSyncTime : nil
        ledgerStall = group.ledgerStall(at: now)
        let isAwaiting = group.awaitsSnapshot != nil
        snapshotFetchProgress = snapshots.progress ?? (isAwaiting ? SnapshotFetch.Progress.none : nil)
        // Report no stall during the replay after a start or while a snapshot is fetched and installed, since both take long for a large
        // table.
        let isServing: Bool = replica.status.isRolledForward && snapshotFetchProgress == nil
        let busyTime: TimeSpan = now - min(group.tableBusySince ?? now, replica.reads.tableBusySince ?? now)
        tableStall = isServing && busyTime >= Self.tableStallLimit ? busyTime : nil
        newestSnapshot = snapshots.newestOffer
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
    case tableDiffers(NodeID, at: Slot)
    /// Tables differ, and no hash has a quorum.
    case tablesDisputed(TableDispute)
    /// Other replicas had other rows at the slot of a snapshot of this replica's table.
    case snapshotContradicted(Slot, byQuorum: Bool)
    case snapshotRefused(Slot, String)
    case snapshotLacksSpace(DiskShortage)
    /// A node needs a snapshot, and its program can't read those of this node.
    case tooOldForSnapshot(NodeID)
    /// The shard's time is ahead of a quorum's wall clocks.
    case clockAhead(milliseconds: Int64)
}
