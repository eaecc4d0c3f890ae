import DecreePaxos

/// Tracks whether a snapshot is in use, to decide when it may be deleted. Idle time is counted in retention reviews, which run every
/// `reviewInterval`.
struct SnapshotUsage: Sendable {
    enum Stage: Sendable { case unused, offered, beingRead, sent }

    static let reviewInterval: TimeSpan = .milliseconds(10_000)
    /// A transfer counts as ended after this many reviews without a read. A reader that is silent for more than 30 s has no use for the
    /// snapshot, since the log entries that follow it are no longer kept for that reader.
    private static let idleReviewsToEndTransfer: Int = 4
    private static let idleReviewsToExpire: Int = 30

    var stage: Stage = .unused { didSet { idleReviewCount = 0 } }
    var idleReviewCount: Int = 0
    /// Whether the replica's table has reached the snapshot's slot. If not, the snapshot may be the only copy of its writes.
    var isCoveredByTable: Bool = false

    var isInTransfer: Bool { stage == .beingRead && idleReviewCount < Self.idleReviewsToEndTransfer }
    /// Whether the snapshot was offered recently, and is not being read yet. It may never be: some are made only to learn their size.
    var awaitsReader: Bool { stage == .offered && idleReviewCount < Self.idleReviewsToEndTransfer }
    var isLongUnused: Bool { idleReviewCount >= Self.idleReviewsToExpire }
}
