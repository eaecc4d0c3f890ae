import Foundation
import Synchronization

/// Handles signals with a closure instead of their default action, which would end the process. A signal has one closure at a time.
///
/// `DispatchSource` is not used, since it would lose a signal that arrives before its registration has finished.
package struct WatchedSignals {
    package typealias Handler = @Sendable (Int32) -> Void

    private let signalNumbers: [Int32]

    private static let handlers = Mutex<[Int32: Handler]>([:])
    /// The socket into which the signal handler writes the signal's number, for a thread to read. A handler may not lock or allocate.
    private static let notificationSocket: Int32? = startReader()

    /// `handler` is called on any thread. If the process has no free file descriptors, the signals keep their default actions.
    package init(_ signalNumbers: [Int32], handler: @escaping Handler) {
        self.signalNumbers = signalNumbers
        guard Self.notificationSocket != nil else { return }
        for number in signalNumbers {
            Self.handlers.withLock { $0[number] = handler }
            signal(number) { WatchedSignals.forwardToReader($0) }
        }
    }

    /// Restores the signals' default actions.
    package func release() {
        for number in signalNumbers { DefaultSignals.restore(number) }
    }

    private static func forwardToReader(_ number: Int32) {
        let interruptedError = errno
        var byte = UInt8(truncatingIfNeeded: number)
        _ = send(notificationSocket ?? -1, &byte, 1, Int32(MSG_DONTWAIT))
        errno = interruptedError
    }

    private static func startReader() -> Int32? {
        var ends: [Int32] = [-1, -1]
        guard socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends) == 0 else { return nil }
        let input = ends[0]
        Thread.detachNewThread {
            var byte: UInt8 = 0
            while read(input, &byte, 1) == 1 {
                let number = Int32(byte)
                let handler = handlers.withLock { $0[number] }
                handler?(number)
            }
        }
        return ends[1]
    }
}
