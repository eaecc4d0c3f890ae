import DecreeProcesses
import Foundation

/// An event in a demo. All events share one stream, so one loop handles them in order.
enum DemoEvent: Sendable {
    /// Ctrl-C, SIGTERM or SIGHUP.
    case interrupted
    case nodeExited(String)
    case typed(String)
}

struct DemoEvents {
    typealias Sink = AsyncStream<DemoEvent>.Continuation

    let stream: AsyncStream<DemoEvent>
    let sink: Sink
    private let signals: WatchedSignals

    init() {
        (stream, sink) = AsyncStream.makeStream(of: DemoEvent.self, bufferingPolicy: .bufferingNewest(1000))
        let sink = sink
        signals = WatchedSignals([SIGINT, SIGTERM, SIGHUP]) { _ in sink.yield(.interrupted) }
    }

    func forwardStandardInput() {
        let sink = sink
        Thread.detachNewThread {
            while let line = readLine() { sink.yield(.typed(line)) }
        }
    }
}
