package import DecreePaxos
package import DecreeSQLite
import DecreeStorage
package import Synchronization

/// An executor that runs work immediately. During `hold` it collects work, and runs it in order afterwards. Delayed work runs on request.
package final class InlineExecutor: StorageExecutor {
    private let delayed = Mutex<[@Sendable () -> Void]>([])
    /// The collected work; nil if work runs immediately.
    private let held = Mutex<[@Sendable () -> Void]?>(nil)
    /// Whether reads may run inline. Otherwise all reads go through the table's thread.
    package let allowsReads = Atomic(false)
    package let workTime = Mutex(TimeSpan.zero)
    package let lastDelay = Mutex(TimeSpan.zero)

    package init() {}

    package func runReadOnlyIfIdle(_ work: () -> Bool) -> Bool { allowsReads.load(ordering: .relaxed) && work() }

    package func enqueue(_ work: @escaping @Sendable () -> Void) {
        let isHeld = held.withLock { held in
            held?.append(work)
            return held != nil
        }
        if !isHeld { work() }
    }

    /// Collects work while `body` runs, as if the thread were busy.
    package func hold<Result: ~Copyable>(_ body: () throws(StorageError) -> Result) throws(StorageError) -> Result {
        held.withLock { $0 = [] }
        defer { for work in held.withLock({ $0.take() }) ?? [] { work() } }
        return try body()
    }

    package func enqueue(after delay: TimeSpan, _ work: @escaping @Sendable () -> Void) {
        lastDelay.withLock { $0 = delay }
        delayed.withLock { $0.append(work) }
    }

    /// Returns `workTime`, since the progress of a maintenance step must not depend on the machine's speed.
    package func measureDuration(_ work: () -> Void) -> TimeSpan {
        work()
        return workTime.withLock { $0 }
    }

    package func runDelayed() {
        for work in delayed.withLock({ exchange(&$0, with: []) }) { work() }
    }
}
