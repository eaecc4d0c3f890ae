import NIOCore

/// Allows one line in ten seconds for each reason, so that a sender can't fill a disk by sending garbage.
struct LogLimiter {
    private static let interval = TimeAmount.seconds(10)

    private struct Entry {
        var lastLoggedAt: NIODeadline
        var suppressedCount = 0
    }

    /// The state for each reason. There are few reasons, so it can't grow large.
    private var entries: [DropReason: Entry] = [:]

    /// Returns the line to log, or nil if a line for this reason was logged too recently.
    mutating func line(for reason: DropReason, at now: NIODeadline, _ text: @autoclosure () -> String) -> String? {
        guard let entry = entries[reason] else {
            entries[reason] = Entry(lastLoggedAt: now)
            return text()
        }
        guard now - entry.lastLoggedAt >= Self.interval else {
            entries[reason]?.suppressedCount += 1
            return nil
        }
        entries[reason] = Entry(lastLoggedAt: now)
        return entry.suppressedCount == 0 ? text() : "\(text()) (and \(entry.suppressedCount) more of this kind before)"
    }
}
