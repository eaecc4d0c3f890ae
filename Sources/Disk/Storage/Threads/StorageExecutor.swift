import DecreeInvariants
package import DecreePaxos
import Dispatch

/// Runs a store's work, one piece at a time, in the order in which it was enqueued.
package protocol StorageExecutor: Sendable {
    func enqueue(_ work: @escaping @Sendable () -> Void)
    /// Runs `work` once `delay` has passed and the work before it is done. If the executor stops first, it drops the work.
    func enqueue(after delay: TimeSpan, _ work: @escaping @Sendable () -> Void)
    /// Runs `work` on the caller's thread if no other work runs or waits, and returns its result. Otherwise returns false.
    func runIfIdle(_ work: () -> Bool) -> Bool
    /// The same for work that changes nothing and takes its own locks. Work that is enqueued meanwhile may run beside it.
    func readIfIdle(_ work: () -> Bool) -> Bool
    /// Runs such work even if other work waits, since it needs no order.
    func readBeside(_ work: () -> Bool) -> Bool
    /// Returns how long `work` takes.
    func measure(_ work: () -> Void) -> TimeSpan
    /// Whether the caller is work that was enqueued here, or that `runIfIdle` runs.
    var isOwnedByCaller: Bool { get }
}

extension StorageExecutor {
    package func runIfIdle(_ work: () -> Bool) -> Bool { false }
    package func readIfIdle(_ work: () -> Bool) -> Bool { runIfIdle(work) }
    package func readBeside(_ work: () -> Bool) -> Bool { readIfIdle(work) }

    /// An executor without threads of its own can't run two calls side by side.
    package var isOwnedByCaller: Bool { true }

    /// Guards a function that relies on the order of this executor's work.
    package func assertOwnedByCaller(file: StaticString = #fileID, line: UInt = #line) {
        invariant(isOwnedByCaller, "a store's work runs on its executor", file: file, line: line)
    }

    package func measure(_ work: () -> Void) -> TimeSpan {
        assertOwnedByCaller()
        let start: UInt64 = DispatchTime.now().uptimeNanoseconds
        work()
        return TimeSpan(nanoseconds: Int64(DispatchTime.now().uptimeNanoseconds - start))
    }
}
