package import DecreePaxos

/// Adapts the size of the steps in which a long command is applied (`Mutation.step`) to the speed of the table and of replication.
///
/// Each step is a log entry, and so costs a Paxos round. With a slow disk or a fast processor, steps of a fixed size would leave the table
/// idle most of the time while keys stay locked. So a step is sized to take `targetStepDuration`, or as long as the table waits between
/// steps if that is longer. Other commands have to wait that long for replication anyway.
package struct LongCommandStepSizer {
    private static let targetStepDuration: TimeSpan = .milliseconds(12)
    private static let workLimitMultiplierMax: Int = 16
    /// The size of a step is adjusted after this many steps, or once the table has been busy for this many times `targetStepDuration`.
    private static let stepsBetweenAdjustments: Int64 = 64

    private let baseWorkUnitsPerStep: UInt16
    private var workLimitMultiplier: Int = 1
    private var currentMeasurement: (since: Instant, stepCount: Int64, busyTime: TimeSpan)?
    /// When the table's current stretch of applying entries began. Nil while it has applied all that it was given.
    private var tableBusySince: Instant?

    package init(baseWorkUnitsPerStep: UInt16) { self.baseWorkUnitsPerStep = baseWorkUnitsPerStep }

    package var workUnitsPerStep: UInt16 { UInt16(clamping: workLimitMultiplier * Int(baseWorkUnitsPerStep)) }

    package mutating func recordEntriesGivenToTable(at now: Instant) {
        if tableBusySince == nil { tableBusySince = now }
        if currentMeasurement == nil { currentMeasurement = (now, 0, .zero) }
    }

    /// Adds up the table's busy time. After enough steps, it halves the size of a step if they took too long, and doubles it if they took
    /// at most half the target. Time spent on other entries counts too, since a table that is busy with them has no time for larger steps.
    package mutating func recordStepsApplied(stepCount: Int, hasMore: Bool, at now: Instant) {
        guard let since = tableBusySince, var next = currentMeasurement else { return }
        tableBusySince = hasMore ? now : nil
        next.stepCount = next.stepCount + Int64(stepCount)
        next.busyTime = next.busyTime + (now - since)
        currentMeasurement = next
        guard next.stepCount >= Self.stepsBetweenAdjustments || next.busyTime >= Self.targetStepDuration * Self.stepsBetweenAdjustments
        else { return }
        let allowed = Swift.max(Self.targetStepDuration * next.stepCount, now - (next.since + next.busyTime))
        if next.busyTime > allowed {
            workLimitMultiplier = Swift.max(workLimitMultiplier / 2, 1)
        } else if next.busyTime * 2 <= allowed, workUnitsPerStep < .max {
            workLimitMultiplier = min(2 * workLimitMultiplier, Self.workLimitMultiplierMax)
        }
        currentMeasurement = (now, 0, .zero)
    }

    /// Returns to the base size of a step, since the next long command may take more time for each unit of work.
    package mutating func reset() { self = LongCommandStepSizer(baseWorkUnitsPerStep: baseWorkUnitsPerStep) }
}
