// This import looks unused, but the compiler may attribute the fields of `timespec` and `stat` to it: several modules include their header.
import CDispatch
import Glibc

enum WallClock {
    /// Microseconds since 1970.
    static func microseconds() -> UInt64 {
        var now = timespec()
        clock_gettime(CLOCK_REALTIME, &now)
        return UInt64(now.tv_sec) * 1_000_000 + UInt64(now.tv_nsec) / 1000
    }
}
