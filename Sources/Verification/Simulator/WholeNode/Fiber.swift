import DecreeCFiber

/// Code that blocks, on the simulation's one thread. It has a stack of its own, and runs only while an event resumes it.
final class Fiber {
    private var context: OpaquePointer?
    /// Nil once it has ended.
    private var body: (() -> Void)?
    private static let stackBytes = 2 << 20

    /// The owner has to run `body` to its end. Otherwise nothing releases what its stack holds.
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

    /// Returns when the fiber suspends itself or ends.
    func resume() { withExtendedLifetime(self) { if body != nil { FiberResume(context) } } }

    func suspend() { FiberSuspend(context) }

    private func run() {
        body?()
        body = nil
    }
}
