import DecreeInvariants

/// Decides when to report that a write still waits. The time between two reports doubles until it is about a minute, since a write may wait
/// overnight.
struct StallReports {
    private static let slicesBetweenReportsMax = 256

    /// The latest report about the waiting write, or nil before the first.
    var stall: StorageStall?
    private var slices = 0
    private var reportAt = 1

    /// Counts one failed attempt of the write, as one busy timeout of waiting. Returns the milliseconds waited so far if a report is due,
    /// and otherwise nil.
    mutating func waited() -> Int? {
        invariant(slices < reportAt, "the next report lies ahead")
        slices += 1
        guard slices == reportAt else { return nil }
        reportAt += min(reportAt, Self.slicesBetweenReportsMax)
        return slices * Database.busySliceMilliseconds
    }
}
