import DecreePaxos
import DecreeShardState

/// How many bytes and elements one write of a split's receiver takes. A single larger part goes alone.
///
/// Small steps leave room for clients, but each costs a round trip. So steps grow with the distance, and further while
/// clients wait for the copy, as far as the link carries them in time: heartbeats may have to wait behind them.
struct StepSize {
    /// How many times the usual size a step has.
    private var factor: Int = 1
    private let limits: ShardLimits
    /// How much longer than the quickest write a step may take. The rest is distance, which keeps no heartbeat waiting.
    private let timeMax: TimeSpan
    private var quickest: TimeSpan?
    /// A step may have the usual size for each such part of its round trip.
    private static let spacing: TimeSpan = .milliseconds(20)
    private static let factorMax: Int = 16
    /// What elements cost depends on the machine. Steps of them also grow once they can take less than half of `spacing`.
    /// Queues and jitter only add time, so the quickest of so many steps counts.
    private static let sampleCount: Int = 16
    /// Of the last steps that were full of elements, at the present size.
    private var times: [TimeSpan] = []
    /// How many steps in a row have taken much longer than the quickest.
    private var slowCount: Int = 0
    /// Since steps have been slow. A single probe may have met a queue.
    private var lastProbe: TimeSpan?

    init(_ limits: ShardLimits, electionTimeout: TimeSpan) {
        self.limits = limits
        timeMax = electionTimeout / 2
    }

    var byteCount: Int { max(limits.movedBytesMax, min(factor * limits.movedBytesMax, limits.encodedBytesMax / 4)) }
    var elementCount: Int { factor * limits.movedElementsMax }
    /// An empty step shows whether the receiver's leader has moved farther away. On a slow link it is needed ever more seldom.
    var needsProbe: Bool { slowCount >= 8 && slowCount.nonzeroBitCount == 1 }

    /// `rows` is empty for a write that copies nothing.
    mutating func sent(_ rows: [TransferredRow], in time: TimeSpan, clientsWait: Bool) {
        if rows.isEmpty, needsProbe {
            quickest = lastProbe ?? quickest
            lastProbe = time
            slowCount = slowCount + 1
        }
        let base = min(quickest ?? time, time)
        quickest = base
        if !rows.isEmpty { (slowCount, lastProbe) = time < base + Self.spacing ? (0, nil) : (slowCount + 1, lastProbe) }
        let isSmallForDistance: Bool = Int64(2 * factor) <= base.nanoseconds / Self.spacing.nanoseconds
        // Only a full step shows that a larger one would be in time. A step keeps room for up to four times the elements that it finds.
        var count: Int = 0
        for case .elements(_, let elements) in rows { count += elements.count }
        let isFullOfElements: Bool = 4 * count >= elementCount
        let isFull: Bool = isFullOfElements || 2 * rows.reduce(0) { $0 + $1.byteCount } >= byteCount
        if isFullOfElements { times = times.suffix(Self.sampleCount - 1) + [time] }
        let isCheap: Bool = times.count == Self.sampleCount && times.contains { $0 < base + Self.spacing / 2 }
        if time > base + timeMax {
            factor = max(factor / 2, 1)
            times = []
        } else if clientsWait || isSmallForDistance || isCheap, time < base + timeMax / 2, isFull {
            factor = min(2 * factor, Self.factorMax)
            times = []
        }
    }

    mutating func reset() {
        factor = 1
        times = []
        slowCount = 0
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
