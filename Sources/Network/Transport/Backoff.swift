import NIOCore

/// How long to wait before dialling again. The time doubles from `min` to `max`. Each wait is a random 50 to 100 % of it, so that nodes
/// that were disconnected together do not reconnect together.
struct Backoff {
    private let min: TimeAmount
    private let max: TimeAmount
    private var nextDelay: TimeAmount

    init(min: TimeAmount, max: TimeAmount) {
        self.min = min
        self.max = max
        nextDelay = min
    }

    mutating func reset() { nextDelay = min }

    mutating func wait(using generator: inout some RandomNumberGenerator) -> TimeAmount {
        let half = nextDelay.nanoseconds / 2
        defer { nextDelay = .nanoseconds(Swift.min(nextDelay.nanoseconds * 2, max.nanoseconds)) }
        return .nanoseconds(half + Int64.random(in: 0...half, using: &generator))
    }
}
