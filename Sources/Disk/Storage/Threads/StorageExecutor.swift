import DecreeInvariants
package import DecreePaxos
import Dispatch

/// Runs closures that access a replica's files, one at a time and in the order in which they were enqueued.
///
/// SQLite's calls block, so they must stay off the event loops. A store is the object that owns a replica's ledger, table or snapshots, and
/// it does its file work on an executor. A node uses `SerialQueue`, and the simulator an executor on virtual time.
package protocol StorageExecutor: Sendable {
    func enqueue(_ work: @escaping @Sendable () -> Void)
    /// Runs `work` once `delay` has passed and the work before it is done. If the executor stops first, it drops the work.
    func enqueue(after delay: TimeSpan, _ work: @escaping @Sendable () -> Void)
    /// Runs `work` on the caller's thread if no other work runs or waits, and returns its result. Otherwise returns false.
    func runIfIdle(_ work: () -> Bool) -> Bool
    /// Like `runIfIdle`, but for a read-only closure that takes its own locks. The executor stays free, so closures that are enqueued
    /// meanwhile can run concurrently with `work`.
    func runReadOnlyIfIdle(_ work: () -> Bool) -> Bool
    /// Like `runReadOnlyIfIdle`, but can run `work` even while the executor is busy. It is for reads that need not see the effects of the
    /// closures that are already enqueued.
    func runReadOnlyEvenIfBusy(_ work: () -> Bool) -> Bool
    /// Runs `work` and returns how long it took.
    func measureDuration(_ work: () -> Void) -> TimeSpan
    /// Whether the calling code runs on this executor: inside a closure that was passed to `enqueue` or `runIfIdle`.
    var isCallerOnExecutor: Bool { get }
}

extension StorageExecutor {
    package func runIfIdle(_ work: () -> Bool) -> Bool { false }
    package func runReadOnlyIfIdle(_ work: () -> Bool) -> Bool { runIfIdle(work) }
    package func runReadOnlyEvenIfBusy(_ work: () -> Bool) -> Bool { runReadOnlyIfIdle(work) }

    /// True by default: an executor without threads of its own runs all work on its caller's thread.
    package var isCallerOnExecutor: Bool { true }

    /// Ends the process unless the caller runs on this executor. It guards functions that rely on the executor's serial order.
    package func assertCallerIsOnExecutor(file: StaticString = #fileID, line: UInt = #line) {
        invariant(isCallerOnExecutor, "a store's work runs on its executor", file: file, line: line)
    }

    package func measureDuration(_ work: () -> Void) -> TimeSpan {
        assertCallerIsOnExecutor()
        let start = DispatchTime.now().uptimeNanoseconds
        work()
        return TimeSpan(nanoseconds: Int64(DispatchTime.now().uptimeNanoseconds - start))
    }
}
