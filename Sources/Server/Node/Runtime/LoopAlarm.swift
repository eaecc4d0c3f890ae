import DecreePaxos
import NIOCore

/// Multiplexes the deadlines of one loop's shards onto one timer. Deadlines that are close together fire in the same event loop iteration.
/// Confined to the event loop.
final class LoopAlarm {
    private let eventLoop: NIOIsolatedEventLoop
    private var deadlines: [Instant] = []
    private var wakes: [() -> Void] = []
    private var timer: Scheduled<Void>?
    private var timerAt = Instant.distantFuture

    private static let grid = TimeSpan.milliseconds(5)
    /// The timer's longest delay. A later deadline is scheduled again.
    private static let waitMax = TimeSpan.milliseconds(60_000)

    init(eventLoop: any EventLoop) { self.eventLoop = eventLoop.assumeIsolated() }

    /// Registers a callback, and returns its handle for `set`.
    func add(_ wake: @escaping () -> Void) -> Int {
        deadlines.append(.distantFuture)
        wakes.append(wake)
        return wakes.count - 1
    }

    /// Sets the deadline for the handle `number`, replacing its previous one.
    func set(_ number: Int, to deadline: Instant) {
        deadlines[number] = deadline
        if deadline < timerAt { start(for: deadline) }
    }

    func stop() {
        timer?.cancel()
        timerAt = .zero
    }

    private func start(for deadline: Instant) {
        timer?.cancel()
        let now = BootClock.now
        let wait = min(max(deadline - now, .zero), Self.waitMax)
        let later = (Self.grid.nanoseconds - (now + wait).nanoseconds % Self.grid.nanoseconds) % Self.grid.nanoseconds
        timerAt = now + wait + TimeSpan(nanoseconds: later)
        timer = eventLoop.scheduleTask(in: .nanoseconds(wait.nanoseconds + later)) { [weak self] in self?.fire() }
    }

    private func fire() {
        let now = BootClock.now
        // Each callback sets its next deadline. The timer is armed only once afterwards, for the earliest.
        timerAt = .zero
        for number in deadlines.indices where deadlines[number] <= now {
            deadlines[number] = .distantFuture
            wakes[number]()
        }
        timerAt = .distantFuture
        if let next = deadlines.min(), next < .distantFuture { start(for: next) }
    }
}
