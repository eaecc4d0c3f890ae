package import DecreePaxos

/// A replica's view of itself and its group at one moment, for `decree status`.
package struct ShardReport: Hashable, Sendable {
    package enum Role: String, Hashable, Sendable {
        case leader, follower
        /// The group is still being formed. `membersAwaitedForBootstrap` names the members that are missing.
        case bootstrapping = "unborn"
        /// This replica is no member and does not vote: the configuration lacks this node, or lists it with another data directory.
        case notMember = "stranger"
    }

    package let role: Role
    package let leader: NodeID?
    package let promised: Ballot
    package let incarnation: Incarnation
    package let boot: Boot
    /// Set if this replica's directory was rolled back to an older copy. It is the peer that detected this, because it remembers a newer
    /// state of the replica.
    package let olderCopyReporter: NodeID?
    package let chosenUpTo: Slot
    package let horizon: Slot
    package let appliedUpTo: Slot
    package let lastSlot: Slot
    /// The table's newest hash, to compare with another replica's at the same slot. Nil until the first one is computed.
    package let tableHash: TableHash?
    /// Set if this replica knows that the replicas' tables differ, and that no quorum agrees on one table hash.
    package let dispute: TableDispute?
    /// Identifies the group. A group that is restored from a backup gets a different value than the original. 0 before the bootstrap.
    package let genesisChecksum: UInt64
    package let configurationNumber: UInt64
    package let members: [Configuration.Member]
    /// Whether a change of members has not fully taken effect: some slots that are not chosen yet still need the old members' quorum.
    package let isConfigurationPending: Bool
    /// Whether the last change of members has fully taken effect, and the ledger has synced that, so that a restart would know it.
    package let isConfigurationStored: Bool
    /// The founding members that have not made contact yet. The group can't be bootstrapped without them.
    package let awaitedMembers: [NodeID]
    package let bootstrapBlocker: BootstrapBlocker?
    /// The number of elections in the last two minutes. Nil unless the leader keeps changing.
    package let unstableElectionCount: Int?
    /// The factor by which this replica has lengthened its timeouts, because of overload or repeated failures. Normally 1.
    package let timeoutFactor: Int64
    /// How long this leader still waits before it hands leadership over to the preferred leader. Nil unless it is backing off from earlier
    /// handovers.
    package let handoverDelay: TimeSpan?
    /// The lagging follower for whose sake this leader slows writes down, so that it can catch up.
    package let slowsWritesFor: NodeID?
    package let holdsLease: Bool
    /// Whether this follower holds a valid read lease, which lets it answer linearizable reads itself.
    package let holdsReadLease: Bool
    /// The followers that this leader has granted read leases.
    package let readLeaseHolders: [NodeID]
    /// How many of this node's client reads have been forwarded to a leader on another node.
    package let forwardedReadCount: Int
    package let isQuiescent: Bool
    package let isHandingOver: Bool
    /// Whether the replica knows that the group has removed it, so that its files can be deleted.
    package let isDispensable: Bool
    /// An upper bound on how old the table's data is, compared with the leader's. Nil if no bound is known.
    package let staleness: TimeSpan?
    /// The log has deleted its rows up to here, or soon will.
    package let compactedUpTo: Slot
    /// Whether this replica's own disk has free space.
    package let hasFreeSpace: Bool
    /// How long a sync of the ledger takes. Nil unless the disk counts as slow.
    package let slowSyncTime: TimeSpan?
    /// How long the ledger's pending sync has taken so far. Nil unless the ledger stalls.
    package let ledgerStall: TimeSpan?
    /// How long the table has had entries or reads pending without progress. Nil unless that has reached `tableStallThreshold`.
    package let tableStall: TimeSpan?
    /// How long this leader of a new, empty group has waited to learn which keys the shard serves. Nil if the replica knows that.
    package let keyRangeWaitTime: TimeSpan?
    /// The progress of the snapshot that this replica fetches. Nil if it awaits none.
    package let snapshotFetchProgress: SnapshotFetch.Progress?
    /// The last snapshot that this replica has made or offered to a peer since the process started.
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
    /// How far the clock by which keys expire is ahead of this node's wall clock. Nil unless the table is recent, since an outdated table
    /// may not have applied a `DECREE RESETCLOCK` yet.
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
        // Report no stall of the table while it replays the log after a start, or while a snapshot is fetched and installed. Both normally
        // take long for a large table.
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

/// A problem with tables, snapshots or clocks that an operator should know of. Problems of the Paxos group come as a `Notice` instead.
package enum ShardProblem: Hashable, Sendable {
    /// A node's table differs from those of a quorum.
    case tableDiffers(NodeID, at: Slot)
    /// The replicas' tables differ, and no quorum agrees on one table hash.
    case tablesDisputed(TableDispute)
    /// A snapshot of this replica's table differs from the rows that other replicas had at the same slot.
    case snapshotContradicted(Slot, byQuorum: Bool)
    case snapshotRefused(Slot, String)
    case snapshotLacksSpace(DiskShortage)
    /// The node needs a snapshot, but runs a release that is too old to read this node's snapshots.
    case tooOldForSnapshot(NodeID)
    /// The clock by which the shard's keys expire is ahead of a quorum's wall clocks.
    case clockAhead(milliseconds: Int64)
}
