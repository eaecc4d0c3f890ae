package import DecreePaxos

/// Sets a shard's timer only when its deadline moves earlier, which saves calls of `TimingPort.wake`. If the deadline moves later, the
/// timer fires early, and is then set again.
package struct WakeTimer {
    private var scheduledFireTime: Instant?

    package init() {}

    func wouldFireTooLate(_ deadline: Instant) -> Bool { scheduledFireTime.map { deadline < $0 } ?? true }

    package mutating func arm(at deadline: Instant, _ timing: any TimingPort) {
        guard wouldFireTooLate(deadline) else { return }
        scheduledFireTime = deadline
        timing.wake(at: deadline)
    }

    package mutating func recordFired() { scheduledFireTime = nil }
}
