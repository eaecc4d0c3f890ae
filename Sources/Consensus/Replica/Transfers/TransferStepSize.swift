import DecreePaxos
import DecreeShardState

/// Adapts how many bytes and elements a split or merge sends to the receiving shard in one write, called a step. A single larger row is
/// sent alone.
///
/// Small steps leave capacity for clients, but each costs a round trip. So steps grow with the latency to the receiver, and further while
/// clients wait for the copy. They grow only while sending one takes well under an election timeout, since heartbeats may queue behind it.
struct TransferStepSize {
    /// The current size of a step, as a multiple of `limits.keyMoveBytesPerEntryMax` and `limits.keyMoveElementsPerReadMax`.
    private var scaleFactor: Int = 1
    private let limits: ShardLimits
    /// How much longer than the fastest round trip a write may take before writes are made smaller. The fastest round trip is pure network
    /// latency. Only the time beyond it is spent in queues, where it can delay heartbeats on the same link.
    private let toleratedQueueingDelay: TimeSpan
    private var fastestRoundTrip: TimeSpan?
    /// The network latency that allows a write to grow by one base size. At 80 ms, for example, a write may be four times that size.
    private static let latencyPerScaleIncrement: TimeSpan = .milliseconds(20)
    private static let scaleFactorMax: Int = 16
    /// How many recent round trips of writes are kept. If the fastest of them is close to the link's latency, the receiver applies elements
    /// quickly, and writes may grow. Only the fastest matters, since queues and jitter just add time.
    private static let roundTripSampleCount: Int = 16
    /// The round trips of the latest writes that carried a full batch of elements. Emptied when the size changes.
    private var recentRoundTrips: [TimeSpan] = []
    /// How many writes in a row have taken much longer than the fastest round trip.
    private var consecutiveSlowSteps: Int = 0
    /// The round trip of the last empty write that was sent to measure the latency again. `fastestRoundTrip` is raised only after a second
    /// such probe, since a single one may have been delayed by a queue.
    private var lastLatencyProbeRoundTrip: TimeSpan?

    init(_ limits: ShardLimits, electionTimeout: TimeSpan) {
        self.limits = limits
        toleratedQueueingDelay = electionTimeout / 2
    }

    var byteCount: Int {
        max(limits.keyMoveBytesPerEntryMax, min(scaleFactor * limits.keyMoveBytesPerEntryMax, limits.encodedCommandBytesMax / 4))
    }
    var elementCount: Int { scaleFactor * limits.keyMoveElementsPerReadMax }
    /// Whether to send an empty write that measures the latency again, since the receiver's leader may have moved farther away. That
    /// happens after 8, 16, 32, … slow writes in a row, so that a link that is just slow gets few probes.
    var needsLatencyProbe: Bool { consecutiveSlowSteps >= 8 && consecutiveSlowSteps.nonzeroBitCount == 1 }

    /// Adapts the step size after a write whose round trip took `time`. `rows` is empty if the write copied nothing.
    mutating func adaptToWrite(_ rows: [TransferredRow], roundTrip time: TimeSpan, clientsWait: Bool) {
        if rows.isEmpty, needsLatencyProbe {
            fastestRoundTrip = lastLatencyProbeRoundTrip ?? fastestRoundTrip
            lastLatencyProbeRoundTrip = time
            consecutiveSlowSteps = consecutiveSlowSteps + 1
        }
        let base = min(fastestRoundTrip ?? time, time)
        fastestRoundTrip = base
        if !rows.isEmpty {
            (consecutiveSlowSteps, lastLatencyProbeRoundTrip) =
                time < base + Self.latencyPerScaleIncrement ? (0, nil) : (consecutiveSlowSteps + 1, lastLatencyProbeRoundTrip)
        }
        let isSmallForDistance = Int64(2 * scaleFactor) <= base.nanoseconds / Self.latencyPerScaleIncrement.nanoseconds
        // Grow only after a write that was full, since a smaller one does not show whether larger writes would delay heartbeats. A quarter
        // of the element limit counts as full: batches are sized by an estimate of their elements, which can be four times too high.
        var count = 0
        for case .elements(_, let elements) in rows { count += elements.count }
        let isFullOfElements = 4 * count >= elementCount
        let isFull = isFullOfElements || 2 * rows.reduce(0) { $0 + $1.byteCount } >= byteCount
        if isFullOfElements { recentRoundTrips = recentRoundTrips.suffix(Self.roundTripSampleCount - 1) + [time] }
        let isCheap: Bool =
            recentRoundTrips.count == Self.roundTripSampleCount
            && recentRoundTrips.contains { $0 < base + Self.latencyPerScaleIncrement / 2 }
        if time > base + toleratedQueueingDelay {
            scaleFactor = max(scaleFactor / 2, 1)
            recentRoundTrips = []
        } else if clientsWait || isSmallForDistance || isCheap, time < base + toleratedQueueingDelay / 2, isFull {
            scaleFactor = min(2 * scaleFactor, Self.scaleFactorMax)
            recentRoundTrips = []
        }
    }

    mutating func reset() {
        scaleFactor = 1
        recentRoundTrips = []
        consecutiveSlowSteps = 0
    }
}

/// How many keys or elements a split or merge reads at a time. The number adapts, so that a batch has about `bytesPerBatch` bytes.
struct AdaptiveBatchSize {
    private(set) var itemsPerBatch: Int
    var itemsPerBatchMax: Int { didSet { itemsPerBatch = min(itemsPerBatch, itemsPerBatchMax) } }

    mutating func adapt(to itemCount: Int, of byteCount: Int, bytesPerBatch: Int) {
        guard itemCount > 0 else { return }
        itemsPerBatch = min(Swift.max(itemCount * bytesPerBatch / Swift.max(byteCount, 1), 1), 2 * itemsPerBatch, itemsPerBatchMax)
    }
}
