import Foundation

/// A thread that others can wait for. Clients block, so they must not use the few threads that tests share.
final class Worker: Sendable {
    private let done = DispatchSemaphore(value: 0)

    init(_ name: String, _ body: @escaping @Sendable () -> Void) {
        let done = done
        let thread = Thread {
            body()
            done.signal()
        }
        thread.name = name
        thread.stackSize = 4 << 20
        thread.start()
    }

    func join() {
        done.wait()
    }
}

func pause(milliseconds: UInt32) {
    usleep(milliseconds * 1_000)
}

/// The monotonic clock in nanoseconds. All threads share it.
func monotonicNanoseconds() -> UInt64 { DispatchTime.now().uptimeNanoseconds }
