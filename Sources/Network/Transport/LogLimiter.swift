import NIOCore

/// Allows one line in ten seconds for each reason, so that a sender can't fill a disk by sending garbage.
struct LogLimiter {
    private static let interval = TimeAmount.seconds(10)

    private struct Entry {
        var last: NIODeadline
        var suppressed = 0
    }

    /// Holds one entry for each reason, so its size is bounded.
    private var entries: [DropReason: Entry] = [:]

    /// The line to log, if any.
    mutating func line(for reason: DropReason, at now: NIODeadline, _ text: @autoclosure () -> String) -> String? {
        guard let entry = entries[reason] else {
            entries[reason] = Entry(last: now)
            return text()
        }
        guard now - entry.last >= Self.interval else {
            entries[reason]?.suppressed += 1
            return nil
        }
        entries[reason] = Entry(last: now)
        return entry.suppressed == 0 ? text() : "\(text()) (and \(entry.suppressed) more of this kind before)"
    }
}
