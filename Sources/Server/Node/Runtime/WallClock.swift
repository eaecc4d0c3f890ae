// Several modules include the headers of `timespec` and `stat`, and the compiler may assign their fields to this one.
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
