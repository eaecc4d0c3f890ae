import Glibc

/// A timeout for polling a condition. A wall clock that jumps does not move it.
package struct Deadline {
    private let end: ContinuousClock.Instant?

    /// Nil waits for ever.
    package init(_ seconds: Double?) { end = seconds.map { ContinuousClock.now + .seconds($0) } }

    package var isPast: Bool { end.map { ContinuousClock.now >= $0 } ?? false }

    /// Returns true as soon as the condition holds, and false if it does not hold before the deadline.
    package func wait<Failure>(pollMilliseconds: UInt32 = 20, until condition: () throws(Failure) -> Bool) throws(Failure) -> Bool {
        repeat { if try condition() { return true } } while pause(milliseconds: pollMilliseconds)
        return false
    }

    /// Waits before another attempt. Returns false at once if it is too late for one.
    package func pause(milliseconds: UInt32) -> Bool {
        guard !isPast else { return false }
        usleep(milliseconds * 1000)
        return true
    }
}
