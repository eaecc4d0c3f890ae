import DecreePaxos
import DecreeShardState

/// Adapts how many bytes and elements one step of a transfer writes to the receiver. A single larger row is sent alone.
///
/// Small steps leave capacity for clients, but each costs a round trip. So steps grow with the distance to the receiver, and further while
/// clients wait for the copy. They grow only as far as the link carries them in time, since heartbeats may have to wait behind them.
struct StepSize {
    /// The multiple of the base size in `limits` that a step has now.
    private var sizeFactor: Int = 1
    private let limits: ShardLimits
    /// How much longer than the fastest round trip a step may take. The fastest one is only network latency, which keeps no heartbeat
    /// waiting.
    private let extraTimeMax: TimeSpan
    private var fastestRoundTrip: TimeSpan?
    /// A step may have the base size once for each such span in its round trip.
    private static let timePerBaseSize: TimeSpan = .milliseconds(20)
    private static let sizeFactorMax: Int = 16
    /// How many round trips `recentRoundTrips` holds. The cost of elements depends on the machine, so steps also grow if the fastest of
    /// these exceeds the latency by less than half of `timePerBaseSize`. The fastest counts, since queues and jitter only add time.
    private static let sampleCount: Int = 16
    /// The round trips of the last steps that were full of elements, at the present size.
    private var recentRoundTrips: [TimeSpan] = []
    /// How many steps in a row have taken much longer than the fastest round trip.
    private var slowStepCount: Int = 0
    /// The round trip of the last empty step since steps became slow. The latency is raised only after a second such probe, since a single
    /// one may have met a queue.
    private var lastProbeRoundTrip: TimeSpan?

    init(_ limits: ShardLimits, electionTimeout: TimeSpan) {
        self.limits = limits
        extraTimeMax = electionTimeout / 2
    }

    var byteCount: Int { max(limits.movedBytesMax, min(sizeFactor * limits.movedBytesMax, limits.encodedBytesMax / 4)) }
    var elementCount: Int { sizeFactor * limits.movedElementsMax }
    /// Whether to send an empty step, which shows whether the receiver's leader has moved farther away. That happens after 8, 16, 32, …
    /// slow steps, so that a slow link gets few probes.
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
        // Grow only after a full step, since only that shows that a larger one would be in time. A quarter of the elements counts as full:
        // a step reserves capacity for up to four times the elements that it finds.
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

/// How many keys or elements one step of a split reads, so that they take about `bytesPerBatch`.
struct BatchSize {
    private(set) var count: Int
    var max: Int { didSet { count = min(count, max) } }

    mutating func adapt(to itemCount: Int, of byteCount: Int, bytesPerBatch: Int) {
        guard itemCount > 0 else { return }
        count = min(Swift.max(itemCount * bytesPerBatch / Swift.max(byteCount, 1), 1), 2 * count, max)
    }
}
