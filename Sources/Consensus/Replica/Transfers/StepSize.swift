import DecreePaxos
import DecreeShardState

/// Adapts how many bytes and elements a split or merge sends to the receiving shard in one write, called a step. A single larger row is
/// sent alone.
///
/// Small steps leave capacity for clients, but each costs a round trip. So steps grow with the latency to the receiver, and further while
/// clients wait for the copy. They grow only while sending one takes well under an election timeout, since heartbeats may queue behind it.
struct StepSize {
    /// The current size of a step, as a multiple of `limits.movedBytesMax` and `limits.movedElementsMax`.
    private var sizeFactor: Int = 1
    private let limits: ShardLimits
    /// The most by which a write's round trip may exceed the fastest one before writes are made smaller. Only that excess can delay
    /// heartbeats on the same link, since the fastest round trip is pure network latency.
    private let extraTimeMax: TimeSpan
    private var fastestRoundTrip: TimeSpan?
    /// Each such span of network latency allows a write to grow by one base size. With 80 ms, for example, it gets four times that size.
    private static let timePerBaseSize: TimeSpan = .milliseconds(20)
    private static let sizeFactorMax: Int = 16
    /// How many round trips `recentRoundTrips` holds. Writes also grow if the best of these was barely slower than the network latency,
    /// which shows that the receiver applies elements quickly. The best one counts, since queues and jitter only add time.
    private static let sampleCount: Int = 16
    /// The round trips of the latest writes that carried a full batch of elements. Emptied when the size changes.
    private var recentRoundTrips: [TimeSpan] = []
    /// How many writes in a row have taken much longer than the fastest round trip.
    private var slowStepCount: Int = 0
    /// The round trip of the last empty write that was sent to measure the latency again. `fastestRoundTrip` is raised only after a second
    /// such probe, since a single one may have been delayed by a queue.
    private var lastProbeRoundTrip: TimeSpan?

    init(_ limits: ShardLimits, electionTimeout: TimeSpan) {
        self.limits = limits
        extraTimeMax = electionTimeout / 2
    }

    var byteCount: Int { max(limits.movedBytesMax, min(sizeFactor * limits.movedBytesMax, limits.encodedBytesMax / 4)) }
    var elementCount: Int { sizeFactor * limits.movedElementsMax }
    /// Whether to send an empty write that measures the latency again, since the receiver's leader may have moved farther away. That
    /// happens after 8, 16, 32, … slow writes in a row, so that a link that is just slow gets few probes.
    var needsProbe: Bool { slowStepCount >= 8 && slowStepCount.nonzeroBitCount == 1 }

    /// Adapts the size to a write whose round trip took `time`. `rows` is empty for a write that copies nothing.
    mutating func recordWrite(_ rows: [TransferredRow], in time: TimeSpan, clientsWait: Bool) {
        if rows.isEmpty, needsProbe {
            fastestRoundTrip = lastProbeRoundTrip ?? fastestRoundTrip
            lastProbeRoundTrip = time
            slowStepCount = slowStepCount + 1
        }
        let base = min(fastestRoundTrip ?? time, time)
        fastestRoundTrip = base
        if !rows.isEmpty {
            (slowStepCount, lastProbeRoundTrip) = time < base + Self.timePerBaseSize ? (0, nil) : (slowStepCount + 1, lastProbeRoundTrip)
        }
        let isSmallForDistance: Bool = Int64(2 * sizeFactor) <= base.nanoseconds / Self.timePerBaseSize.nanoseconds
        // Grow only after a write that was full, since only its round trip shows whether a larger one would delay heartbeats. A quarter of
        // the element limit counts as full, since batches are planned by an estimate that can be four times the real number.
        var count: Int = 0
        for case .elements(_, let elements) in rows { count += elements.count }
        let isFullOfElements: Bool = 4 * count >= elementCount
        let isFull: Bool = isFullOfElements || 2 * rows.reduce(0) { $0 + $1.byteCount } >= byteCount
        if isFullOfElements { recentRoundTrips = recentRoundTrips.suffix(Self.sampleCount - 1) + [time] }
        let isCheap: Bool = recentRoundTrips.count == Self.sampleCount && recentRoundTrips.contains { $0 < base + Self.timePerBaseSize / 2 }
        if time > base + extraTimeMax {
            sizeFactor = max(sizeFactor / 2, 1)
            recentRoundTrips = []
        } else if clientsWait || isSmallForDistance || isCheap, time < base + extraTimeMax / 2, isFull {
            sizeFactor = min(2 * sizeFactor, Self.sizeFactorMax)
            recentRoundTrips = []
        }
    }

    mutating func reset() {
        sizeFactor = 1
        recentRoundTrips = []
        slowStepCount = 0
    }
}

/// How many keys or elements a split or merge reads at a time. The number adapts, so that a batch has about `bytesPerBatch` bytes.
struct BatchSize {
    private(set) var count: Int
    var max: Int { didSet { count = min(count, max) } }

    mutating func adapt(to itemCount: Int, of byteCount: Int, bytesPerBatch: Int) {
        guard itemCount > 0 else { return }
        count = min(Swift.max(itemCount * bytesPerBatch / Swift.max(byteCount, 1), 1), 2 * count, max)
    }
}
