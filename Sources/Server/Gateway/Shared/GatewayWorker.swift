import Dispatch
package import NIOCore
import Synchronization

/// Parses long requests and encodes long replies. On the event loop they would hold up other clients and the heartbeats.
package final class GatewayWorker: Sendable {
    /// Runs the work later. It gets the event loop that waits for it.
    package typealias Executor = @Sendable (any EventLoop, @escaping @Sendable () -> Void) -> Void

    private let execute: Executor
    private let jobCount = Atomic<Int>(0)

    /// Each job holds a request or an answer. Beyond this many, the event loops do the work themselves, which slows the clients down.
    private static let jobsMax: Int = 16

    package init(execute: @escaping Executor) { self.execute = execute }

    /// One that has a thread of its own.
    package convenience init() {
        let queue = DispatchQueue(label: "decree.gateway")
        self.init { queue.async(execute: $1) }
    }

    var hasCapacity: Bool { jobCount.load(ordering: .relaxed) < Self.jobsMax }

    /// Call it on the event loop. `completion` is called there, unless the loop has ended.
    func run<Value: Sendable>(for eventLoop: any EventLoop, _ work: @escaping @Sendable () -> Value, completion: @escaping (Value) -> Void)
    {
        // The loop takes the completion out, so that no other thread releases what it holds.
        let waiting = NIOLoopBoundBox<((Value) -> Void)?>(completion, eventLoop: eventLoop)
        jobCount.add(1, ordering: .relaxed)
        execute(eventLoop) { [self] in
            let value: Value = work()
            eventLoop.execute { waiting.value.take()?(value) }
            jobCount.subtract(1, ordering: .relaxed)
        }
    }
}
