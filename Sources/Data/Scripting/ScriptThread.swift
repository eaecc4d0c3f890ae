import Dispatch
package import NIOCore

/// Where a shard's slow scripts run, one after the other. The simulator has its own, on virtual time.
package protocol ScriptThread: Sendable {
    /// The clock that limits how long a script runs.
    var now: NIODeadline { get }

    /// Runs `work` after everything that was submitted before.
    func submit<Value: Sendable>(for eventLoop: any EventLoop, _ work: @escaping @Sendable () -> Value) -> EventLoopFuture<Value>

    /// Blocks the submitted work that calls it, until `ask` has run on the event loop and has answered.
    func wait<Value: Sendable>(on eventLoop: any EventLoop, _ ask: @escaping @Sendable (@escaping (Value?) -> Void) -> Void) -> Value?
}

struct DispatchScriptThread: ScriptThread {
    private let queue = DispatchQueue(label: "scripts")

    var now: NIODeadline { .now() }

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
