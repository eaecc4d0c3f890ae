import Foundation

/// Times in nanoseconds. `now` reads the monotonic clock.
package enum Clock {
    package static let second: UInt64 = 1_000_000_000

    package static func now() -> UInt64 { read(CLOCK_MONOTONIC) }

    static func threadCPU() -> UInt64 { read(CLOCK_THREAD_CPUTIME_ID) }

    package static func nanoseconds(_ seconds: Double) -> UInt64 { UInt64(seconds * Double(second)) }

    package static func seconds(_ nanoseconds: UInt64) -> Double { Double(nanoseconds) / Double(second) }

    /// The seconds from `start` to `end`. Negative if `end` is earlier.
    static func seconds(from start: UInt64, to end: UInt64) -> Double { end >= start ? seconds(end - start) : -seconds(start - end) }

    /// The seconds that `body` takes.
    static func time(_ body: () throws -> Void) rethrows -> Double {
        let start = now()
        try body()
        return seconds(now() - start)
    }

    static func sleep(_ seconds: Double) { Thread.sleep(forTimeInterval: seconds) }

    private static func read(_ clock: clockid_t) -> UInt64 {
        var time = timespec()
        clock_gettime(clock, &time)
        return UInt64(time.tv_sec) * second + UInt64(time.tv_nsec)
    }
}
