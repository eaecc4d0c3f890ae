import DecreeInvariants
package import DecreePaxos
package import DecreeSQLite
import Dispatch
import Glibc
import HeapModule
import Synchronization

/// A thread that runs work items in order, as soon as possible or after a delay. `ThreadPool` shares such threads among many files.
package final class SerialThread: StorageExecutor {
    private struct State {
        var readyWork: [@Sendable () -> Void] = []
        var delayedWork = Heap<DelayedWork>()
        var lastSequenceNumber: UInt64 = 0
        /// Whether the thread waits on `wakeSemaphore`. Only the caller that clears this flag signals the semaphore, so that each sleep
        /// gets exactly one signal.
        var isAsleep = false
        var isStopping = false
        var threadToJoin: pthread_t?
        /// The thread's id, for `isCallerOnExecutor`. `threadToJoin` is not suitable: the thread may already be running before `init` sets
        /// that property, and still be running after `stop` clears it.
        var ownThreadID: pthread_t?
    }

    /// A closure that waits for its deadline. These are kept in a heap, since one thread holds the timers of thousands of files.
    private struct DelayedWork: Comparable {
        let deadline: DispatchTime
        /// Breaks ties between equal deadlines, so that such work runs in submission order.
        let sequenceNumber: UInt64
        let work: @Sendable () -> Void

        static func == (left: DelayedWork, right: DelayedWork) -> Bool { left.sequenceNumber == right.sequenceNumber }
        static func < (left: DelayedWork, right: DelayedWork) -> Bool {
            (left.deadline, left.sequenceNumber) < (right.deadline, right.sequenceNumber)
        }
    }

    private enum NextAction {
        case run([@Sendable () -> Void])
        case sleep(until: DispatchTime)
        case stop
    }

    fileprivate let name: String
    private let state = Mutex(State())
    private let wakeSemaphore = DispatchSemaphore(value: 0)

    /// Starts the thread. `name` is cut to 15 bytes, since Linux shows no more.
    package init(name: String) throws(StorageError) {
        self.name = String(decoding: name.utf8.prefix(15), as: UTF8.self)
        let box = Unmanaged.passRetained(self)
        var thread = pthread_t()
        let code = pthread_create(&thread, nil, serialThreadMain, box.toOpaque())
        guard code == 0 else {
            box.release()
            throw StorageError(
                .other,
                "no thread could be started: \(String(cString: strerror(code))); see the limits (ulimit -u, ulimit -v, TasksMax=, pids.max)"
            )
        }
        let started = thread
        state.withLock { $0.threadToJoin = started }
    }

    package var isCallerOnExecutor: Bool { state.withLock { $0.ownThreadID } == pthread_self() }

    package func enqueue(_ work: @escaping @Sendable () -> Void) {
        updateStateAndWakeThread { $0.readyWork.append(work) }
    }

    package func enqueue(after delay: TimeSpan, _ work: @escaping @Sendable () -> Void) {
        // Round the deadline up to a multiple of an eighth of the delay (500 ms at most), so that one wake-up serves many timers. Coarser
        // rounding would fire the timers of all replicas together, and cause spikes of load.
        let grid = UInt64(min(max(1, delay.nanoseconds / 8), 500_000_000))
        let earliest = (DispatchTime.now() + .nanoseconds(Int(delay.nanoseconds))).uptimeNanoseconds
        let deadline = DispatchTime(uptimeNanoseconds: (earliest / grid + 1) * grid)
        let wakes = state.withLock { state in
            let isFirst = state.delayedWork.min.map { deadline < $0.deadline } ?? true
            state.lastSequenceNumber += 1
            state.delayedWork.insert(DelayedWork(deadline: deadline, sequenceNumber: state.lastSequenceNumber, work: work))
            // Wake the thread only if the new deadline is the earliest, since only then must its sleep end sooner.
            guard isFirst, state.isAsleep else { return false }
            state.isAsleep = false
            return true
        }
        if wakes { wakeSemaphore.signal() }
    }

    /// Returns once all work enqueued so far is done and the thread has ended. Delayed work that is not due yet is dropped. Don't call it
    /// on the thread itself, and enqueue nothing afterwards.
    package func stop() {
        updateStateAndWakeThread { $0.isStopping = true }
        let thread = state.withLock { $0.threadToJoin.take() }
        guard let thread else { return }
        invariant(pthread_equal(thread, pthread_self()) == 0, "a thread does not wait for its own end")
        pthread_join(thread, nil)
    }

    private func updateStateAndWakeThread(_ change: (inout State) -> Void) {
        let wasAsleep = state.withLock { state in
            change(&state)
            defer { state.isAsleep = false }
            return state.isAsleep
        }
        if wasAsleep { wakeSemaphore.signal() }
    }

    fileprivate func run() {
        state.withLock { $0.ownThreadID = pthread_self() }
        while true {
            switch nextAction() {
            case .run(let work): for item in work { item() }
            case .sleep(let deadline):
                if wakeSemaphore.wait(timeout: deadline) == .timedOut {
                    // A caller may have signalled just after the timeout. Consume that signal, or it would end the next sleep for nothing.
                    let isStillAsleep = state.withLock { state in
                        defer { state.isAsleep = false }
                        return state.isAsleep
                    }
                    if !isStillAsleep { wakeSemaphore.wait() }
                }
            case .stop: return
            }
        }
    }

    /// Decides whether the thread runs closures, sleeps or stops. It returns all ready closures together, so that the mutex is taken only
    /// once for them.
    private func nextAction() -> NextAction {
        state.withLock { state in
            let now = DispatchTime.now()
            while let next = state.delayedWork.min, next.deadline <= now { state.readyWork.append(state.delayedWork.removeMin().work) }
            if !state.readyWork.isEmpty {
                defer { state.readyWork = [] }
                return .run(state.readyWork)
            }
            if state.isStopping { return .stop }
            state.isAsleep = true
            return .sleep(until: state.delayedWork.min?.deadline ?? .distantFuture)
        }
    }
}

private func serialThreadMain(_ argument: UnsafeMutableRawPointer?) -> UnsafeMutableRawPointer? {
    guard let argument else { return nil }
    let thread = Unmanaged<SerialThread>.fromOpaque(argument).takeRetainedValue()
    nameThisThread(thread.name)
    thread.run()
    return nil
}

/// Names the thread for `top -H` and debuggers; nothing depends on it.
private func nameThisThread(_ name: String) {
    let descriptor = open("/proc/thread-self/comm", O_WRONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return }
    _ = write(descriptor, name, name.utf8.count)
    close(descriptor)
}
