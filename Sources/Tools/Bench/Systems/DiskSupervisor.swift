import DecreeCEpoll
import DequeModule
import Foundation
import Synchronization

/// Intercepts each `fsync` and `fdatasync` of the processes that `launch` starts, whether or not they use the C library. It can delay the
/// syncs, and revert what was not synced.
///
/// The launcher thread has a seccomp filter, which its child processes inherit. The filter suspends a thread that syncs and notifies the
/// supervisor thread, which lets the real sync begin after the delay. End the processes first: without a supervisor their calls fail.
package final class DiskSupervisor {
    /// Statistics of the syncs that have been delayed so far.
    package struct Totals: Sendable {
        package var count: Int = 0
        /// The sum of the syncs' delays, including any time by which the supervisor was late.
        var nanoseconds: UInt64 = 0
        /// The most syncs that have waited at the same time.
        package var peakWaitingSyncs: Int = 0
    }

    private final class Shared: Sendable {
        let totals = Mutex(Totals())
        /// A sync that begins after this moment is held back.
        let holdSyncsAfter = Atomic(UInt64.max)
        let files: Mutex<SyncedTree>

        init(directories: [String]) throws { files = Mutex(try SyncedTree(roots: directories)) }
    }

    private let launcher: Launcher
    private let shared: Shared
    private let supervisor: Background<Void>

    /// - Parameter directories: the empty directories that `cutPower` is to act on. If there are any, writes are intercepted too.
    package init(delay: SyncDelay?, directories: [String] = []) throws {
        let poller = Mutex(try Poller())
        let shared = try Shared(directories: directories)
        let launcher = Launcher()
        let listener = try launcher.run { intercept_calls(!directories.isEmpty) }
        guard listener >= 0 else {
            throw BenchFailure(
                "can't \(directories.isEmpty ? "delay syncs" : "cut the power"): seccomp: \(String(cString: strerror(-listener))). "
                    + "It needs Linux 5.19 or newer on x86-64 or ARM64, and a container that allows seccomp user notifications")
        }
        self.launcher = launcher
        self.shared = shared
        supervisor = Background { control in
            defer { close(listener) }
            poller.withLock { Self.supervise(listener, delay: delay?.nanoseconds ?? 0, poller: &$0, shared: shared, control: control) }
        }
    }

    deinit {
        try? supervisor.stop()
    }

    package var totals: Totals { shared.totals.withLock { $0 } }

    /// Runs `body` on the thread whose calls, and whose child processes' calls, are supervised.
    package func launch<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) throws -> Value { try launcher.run(body) }

    /// Lets the syncs that have begun finish, and blocks all later ones. A power cut reverts the data of the blocked syncs.
    package func holdLaterSyncs() { shared.holdSyncsAfter.store(Clock.now(), ordering: .relaxed) }

    func releaseSyncs() { shared.holdSyncsAfter.store(.max, ordering: .relaxed) }

    /// Ends the supervision, and leaves only what was synced in the directories. The processes must have ended.
    package func cutPower() throws {
        try supervisor.stop()
        try shared.files.withLock { try $0.restore() }
    }

    private static func supervise(_ listener: Int32, delay: UInt64, poller: inout Poller, shared: Shared, control: LoadControl) {
        _ = wait_precisely()
        poller.add(listener, as: 0, forWriting: false)
        // All syncs wait equally long, so the first is due first. Each thread of a server has at most one here.
        var waiting: Deque<(call: file_call, since: UInt64)> = []
        while !control.isStopping {
            let now = Clock.now()
            let holdSyncsAfter = shared.holdSyncsAfter.load(ordering: .relaxed)
            while let sync = waiting.first, sync.since <= holdSyncsAfter, sync.since + delay <= now {
                waiting.removeFirst()
                shared.totals.withLock { totals in
                    totals.count += 1
                    totals.nanoseconds += now - sync.since
                }
                shared.files.withLock { $0.recordSync(of: sync.call.procPath) }
                release_call(listener, sync.call.id)
            }
            let due: UInt64 =
                waiting.first.map { $0.since <= holdSyncsAfter ? $0.since + delay : now + Clock.second / 500 } ?? now + Clock.second / 20
            var call = file_call()
            guard poller.wait(nanoseconds: due - min(due, Clock.now())) > 0, receive_call(listener, &call) == 0 else { continue }
            if call.is_sync {
                waiting.append((call, Clock.now()))
                shared.totals.withLock { $0.peakWaitingSyncs = max($0.peakWaitingSyncs, waiting.count) }
            } else {
                shared.files.withLock { $0.file(at: call.procPath)?.saveSyncedBytes(from: call.start, count: Int(call.length)) }
                release_call(listener, call.id)
            }
        }
    }
}

extension file_call {
    fileprivate var procPath: String { "/proc/\(thread)/fd/\(descriptor)" }

    /// The offset of the first byte that the call changes. For an append it may be too low, which does no harm.
    fileprivate var start: Int {
        offset >= 0 ? Int(offset) : Int(Usage.field("pos:", in: text(ofFile: "/proc/\(thread)/fdinfo/\(descriptor)")))
    }
}

/// A thread that runs closures, and lives as long as this object. One thread per closure would not work: a seccomp filter belongs to one
/// thread, and `setpriv --pdeathsig` kills a server when the thread that started it ends.
private final class Launcher {
    private final class Inbox: Sendable {
        let job = Mutex<(@Sendable () -> Void)?>(nil)
        /// Wakes the thread to run `job`. If it is signalled without a job, the thread exits.
        let jobPosted = DispatchSemaphore(value: 0)

        func next() -> (@Sendable () -> Void)? {
            jobPosted.wait()
            return job.withLock { $0.take() }
        }
    }

    private let inbox = Inbox()

    init() {
        Thread.detachNewThread { [inbox] in
            while let job = inbox.next() { job() }
        }
    }

    deinit {
        inbox.jobPosted.signal()
    }

    func run<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) throws -> Value {
        let job = Background<Value>(
            on: { work in
                inbox.job.withLock { $0 = work }
                inbox.jobPosted.signal()
            }, { _ in try body() })
        return try job.result()
    }
}
