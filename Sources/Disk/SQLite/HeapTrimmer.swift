import DecreeCSQLite
import Dispatch
import Glibc
import Synchronization

/// Returns free heap memory to the system. The allocator keeps free pages that lie between used ones, which adds up after a large batch, or
/// after tables are closed.
package enum HeapTrimmer {
    private static let isTrimScheduled = Atomic(false)

    /// Schedules a `malloc_trim`, unless one is scheduled: one call covers the whole heap. The call blocks other threads' allocations for
    /// 10 ms or more, so it waits until the process is nearly idle.
    package static func scheduleTrim() {
        guard !isTrimScheduled.exchange(true, ordering: .relaxed) else { return }
        DispatchQueue.global().asyncAfter(deadline: .now() + .seconds(9)) { trimWhenIdle(after: WaitForIdleCPU(cpuTime: cpuTime)) }
    }

    private static func trimWhenIdle(after lull: WaitForIdleCPU) {
        DispatchQueue.global().asyncAfter(deadline: .now() + .seconds(1)) {
            if let later = lull.remainingWait(afterSecondWith: cpuTime) { return trimWhenIdle(after: later) }
            isTrimScheduled.store(false, ordering: .relaxed)
            malloc_trim(0)
        }
    }

    private static var cpuTime: Duration {
        var time = timespec()
        clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &time)
        return .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
    }
}

/// Waits for a second in which the process uses little CPU time. Under sustained load it gives up after ten minutes.
package struct WaitForIdleCPU: Sendable {
    private static let busyCPUTimePerSecond = Duration.milliseconds(100)

    private let cpuTime: Duration
    private let secondsLeft: Int

    package init(cpuTime: Duration, secondsLeft: Int = 600) {
        self.cpuTime = cpuTime
        self.secondsLeft = secondsLeft
    }

    /// Call this once a second with the process's total CPU time. Returns the remaining wait, or nil if the process is idle or time is up.
    package func remainingWait(afterSecondWith now: Duration) -> WaitForIdleCPU? {
        now - cpuTime < Self.busyCPUTimePerSecond || secondsLeft <= 1 ? nil : WaitForIdleCPU(cpuTime: now, secondsLeft: secondsLeft - 1)
    }
}
