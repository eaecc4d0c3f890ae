package import DecreePaxos

/// How much work the next step of the deferred commands gets.
///
/// Each step costs a round of the log. With a slow disk or a fast processor, the table would be idle most of the time while keys stay locked.
/// So a step may take the table `usualTime`, or as long as it waits for a step. Other commands wait so long for the log anyway.
package struct StepWork {
    private static let usualTime: TimeSpan = .milliseconds(12)
    private static let factorMax: Int = 16
    /// The size is judged after so many steps, or once the table has worked for the usual time of so many.
    private static let sampleCount: Int64 = 64

    private let usual: UInt16
    private var factor: Int = 1
    private var sample: (since: Instant, stepCount: Int64, busyTime: TimeSpan)?
    /// Nil while the table has applied all that it was given.
    private var busySince: Instant?

    package init(usual: UInt16) { self.usual = usual }

    package var max: UInt16 { UInt16(clamping: factor * Int(usual)) }

    package mutating func tableWasGivenEntries(at now: Instant) {
        if busySince == nil { busySince = now }
        if sample == nil { sample = (now, 0, .zero) }
    }

    /// The time of other entries counts too: a table that is busy with them has none to spare.
    package mutating func tableApplied(stepCount: Int, hasMore: Bool, at now: Instant) {
        guard let since = busySince, var next = sample else { return }
        busySince = hasMore ? now : nil
        next.stepCount = next.stepCount + Int64(stepCount)
        next.busyTime = next.busyTime + (now - since)
        sample = next
        guard next.stepCount >= Self.sampleCount || next.busyTime >= Self.usualTime * Self.sampleCount else { return }
        let allowed: TimeSpan = Swift.max(Self.usualTime * next.stepCount, now - (next.since + next.busyTime))
        if next.busyTime > allowed {
            factor = Swift.max(factor / 2, 1)
        } else if next.busyTime * 2 <= allowed, max < .max {
            factor = min(2 * factor, Self.factorMax)
        }
        sample = (now, 0, .zero)
    }

    /// The next command's work may cost more.
    package mutating func reset() { self = StepWork(usual: usual) }
}
