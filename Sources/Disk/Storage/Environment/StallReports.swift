/// Decides when to report that a write still waits. The time between two reports doubles until it is about a minute, since a write may wait
/// overnight.
struct StallReports {
    private static let slicesBetweenReportsMax = 256

    /// The last one that was reported.
    var stall: StorageStall?
    private var slices = 0
    private var reportAt = 1

    /// Call it after each slice of waiting. If a report is due, returns how long the write has waited, in milliseconds.
    mutating func waited() -> Int? {
        slices += 1
        guard slices == reportAt else { return nil }
        reportAt += min(reportAt, Self.slicesBetweenReportsMax)
        return slices * Database.busySliceMilliseconds
    }
}
