import DecreeInvariants

/// Decides when to report that a write still waits. The time between two reports doubles until it is about a minute, since a write may wait
/// overnight.
struct StallReportSchedule {
    private static let attemptsBetweenReportsMax = 256

    /// The latest report about the waiting write, or nil before the first.
    var lastReport: StorageStall?
    private var failedAttempts = 0
    private var nextReportAtAttempt = 1

    /// Counts one failed attempt of the write, as one busy timeout of waiting. Returns the milliseconds waited so far if a report is due,
    /// and otherwise nil.
    mutating func recordFailedAttempt() -> Int? {
        invariant(failedAttempts < nextReportAtAttempt, "the next report lies ahead")
        failedAttempts += 1
        guard failedAttempts == nextReportAtAttempt else { return nil }
        nextReportAtAttempt += min(nextReportAtAttempt, Self.attemptsBetweenReportsMax)
        return failedAttempts * Database.busyTimeoutMilliseconds
    }
}
