package import DecreePaxos

/// A replica's view of itself and its group at one moment, for `decree status`.
package struct ShardReport: Hashable, Sendable {
    package enum Role: String, Hashable, Sendable {
        case leader, follower
        case bootstrapping = "unborn"
        /// This replica is no member and does not vote: the configuration lacks this node, or lists it with another data directory.
        case notMember = "stranger"
    }

    package let role: Role
    package let leader: NodeID?
    package let promisedBallot: Ballot
    package let incarnation: Incarnation
    package let bootID: Boot
    /// Set if this replica's directory was rolled back to an older copy. It is the peer that detected this, because it remembers a newer
    /// state of the replica.
    package let peerThatDetectedRollback: NodeID?
    package let chosenUpTo: Slot
    package let lastPossiblyChosenSlot: Slot
    package let appliedUpTo: Slot
    package let lastSlotInLog: Slot
    /// The table's newest hash, to compare with another replica's at the same slot. Nil until the first one is computed.
    package let tableHash: TableHash?
    /// Set if this replica knows that the replicas' tables differ, and that no quorum agrees on one table hash.
    package let tableHashDispute: TableDispute?
    /// A checksum of the group's first members, which identifies the group. Restoring a backup changes it. 0 before the bootstrap.
    package let genesisChecksum: UInt64
    package let configurationNumber: UInt64
    package let members: [Configuration.Member]
    /// Whether a change of members has not fully taken effect: some slots that are not chosen yet still need the old members' quorum.
    package let isMemberChangePending: Bool
    /// Whether the last change of members has fully taken effect, and the ledger has synced that, so that a restart would know it.
    package let isMemberChangeDurable: Bool
    /// The founding members that have not made contact yet. The group can't be bootstrapped without them.
    package let membersAwaitedForBootstrap: [NodeID]
    package let bootstrapBlocker: BootstrapBlocker?
    /// The number of elections in the last two minutes. Nil unless the leader keeps changing.
    package let electionCountIfUnstable: Int?
    /// The factor by which this replica has lengthened its timeouts, because of overload or repeated failures. Normally 1.
    package let timeoutBackoffFactor: Int64
    /// How long this leader still waits before it hands leadership over to the preferred leader. Nil unless it is backing off from earlier
    /// handovers.
    package let timeUntilLeaderHandover: TimeSpan?
    /// The lagging follower for whose sake this leader slows writes down, so that it can catch up.
    package let followerCausingWriteThrottle: NodeID?
    package let readMode: ReadMode
    package let holdsLeaderLease: Bool
    /// Whether this follower holds a valid read lease, which lets it answer linearizable reads itself.
    package let holdsReadLease: Bool
    package let readLeaseHolders: [NodeID]
    package let forwardedReadCount: Int
    package let isQuiescent: Bool
    package let isHandingOverLeadership: Bool
    /// Whether the replica knows that the group has removed it, so that its files can be deleted.
    package let isRemovedFromGroup: Bool
    /// An upper bound on how old the table's data is, compared with the leader's. Nil if no bound is known.
    package let tableStaleness: TimeSpan?
    /// The log has deleted its rows up to here, or soon will.
    package let logCompactedUpTo: Slot
    package let hasFreeDiskSpace: Bool
    /// How long a sync of the ledger takes. Nil unless the disk counts as slow.
    package let syncDurationIfDiskIsSlow: TimeSpan?
    /// How long the ledger's pending sync has taken so far. Nil unless the ledger stalls.
    package let ledgerStallDuration: TimeSpan?
    /// How long the table has had entries or reads pending without progress. Nil unless that has reached `tableStallThreshold`.
    package let tableStallDuration: TimeSpan?
    /// How long this replica has led a new, empty group without knowing which keys the shard serves. Nil once the key range is known.
    package let timeWaitingToLearnKeyRange: TimeSpan?
    package let snapshotFetchProgress: SnapshotFetch.Progress?
    /// The last snapshot that this replica has made or offered to a peer since the process started.
    package let newestSnapshot: SnapshotDescriptor?
    /// The disk space that was recently lacking to make or receive a snapshot, if any.
    package let snapshotDiskShortage: DiskShortage?
    package let peers: [PeerProgress]
    /// How long each follower has lacked a slot that this leader has applied. Followers that have not answered this leader are missing.
    package let followerLagTimes: [NodeID: TimeSpan]
    package let featureLevel: FeatureLevel
    package let slotWindowSize: Int
    package let keyMoves: [KeyMoveProgress]
    package let overdueTransactions: [OverdueTransaction]
    /// How far the clock by which keys expire is ahead of this node's wall clock. Nil unless the table is recent, since an outdated table
    /// may not have applied a `DECREE RESETCLOCK` yet.
    package let millisecondsAheadOfWallClock: Int64?

    /// A table without progress for this long is reported as stalled. The limit is high because the largest entries take a few seconds.
    private static let tableStallThreshold: TimeSpan = .milliseconds(5000)

    init(
        _ replica: Replica, _ snapshots: SnapshotExchange, _ hashes: TableHashExchange, _ keyMoves: [KeyMoveProgress],
        _ transactions: [OverdueTransaction], _ history: ApplyHistory, forwardedReadCount: Int, timeWaitingToLearnKeyRange: TimeSpan?,
        at now: Instant
    ) {
        self.forwardedReadCount = forwardedReadCount
        self.timeWaitingToLearnKeyRange = timeWaitingToLearnKeyRange
        self.keyMoves = keyMoves
        self.overdueTransactions = transactions
        replica.refreshLeaseIfQuiescent()
        let group = replica.group
        role =
            switch group.stage {
            case .bootstrapping, .ready: .bootstrapping
            case .notMember: .notMember
            case .bootstrapped: group.leads != nil ? .leader : replica.status.isMember ? .follower : .notMember
            }
        leader = replica.status.leader
        promisedBallot = group.promised
        incarnation = group.identity.incarnation
        bootID = group.identity.boot
        peerThatDetectedRollback = group.rollbackReporter
        chosenUpTo = group.chosenUpTo
        lastPossiblyChosenSlot = group.horizon
        appliedUpTo = group.appliedUpTo
        lastSlotInLog = group.lastSlot
        tableHash = hashes.newestOwnHash
        tableHashDispute = hashes.hashDispute ?? snapshots.recentHashDispute
        genesisChecksum = group.genesisChecksum
        configurationNumber = group.configuration?.number ?? 0
        members = group.configuration?.members ?? []
        isMemberChangePending = group.isConfigurationPending
        isMemberChangeDurable = group.isConfigurationInForce(after: replica.log.durableChosenIndex)
        membersAwaitedForBootstrap = group.awaitedMembers
        bootstrapBlocker = group.bootstrapBlocker
        electionCountIfUnstable = replica.recentElections.countIfUnstable(at: now)
        timeoutBackoffFactor = max(replica.leases.timeoutBackoffFactor, group.ownBackoffFactor(at: now))
        timeUntilLeaderHandover = group.handoverDelay(at: now)
        followerCausingWriteThrottle = group.followerCausingThrottle
        readMode = replica.status.readMode
        holdsLeaderLease = group.leaseHolds(at: now)
        holdsReadLease = replica.isReadLeaseHolder && group.readStatus.leaseHolds(at: now)
        readLeaseHolders = group.leaseHolders
        isQuiescent = replica.status.isQuiescent
        isHandingOverLeadership = group.isHandingOver
        isRemovedFromGroup = group.isRemovedFromGroup
        tableStaleness = group.staleness(at: now)
        logCompactedUpTo = replica.log.compactedUpTo
        hasFreeDiskSpace = replica.log.hasFreeDiskSpace
        syncDurationIfDiskIsSlow = group.isBootstrapped ? group.slowSyncTime : nil
        ledgerStallDuration = group.ledgerStall(at: now)
        let isAwaiting = group.snapshotNeeded != nil
        snapshotFetchProgress = snapshots.fetchProgress ?? (isAwaiting ? SnapshotFetch.Progress.none : nil)
        // Report no stall of the table while it replays the log after a start, or while a snapshot is fetched and installed. Both normally
        // take long for a large table.
        let isServing = replica.status.hasReplayedLog && snapshotFetchProgress == nil
        let busyTime = now - min(group.tableBusySince ?? now, replica.reads.queue.tableBusySince ?? now)
        tableStallDuration = isServing && busyTime >= Self.tableStallThreshold ? busyTime : nil
        newestSnapshot = snapshots.newestSnapshot
        snapshotDiskShortage = snapshots.recentDiskShortage
        let isRecent = role == .leader || tableStaleness.map { $0 < .milliseconds(10_000) } ?? false
        millisecondsAheadOfWallClock = isRecent && !replica.isWitness && !isAwaiting ? replica.expiry.millisecondsAheadOfWallClock : nil
        peers = group.peerProgress
        followerLagTimes = group.peerProgress.filter { $0.repliedAt != nil }.reduce(into: [:]) { times, peer in
            // For a quiescent group, use the acknowledged slot, since its followers do not report their applied index.
            times[peer.node] = history.lagTime(of: replica.status.isQuiescent ? peer.acknowledged : peer.appliedUpTo, at: now)
        }
        featureLevel = group.level
        slotWindowSize = group.settings.alpha
    }
}

/// A problem with tables, snapshots or clocks that an operator should know of. Problems of the Paxos group come as a `Notice` instead.
package enum ShardProblem: Hashable, Sendable {
    case tableDiffersFromQuorum(NodeID, at: Slot)
    /// The replicas' tables differ, and no quorum agrees on one table hash.
    case tablesDifferWithoutQuorum(TableDispute)
    /// A snapshot of this replica's table differs from the rows that other replicas had at the same slot.
    case snapshotDiffersFromPeers(Slot, byQuorum: Bool)
    case snapshotRefused(Slot, String)
    case noDiskSpaceForSnapshot(DiskShortage)
    /// The node needs a snapshot, but runs a release that is too old to read this node's snapshots.
    case releaseTooOldForSnapshot(NodeID)
    case expiryClockAheadOfWallClocks(milliseconds: Int64)
}
