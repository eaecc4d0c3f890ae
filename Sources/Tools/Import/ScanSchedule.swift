/// Decides when an import asks a source for changes. The longer the source is idle, the less often: hosted servers bill each command.
///
/// A poll reads the source's write counter. A source that has no such counter has to be scanned instead.
package struct ScanSchedule {
    package typealias Instant = ContinuousClock.Instant

    private var changedAt: Instant
    private var polledAt: Instant
    private var scannedAt: Instant
    private var scanDuration: Duration = .zero

    /// The minimum ratio of the pause after a scan to the duration of that scan.
    private static let pauseToScanRatioMin: Int = 4
    private static let pollIntervalMin: Duration = .seconds(1)
    private static let pollIntervalMax: Duration = .seconds(60)
    private static let scanIntervalMax: Duration = .seconds(4 * 3600)

    package init(at now: Instant) {
        changedAt = now
        polledAt = now
        scannedAt = now
    }

    package func isPollDue(at now: Instant, isCuttingOver: Bool) -> Bool {
        let rest = max(scanDuration * Self.pauseToScanRatioMin, min((polledAt - changedAt) / 4, Self.pollIntervalMax))
        return now - polledAt >= max(isCuttingOver ? .zero : rest, Self.pollIntervalMin)
    }

    /// Whether a source without a write counter is due for a scan. Each scan that finds nothing doubles the interval.
    package func isScanDue(at now: Instant) -> Bool { now - scannedAt >= min(scannedAt - changedAt, Self.scanIntervalMax) }

    package mutating func recordPoll(at now: Instant) { polledAt = now }

    package mutating func recordScan(from start: Instant, to end: Instant, hasChanges: Bool) {
        scanDuration = end - start
        scannedAt = end
        if hasChanges { changedAt = end }
    }
}
