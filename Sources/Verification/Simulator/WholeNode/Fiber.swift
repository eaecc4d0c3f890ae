import DecreeCFiber

/// A coroutine for blocking code on the simulation's one thread. It has its own stack, and runs only while an event resumes it.
final class Fiber {
    private var context: OpaquePointer?
    /// Nil once it has ended.
    private var body: (() -> Void)?
    private static let stackBytes = 2 << 20

    /// The owner must run `body` to its end. Otherwise the objects on its stack leak.
    init(_ body: @escaping () -> Void) {
        self.body = body
        context = FiberCreate(
            { address in
                guard let address else { return }
                Unmanaged<Fiber>.fromOpaque(address).takeUnretainedValue().run()
            }, Unmanaged.passUnretained(self).toOpaque(), Self.stackBytes)
        precondition(context != nil, "there is memory for a fiber's stack")
    }

    deinit { FiberDestroy(context) }

    /// Runs the fiber until it suspends itself or ends.
    func resume() { withExtendedLifetime(self) { if body != nil { FiberResume(context) } } }

    func suspend() { FiberSuspend(context) }

    private func run() {
        body?()
        body = nil
    }
}
