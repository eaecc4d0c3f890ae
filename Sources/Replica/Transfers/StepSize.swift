import Paxos

/// How many bytes one write of a split's receiver takes. A single larger part goes alone.
///
/// Small steps leave room for clients, but each costs a round trip. So steps grow with the distance, and further while
/// clients wait for the copy, as far as the link carries them in time: heartbeats may have to wait behind them.
struct StepSize {
    private(set) var byteCount: Int
    private let usual: Int
    private let largest: Int
    /// How much longer than the quickest write a step may take. The rest is distance, which keeps no heartbeat waiting.
    private let timeMax: TimeSpan
    private var quickest: TimeSpan?
    /// A step may have the usual bytes for each such part of its round trip.
    private static let spacing: TimeSpan = .milliseconds(20)

    init(_ limits: ShardLimits, electionTimeout: TimeSpan) {
        usual = limits.movedBytesMax
        byteCount = usual
        largest = max(usual, min(16 * usual, limits.encodedBytesMax / 4))
        timeMax = electionTimeout / 2
    }

    mutating func sent(_ count: Int, in time: TimeSpan, clientsWait: Bool) {
        let base = min(quickest ?? time, time)
        quickest = base
        let isSmallForDistance: Bool = Int64(2 * byteCount / usual) <= base.nanoseconds / Self.spacing.nanoseconds
        if time > base + timeMax {
            byteCount = max(byteCount / 2, usual)
        } else if clientsWait || isSmallForDistance, time < base + timeMax / 2, count >= byteCount / 2 {
            byteCount = min(2 * byteCount, largest)
        }
    }

    mutating func reset() { byteCount = usual }
}

/// How many keys or elements one step of a split reads, so that they take about `bytesAtOnce`.
struct BatchSize {
    private(set) var count: Int
    let max: Int

    mutating func adapt(to itemCount: Int, of byteCount: Int, bytesAtOnce: Int) {
        guard itemCount > 0 else { return }
        count = min(Swift.max(itemCount * bytesAtOnce / Swift.max(byteCount, 1), 1), 2 * count, max)
    }
}
