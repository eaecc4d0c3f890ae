import DecreePaxos
import NIOCore

/// Multiplexes the deadlines of one loop's shards onto one timer. Deadlines that are close together fire in the same event loop iteration.
/// Confined to the event loop.
final class SharedLoopTimer {
    private let eventLoop: NIOIsolatedEventLoop
    private var deadlines: [Instant] = []
    private var callbacks: [() -> Void] = []
    private var timer: Scheduled<Void>?
    private var timerDeadline = Instant.distantFuture

    private static let coalescingInterval = TimeSpan.milliseconds(5)
    /// The timer's longest delay. For a later deadline, the timer fires early and is armed again.
    private static let delayMax = TimeSpan.milliseconds(60_000)

    init(eventLoop: any EventLoop) { self.eventLoop = eventLoop.assumeIsolated() }

    /// Registers a callback, and returns its handle for `set`.
    func add(_ wake: @escaping () -> Void) -> Int {
        deadlines.append(.distantFuture)
        callbacks.append(wake)
        return callbacks.count - 1
    }

    /// Sets the deadline for the handle `number`, replacing its previous one.
    func set(_ number: Int, to deadline: Instant) {
        deadlines[number] = deadline
        if deadline < timerDeadline { armTimer(for: deadline) }
    }

    func stop() {
        timer?.cancel()
        timerDeadline = .zero
    }

    private func armTimer(for deadline: Instant) {
        timer?.cancel()
        let now = BootClock.now
        let wait = min(max(deadline - now, .zero), Self.delayMax)
        let later =
            (Self.coalescingInterval.nanoseconds - (now + wait).nanoseconds % Self.coalescingInterval.nanoseconds)
            % Self.coalescingInterval.nanoseconds
        timerDeadline = now + wait + TimeSpan(nanoseconds: later)
        timer = eventLoop.scheduleTask(in: .nanoseconds(wait.nanoseconds + later)) { [weak self] in self?.fire() }
    }

    private func fire() {
        let now = BootClock.now
        // Each callback sets its next deadline. The timer is armed only once afterwards, for the earliest.
        timerDeadline = .zero
        for number in deadlines.indices where deadlines[number] <= now {
            deadlines[number] = .distantFuture
            callbacks[number]()
        }
        timerDeadline = .distantFuture
        if let next = deadlines.min(), next < .distantFuture { armTimer(for: next) }
    }
}
