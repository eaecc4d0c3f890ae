package import DecreePaxos

/// Keeps compaction from deleting the log entries that backups still need. Each request holds the log from its slot on. A backup never says
/// that it has ended, so each hold expires.
package struct LogRetentionHolds: Sendable {
    /// Requests that arrive within this time are merged into one entry of `holds`, which bounds the size of that array.
    private static let holdCoalescingWindow: TimeSpan = .milliseconds(2_000)

    /// The first slot that each hold keeps, and when it was requested. Oldest first.
    private var holds: [(slot: Slot, since: Instant)] = []

    package init() {}

    package mutating func retainLog(from slot: Slot, at now: Instant) {
        holds.removeAll { !Self.isHoldActive(since: $0.since, at: now) }
        guard let last = holds.last, now < last.since + Self.holdCoalescingWindow else { return holds.append((slot, now)) }
        holds[holds.count - 1].slot = min(last.slot, slot)
    }

    package func retainedLogStarts(at now: Instant) -> [Slot] { holds.filter { Self.isHoldActive(since: $0.since, at: now) }.map(\.slot) }

    private static func isHoldActive(since: Instant, at now: Instant) -> Bool {
        now < since + holdCoalescingWindow + SnapshotSender.logRetentionAfterLastRequest
    }
}
