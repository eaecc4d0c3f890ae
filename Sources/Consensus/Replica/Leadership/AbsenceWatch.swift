package import DecreePaxos
import Synchronization

/// Adds up the time in which a node has not run at all, so that a starved node can hand its leaderships over. A late timer alone does not
/// show that, since a node that works off a backlog is late too. Such a node should keep leading: its load would only follow to the next
/// node. May be used on any thread.
package final class AbsenceWatch: Sendable {
    /// Only a gap in activity that is longer than this counts as absence. It exceeds the interval of the node's timer, so an idle node is
    /// never absent.
    private let gapMin: TimeSpan
    /// When the node was last active. Zero before the first activity.
    private let lastActiveAtNanoseconds = Atomic<Int64>(0)
    private let absenceNanoseconds = Atomic<Int64>(0)

    package init(timerInterval: TimeSpan) { gapMin = timerInterval * 3 / 2 }

    package func recordActivity(at now: Instant) {
        // Skip the write if the last one is recent, since every step of every replica calls this.
        guard now.nanoseconds - lastActiveAtNanoseconds.load(ordering: .relaxed) > gapMin.nanoseconds / 16 else { return }
        let former = lastActiveAtNanoseconds.exchange(now.nanoseconds, ordering: .relaxed)
        if former != 0, now.nanoseconds - former > gapMin.nanoseconds {
            absenceNanoseconds.add(now.nanoseconds - former, ordering: .relaxed)
        }
    }

    /// Returns how long the node has been absent since the last call.
    package func takeAbsence() -> TimeSpan { TimeSpan(nanoseconds: absenceNanoseconds.exchange(0, ordering: .relaxed)) }
}
