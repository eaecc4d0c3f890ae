package import DecreePaxos

/// Calls `TimingPort.wake` only for an earlier deadline. If the deadline moves later, the wake-up comes early and sets the timer again.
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
