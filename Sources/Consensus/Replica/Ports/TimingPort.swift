package import DecreePaxos

/// Time, random numbers and event loop iterations, supplied from outside.
package protocol TimingPort: Clocks {
    func random() -> UInt64
    /// Asks for one call of `endIteration()` once the event loop has delivered all input that is ready now. Further requests before that
    /// change nothing.
    func requestIteration()
    /// Runs `work` once the other shards of this thread have ended their iterations too.
    func afterIterations(_ work: @escaping () -> Void)
    /// Asks for one call of `woke()` at about `instant`. This replaces the previous request.
    func wake(at instant: Instant)
}

extension TimingPort {
    package func afterIterations(_ work: @escaping () -> Void) { work() }
}

/// A machine's monotonic clock (`now`) and wall clock (`stamp`).
package protocol Clocks: AnyObject {
    var now: Instant { get }
    /// The wall clock.
    var stamp: Stamp { get }
}
