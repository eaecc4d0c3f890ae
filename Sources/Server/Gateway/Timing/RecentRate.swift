import NIOCore

/// Estimates the current number of commands per second, with a sliding window of one second.
struct RecentRate {
    private static let window: TimeAmount = .seconds(1)

    private var windowStart: NIODeadline = .uptimeNanoseconds(0)
    private var windowCount: Int = 0
    /// The number of commands in the previous window.
    private var previousWindowCount: Int = 0

    mutating func add(at now: NIODeadline) {
        if now - windowStart >= Self.window {
            let isNext: Bool = now - windowStart < Self.window * 2
            windowStart = isNext ? windowStart + Self.window : now
            previousWindowCount = isNext ? windowCount : 0
            windowCount = 0
        }
        windowCount += 1
    }

    /// Returns the estimated number of commands in the second before `now`. The count of a one-second window is weighted by how much of
    /// that window overlaps this second.
    func commandsPerSecond(at now: NIODeadline) -> Int {
        let age = Double((now - windowStart).nanoseconds) / Double(Self.window.nanoseconds)
        return age < 1 ? windowCount + Int(Double(previousWindowCount) * (1 - age)) : Int(Double(windowCount) * max(2 - age, 0))
    }
}
