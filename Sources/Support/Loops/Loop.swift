package import NIOCore
import Synchronization

/// One event loop of a `LoopSet`. It posts work to the other loops, and runs the work that they post. Confined to that loop.
///
/// Work enters the other loop's inbox immediately, but that loop is woken only at the end of this iteration, so it gets a whole batch.
package final class Loop {
    package let all: LoopSet
    package let index: Int
    package let eventLoop: any EventLoop
    private let inbox: Inbox
    private var loopsToWake: [Int] = []
    /// The batch that is being run. It is swapped with the inbox's array, so that both keep their capacity.
    private var runningBatch: [@Sendable () -> Void] = []

    /// The bytes that each work item adds to its inbox's size, on top of its payload.
    private static let workOverheadBytes = 256

    package init(_ index: Int, of all: LoopSet) {
        self.all = all
        self.index = index
        eventLoop = all.eventLoops[index]
        inbox = all.inboxes[index]
    }

    /// Registers `wake`, which other threads call. It must cause a call of `handleWakeUp` on this loop.
    package func open(wake: @escaping @Sendable () -> Void) {
        inbox.state.withLock { $0.wake = wake }
        inbox.wakeIfNeeded()
    }

    /// Posts work to another loop. `byteCount` counts toward that loop's backlog: pass the payload's size unless something else limits it.
    package func post(to other: Int, byteCount: Int = 0, _ work: @escaping @Sendable () -> Void) {
        let (all, inbox) = (all, all.inboxes[other])
        inbox.state.withLock { state in
            state.work.append(work)
            let (before, after) = inbox.byteCount.add(Self.workOverheadBytes + byteCount, ordering: .releasing)
            if before <= all.backlogBytesMax, after > all.backlogBytesMax { all.backloggedLoopCount.add(1, ordering: .relaxed) }
        }
        guard !loopsToWake.contains(other) else { return }
        if loopsToWake.isEmpty { eventLoop.assumeIsolated().execute { self.wakeReceivers() } }
        loopsToWake.append(other)
    }

    /// Wakes the loops that were sent work. This runs automatically at the end of the iteration.
    package func wakeReceivers() {
        while let other = loopsToWake.popLast() { all.inboxes[other].wakeIfNeeded() }
    }

    package func handleWakeUp() {
        inbox.state.withLock { $0.isWakeUpPending = false }
        runPostedWork()
    }

    /// Runs the work that other loops have posted. Call this before handling any input from outside: a client may have had a reply from
    /// another loop, and expect to see the effects of the work that was posted before that reply.
    package func runPostedWork() {
        guard inbox.byteCount.load(ordering: .acquiring) > 0, runningBatch.isEmpty else { return }
        var taken = runningBatch
        runningBatch = []
        inbox.state.withLock { [all, inbox] state in
            swap(&state.work, &taken)
            if inbox.byteCount.exchange(0, ordering: .relaxed) > all.backlogBytesMax {
                all.backloggedLoopCount.subtract(1, ordering: .relaxed)
            }
        }
        swap(&runningBatch, &taken)
        for work in runningBatch { work() }
        runningBatch.removeAll(keepingCapacity: true)
    }
}

extension LoopSet {
    /// Drops the work that is left once all loops have ended. That work may refer to this set, and would keep it alive in a retain cycle.
    package func discardPostedWork() {
        for inbox in inboxes { inbox.state.withLock { $0 = Inbox.State() } }
    }
}
