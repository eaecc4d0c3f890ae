import DecreeProcesses
import Foundation

/// The requests to a node's process: stop (SIGTERM, SIGINT and optionally the end of standard input), or restart with a new cluster file.
/// Requests are queued until `next` is called.
struct ProcessRequests {
    typealias Request = ProcessControl.Request

    private let stream: AsyncStream<Request>
    private let sink: AsyncStream<Request>.Continuation
    private let signals: WatchedSignals

    init(includesEndOfInput: Bool) {
        let (stream, sink) = AsyncStream.makeStream(of: Request.self)
        self.stream = stream
        self.sink = sink
        signals = WatchedSignals([SIGTERM, SIGINT]) { sink.yield(.stop(reason: $0 == SIGTERM ? "SIGTERM" : "SIGINT")) }
        if includesEndOfInput {
            Thread.detachNewThread {
                var byte: UInt8 = 0
                while read(STDIN_FILENO, &byte, 1) > 0 {}
                sink.yield(.stop(reason: "standard input has ended"))
            }
        }
    }

    /// A closure that queues a request. It may be called on any thread.
    var add: @Sendable (Request) -> Void { { [sink] in sink.yield($0) } }

    func next() async -> Request {
        for await request in stream { return request }
        return .stop(reason: "nobody can ask any more")
    }

    /// Lets a second signal end the process immediately.
    func exitOnNextSignal() { signals.release() }
}
