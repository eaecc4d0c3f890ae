import DecreePaxos

/// Detects that the machine was paused from outside, as by a hypervisor. Such a pause also stops the monotonic clock, so leases seem to
/// last longer than they do. Afterwards the time service corrects the wall clock, which then jumps ahead of the monotonic one: that jump is
/// what this type detects. Until then nothing on the machine shows the pause.
struct PauseWatch {
    private struct Sample {
        let now: Instant
        /// How far the wall clock is ahead of the monotonic clock, by which leases are timed.
        let wallClockLeadNanoseconds: Int64
    }

    private var lastSample: Sample?
    /// The shortest pause that is detected: the wall clock's resolution, and a margin. Followers honour a lease for about this much longer
    /// than the leader uses it, which roughly covers shorter pauses.
    private static let pauseNanosecondsMin: Int64 = 5_000_000
    /// The drift between the wall clock and the monotonic clock that is not taken for a pause, in thousandths of the time between two
    /// samples.
    private static let driftPerMille: Int64 = 20

    mutating func detectPause(_ timing: any Clocks) -> Bool {
        var sample = Self.sample(timing)
        defer { lastSample = sample }
        guard let previous = lastSample else { return false }
        // Sample again before reporting a pause. If this thread was preempted between reading the two clocks, the wall clock only seems to
        // have jumped, and that hardly happens twice in a row.
        if hasWallClockJumped(sample, since: previous) { sample = Self.sample(timing) }
        return hasWallClockJumped(sample, since: previous)
    }

    private func hasWallClockJumped(_ sample: Sample, since last: Sample) -> Bool {
        let drift = (sample.now - last.now).nanoseconds / 1000 * Self.driftPerMille
        return sample.wallClockLeadNanoseconds - last.wallClockLeadNanoseconds > Self.pauseNanosecondsMin + drift
    }

    private static func sample(_ timing: any Clocks) -> Sample {
        let now = timing.now
        return Sample(now: now, wallClockLeadNanoseconds: Int64(clamping: timing.stamp.rawValue) &* 1_000_000 &- now.nanoseconds)
    }
}
