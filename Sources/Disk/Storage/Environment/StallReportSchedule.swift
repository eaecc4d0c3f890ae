import DecreeInvariants

/// Decides when to report again that a write to a database file is still blocked. The time between two reports doubles up to about a
/// minute, so that a write that waits overnight does not flood the operator's log.
struct StallReportSchedule {
    private static let attemptsBetweenReportsMax = 256

    /// The latest report about the waiting write, or nil before the first.
    var lastReport: StorageStall?
    private var failedWriteAttempts = 0
    private var nextReportAtAttempt = 1

    /// Counts one failed attempt of the blocked write. If a report is due, returns the milliseconds waited so far, estimated as one busy
    /// timeout for each attempt. Otherwise returns nil.
    mutating func recordFailureReturningWaitToReport() -> Int? {
        invariant(failedWriteAttempts < nextReportAtAttempt, "the next report lies ahead")
        failedWriteAttempts += 1
        guard failedWriteAttempts == nextReportAtAttempt else { return nil }
        nextReportAtAttempt += min(nextReportAtAttempt, Self.attemptsBetweenReportsMax)
        return failedWriteAttempts * Database.busyTimeoutMilliseconds
    }
}
