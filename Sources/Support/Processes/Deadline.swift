import Glibc

/// A timeout for polling a condition.
package struct Deadline {
    private let end: ContinuousClock.Instant

    package init(_ seconds: Double) { end = ContinuousClock.now + .seconds(seconds) }

    package var isPast: Bool { ContinuousClock.now >= end }

    /// Returns true as soon as the condition holds, and false if it does not hold before the deadline.
    package func wait(pollMilliseconds: UInt32 = 20, until condition: () throws -> Bool) rethrows -> Bool {
        while try !condition() {
            if isPast { return false }
            usleep(pollMilliseconds * 1000)
        }
        return true
    }
}
