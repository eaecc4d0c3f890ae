package import DecreePaxos

/// Saves calls of `TimingPort.wake` by setting the timer only when the deadline moves earlier. If the deadline moves later, the timer fires
/// early, and is then set again.
package struct WakeTimer {
    private var armedAt: Instant?

    package init() {}

    func wouldMiss(_ deadline: Instant) -> Bool { armedAt.map { deadline < $0 } ?? true }

    package mutating func arm(at deadline: Instant, _ timing: any TimingPort) {
        guard wouldMiss(deadline) else { return }
        armedAt = deadline
        timing.wake(at: deadline)
    }

    package mutating func fired() { armedAt = nil }
}
