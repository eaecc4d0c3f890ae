import DecreeCEpoll
import DequeModule
import Foundation
import Synchronization

/// Delays each `fsync` and `fdatasync` of the processes that `launch` starts, whether or not they call the C library.
///
/// The launcher thread has a seccomp filter, which its child processes inherit. The filter suspends a thread that syncs and notifies the
/// supervisor thread, which lets the real sync begin after the delay. End the processes first: without a supervisor their syncs fail.
package final class SlowDisk {
    /// The syncs that have been delayed so far.
    package struct Totals: Sendable {
        package var count: Int = 0
        /// The sum of their delays. It includes the time by which the supervisor was late.
        var nanoseconds: UInt64 = 0
        /// The most syncs that have waited at the same time.
        package var mostAtOnce: Int = 0
    }

    private final class Counter: Sendable {
        let totals: Mutex<Totals> = Mutex(Totals())
    }

    private let launcher: Launcher
    private let counter: Counter
    private let supervisor: Background<Void>

    package init(_ delay: SyncDelay) throws {
        let poller: Mutex<Poller> = Mutex(try Poller())
        let launcher: Launcher = Launcher()
        let listener: Int32 = try launcher.run { intercept_syncs() }
        guard listener >= 0 else {
            throw BenchFailure(
                "can't delay syncs: seccomp: \(String(cString: strerror(-listener))). It needs Linux 5.19 or newer on x86-64 or ARM64, "
                    + "and a container that allows seccomp user notifications")
        }
        let counter: Counter = Counter()
        self.launcher = launcher
        self.counter = counter
        supervisor = Background { control in
            defer { close(listener) }
            poller.withLock { Self.supervise(listener, delay, poller: &$0, counter: counter, control: control) }
        }
    }

    deinit {
        try? supervisor.stop()
    }

    package var totals: Totals { counter.totals.withLock { $0 } }

    /// Runs `body` on the thread whose syncs, and whose child processes' syncs, are delayed.
    package func launch<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) throws -> Value { try launcher.run(body) }

    private static func supervise(_ listener: Int32, _ delay: SyncDelay, poller: inout Poller, counter: Counter, control: LoadControl) {
        _ = wait_precisely()
        poller.add(listener, as: 0, forWriting: false)
        // All syncs wait equally long, so the first is due first. Each thread of a server has at most one here.
        var waiting: Deque<(id: UInt64, since: UInt64)> = []
        while !control.isStopping {
            let now: UInt64 = Clock.now()
            while let sync = waiting.first, sync.since + delay.nanoseconds <= now {
                waiting.removeFirst()
                counter.totals.withLock { totals in
                    totals.count += 1
                    totals.nanoseconds += now - sync.since
                }
                release_sync(listener, sync.id)
            }
            let due: UInt64 = waiting.first.map { $0.since + delay.nanoseconds } ?? now + Clock.second / 20
            var id: UInt64 = 0
            if poller.wait(nanoseconds: due - min(due, Clock.now())) > 0, receive_sync(listener, &id) == 0 {
                waiting.append((id, Clock.now()))
                counter.totals.withLock { $0.mostAtOnce = max($0.mostAtOnce, waiting.count) }
            }
        }
    }
}

/// A thread that runs closures, and lives as long as this object. A thread for each closure would not do: a filter belongs to one thread,
/// and `setpriv --pdeathsig` kills a server when the thread that started it ends.
private final class Launcher {
    private final class Inbox: Sendable {
        let job: Mutex<(@Sendable () -> Void)?> = Mutex(nil)
        /// A signal without a job ends the thread.
        let posted: DispatchSemaphore = DispatchSemaphore(value: 0)

        func next() -> (@Sendable () -> Void)? {
            posted.wait()
            return job.withLock { $0.take() }
        }
    }

    private let inbox: Inbox = Inbox()

    init() {
        Thread.detachNewThread { [inbox] in
            while let job = inbox.next() { job() }
        }
    }

    deinit {
        inbox.posted.signal()
    }

    func run<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) throws -> Value {
        let job: Background<Value> = Background(
            on: { work in
                inbox.job.withLock { $0 = work }
                inbox.posted.signal()
            }, { _ in try body() })
        return try job.result()
    }
}
