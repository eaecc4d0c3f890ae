// This import looks unused, but the compiler may attribute the fields of `timespec` and `stat` to it: several modules include their header.
import CDispatch
import DecreePaxos
import Glibc

/// The clock for leases. It keeps running while the machine is suspended, and all processes share it.
enum BootClock {
    static var now: Instant {
        var time = timespec()
        clock_gettime(CLOCK_BOOTTIME, &time)
        return Instant(nanoseconds: Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec))
    }
}
