import Synchronization

/// Polls for the current primary, as a client of Sentinel does. It has its own thread, so that no load waits for the answer.
final class PrimaryWatch: Sendable {
    private final class Answer: Sendable {
        let index = Atomic(0)
    }

    private let answer: Answer
    private let polling: Background<Void>

    init(ask: @escaping @Sendable () -> Int?) {
        let answer = Answer()
        self.answer = answer
        polling = Background { control in
            while !control.isStopping {
                if let index = ask() { answer.index.store(index, ordering: .relaxed) }
                Clock.sleep(0.01)
            }
        }
    }

    deinit {
        polling.control.stop()
    }

    /// The primary's index among a load's endpoints.
    var index: Int { answer.index.load(ordering: .relaxed) }
}
