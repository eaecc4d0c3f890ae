import DecreeReplica
import Dispatch
package import NIOCore

/// The thread on which a shard's slow scripts run, one at a time. The simulator has its own implementation, on virtual time.
package protocol ScriptThread: AnyObject, Sendable {
    /// The clock that limits how long a script runs.
    var now: NIODeadline { get }
    /// How long it takes to read that clock, as a measure of the machine's speed.
    var clockReadTime: TimeAmount { get }

    /// Runs `work` after everything that was submitted before.
    func submit<Value: Sendable>(for eventLoop: any EventLoop, _ work: @escaping @Sendable () -> Value) -> EventLoopFuture<Value>

    /// Runs `ask` on the event loop, and blocks until it answers. It must be called from submitted work.
    func wait<Value: Sendable>(on eventLoop: any EventLoop, _ ask: @escaping @Sendable (@escaping (Value?) -> Void) -> Void) -> Value?
}

extension ScriptThread {
    package var clockReadTime: TimeAmount { .zero }

    func submit<Value: Sendable>(
        over rows: any CrossShardRowSource, of eventLoop: any EventLoop, _ work: @escaping @Sendable (FetchedRows) -> Value
    ) -> EventLoopFuture<Value> {
        let bound = NIOLoopBound(rows, eventLoop: eventLoop)
        return submit(for: eventLoop) { [level = rows.featureLevel] in work(FetchedRows(bound, level: level, thread: self)) }
    }
}

final class DispatchScriptThread: ScriptThread {
    private let queue = DispatchQueue(label: "scripts")

    var now: NIODeadline { .now() }

    /// Measures how long a clock read takes. Returns the smaller of two samples, since the thread may be preempted during one.
    var clockReadTime: TimeAmount {
        let times = (now, now, now)
        return min(times.1 - times.0, times.2 - times.1)
    }

    func submit<Value: Sendable>(for eventLoop: any EventLoop, _ work: @escaping @Sendable () -> Value) -> EventLoopFuture<Value> {
        let promise = eventLoop.makePromise(of: Value.self)
        queue.async { promise.succeed(work()) }
        return promise.futureResult
    }

    func wait<Value: Sendable>(on eventLoop: any EventLoop, _ ask: @escaping @Sendable (@escaping (Value?) -> Void) -> Void) -> Value? {
        let promise = eventLoop.makePromise(of: Value?.self)
        eventLoop.execute { ask { promise.succeed($0) } }
        return try? promise.futureResult.wait()
    }
}
