import DecreeInvariants
package import DecreePaxos
package import DecreeSQLite
import DequeModule
import Dispatch
import Glibc
import Synchronization

/// A pool of threads that runs one kind of file operation for many replicas. SQLite's calls block, so the number of threads bounds how many
/// run at the same time. A new thread is started when all others are busy, up to `threadsMax`.
package final class ThreadPool: Sendable {
    private struct State {
        var threads: [SerialThread] = []
        /// The threads without work, as a stack: the most recently used one is taken first.
        var idleThreads: [SerialThread] = []
        var queuesWaitingForThread: Deque<SerialQueue> = []
    }

    private let name: String
    private let threadsMax: Int
    fileprivate let timerThread: SerialThread
    private let state = Mutex(State())

    /// Creates a pool with one thread. `timerThread` only enqueues delayed closures once they are due, so several pools can share it.
    package init(name: String, threadsMax: Int, timerThread: SerialThread) throws(StorageError) {
        self.name = name
        self.threadsMax = threadsMax
        self.timerThread = timerThread
        let first = try SerialThread(name: "\(name) 1")
        state.withLock { state in
            state.threads = [first]
            state.idleThreads = [first]
        }
    }

    /// Ends all threads and waits for them. The pool's queues must have stopped before, since no thread would run their work afterwards.
    package func stop() {
        for thread in state.withLock({ $0.threads }) { thread.stop() }
    }

    /// Gives a thread to a queue that has work: an idle thread, or a new one. If neither is available, the queue waits for a busy one.
    fileprivate func assignThread(to queue: SerialQueue) {
        let thread = state.withLock { state -> SerialThread? in
            if let thread = state.idleThreads.popLast() { return thread }
            // Ignore a failure to start a thread: the queue then waits for one of the existing threads.
            if state.threads.count < threadsMax, let thread = try? SerialThread(name: "\(name) \(state.threads.count + 1)") {
                state.threads.append(thread)
                return thread
            }
            state.queuesWaitingForThread.append(queue)
            return nil
        }
        if let thread { thread.enqueue { [self] in runQueues(startingWith: queue, on: thread) } }
    }

    private func runQueues(startingWith first: SerialQueue, on thread: SerialThread) {
        var queue = first
        while true {
            let hasMore = queue.runPendingWorkAndCheckForMore()
            let next = state.withLock { state -> SerialQueue? in
                // A queue with more work goes behind the waiting queues, so that it can't starve them.
                if hasMore { state.queuesWaitingForThread.append(queue) }
                if let next = state.queuesWaitingForThread.popFirst() { return next }
                state.idleThreads.append(thread)
                return nil
            }
            guard let next else { return }
            queue = next
        }
    }
}

/// The queue of operations on one database file. The threads of a pool run them in order, one at a time.
///
/// The queue has no length limit, because its callers bound it: a ledger has one write in flight, and a table only the entries that its
/// Paxos group has in flight.
package final class SerialQueue: StorageExecutor {
    private struct State {
        var pendingWork: [@Sendable () -> Void] = []
        /// Whether a thread is running this queue's closures, or the queue has asked the pool for one.
        var hasThread = false
        var hasStopped = false
    }

    private let pool: ThreadPool
    private let state = Mutex(State())
    /// Whether all enqueued closures have run and the queue has not stopped. `runReadOnlyIfIdle` reads it without a lock, but it changes
    /// only under the lock of `state`.
    private let isIdle = Atomic<Bool>(true)
    /// The thread that runs this queue's work right now, or 0. It is a thread of the pool, or the caller of `runIfIdle`.
    private let threadRunningWork = Atomic<pthread_t>(0)

    package init(_ pool: ThreadPool) { self.pool = pool }

    package var isCallerOnExecutor: Bool { threadRunningWork.load(ordering: .relaxed) == pthread_self() }

    package func enqueue(_ work: @escaping @Sendable () -> Void) { enqueue(work, thenStop: false) }

    package func enqueue(after delay: TimeSpan, _ work: @escaping @Sendable () -> Void) {
        pool.timerThread.enqueue(after: delay) { [weak self] in self?.enqueue(work, thenStop: false) }
    }

    package func runIfIdle(_ work: () -> Bool) -> Bool {
        let isIdle = state.withLock { state in
            guard !state.hasThread, !state.hasStopped else { return false }
            state.hasThread = true
            self.isIdle.store(false, ordering: .relaxed)
            return true
        }
        guard isIdle else { return false }
        defer { if keepThreadIfWorkIsLeft() { pool.assignThread(to: self) } }
        return runOnCurrentThread(work)
    }

    package func runReadOnlyIfIdle(_ work: () -> Bool) -> Bool { isIdle.load(ordering: .acquiring) && work() }
    package func runReadOnlyEvenIfBusy(_ work: () -> Bool) -> Bool { work() }

    /// Stops the queue, and returns once all closures enqueued so far have run. Later ones are dropped, and so are delayed ones that are
    /// not due yet. It must not be called on a thread of the pool, since it blocks until such a thread has emptied the queue.
    package func stop() {
        invariant(!isCallerOnExecutor, "a queue's work does not wait for the queue to stop")
        let done = DispatchSemaphore(value: 0)
        enqueue({ done.signal() }, thenStop: true)
        done.wait()
    }

    private func enqueue(_ work: @escaping @Sendable () -> Void, thenStop isLast: Bool) {
        let needsThread = state.withLock { state in
            guard !state.hasStopped else { return false }
            state.hasStopped = isLast
            state.pendingWork.append(work)
            isIdle.store(false, ordering: .relaxed)
            defer { state.hasThread = true }
            return !state.hasThread
        }
        if needsThread { pool.assignThread(to: self) }
    }

    /// Runs the queued work. Returns whether more has arrived meanwhile.
    fileprivate func runPendingWorkAndCheckForMore() -> Bool {
        let work = state.withLock { state in
            defer { state.pendingWork = [] }
            return state.pendingWork
        }
        runOnCurrentThread { for item in work { item() } }
        return keepThreadIfWorkIsLeft()
    }

    private func runOnCurrentThread<Result>(_ work: () -> Result) -> Result {
        invariant(threadRunningWork.load(ordering: .relaxed) == 0, "one thread at a time runs a queue's work")
        threadRunningWork.store(pthread_self(), ordering: .relaxed)
        defer { threadRunningWork.store(0, ordering: .relaxed) }
        return work()
    }

    /// Returns whether the queue still needs a thread, because more closures were enqueued meanwhile. If not, it marks the queue as idle.
    private func keepThreadIfWorkIsLeft() -> Bool {
        state.withLock { state in
            state.hasThread = !state.pendingWork.isEmpty
            isIdle.store(!state.hasThread && !state.hasStopped, ordering: .releasing)
            return state.hasThread
        }
    }
}
