// Several modules include the headers of `timespec` and `stat`, and the compiler may assign their fields to this one.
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
