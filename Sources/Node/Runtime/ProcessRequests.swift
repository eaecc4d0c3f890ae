import Foundation
import Processes

/// What a node's process is asked to do: to stop, by SIGTERM, SIGINT and, optionally, the end of standard input; or to start again with a new cluster
/// file. A request that comes before `next` is called is kept.
struct ProcessRequests {
    enum Request: Hashable, Sendable {
        case stop(reason: String)
        case startAgain
    }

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

    /// May be called on any thread.
    var startAgain: @Sendable () -> Void { { [sink] in sink.yield(.startAgain) } }

    /// Waits for the next request.
    func next() async -> Request {
        for await request in stream { return request }
        return .stop(reason: "nobody can ask any more")
    }

    /// A second signal does not wait.
    func endProcessOnNext() { signals.release() }
}
