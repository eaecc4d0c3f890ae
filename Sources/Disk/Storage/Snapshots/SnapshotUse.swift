import DecreePaxos

/// What this process has done with a kept snapshot. Reviews count the time.
struct SnapshotUse: Sendable {
    enum Stage: Sendable { case unused, offered, beingRead, sent }

    static let reviewInterval: TimeSpan = .milliseconds(10_000)
    /// A reader that is silent for more than 30 s has lost the log behind the snapshot too.
    private static let transferReviewsMax: Int = 4
    private static let unusedReviewsMax: Int = 30

    var stage: Stage = .unused { didSet { idleReviews = 0 } }
    var idleReviews: Int = 0
    /// The replica's table has reached the snapshot's slot. Otherwise the snapshot may be the only copy of its writes.
    var isCovered: Bool = false

    var isInTransfer: Bool { stage == .beingRead && idleReviews < Self.transferReviewsMax }
    /// The reader may never come: some snapshots are made only to learn their size.
    var awaitsReader: Bool { stage == .offered && idleReviews < Self.transferReviewsMax }
    var isLongUnused: Bool { idleReviews >= Self.unusedReviewsMax }
}
