import DecreePaxos

/// Detects that the machine was paused from outside, as hypervisors do, and the clock that leases use with it. After such a pause the time service
/// corrects the wall clock, so it has advanced further than the other clock. Until then nothing on the machine shows the pause.
struct PauseWatch {
    private struct Sample {
        let now: Instant
        /// How far the wall clock is ahead of the clock that leases use, in nanoseconds.
        let lead: Int64
    }

    private var last: Sample?
    /// The shortest pause that is detected: the wall clock's resolution, and a margin. Grants outlast leases by about as much.
    private static let leastPause: Int64 = 5_000_000
    /// How far the two clocks may drift apart without a pause, relative to the time between two samples.
    private static let driftPerMille: Int64 = 20

    mutating func hasNoticed(_ timing: any Clocks) -> Bool {
        var sample = Self.sample(timing)
        defer { last = sample }
        guard let last else { return false }
        // An interruption of this thread between the two clock readings makes the lead too large. That hardly happens twice in a row.
        if isTooFar(sample, since: last) { sample = Self.sample(timing) }
        return isTooFar(sample, since: last)
    }

    private func isTooFar(_ sample: Sample, since last: Sample) -> Bool {
        let drift = (sample.now - last.now).nanoseconds / 1000 * Self.driftPerMille
        return sample.lead - last.lead > Self.leastPause + drift
    }

    private static func sample(_ timing: any Clocks) -> Sample {
        let now = timing.now
        return Sample(now: now, lead: Int64(clamping: timing.stamp.rawValue) &* 1_000_000 &- now.nanoseconds)
    }
}
