import NIOCore

/// Estimates the current number of commands per second, with a sliding window of one second.
struct RecentRate {
    private static let window: TimeAmount = .seconds(1)

    private var start: NIODeadline = .uptimeNanoseconds(0)
    private var count: Int = 0
    /// The number of commands in the previous window.
    private var earlierCount: Int = 0

    mutating func add(at now: NIODeadline) {
        if now - start >= Self.window {
            let isNext: Bool = now - start < Self.window * 2
            start = isNext ? start + Self.window : now
            earlierCount = isNext ? count : 0
            count = 0
        }
        count += 1
    }

    /// Returns the estimated number of commands in the second before `now`. A window that lies only partly in that second counts in
    /// proportion.
    func value(at now: NIODeadline) -> Int {
        let age = Double((now - start).nanoseconds) / Double(Self.window.nanoseconds)
        return age < 1 ? count + Int(Double(earlierCount) * (1 - age)) : Int(Double(count) * max(2 - age, 0))
    }
}
