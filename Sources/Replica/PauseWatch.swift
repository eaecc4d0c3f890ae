import Paxos

/// Detects that the machine was paused from outside, as hypervisors do, and the clock that leases use with it. After such a pause somebody
/// sets the wall clock right, so it has advanced further than the other clock. Until then nothing on the machine shows the pause.
struct PauseWatch {
    private struct Look {
        let now: Instant
        /// How far the wall clock is ahead of the clock that leases use, in nanoseconds.
        let lead: Int64
    }

    private var last: Look?
    /// The shortest pause that is detected: the wall clock's resolution, and a margin. Grants outlast leases by about as much.
    private static let leastPause: Int64 = 5_000_000
    /// How far the two clocks may drift apart without a pause, relative to the time between two looks.
    private static let driftPerMille: Int64 = 20

    mutating func hasNoticed(_ timing: any Clocks) -> Bool {
        var look = Self.look(timing)
        defer { last = look }
        guard let last else { return false }
        // An interruption of this thread between the two clock readings makes the lead too large. That hardly happens twice in a row.
        if isTooFar(look, since: last) { look = Self.look(timing) }
        return isTooFar(look, since: last)
    }

    private func isTooFar(_ look: Look, since last: Look) -> Bool {
        let drift = (look.now - last.now).nanoseconds / 1000 * Self.driftPerMille
        return look.lead - last.lead > Self.leastPause + drift
    }

    private static func look(_ timing: any Clocks) -> Look {
        let now = timing.now
        return Look(now: now, lead: Int64(clamping: timing.stamp.rawValue) &* 1_000_000 &- now.nanoseconds)
    }
}
