import DecreePaxos

/// Slows a shard's writers down while they change keys faster than a split or merge can copy them. Otherwise the copy would never end.
///
/// Its unit is a step of the copy: one batch of rows. During each step, clients may change three quarters as many rows as the step copies.
/// Beyond that, the leader delays their writes until the copy has caught up.
struct WriteThrottle {
    private static let allowedWritesPerCopiedRow: Double = 0.75
    /// Writes are delayed only once the copy lags behind the clients by more than this many batches. So a short burst is not throttled.
    private static let throttlingThresholdInSteps: Double = 16
    /// Caps `copyLagInSteps`. Otherwise one huge command could keep writes throttled for an unbounded time.
    private static let copyLagInStepsMax: Double = 96
    private static let ineffectiveDelaysMax: Int = 3

    private let writeDelayMax: TimeSpan
    /// How far the copy has fallen behind: the number of batches needed for the rows that clients have changed beyond their allowed rate.
    private var copyLagInSteps: Double = 0
    /// When the delayed writes have to be let through. Nil while writes are not delayed.
    private(set) var delaysWritesUntil: Instant?

    /// Whether writes are delayed even if the copy keeps up. No new long commands then start on the moving keys, so their locks come to an
    /// end.
    var delaysWritesUntilLocksEnd: Bool = false

    private var hasWriteDelayExpired: Bool = false
    /// The smallest backlog of rows to copy that any period of delayed writes has ended with. `ineffectiveDelayCount` counts how many
    /// periods in a row have failed to lower it.
    private var smallestBacklogAfterDelay: Int = .max
    private var ineffectiveDelayCount: Int = 0

    /// Whether delaying writes has stopped helping: after each delay, clients change as many rows as were copied during it.
    var isThrottlingIneffective: Bool { ineffectiveDelayCount >= Self.ineffectiveDelaysMax }

    init(writeDelayMax: TimeSpan) { self.writeDelayMax = writeDelayMax }

    /// Records that clients have written `count` more rows that have to be copied. One step of the copy handles `perStep` of them.
    mutating func recordRowsToCopy(_ count: Int, perStep: Int) {
        copyLagInSteps = min(copyLagInSteps + Double(count) / Double(perStep), Self.copyLagInStepsMax)
    }

    /// Starts a step of the copy: reduces the lag by the changes that clients may make during one step, and decides whether to delay
    /// writes. `backlog` is the number of changed rows that wait to be copied again, and nil while some rows have never been copied.
    mutating func beginCopyStep(backlog: Int?, at now: Instant) {
        if hasWriteDelayExpired, let backlog {
            ineffectiveDelayCount = backlog < smallestBacklogAfterDelay ? 0 : ineffectiveDelayCount + 1
            smallestBacklogAfterDelay = min(smallestBacklogAfterDelay, backlog)
            hasWriteDelayExpired = false
        }
        copyLagInSteps = max(copyLagInSteps - Self.allowedWritesPerCopiedRow, 0)
        delaysWritesUntil =
            delaysWritesUntilLocksEnd || copyLagInSteps > Self.throttlingThresholdInSteps && !isThrottlingIneffective
            ? delaysWritesUntil ?? now + writeDelayMax : nil
    }

    /// Lets the delayed writes through. Called once they have waited for the longest time allowed.
    mutating func endWriteDelay() {
        if delaysWritesUntil != nil { hasWriteDelayExpired = true }
        delaysWritesUntil = nil
    }

    mutating func reset() { self = WriteThrottle(writeDelayMax: writeDelayMax) }
}
