import Glibc

/// A timeout for polling a condition. Jumps of the wall clock do not affect it.
package struct Deadline {
    private let expiresAt: ContinuousClock.Instant?

    /// Creates a deadline `seconds` from now. With nil, it never passes.
    package init(_ seconds: Double?) { expiresAt = seconds.map { ContinuousClock.now + .seconds($0) } }

    package var hasPassed: Bool { expiresAt.map { ContinuousClock.now >= $0 } ?? false }

    /// Returns true as soon as the condition holds, and false if it does not hold before the deadline.
    package func wait<Failure>(pollMilliseconds: UInt32 = 20, until condition: () throws(Failure) -> Bool) throws(Failure) -> Bool {
        repeat { if try condition() { return true } } while pause(milliseconds: pollMilliseconds)
        return false
    }

    /// Sleeps before another attempt. Returns false without sleeping if the deadline has passed.
    package func pause(milliseconds: UInt32) -> Bool {
        guard !hasPassed else { return false }
        usleep(milliseconds * 1000)
        return true
    }
}
