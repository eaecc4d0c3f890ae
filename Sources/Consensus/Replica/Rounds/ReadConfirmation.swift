/// Says whether a leader still led when some reads arrived. Their answers are held until then. Confined to one event loop.
package final class ReadConfirmation {
    package enum State {
        case pending
        case confirmed
        /// The answers may be stale, so the reads have to be repeated.
        case failed
    }

    /// Wraps the closure, since an array would allocate another closure around a bare one.
    private struct Observer {
        let notify: () -> Void
    }

    package private(set) var state: State = .pending
    private var observers: [Observer] = []

    package init() {}

    /// Calls `notify` once, when `state` has changed. The confirmation must be pending.
    package func whenSettled(_ notify: @escaping () -> Void) { observers.append(Observer(notify: notify)) }

    package func settle(isConfirmed: Bool) {
        state = isConfirmed ? .confirmed : .failed
        for observer in exchange(&observers, with: []) { observer.notify() }
    }
}
