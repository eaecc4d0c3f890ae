package import DecreePaxos
import Synchronization

/// Adds up the time in which a node has not run. A late timer alone does not show that: a node that works off a backlog is late too, and
/// its backlog would only follow its leaders to the next node. May be used on any thread.
package final class AbsenceWatch: Sendable {
    /// The node's timer ends any shorter gap, so an idle node is never absent.
    private let gapMin: TimeSpan
    /// In nanoseconds. Zero before the first activity.
    private let activeAt = Atomic<Int64>(0)
    private let absence = Atomic<Int64>(0)

    package init(timerInterval: TimeSpan) { gapMin = timerInterval * 3 / 2 }

    package func noteActivity(at now: Instant) {
        // Every step of a replica comes here, so most calls write nothing.
        guard now.nanoseconds - activeAt.load(ordering: .relaxed) > gapMin.nanoseconds / 16 else { return }
        let former = activeAt.exchange(now.nanoseconds, ordering: .relaxed)
        if former != 0, now.nanoseconds - former > gapMin.nanoseconds { absence.add(now.nanoseconds - former, ordering: .relaxed) }
    }

    /// Returns the absence since the last call.
    package func takeAbsence() -> TimeSpan { TimeSpan(nanoseconds: absence.exchange(0, ordering: .relaxed)) }
}
