import Foundation
import Synchronization

/// Lets another thread stop a load and read its progress.
package final class LoadControl: Sendable {
    private let stopFlag = Atomic<Bool>(false)
    private let completed = Atomic<Int>(0)
    private let avoidsOverwritesFlag = Atomic<Bool>(false)
    private let limit = Atomic<Int>(.max)

    package init() {}

    package func stop() { stopFlag.store(true, ordering: .relaxed) }
    var isStopping: Bool { stopFlag.load(ordering: .relaxed) }

    /// The number of operations that have succeeded so far.
    package var completedCount: Int { completed.load(ordering: .relaxed) }
    func record(completed count: Int) { completed.store(count, ordering: .relaxed) }

    /// Makes a load with `detectsLostWrites` use a new key for each further write, since an overwrite would hide the loss of an earlier write.
    func stopOverwritingKeys() { avoidsOverwritesFlag.store(true, ordering: .relaxed) }
    var avoidsOverwrites: Bool { avoidsOverwritesFlag.load(ordering: .relaxed) }

    /// The number of successful operations at which a closed-loop load pauses, until this limit is raised.
    var completedMax: Int {
        get { limit.load(ordering: .relaxed) }
        set { limit.store(newValue, ordering: .relaxed) }
    }

    /// Runs `body`, and returns the operations per second during it.
    func rate(during body: () throws -> Void) rethrows -> Double {
        let count = completedCount
        let seconds = try Clock.time(body)
        return Double(completedCount - count) / seconds
    }
}

/// Runs a load or a relay on another thread.
package final class Background<Value: Sendable>: Sendable {
    package let control = LoadControl()
    private let outcome = Mutex<Result<Value, any Error>>(.failure(BenchFailure("a thread ended without a result")))
    private let running = DispatchGroup()

    package convenience init(_ work: @escaping @Sendable (LoadControl) throws -> Value) {
        self.init(on: { Thread.detachNewThread($0) }, work)
    }

    /// Runs the work on the thread that `schedule` passes it to.
    init(on schedule: (@escaping @Sendable () -> Void) -> Void, _ work: @escaping @Sendable (LoadControl) throws -> Value) {
        running.enter()
        schedule { [self] in
            let result = Result { try work(control) }
            outcome.withLock { $0 = result }
            running.leave()
        }
    }

    var isOver: Bool { running.wait(timeout: .now()) == .success }

    /// Waits until the work ends by itself.
    func result() throws -> Value {
        running.wait()
        return try outcome.withLock { $0 }.get()
    }

    package func stop() throws -> Value {
        control.stop()
        return try result()
    }
}

extension LoadSettings {
    @discardableResult
    package func run() throws(BenchFailure) -> LoadOutcome { try LoadLoop(self).run() }

    func start() -> Background<LoadOutcome> { Background { try LoadLoop(self, control: $0).run() } }

    /// Keeps the load running until `body` returns.
    package func run(during body: (LoadControl) throws -> Void) throws -> LoadOutcome {
        var endless = try validated()
        endless.warmUp = 0
        endless.seconds = 86_400
        let load = endless.start()
        defer { load.control.stop() }
        try body(load.control)
        return try load.stop()
    }
}
