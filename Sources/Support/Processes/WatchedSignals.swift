import Dispatch
import Foundation

/// Hands signals to a closure instead of to their default, which would end the process.
package struct WatchedSignals {
    private let sources: [any DispatchSourceSignal]
    private let numbers: [Int32]

    /// `handler` is called on any thread.
    package init(_ numbers: [Int32], handler: @escaping @Sendable (Int32) -> Void) {
        self.numbers = numbers
        sources = numbers.map { number in
            // The default would end the process before the source is told.
            signal(number, SIG_IGN)
            let source = DispatchSource.makeSignalSource(signal: number, queue: .global())
            source.setEventHandler { handler(number) }
            source.resume()
            return source
        }
    }

    /// From now on the signals do what they do by default.
    package func release() {
        for source in sources { source.cancel() }
        for number in numbers { signal(number, SIG_DFL) }
    }
}
