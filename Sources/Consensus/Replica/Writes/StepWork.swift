package import DecreePaxos

/// Adapts the work limit of each `Mutation.step` to the speed of the table and of the log.
///
/// Each step costs a round of the log. With a slow disk or a fast processor, a fixed limit would leave the table idle most of the time
/// while keys stay locked. So a step may keep the table busy for `targetStepTime`, or for as long as the table waits between steps if that
/// is longer. Other commands wait that long for the log anyway.
package struct StepWork {
    private static let targetStepTime: TimeSpan = .milliseconds(12)
    private static let factorMax: Int = 16
    /// The limit is adjusted after this many steps, or once the table has been busy for this many times `targetStepTime`.
    private static let stepsPerSample: Int64 = 64

    private let baseWorkLimit: UInt16
    private var factor: Int = 1
    private var sample: (since: Instant, stepCount: Int64, busyTime: TimeSpan)?
    /// Since when the table has been applying entries. Nil while it has applied all that it was given.
    private var busySince: Instant?

    package init(baseWorkLimit: UInt16) { self.baseWorkLimit = baseWorkLimit }

    package var workLimit: UInt16 { UInt16(clamping: factor * Int(baseWorkLimit)) }

    package mutating func tableWasGivenEntries(at now: Instant) {
        if busySince == nil { busySince = now }
        if sample == nil { sample = (now, 0, .zero) }
    }

    /// Measures the table's busy time, and halves or doubles the limit at the end of a sample. Time for other entries counts as busy too,
    /// since a table that is busy with them has no time for larger steps.
    package mutating func tableApplied(stepCount: Int, hasMore: Bool, at now: Instant) {
        guard let since = busySince, var next = sample else { return }
        busySince = hasMore ? now : nil
        next.stepCount = next.stepCount + Int64(stepCount)
        next.busyTime = next.busyTime + (now - since)
        sample = next
        guard next.stepCount >= Self.stepsPerSample || next.busyTime >= Self.targetStepTime * Self.stepsPerSample else { return }
        let allowed: TimeSpan = Swift.max(Self.targetStepTime * next.stepCount, now - (next.since + next.busyTime))
        if next.busyTime > allowed {
            factor = Swift.max(factor / 2, 1)
        } else if next.busyTime * 2 <= allowed, workLimit < .max {
            factor = min(2 * factor, Self.factorMax)
        }
        sample = (now, 0, .zero)
    }

    /// Returns to the base limit, since the next deferred command may take longer for the same amount of work.
    package mutating func reset() { self = StepWork(baseWorkLimit: baseWorkLimit) }
}
