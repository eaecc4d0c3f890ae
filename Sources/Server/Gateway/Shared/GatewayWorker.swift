import Dispatch
package import NIOCore
import Synchronization

/// Parses long requests and encodes long replies on a background thread. On the event loop, that would delay other clients and the Paxos
/// heartbeats.
package final class GatewayWorker: Sendable {
    /// Schedules a job to run later. Its first argument is the event loop that waits for the job's result.
    package typealias Executor = @Sendable (any EventLoop, @escaping @Sendable () -> Void) -> Void

    private let execute: Executor
    private let pendingJobCount = Atomic<Int>(0)

    /// The most jobs that can be pending. They are limited because each holds a long request or reply in memory. Beyond this, the event
    /// loops parse and encode themselves, which acts as backpressure on the clients.
    private static let pendingJobsMax: Int = 16

    package init(execute: @escaping Executor) { self.execute = execute }

    /// Makes a worker that runs its jobs on a serial dispatch queue of its own.
    package convenience init() {
        let queue = DispatchQueue(label: "decree.gateway")
        self.init { queue.async(execute: $1) }
    }

    var hasCapacity: Bool { pendingJobCount.load(ordering: .relaxed) < Self.pendingJobsMax }

    /// Runs `work` on the worker, and then calls `completion` on the caller's event loop, unless that loop has ended.
    func run<Value: Sendable>(for eventLoop: any EventLoop, _ work: @escaping @Sendable () -> Value, completion: @escaping (Value) -> Void)
    {
        eventLoop.assertInEventLoop()
        // Keep the completion in a box that the event loop empties, so that the objects it captures are never deallocated on the worker's
        // thread.
        let waiting = NIOLoopBoundBox<((Value) -> Void)?>(completion, eventLoop: eventLoop)
        pendingJobCount.add(1, ordering: .relaxed)
        execute(eventLoop) { [self] in
            let value = work()
            eventLoop.execute { waiting.value.take()?(value) }
            pendingJobCount.subtract(1, ordering: .relaxed)
        }
    }
}
