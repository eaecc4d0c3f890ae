import DecreeCSQLite
import Dispatch
import Glibc
import Synchronization

/// The allocator keeps free pages that lie between used ones. After a large batch, or once tables have been closed, that is much.
package enum FreeMemory {
    private static let isPlanned = Atomic(false)

    /// It goes through the whole heap, so one call serves all that is freed at about the same time. Other threads can't allocate
    /// meanwhile, for 10 ms and more. So it waits for a lull.
    package static func giveBackSoon() {
        guard !isPlanned.exchange(true, ordering: .relaxed) else { return }
        DispatchQueue.global().asyncAfter(deadline: .now() + .seconds(9)) { giveBack(after: Lull(cpuTime: cpuTime)) }
    }

    private static func giveBack(after lull: Lull) {
        DispatchQueue.global().asyncAfter(deadline: .now() + .seconds(1)) {
            if let later = lull.waiting(afterSecondWith: cpuTime) { return giveBack(after: later) }
            isPlanned.store(false, ordering: .relaxed)
            malloc_trim(0)
        }
    }

    private static var cpuTime: Duration {
        var time = timespec()
        clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &time)
        return .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
    }
}

/// A wait for a second in which the process uses little CPU time. Under a lasting load it ends after ten minutes.
package struct Lull: Sendable {
    private static let busyTime = Duration.milliseconds(100)

    private let cpuTime: Duration
    private let secondsLeft: Int

    package init(cpuTime: Duration, secondsLeft: Int = 600) {
        self.cpuTime = cpuTime
        self.secondsLeft = secondsLeft
    }

    /// Returns the rest of the wait, or nil if it is over. `now` is all CPU time of the process so far.
    package func waiting(afterSecondWith now: Duration) -> Lull? {
        now - cpuTime < Self.busyTime || secondsLeft <= 1 ? nil : Lull(cpuTime: now, secondsLeft: secondsLeft - 1)
    }
}
