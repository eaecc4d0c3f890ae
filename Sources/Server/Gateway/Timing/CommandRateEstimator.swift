import NIOCore

/// Estimates the current number of commands per second, with a sliding window of one second.
struct CommandRateEstimator {
    private static let windowDuration: TimeAmount = .seconds(1)

    private var windowStart: NIODeadline = .uptimeNanoseconds(0)
    private var commandsInCurrentWindow: Int = 0
    private var commandsInPreviousWindow: Int = 0

    mutating func countCommand(at now: NIODeadline) {
        if now - windowStart >= Self.windowDuration {
            let isNext = now - windowStart < Self.windowDuration * 2
            windowStart = isNext ? windowStart + Self.windowDuration : now
            commandsInPreviousWindow = isNext ? commandsInCurrentWindow : 0
            commandsInCurrentWindow = 0
        }
        commandsInCurrentWindow += 1
    }

    /// Returns the estimated number of commands in the second before `now`. Commands are counted in fixed one-second windows, and each
    /// window contributes in proportion to its overlap with that second.
    func commandsPerSecond(at now: NIODeadline) -> Int {
        let age = Double((now - windowStart).nanoseconds) / Double(Self.windowDuration.nanoseconds)
        return age < 1
            ? commandsInCurrentWindow + Int(Double(commandsInPreviousWindow) * (1 - age))
            : Int(Double(commandsInCurrentWindow) * max(2 - age, 0))
    }
}
