import DecreePaxos

/// Tracks whether a snapshot is in use, to decide when it may be deleted. Idle time is counted in periodic retention checks, which run
/// every `retentionCheckInterval`.
struct SnapshotRetentionState: Sendable {
    enum TransferStage: Sendable { case unused, offered, beingRead, sent }

    static let retentionCheckInterval: TimeSpan = .milliseconds(10_000)
    /// A download counts as abandoned after this many retention checks without a chunk being read. A peer that is silent for more than 30 s
    /// can't use the snapshot anyway, since the log entries that follow it are no longer retained for that peer.
    private static let idleChecksUntilTransferTimeout: Int = 4
    private static let idleChecksUntilLongUnused: Int = 30

    var transferStage: TransferStage = .unused { didSet { retentionChecksSinceLastUse = 0 } }
    var retentionChecksSinceLastUse: Int = 0
    /// Whether the replica's table has reached the snapshot's slot. If not, the snapshot may be the only copy of its writes.
    var isCoveredByTable: Bool = false

    var isInTransfer: Bool { transferStage == .beingRead && retentionChecksSinceLastUse < Self.idleChecksUntilTransferTimeout }
    /// Whether the snapshot was offered recently, and nobody has begun to download it. Perhaps nobody will: some snapshots are requested
    /// only to learn their size.
    var isOfferedButUnread: Bool { transferStage == .offered && retentionChecksSinceLastUse < Self.idleChecksUntilTransferTimeout }
    var isLongUnused: Bool { retentionChecksSinceLastUse >= Self.idleChecksUntilLongUnused }
}
