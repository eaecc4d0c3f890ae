import NIOCore

/// Runs the end-of-iteration work of all shards on one event loop together, in one *round*. A peer then gets the messages of all shards in
/// one batch, and the ledger threads are woken only after the loop has done its own work. Confined to the event loop.
final class IterationEndBatcher {
    private let eventLoop: NIOIsolatedEventLoop
    private var pendingShards = CircularBuffer<LoopTiming>()
    private var endOfRoundWork = CircularBuffer<() -> Void>()
    private var isScheduled: Bool = false
    private var isRunning: Bool = false

    init(eventLoop: any EventLoop) { self.eventLoop = eventLoop.assumeIsolated() }

    func add(_ timing: LoopTiming) {
        pendingShards.append(timing)
        scheduleRound()
    }

    /// Runs `work` at the end of the current round. If no round is running, it schedules one.
    func runAtEndOfRound(_ work: @escaping () -> Void) {
        endOfRoundWork.append(work)
        if !isRunning { scheduleRound() }
    }

    private func scheduleRound() {
        guard !isScheduled else { return }
        isScheduled = true
        eventLoop.execute { [self] in runRound() }
    }

    private func runRound() {
        isScheduled = false
        isRunning = true
        // The count is read once, so a shard that is added during this loop waits for the next round.
        for _ in 0..<pendingShards.count { pendingShards.removeFirst().finishIteration() }
        isRunning = false
        while let work = endOfRoundWork.popFirst() { work() }
    }
}
