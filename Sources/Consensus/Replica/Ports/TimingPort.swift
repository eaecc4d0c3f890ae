package import DecreePaxos

/// The event loop as a shard sees it: clocks, random numbers, a timer and end-of-iteration callbacks. A simulation can supply its own.
package protocol TimingPort: Clocks {
    func random() -> UInt64
    /// Asks for one call of the shard's `endEventLoopIteration()`, once the event loop has delivered all input that is ready now. Further
    /// requests before that call change nothing.
    func scheduleEndOfIteration()
    /// Runs `work` at the end of this event loop iteration, after all shards on this thread have run their `endEventLoopIteration()`.
    func runAfterAllShardsEndIteration(_ work: @escaping () -> Void)
    /// Asks for one call of the shard's `wakeTimerFired()` at about `instant`. This replaces the previous request.
    func wake(at instant: Instant)
}

extension TimingPort {
    package func runAfterAllShardsEndIteration(_ work: @escaping () -> Void) { work() }
}

/// A machine's monotonic clock (`now`) and wall clock (`wallClockStamp`).
package protocol Clocks: AnyObject {
    var now: Instant { get }
    var wallClockStamp: Stamp { get }
}
