import DecreePaxos

/// Detects that the machine was paused from outside, as by a hypervisor. Such a pause also stops the monotonic clock, so leases seem to
/// last longer than they do. Afterwards the time service corrects the wall clock, which then jumps ahead of the monotonic one: that jump is
/// what this type detects. Until then nothing on the machine shows the pause.
struct MachinePauseDetector {
    private struct ClockSample {
        let monotonicTime: Instant
        /// How far the wall clock is ahead of the monotonic clock, by which leases are timed.
        let wallMinusMonotonicNanoseconds: Int64
    }

    private var lastSample: ClockSample?
    /// The shortest pause that is detected: the wall clock's resolution, plus a margin. Shorter pauses are mostly harmless, since followers
    /// honour a lease for about this much longer than the leader uses it.
    private static let pauseThresholdNanoseconds: Int64 = 5_000_000
    /// How far the wall clock may drift from the monotonic clock without counting as a pause, in thousandths of the time between samples.
    private static let clockDriftPerMilleMax: Int64 = 20

    mutating func detectPause(_ timing: any Clocks) -> Bool {
        var sample = Self.sampleClocks(timing)
        defer { lastSample = sample }
        guard let previous = lastSample else { return false }
        // Sample again before reporting a pause. If this thread was preempted between reading the two clocks, the wall clock only seems to
        // have jumped, and that hardly happens twice in a row.
        if hasWallClockJumped(sample, since: previous) { sample = Self.sampleClocks(timing) }
        return hasWallClockJumped(sample, since: previous)
    }

    private func hasWallClockJumped(_ sample: ClockSample, since last: ClockSample) -> Bool {
        let drift = (sample.monotonicTime - last.monotonicTime).nanoseconds / 1000 * Self.clockDriftPerMilleMax
        return sample.wallMinusMonotonicNanoseconds - last.wallMinusMonotonicNanoseconds > Self.pauseThresholdNanoseconds + drift
    }

    private static func sampleClocks(_ timing: any Clocks) -> ClockSample {
        let now = timing.now
        return ClockSample(
            monotonicTime: now,
            wallMinusMonotonicNanoseconds: Int64(clamping: timing.wallClockStamp.rawValue) &* 1_000_000 &- now.nanoseconds)
    }
}
